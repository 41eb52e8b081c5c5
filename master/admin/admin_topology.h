// Changes the settings of chunkservers and their disks.
//
// Thread-safety: core thread only.
#pragma once

#include "proto/cairn/admin.pb.h"

namespace cairn::master {

class EventLog;
class RoundClock;
class ServerKeeper;
class ServerRegistry;
class ServerSender;
class SpareRoom;

class TopologyAdmin {
 public:
  struct Deps {
    const RoundClock& time;
    EventLog& events;
    const ServerRegistry& servers;
    ServerSender& to_servers;
    ServerKeeper& server_keeper;
    const SpareRoom& spare_room;
  };

  explicit TopologyAdmin(const Deps& deps) : deps_(deps) {}

  // Names and places of servers, disks that are drained or gone, log levels.
  proto::SetServerResponse SetServer(const proto::SetServerRequest& request);
  proto::ChangeDiskResponse ChangeDisk(const proto::ChangeDiskRequest& request);
  proto::LogLevelResponse ChangeLogLevel(const proto::LogLevelRequest& request);

 private:
  const Deps deps_;
};

}  // namespace cairn::master
