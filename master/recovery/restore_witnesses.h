// Has chunkservers remember the latest snapshot restores, and learns them back after a metadata restore.
//
// Thread-safety: core thread only.
#pragma once

#include "proto/cairn/cluster.pb.h"

namespace cairn::master {

class CommitPipeline;
class EventLog;

class RestoreWitnesses {
 public:
  RestoreWitnesses(CommitPipeline& pipeline, EventLog& events) : pipeline_(pipeline), events_(events) {}

  void OnRegistered(const proto::Register& request);
  void OnHeartbeat(const proto::Heartbeat& heartbeat, proto::HeartbeatReply* reply);

 private:
  CommitPipeline& pipeline_;
  EventLog& events_;
  uint64_t newest_ = 0;
  uint64_t newest_index_ = 0;  // it is told once the log is durable up to here
};

}  // namespace cairn::master
