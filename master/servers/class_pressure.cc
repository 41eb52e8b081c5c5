#include "master/servers/class_pressure.h"

#include <algorithm>

#include "master/servers/spare_room.h"

namespace cairn::master {
namespace {

// Failure domains keep a chunk from using all the room of its class, hence the margin.
constexpr double kHighPressure = 0.5;

double PressureOn(const ServerRegistry& servers, const std::string& tag, bool keeps_trash) {
  uint64_t needed = 0;
  uint64_t room = 0;
  for (const auto& [id, server] : servers.all()) {
    if (server.up && server.mode == proto::SERVER_IN_SERVICE) room += RoomOfServer(server, tag, keeps_trash);
    if (server.mode != proto::SERVER_DRAINING) continue;
    for (const proto::DiskInfo& disk : server.disks)
      needed += HasTag(disk.storage_class(), tag) ? disk.used_bytes() : 0;
  }
  return static_cast<double>(needed) / static_cast<double>(room + 1);
}

}  // namespace

ClassPressure::ClassPressure(const ServerRegistry& servers, const std::set<std::string>& classes,
                             bool keeps_trash) {
  std::map<std::string, double> pressures;
  for (const std::string& tag : classes) {
    pressures[tag] = PressureOn(servers, tag, keeps_trash);
    high_ |= pressures[tag] > kHighPressure;
  }
  if (!high_) return;
  for (const auto& [id, server] : servers.all()) {
    for (size_t index = 0; index < server.disks.size(); ++index) {
      if (RoomOfDisk(server, index, "", 0) == 0) continue;
      const std::string& tags = server.disks[index].storage_class();
      Room room{.tag = tags.substr(0, tags.find(','))};
      for (const auto& [tag, pressure] : pressures)
        room.pressure = std::max(room.pressure, HasTag(tags, tag) ? pressure : 0);
      if (!least_.contains(id) || room.pressure < least_.at(id).pressure) least_[id] = room;
    }
  }
}

void ClassPressure::SpareNeededRoom(std::vector<PlacementServer>* servers) const {
  const auto pressure = [this](const PlacementServer& server) {
    return least_.contains(server.server) ? least_.at(server.server).pressure : 0;
  };
  double lowest = std::numeric_limits<double>::max();
  for (const PlacementServer& server : *servers) {
    if (server.first_choice() && least_.contains(server.server)) lowest = std::min(lowest, pressure(server));
  }
  for (PlacementServer& server : *servers)
    server.spills |= pressure(server) > std::max(lowest, kHighPressure);
}

}  // namespace cairn::master
