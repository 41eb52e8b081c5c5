// Drains, maintenance and removal of chunkservers.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <string>

#include "common/ids.h"
#include "common/status.h"
#include "proto/cairn/admin.pb.h"

namespace cairn::master {

class EventLog;
class MetaReader;
class RepairManager;
class RoundClock;
class ServerKeeper;
class ServerMembership;
class ServerRegistry;

class ServerAdmin {
 public:
  struct Deps {
    const RoundClock& time;
    const MetaReader& meta;
    EventLog& events;
    ServerRegistry& servers;
    RepairManager& repair;
    ServerKeeper& server_keeper;
    ServerMembership& membership;
  };

  explicit ServerAdmin(const Deps& deps) : deps_(deps) {}

  // The check and the change run on the core thread, the impact is computed beside it
  // (impact.h).
  Status CheckServerChange(const proto::ChangeServerRequest& request);
  Status ApplyServerChange(const proto::ChangeServerRequest& request, const proto::Impact& impact,
                           std::string* outcome);
  // Bytes per second that repair and moves copied while they ran; 0: nothing was copied yet.
  uint64_t CopySpeed();
  // Why chunks are still on the server, a sample of them; then, with the number of chunks filled in, the
  // progress.
  void ExplainServerChunks(const proto::ServerChunksRequest& request, proto::ServerChunksResponse* response);
  void FinishServerChunks(ServerId id, proto::ServerChunksResponse* response);

 private:
  const Deps deps_;
};

}  // namespace cairn::master
