// Looks after what an administrator asked of servers: tells when a drain is done, ends a maintenance in time,
// forgets the deleted chunks of servers that were removed for good, and knows which disks a server had.
//
// Thread-safety: none; owned by the core thread.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "common/ids.h"
#include "common/status.h"
#include "master/state/chunks/chunk_cursor.h"
#include "proto/cairn/cluster.pb.h"
#include "proto/cairn/log.pb.h"
#include "proto/cairn/state.pb.h"

namespace cairn::master {

class CommitPipeline;
class CopyKeeper;
class EventLog;
class HealthWatch;
class IdAllocator;
class MetaReader;
class MetadataLog;
class RepairManager;
class RoundClock;
class ServerRegistry;
struct ServerInfo;

class ServerKeeper {
 public:
  struct Deps {
    const MetadataLog& log;
    const RoundClock& time;
    CommitPipeline& pipeline;
    const MetaReader& meta;
    IdAllocator& ids;
    EventLog& events;
    ServerRegistry& servers;
    RepairManager& repair;
    HealthWatch& health;
    const CopyKeeper& copies;
  };

  explicit ServerKeeper(const Deps& deps) : deps_(deps) {}

  // Records the new mode and lets repair look at the server's chunks again. `until_wall_ns` 0: no
  // maintenance.
  Status SetMode(ServerId server, proto::ServerMode mode, int64_t until_wall_ns, const std::string& reason,
                 const std::string& by, uint64_t drain_chunks, const proto::DrainPace& pace = {});
  // The administrator's name and place in the topology, complete; repair looks at its chunks again, sessions hear of it.
  Status SetLabels(ServerId server, const proto::SetServerLabelsCmd& labels);
  Status SetDisks(ServerId server, const std::vector<proto::DiskRecord>& disks);
  // Compares the disks that the server came with to those it had; the reply tells it what is missing or drained.
  void OnRegistered(ServerId server, const proto::Register& request, proto::RegisterReply* reply);
  // A heartbeat says that it took what the reply told of missing disks.
  void OnHeartbeat(const ServerInfo& server, const proto::Heartbeat& heartbeat, proto::HeartbeatReply* reply);
  // A draining server that no chunk lists any more, nor can once clients have brought back the end of the log.
  bool Drained(ServerId server);
  bool Drained(ServerId server, const proto::DiskInfo& disk) const;
  // Maintenances keep their remaining time.
  void OnClockJump(int64_t jump_seconds);
  void Tick();

 private:
  struct Drain {
    int64_t since_ns = 0;
    bool done = false;
  };
  // What is known of the list of a server's chunks: looked at from its beginning, the store reads through all entries that were deleted.
  struct ChunkList {
    ChunkId first;               // nothing was before it
    int64_t empty_until_ns = 0;  // it was empty, and counts as such until then
    std::optional<ChunkCursor> forgetting;  // ForgetDeleted
  };
  // Zero: no chunk lists the server.
  ChunkId FirstChunk(ServerId server);
  bool ToldOfDrain(ServerId server) const;
  void TickDrain(ServerId server, Drain& drain);
  Status Apply(ServerId server, proto::LogCommand command);
  void TellDrainedDisks(const ServerInfo& server);
  void ForgetDeleted(ServerId server);

  const Deps deps_;
  std::map<ServerId, Drain> drains_;
  std::map<ServerId, ChunkList> lists_;  // of servers that are drained or removed
  std::set<std::string> drained_told_;  // disks whose drain was reported as done
  int64_t next_ns_ = 0;
};

}  // namespace cairn::master
