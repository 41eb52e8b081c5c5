// How much of each storage class's room the running drains may still need. A chunk without a class can go
// anywhere, so its moves go where that share is lowest, and leave the rest to chunks that have no choice.
//
// The master does not know which disk holds a chunk, so all bytes on a draining disk count for its tags.
//
// Thread-safety: a value.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "master/servers/server_registry.h"

namespace cairn::master {

class ClassPressure {
 public:
  ClassPressure() = default;
  // `classes`: those that policies name.
  ClassPressure(const ServerRegistry& servers, const std::set<std::string>& classes, bool keeps_trash);

  // Some class needs more than half of its room.
  bool high() const { return high_; }
  // Has placement choose those servers last whose room is needed more than that of others.
  void SpareNeededRoom(std::vector<PlacementServer>* servers) const;
  // A tag of the server's disk whose room is needed least; empty: any disk will do.
  std::string LeastNeededTag(ServerId server) const {
    return least_.contains(server) ? least_.at(server).tag : "";
  }

 private:
  struct Room {
    double pressure = 0;
    std::string tag;
  };

  bool high_ = false;
  std::map<ServerId, Room> least_;  // empty unless it is high
};

}  // namespace cairn::master
