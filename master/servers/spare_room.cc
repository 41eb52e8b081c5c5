#include "master/servers/spare_room.h"

#include <algorithm>
#include <utility>

#include "common/move_room.h"
#include "master/servers/policy_fit.h"

namespace cairn::master {
namespace {

uint64_t LessTaken(uint64_t bytes, int64_t taken) {
  return std::max<int64_t>(0, static_cast<int64_t>(bytes) - taken);
}

}  // namespace

uint64_t MissingRoom(const ServerInfo& server) {
  uint64_t free = 0;
  uint64_t for_new_chunks = 0;
  uint64_t wanted_for_new_chunks = 0;
  for (const proto::DiskInfo& disk : server.disks) {
    if (disk.failed()) continue;
    // No drain purges the trash: the room on its disk counts until writes to the server would fail.
    if (disk.draining() && disk.chunks() == 0 && server.full("")) continue;
    free += FreeAboveReserve(disk);
    // On a dozen large disks, the part that takes no new chunks is itself more than the floor.
    for_new_chunks += LessTaken(FreeAboveReserve(disk), static_cast<int64_t>(disk.reserve_bytes() / 4));
    if (!disk.draining()) wanted_for_new_chunks += KeptForWrites(disk.total_bytes()) / 2;
  }
  return std::max(LessTaken(TrashFloorBytes(server), static_cast<int64_t>(free)),
                  LessTaken(wanted_for_new_chunks, static_cast<int64_t>(for_new_chunks)));
}

PolicyTraits TraitsOfPolicies(const MetaReader& reader) {
  constexpr size_t kMostRead = 1000;
  PolicyTraits traits{.keeps_trash = TrashUseOf(reader).inodes != 0};
  size_t read = 0;
  for (auto it = reader.Scan(Family::kPolicies, "", ""); it->Valid() && read < kMostRead; it->Next()) {
    proto::Policy policy;
    const bool parsed = policy.ParseFromArray(it->value().data(), static_cast<int>(it->value().size()));
    traits.keeps_trash |= ++read == kMostRead || !parsed || policy.trash_seconds() != 0;
    traits.storage_classes.insert({policy.storage_class(), policy.cold().storage_class()});
  }
  traits.storage_classes.erase("");
  return traits;
}

uint64_t RoomOfDisk(const ServerInfo& server, size_t index, const std::string& storage_class, int64_t taken) {
  const auto takes = [&](const proto::DiskInfo& disk) {
    return HoldsClass(disk, storage_class) && !IsHung(disk);
  };
  const proto::DiskInfo& disk = server.disks[index];
  const bool counted =
      !disk.file_system_id().empty() &&
      std::ranges::any_of(std::span(server.disks).first(index), [&](const proto::DiskInfo& other) {
        return other.file_system_id() == disk.file_system_id() && takes(other);
      });
  if (counted || !takes(disk)) return 0;
  const uint64_t free = LessTaken(disk.free_bytes(), taken);
  const uint64_t room = RoomForMoves(free, disk.reserve_bytes(), disk.total_bytes());
  if (!server.mixed || storage_class.empty()) return room;
  // From there on, the server puts chunks on disks of other classes.
  return std::min(room, free - std::min(free, NearlyFullBytes(disk.reserve_bytes(), disk.total_bytes())));
}

uint64_t RoomOfServer(const ServerInfo& server, const std::string& storage_class, bool keeps_trash,
                      std::span<int64_t* const> taken) {
  uint64_t room = 0;
  auto kept = static_cast<int64_t>(TrashMarginBytes(server));
  for (size_t disk = 0; disk < server.disks.size(); ++disk) {
    const int64_t of_disk = taken.empty() ? 0 : *taken[disk];
    room += RoomOfDisk(server, disk, storage_class, of_disk);
    kept += of_disk;
  }
  uint64_t draining = 0;  // it goes to the other disks first
  for (const proto::DiskInfo& disk : server.disks)
    draining += disk.draining() && !disk.failed() && HasTag(disk.storage_class(), storage_class)
                    ? disk.used_bytes()
                    : 0;
  if (keeps_trash) room = std::min(room, LessTaken(server.free_bytes(""), kept));
  return room - std::min(room, draining);
}

bool SpareRoom::keeps_trash() const {
  if (time_.now() >= traits_due_ns_) {
    traits_due_ns_ = time_.now() + kPeriodNanos;
    traits_ = TraitsOfPolicies(meta_);
  }
  return traits_.keeps_trash || TrashUseOf(meta_).inodes != 0;
}

const ClassPressure& SpareRoom::class_pressure() const {
  const bool changed =
      std::exchange(pressure_of_records_, servers_.records_version()) != servers_.records_version();
  if (!changed && time_.now() < pressure_due_ns_) return pressure_;
  if (changed) traits_due_ns_ = 0;
  pressure_due_ns_ = time_.now() + kNanosPerSecond / 4;
  const bool with_trash = keeps_trash();  // also renews the traits
  return pressure_ = ClassPressure(servers_, traits_.storage_classes, with_trash);
}

bool SpareRoom::MayMove(ServerId id, const std::string& storage_class, uint64_t bytes) const {
  return RoomOfServer(*servers_.Find(id), storage_class, keeps_trash()) >= Begun(id) + bytes;
}

}  // namespace cairn::master
