// Chooses the disk that a replica moves to. It goes by the usage of the last refresh, less what the moves
// under way have claimed, so that moves from many disks at once cannot overfill one.
//
// Thread-safety: any thread.
#pragma once

#include <functional>
#include <map>
#include <optional>

#include "chunkserver/disks/disk_table.h"

namespace cairn::chunkserver {

using DiskFilter = std::function<bool(uint32_t disk)>;

enum class MovePurpose : bool {
  kBackground,  // leaves room for writes and for the trash
  kWrite,       // a client's write has found its disk full
};

class MoveTargets {
 public:
  explicit MoveTargets(const DiskTable* disks) : disks_(*disks) {}

  // As in HeartbeatReply. While it is unknown, background moves wait.
  void SetTrashMargin(std::optional<uint64_t> bytes);
  bool knows_trash_margin() const;
  // Of the allowed disks with room: `preferred`, or one that no other move uses, or that with most room.
  std::optional<uint32_t> Claim(uint64_t bytes, const DiskFilter& allowed, MovePurpose purpose,
                                std::optional<uint32_t> preferred = std::nullopt);
  // Once the disk's usage shows what was written.
  void Release(uint32_t disk, uint64_t bytes);

 private:
  DiskRoom RoomOf(const DiskStatus& disk, const std::vector<DiskStatus>& all) CAIRN_REQUIRES(mu_);

  const DiskTable& disks_;
  mutable Mutex mu_;
  std::optional<uint64_t> trash_margin_bytes_ CAIRN_GUARDED_BY(mu_) = 0;
  std::map<uint32_t, uint64_t> claimed_bytes_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::chunkserver
