// Orders the replicas of a file's chunks for reading, and remembers servers that failed a read of this file.
//
// Thread-safety: all methods may be called from any thread; no other lock is taken under its own.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "client/io/data_options.h"
#include "client/io/server_directory.h"
#include "client/io/transport.h"
#include "common/clock.h"
#include "common/mutex.h"

namespace cairn::client {

// A hedged read costs a second transfer, so it waits this many times the usual latency.
inline constexpr int64_t kHedgeUsualTimes = 8;

class ReplicaRanker {
 public:
  ReplicaRanker(InodeId inode, const FileDataOptions& options, const Clock& clock,
                const ServerDirectory& servers, Transport& transport);

  // Best first.
  std::vector<ServerId> Rank(const std::vector<ServerId>& servers, ChunkId chunk) const;
  // Others are asked first for a while.
  void Suspect(ServerId server);
  // The lowest recent latency among `servers` other than `without`; 0 if unknown.
  int64_t UsualNanos(const std::vector<ServerId>& servers, ServerId without) const;
  // Records the latency of a small read. That of a large one mostly measures other traffic.
  void NoteAnswer(ServerId server, const std::vector<ServerId>& servers, int64_t took_ns);

 private:
  const InodeId inode_;
  const FileDataOptions& options_;
  const Clock& clock_;
  const ServerDirectory& servers_;
  Transport& transport_;

  mutable Mutex mu_;
  std::map<ServerId, int64_t> suspect_until_ns_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::client
