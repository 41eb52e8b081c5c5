#include "chunkserver/disk_reload.h"

#include <algorithm>
#include <filesystem>

namespace cairn::chunkserver {
namespace {

// A slash at the end makes no other disk.
auto HasDirectory(const std::string& path) {
  return [wanted = std::filesystem::path(path) / ""](const auto& disk) {
    return std::filesystem::path(disk.path) / "" == wanted;
  };
}

// A mistyped path must not become a disk on the root file system.
Status CheckNewDirectory(const std::string& path, const std::vector<DiskStatus>& present) {
  if (std::error_code error; !std::filesystem::is_directory(path, error))
    return {StatusCode::kNotFound, "there is no such directory; mount or make it first"};
  for (const DiskStatus& disk : present) {
    if (path.starts_with((std::filesystem::path(disk.path) / "").string()))
      return {StatusCode::kInvalidArgument, "it lies inside the disk " + disk.path};
  }
  return Status::Ok();
}

}  // namespace

void ReloadDisks(ChunkServer& server, std::vector<Disk> wanted, const std::function<void(Disk*)>& open) {
  const std::vector<DiskStatus> present = server.disks().States();
  ChunkServer::DiskChanges changes;
  for (const DiskStatus& disk : present) {
    // The threads of a hung disk cannot be stopped.
    if (disk.hung_ms != 0 && disk.failure.ok())
      return server.ChangeDisks({.problems = {"no disk is changed while " + disk.path + " is hung"}});
    if (std::ranges::any_of(wanted, HasDirectory(disk.path))) continue;
    if (disk.failure.ok() && disk.usage.chunks != 0) {
      changes.problems.push_back("disk " + disk.path + " is not removed: it still holds " +
                                 std::to_string(disk.usage.chunks) +
                                 " replicas; run `cairn disk drain`, then reload again");
    } else {
      changes.removed.push_back(disk.index);
    }
  }
  for (Disk& disk : wanted) {
    const auto known = std::ranges::find_if(present, HasDirectory(disk.path));
    if (known != present.end()) {
      if (!known->failure.ok())
        changes.problems.push_back("disk " + disk.path +
                                   " stays failed: to replace it, reload once without it");
      if (known->storage_class != disk.storage_class) changes.tags[known->index] = disk.storage_class;
      continue;
    }
    disk.open_error = CheckNewDirectory(disk.path, present);
    if (disk.open_error.ok()) open(&disk);
    if (disk.store) {
      changes.added.push_back(std::move(disk));
    } else {
      changes.problems.push_back("disk " + disk.path + " is not added: " + disk.open_error.message());
    }
  }
  server.ChangeDisks(std::move(changes));
}

}  // namespace cairn::chunkserver
