#include "master/gc/early_purge.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "master/gc/erasure.h"
#include "master/gc/reclaim_op.h"
#include "master/log/commit_pipeline.h"
#include "master/log/event_log.h"
#include "master/servers/spare_room.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_refs.h"
#include "master/state/chunks/replica_sets.h"
#include "master/state/queries.h"

namespace cairn::master {
namespace {

constexpr int64_t kFreeingNanos = 5 * kNanosPerSecond;  // from a purge to the report of its room
constexpr size_t kMostPurging = 4096;                   // files whose deletes are under way
constexpr size_t kPurgedAtOnce = 512;
constexpr size_t kSampledChunks = 64;  // of one file

uint64_t Less(uint64_t bytes, uint64_t less) { return bytes - std::min(bytes, less); }

// Purging for a server that is being drained, or is away, would free nothing that a write can use.
bool TakesWrites(const ServerInfo& server) {
  return server.up && server.mode == proto::SERVER_IN_SERVICE && !server.in_maintenance() && !server.hung("");
}

}  // namespace

uint64_t EarlyPurge::WrittenLately(const ServerInfo& server) {
  std::deque<Report>& reports = reports_[server.id];
  if (reports.empty() || reports.back().heard_ns != server.heard_ns)
    reports.push_back({server.heard_ns, server.traffic.written_bytes()});
  const int64_t since_ns = std::max(server.heard_ns - kFreeingNanos, server.registered_ns + 1);
  while (reports.size() > 1 && reports.front().heard_ns < since_ns) reports.pop_front();
  return Less(reports.back().written_bytes, reports.front().written_bytes);
}

uint64_t EarlyPurge::BeingFreed(ServerId server) const {
  const auto purged = purged_bytes_.find(server);
  return (purged == purged_bytes_.end() ? 0 : purged->second) + deps_.erasure.Freeing(server);
}

bool EarlyPurge::RoomIsComing(const ServerSet& allowed) const {
  const bool trash_may_help = TrashUseOf(deps_.meta).inodes > passed_over_;
  return std::ranges::any_of(deps_.servers.all(), [&](const auto& each) {
    const ServerInfo& server = each.second;
    if (!allowed.Has(server.id) || !TakesWrites(server) || !server.full("")) return false;
    const auto lack = [](const proto::DiskInfo& disk) {
      return disk.failed() ? UINT64_MAX
                           : Less(disk.reserve_bytes() + disk.reserve_bytes() / 4, disk.free_bytes());
    };
    const auto nearest = std::ranges::min_element(server.disks, {}, lack);
    if (nearest == server.disks.end() || nearest->failed()) return false;
    return trash_may_help || BeingFreed(server.id) > lack(*nearest);
  });
}

void EarlyPurge::UpdateNeeds() {
  std::erase_if(purged_, [this](const auto& each) {
    if (deps_.reclaims.Advances(each.first) || deps_.time.now() < each.second.counts_until_ns) return false;
    for (const auto& [server, bytes] : each.second.bytes) purged_bytes_[server] -= bytes;
    return true;
  });
  short_of_space_ = false;
  const std::set<ServerId> served = std::exchange(served_, {});
  needs_.clear();
  for (const auto& [id, server] : deps_.servers.all()) {
    if (!TakesWrites(server)) continue;
    const uint64_t written = WrittenLately(server);
    const uint64_t missing = MissingRoom(server);
    if (missing == 0) continue;
    short_of_space_ = true;
    const uint64_t coming = BeingFreed(id);
    if (!served.contains(id) && coming >= missing) continue;
    const uint64_t wanted = missing + std::min(written, 2 * TrashFloorBytes(server));
    if (coming >= wanted) continue;
    served_.insert(id);
    needs_[id] = wanted - coming;
    if (served.contains(id)) continue;
    looked_at_ = {};  // files that were passed over may help this one
    passed_over_ = 0;
    next_search_ns_ = 0;
  }
  passed_over_ = needs_.empty() ? 0 : std::min(passed_over_, TrashUseOf(deps_.meta).inodes);
}

EarlyPurge::Purged EarlyPurge::EffectOf(InodeId inode, uint64_t file_bytes, size_t* looks) const {
  if (!HoldersOf(deps_.meta, inode).empty()) return {};  // it is still open
  const std::vector<ChunkAt> chunks = ChunksOfInode(deps_.meta, inode, 0, kSampledChunks);
  *looks += chunks.size();
  Purged effect;
  uint64_t sampled_bytes = 0;
  for (const ChunkAt& at : chunks) {
    const auto record = ChunkRecordOf(deps_.meta, at.chunk);
    if (!record) continue;
    sampled_bytes += record->has_allocated_bytes() ? record->allocated_bytes() : record->length();
    if (IsFrozen(deps_.meta, *record)) continue;  // a snapshot or clone keeps it
    const auto is_up = [this](uint32_t member) { return deps_.servers.IsUp(ServerId(member)); };
    if (std::cmp_less(std::ranges::count_if(record->members(), is_up), record->write_quorum())) return {};
    for (const uint32_t member : record->members())
      effect.bytes[ServerId(member)] += StoredBytesPerMember(*record);
  }
  if (chunks.size() < kSampledChunks) return effect;
  const double scale =
      std::max(1.0, static_cast<double>(file_bytes) / static_cast<double>(sampled_bytes + 1));
  for (auto& [server, bytes] : effect.bytes)
    bytes = static_cast<uint64_t>(static_cast<double>(bytes) * scale);
  effect.counts_until_ns = deps_.time.now() + kFreeingNanos;  // its chunks are deleted in slices
  return effect;
}

void EarlyPurge::Purge() {
  const ServerId neediest = std::ranges::max_element(needs_, {}, &Bytes::value_type::second)->first;
  const std::vector<InodeId> oldest = OldestTrash(deps_.meta, looked_at_, kPurgedAtOnce);
  proto::LogCommand command;
  uint64_t purged_bytes = 0;
  size_t looks = 0;
  for (const InodeId inode : oldest) {
    if (needs_.empty() || looks >= 2 * kPurgedAtOnce) break;
    const auto trash = TrashRecordOf(deps_.meta, inode);
    if (!trash) continue;
    looked_at_ = {trash->deleted().seconds(), inode};
    Purged effect = EffectOf(inode, trash->bytes(), &looks);
    if (std::ranges::none_of(effect.bytes, [this](const auto& each) { return needs_.contains(each.first); }))
      continue;
    for (const auto& [server, bytes] : effect.bytes) {
      purged_bytes_[server] += bytes;
      if (!needs_.contains(server)) continue;
      needs_[server] = Less(needs_[server], bytes);
      if (needs_[server] == 0) {
        needs_.erase(server);
        served_.erase(server);
      }
    }
    purged_.emplace(inode, std::move(effect));
    purged_bytes += trash->bytes();
    command.mutable_trash_purge()->add_inodes(inode.value());
  }
  if (oldest.empty()) {  // quorums may return, and more may be deleted
    looked_at_ = {};
    passed_over_ = TrashUseOf(deps_.meta).inodes;
    next_search_ns_ = deps_.time.now() + kNanosPerSecond;
  }
  if (!command.has_trash_purge() || !deps_.pipeline.Apply(command).ok()) return;
  untold_files_ += command.trash_purge().inodes_size();
  untold_bytes_ += purged_bytes;
  untold_reason_ = fmt::format("{} has {} MiB left above its reserve", ToString(neediest),
                               deps_.servers.Find(neediest)->free_bytes("") >> 20);
}

void EarlyPurge::Announce() {
  if (untold_files_ == 0 || deps_.time.now() < next_event_ns_) return;
  next_event_ns_ = deps_.time.now() + kFreeingNanos;
  deps_.events.Add(
      Severity::kWarning, "trash.purged-early",
      fmt::format("{} of the oldest files in the trash ({} MiB) are deleted before their time: {}",
                  std::exchange(untold_files_, 0), std::exchange(untold_bytes_, 0) >> 20, untold_reason_));
}

void EarlyPurge::Tick() {
  UpdateNeeds();
  const bool may_purge = purged_.size() < kMostPurging && deps_.time.now() >= next_search_ns_;
  if (!needs_.empty() && may_purge && TrashUseOf(deps_.meta).inodes != 0) Purge();
  Announce();
}

}  // namespace cairn::master
