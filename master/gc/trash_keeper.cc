#include "master/gc/trash_keeper.h"

#include <algorithm>

#include "master/gc/reclaim_op.h"
#include "master/log/commit_pipeline.h"
#include "master/log/event_log.h"
#include "master/runtime/round_clock.h"
#include "master/servers/server_registry.h"
#include "master/servers/spare_room.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_refs.h"
#include "master/state/queries.h"
#include "master/state/snapshots/snapshot_quota.h"
#include "master/state/trash_clock.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

constexpr int64_t kTrashPeriodNanos = kNanosPerSecond;
// One step of an early purge; space comes back only after the erase and the store's reclaim, so the next
// waits for the effect.
constexpr int64_t kEarlyPeriodNanos = 5 * kNanosPerSecond;
// But not for ever: a member that is down, or whose disk has failed, erases nothing.
constexpr int64_t kPatienceNanos = 60 * kNanosPerSecond;
constexpr int64_t kTrashClockSeconds = 30;  // between two records of the wall clock
constexpr size_t kTrashSweepPage = 512;
constexpr size_t kPurgePage = 512;
constexpr size_t kMaxReclaims = 1024;  // deletes under way
constexpr size_t kMaxPaused = 8192;    // that lack their quorum: they must not keep the others from being deleted
constexpr size_t kEarlyFiles = 256;
constexpr size_t kEarlyChunks = 64;  // looked at of a file: one that has no copy of these on a server gives it little
constexpr size_t kEarlyLooks = 1024;  // at chunks, at once
constexpr uint64_t kEarlyBytes = 4ull << 30;

}  // namespace

void TrashKeeper::Start() {
  const auto seen = TrashClockSeen(deps_.meta);
  if (!seen) return;
  if (TrashUseOf(deps_.meta).inodes == 0) return deps_.pipeline.Write([&](MetaTxn* txn) { DropTrashClock(txn); });  // an older release emptied it
  const int64_t gap_seconds = deps_.time.wall() / kNanosPerSecond - *seen;
  if (gap_seconds >= 0 && gap_seconds <= 2 * kTrashClockSeconds) return;
  OnClockJump(gap_seconds);
  deps_.events.Add(Severity::kWarning, "trash.expiry-moved",
                   "the clock has moved by " + std::to_string(gap_seconds) +
                       " s since the master last ran; files in the trash keep the time that they had left then");
}

void TrashKeeper::OnClockJump(int64_t jump_seconds) {
  if (TrashUseOf(deps_.meta).inodes > 0) deps_.pipeline.Write([&](MetaTxn* txn) { RecordTrashClock(txn, deps_.time.wall() / kNanosPerSecond, jump_seconds); });
}

void TrashKeeper::Tick() {
  if (TrashUseOf(deps_.meta).inodes == 0) return;
  bool swept = false;
  deps_.pipeline.Write([&](MetaTxn* txn) { swept = SweepTrashClock(txn, kTrashSweepPage); });
  if (deps_.time.now() < next_ns_) return;
  next_ns_ = deps_.time.now() + kTrashPeriodNanos;
  if (deps_.time.now() >= next_clock_ns_) {
    next_clock_ns_ = deps_.time.now() + kTrashClockSeconds * kNanosPerSecond;
    deps_.pipeline.Write([&](MetaTxn* txn) { RecordTrashClock(txn, deps_.time.wall() / kNanosPerSecond, 0); });
  }
  if (swept) PurgeExpired();
  PurgeBeyondQuotas();
  PurgeForSpace();
}

void TrashKeeper::PurgeExpired() {
  if (deps_.reclaims.size() - deps_.reclaims.paused() < kMaxReclaims && deps_.reclaims.paused() < kMaxPaused) {
    proto::LogCommand command;
    for (InodeId inode : ExpiredTrash(deps_.meta, deps_.time.wall() / kNanosPerSecond, kPurgePage)) {
      command.mutable_trash_purge()->add_inodes(inode.value());
    }
    if (command.trash_purge().inodes_size() == 0 || !deps_.pipeline.Apply(command).ok()) return;
    if (std::cmp_equal(command.trash_purge().inodes_size(), kPurgePage)) next_ns_ = 0;  // more at the next tick
  }
}

