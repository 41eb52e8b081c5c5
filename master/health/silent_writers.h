// Looks at the open chunks of clients that have gone silent. Only a writer reports the members that it left
// behind, so nobody else would notice that such a chunk lacks a copy.
//
// A chunk that lacks a copy is only named: its writer may return, and would lose its buffered writes to a
// repair. If the members that are up have lost power as well, recovery begins, and lists the file as waiting.
//
// Thread-safety: core thread only.
#pragma once

#include <map>
#include <vector>

#include "common/ids.h"
#include "common/replication/types.h"
#include "master/state/chunk_queries.h"
#include "proto/cairn/admin.pb.h"

namespace cairn::master {

class Commander;
class LeaseBroker;
class LeaseTable;
class MetaReader;
class RoundClock;
class ServerRegistry;
class SessionRegistry;

class SilentWriters {
 public:
  struct Deps {
    const RoundClock& time;
    const MetaReader& meta;
    const ServerRegistry& servers;
    const SessionRegistry& sessions;
    Commander& commander;
    LeaseTable& leases;
    LeaseBroker& broker;
  };

  explicit SilentWriters(const Deps& deps) : deps_(deps) {}

  void Tick();
  void AddFindings(proto::StatusResponse* status) const;

 private:
  struct Watched {
    SessionId writer;
    InodeId inode;
    bool lacks_copy = false;
  };

  void Ask(ChunkId chunk);
  void Judge(ChunkId chunk, const std::vector<replication::ReplicaInfo>& answers);

  const Deps deps_;
  std::map<ChunkId, Watched> chunks_;
  ListedChunk read_through_;  // of the open chunks
  int64_t next_ns_ = 0;
};

}  // namespace cairn::master