void TrashKeeper::PurgeBeyondQuotas() {
  for (const uint64_t volume : VolumesWithTrash(deps_.meta)) {
    if (deps_.reclaims.size() - deps_.reclaims.paused() >= kMaxReclaims || deps_.reclaims.paused() >= kMaxPaused) return;
    proto::LogCommand command;
    for (const InodeId inode : TrashBeyondQuota(deps_.meta, volume, kMaxReclaims)) command.mutable_trash_purge()->add_inodes(inode.value());
    if (!command.has_trash_purge() || !deps_.pipeline.Apply(command).ok()) continue;
    next_ns_ = 0;  // it has to keep up with whoever deletes
    deps_.events.Add(Severity::kWarning, "trash.purged-early",
                     std::to_string(command.trash_purge().inodes_size()) + " of the oldest files in the trash of " + PathOf(deps_.meta, InodeId(volume)) +
                         " are deleted before their time: it is at its limit, which `cairn volume set --snapshot-quota` raises");
  }
}

std::set<ServerId> TrashKeeper::ShortOfSpace(std::string* reason) const {
  std::set<ServerId> servers;
  for (const auto& [id, server] : deps_.servers.all()) {
    if (!server.up || server.mode == proto::SERVER_REMOVED || server.disks.empty()) continue;
    uint64_t free = server.free_bytes("");
    // No drain purges the trash: the room on its disk counts until writes to the server would fail.
    for (const proto::DiskInfo& disk : server.disks) {
      if (disk.draining() && !disk.failed() && (disk.chunks() > 0 || !server.full(""))) free += FreeAboveReserve(disk);
    }
    if (free >= TrashFloorBytes(server)) continue;
    if (servers.empty()) *reason = ToString(id) + " has " + std::to_string(free >> 20) + " MiB left above its reserve";
    servers.insert(id);
  }
  return servers;
}

bool TrashKeeper::HasCopyOn(const std::set<ServerId>& servers, InodeId inode, size_t* looks) const {
  const std::vector<ChunkAt> chunks = ChunksOfInode(deps_.meta, inode, 0, kEarlyChunks);
  return std::any_of(chunks.begin(), chunks.end(), [&](const ChunkAt& at) {
    ++*looks;
    const auto record = ChunkRecordOf(deps_.meta, at.chunk);
    if (record && IsFrozen(deps_.meta, *record)) return false;  // purging it would free nothing
    return record && std::any_of(record->members().begin(), record->members().end(),
                                 [&](uint32_t member) { return servers.contains(ServerId(member)); });
  });
}

void TrashKeeper::PurgeForSpace() {
  if (deps_.time.now() < next_early_ns_) return;
  std::string reason;
  const std::set<ServerId> servers = ShortOfSpace(&reason);
  if (servers.empty()) {
    short_since_ns_ = 0;
    looked_at_ = {};
    return;
  }
  if (short_since_ns_ == 0) short_since_ns_ = deps_.time.now();
  // What was deleted before has to be erased first: nobody can say yet whether it was enough.
  const bool deleting = !deps_.reclaims.empty() || CountersOf(deps_.meta).deleting > 0;
  if (deleting && deps_.time.now() - short_since_ns_ < kPatienceNanos) return;
  proto::LogCommand command;
  uint64_t bytes = 0;
  size_t looks = 0;
  const std::vector<InodeId> oldest = OldestTrash(deps_.meta, looked_at_, kEarlyFiles);
  if (oldest.empty()) looked_at_ = {};  // from the beginning: other servers may be short by now
  for (InodeId inode : oldest) {
    if (bytes >= kEarlyBytes || looks >= kEarlyLooks) break;
    const auto trash = TrashRecordOf(deps_.meta, inode);
    if (!trash) continue;
    looked_at_ = {trash->deleted().seconds(), inode};
    if (!HasCopyOn(servers, inode, &looks)) continue;
    bytes += trash->bytes();
    command.mutable_trash_purge()->add_inodes(inode.value());
  }
  if (command.trash_purge().inodes_size() == 0) return;  // goes on with the next tick
  next_early_ns_ = deps_.time.now() + kEarlyPeriodNanos;
  short_since_ns_ = deps_.time.now();
  if (!deps_.pipeline.Apply(command).ok()) return;
  deps_.events.Add(Severity::kWarning, "trash.purged-early",
                   std::to_string(command.trash_purge().inodes_size()) + " of the oldest files in the trash (" +
                       std::to_string(bytes >> 20) + " MiB) are deleted before their time: " + reason);
}

}  // namespace cairn::master
