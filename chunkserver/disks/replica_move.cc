#include "chunkserver/disks/replica_move.h"

#include <algorithm>
#include <utility>

#include "common/log.h"

namespace cairn::chunkserver {
namespace {

using replication::ReplicaInfo;

constexpr uint32_t kMovePieceBytes = 1U << 20;
constexpr uint32_t kMoveRunBytes = 64U << 10;  // holes are skipped in these steps
constexpr int kRoundsBesideWriter = 3;         // a writer may be faster than the copy
constexpr int kMostCatchUpRounds = 8;

bool SameState(const ReplicaInfo& a, const ReplicaInfo& b) {
  return a.promised == b.promised && a.accepted == b.accepted && a.length == b.length &&
         a.sealed == b.sealed && a.tombstone == b.tombstone && a.amnesic == b.amnesic &&
         a.corrupt == b.corrupt;
}

Status ChangedMeanwhile() { return {StatusCode::kBusy, "it changed while it was copied"}; }

Status NoDiskWithRoom(const std::string& tags, uint64_t bytes) {
  return {
      StatusCode::kNoSpace,
      fmt::format("no other disk of this server{} has {} MiB of room beside what writes and the trash need; "
                  "add a disk, or drain the server",
                  tags.empty() ? "" : " with the tags '" + tags + "'", (bytes >> 20) + 1)};
}

}  // namespace

ReplicaMove::~ReplicaMove() { LeaveTarget(); }

void ReplicaMove::LeaveTarget() {
  HoldWriter(false);
  if (copy_ == Copy::kShadow) target_->SyncAbandon(chunk_);
  if (copy_ == Copy::kShadow || copy_ == Copy::kInstalled) {
    if (const Status undone = target_->Erase(chunk_, epoch(), /*quarantine=*/false); !undone.ok())
      CAIRN_LOG(Warning, "chunk {}: an unused copy stays: {}", ToString(chunk_), undone.message());
    disks_.RefreshUsage(target_.get());
  }
  if (to_) disks_.move_targets().Release(*to_, claimed_bytes_);
  to_.reset();
  copy_ = Copy::kNone;
}

void ReplicaMove::HoldWriter(bool hold) {
  if (std::exchange(holds_writer_, hold) == hold) return;
  const std::lock_guard lock(shard_.mu);
  shard_.moving.at(chunk_).holds_writer = hold;
  shard_.move_advanced.notify_all();
}

Status ReplicaMove::CheckMovable(const ReplicaInfo& info) const {
  if (info.tombstone) return {StatusCode::kBusy, "it is being deleted"};
  if (info.corrupt) return {StatusCode::kCorrupt, "it holds a damaged block; it moves when that is repaired"};
  if (disks_.IsIncoming(chunk_, from_)) return {StatusCode::kBusy, "it is being repaired"};
  return Status::Ok();
}

Status ReplicaMove::CheckDisks() const {
  // A failed disk may have lost changes that it last reported.
  CAIRN_RETURN_IF_ERROR(disks_.Working(from_).status());
  if (!disks_.Working(*to_).ok()) return {StatusCode::kBusy, "the disk that it was copied to has failed"};
  if (source_->amnesic() || target_->amnesic())
    return {StatusCode::kBusy, "a disk may have lost unsynced writes, and the master was not told yet"};
  return Status::Ok();
}

// A replica below its disk's minimum epoch may have lost writes, so recovery does not count it fully. A move
// must not hide or reduce that doubt. It may add doubt only to a sealed replica, whose vote is not needed.
Status ReplicaMove::CheckDoubt() {
  const Epoch floor = target_->epoch_floor();
  if (state_.amnesic && floor < source_->epoch_floor()) {
    return {StatusCode::kFailedPrecondition,
            "it may have lost unsynced writes (power loss, a missing disk); it moves when it was written or "
            "repaired"};
  }
  if (!state_.amnesic && state_.accepted.epoch < floor && state_.sealed < state_.accepted.epoch) {
    return {
        StatusCode::kFailedPrecondition,
        "it is being written, and the other disk may have lost unsynced writes; it moves when it is sealed"};
  }
  // The other disk takes nothing below its floor, and nobody writes to a sealed replica below it.
  return state_.promised < floor ? source_->Fence(chunk_, floor, &state_) : Status::Ok();
}

Status ReplicaMove::ChooseTarget(std::optional<uint32_t> preferred_disk, bool may_borrow) {
  const std::string tags = disks_.tags(from_);
  const auto allowed = [&](uint32_t disk) {
    if (disk == from_) return false;
    return options_.allowed ? options_.allowed(disk)
                            : state_.accepted == Stamp{} || disks_.tags(disk) == tags;
  };
  const auto relative =
      disks_.NearestRelative(chunk_, may_borrow ? state_.lineage.family : ChunkId(),
                             [&](const DiskSet::Relative& each) { return allowed(each.disk); });
  MoveTargets& targets = disks_.move_targets();
  if (relative) {
    // How much they share shows only during the copy, so CopyRange asks again for each piece.
    claimed_bytes_ = std::min<uint64_t>(bytes_, kMovePieceBytes);
    to_ = targets.Claim(
        claimed_bytes_, [&](uint32_t disk) { return disk == relative->disk; }, options_.purpose);
  }
  lender_ = to_ ? relative->info : ReplicaInfo{};
  if (!to_) {
    claimed_bytes_ = bytes_;
    to_ = targets.Claim(claimed_bytes_, allowed, options_.purpose, preferred_disk);
  }
  if (!to_) return NoDiskWithRoom(tags, bytes_);
  CAIRN_ASSIGN_OR_RETURN(target_, disks_.Working(*to_));
  return CheckDisks();
}

Status ReplicaMove::Start(std::optional<uint32_t> preferred_disk) {
  if (!moving_.alone()) return {StatusCode::kBusy, "it is being moved"};
  CAIRN_ASSIGN_OR_RETURN(source_, disks_.Working(from_));
  CAIRN_RETURN_IF_ERROR(source_->Query(chunk_, &state_));
  if (std::cmp_not_equal(disks_.Locate(chunk_), from_)) return disks_.EraseOld(chunk_, from_, state_);
  CAIRN_RETURN_IF_ERROR(CheckMovable(state_));
  CAIRN_ASSIGN_OR_RETURN(bytes_, source_->AllocatedBytes(chunk_));
  CAIRN_RETURN_IF_ERROR(ChooseTarget(preferred_disk, /*may_borrow=*/true));
  Status copied = CopyAll();
  if (!lender_.chunk || (copied.code() != StatusCode::kStaleReplica && copied.code() != StatusCode::kNoSpace))
    return copied;
  // The lender is being written or its disk is full, and either may last for ever.
  LeaveTarget();
  CAIRN_RETURN_IF_ERROR(ChooseTarget(preferred_disk, /*may_borrow=*/false));
  return CopyAll();
}

Status ReplicaMove::CopyAll() {
  CAIRN_RETURN_IF_ERROR(CheckDoubt());
  if (!epoch()) return {StatusCode::kFailedPrecondition, "the replica has no epoch and no data"};
  // An old copy there would show through where this one has holes.
  if (const Status cleared = target_->Erase(chunk_, epoch(), /*quarantine=*/false);
      !cleared.ok() && cleared.code() != StatusCode::kUnknownChunk)
    return cleared.WithContext("an older copy on " + disks_.path(*to_) + " is in the way");
  CAIRN_RETURN_IF_ERROR(OpenShadow());
  CAIRN_RETURN_IF_ERROR(CopyRange(0, state_.length, /*first_pass=*/true));
  return CatchUp();
}

Status ReplicaMove::OpenShadow() {
  if (copy_ == Copy::kShadow) return target_->SyncAdvance(chunk_, epoch(), state_.accepted, state_.length);
  CAIRN_RETURN_IF_ERROR(target_->SyncStart(chunk_, epoch(), state_.accepted, state_.length));
  copy_ = Copy::kShadow;
  return target_->SyncPrepare(chunk_,
                              {state_.lineage, lender_.chunk, lender_.accepted, /*zeros_are_holes=*/true});
}

Status ReplicaMove::CopyRange(uint64_t begin, uint64_t end, bool first_pass) {
  for (uint64_t offset = begin; offset < end; offset += kMovePieceBytes) {
    const auto length = static_cast<uint32_t>(std::min<uint64_t>(kMovePieceBytes, end - offset));
    // Under a rate below the writer's it would never catch up. The next move pays instead.
    if (!first_pass) options_.limiter->Reserve(length);
    if (first_pass && !options_.limiter->Take(length))
      return {StatusCode::kCancelled, "the chunkserver is shutting down"};
    // A relative may have data where this one has zeros.
    CAIRN_RETURN_IF_ERROR(CopyPiece(offset, length, /*skip_zeros=*/first_pass && !state_.lineage.family));
    if (offset + length == end || (first_pass && !lender_.chunk)) continue;
    // These bytes were not claimed beforehand.
    disks_.RefreshUsage(target_.get());
    MoveTargets& targets = disks_.move_targets();
    targets.Release(*to_, std::exchange(claimed_bytes_, 0));
    if (!targets.Claim(kMovePieceBytes, [&](uint32_t disk) { return to_ == disk; }, options_.purpose))
      return NoDiskWithRoom(disks_.tags(from_), bytes_);
    claimed_bytes_ = kMovePieceBytes;
  }
  return Status::Ok();
}

Status ReplicaMove::CopyPiece(uint64_t offset, uint32_t length, bool skip_zeros) {
  const auto read_from = [&](Stamp stamp) {
    return source_->Read({chunk_, stamp, /*exact=*/false, offset, length}, /*verify=*/true);
  };
  Result<ReadData> read = read_from(state_.accepted);
  if (ReplicaInfo now; read.code() == StatusCode::kStaleReplica && source_->Query(chunk_, &now).ok())
    read = read_from(now.accepted);  // a new epoch has begun
  if (!read.ok()) return read.code() == StatusCode::kStaleReplica ? ChangedMeanwhile() : read.status();
  uint64_t usable = std::min<uint64_t>(read->data.size(), length);
  if (read->chunk_length != state_.length) {
    usable -= usable % kBlockBytes;  // the next round copies the end again
  } else if (read->offset != offset || usable != length) {
    return ChangedMeanwhile();
  }
  const std::span<const uint32_t> checksums(read->checksums);
  const auto is_hole = [&](uint64_t at) {
    const auto step = read->data.bytes.subspan(at, std::min<uint64_t>(kMoveRunBytes, usable - at));
    return skip_zeros && std::ranges::all_of(step, [](std::byte b) { return b == std::byte{0}; });
  };
  // Each write takes a page for its record's head, so they are as long as can be.
  for (uint64_t at = 0, end = 0; at < usable; at = end) {
    end = at + kMoveRunBytes;
    if (is_hole(at)) continue;
    while (end < usable && !is_hole(end)) end += kMoveRunBytes;
    const auto run = read->data.bytes.subspan(at, std::min(end, usable) - at);
    CAIRN_RETURN_IF_ERROR(target_->SyncWrite(
        chunk_, offset + at, run, checksums.subspan(at / kBlockBytes, BlocksTouched(0, run.size()))));
  }
  return Status::Ok();
}

Result<bool> ReplicaMove::Look(ChangedBlocks* changed) {
  ReplicaInfo now;
  {
    const std::unique_lock alone(shard_.switching);  // so every change that was applied is noted too
    CAIRN_RETURN_IF_ERROR(CheckDisks());
    CAIRN_RETURN_IF_ERROR(source_->Query(chunk_, &now));
    const std::lock_guard lock(shard_.mu);
    *changed = std::exchange(shard_.moving.at(chunk_).changed, {});
  }
  CAIRN_RETURN_IF_ERROR(CheckMovable(now));
  // CheckDoubt and the plan for the copy depend on these fields.
  if (now.amnesic != state_.amnesic || now.floor != state_.floor || now.lineage != state_.lineage ||
      now.promised < state_.promised)
    return ChangedMeanwhile();
  if (now.length != state_.length)
    changed->Add(std::min(now.length, state_.length), ChangedBlocks::kToTheEnd);
  return !SameState(std::exchange(state_, now), now) || !changed->empty();
}

Status ReplicaMove::CatchUp() {
  for (int round = 0; round < kMostCatchUpRounds; ++round) {
    ChangedBlocks changed;
    CAIRN_ASSIGN_OR_RETURN(const bool behind, Look(&changed));
    if (!behind) return Install();
    CAIRN_RETURN_IF_ERROR(OpenShadow());
    for (const auto& [begin, end] : changed.ranges())
      CAIRN_RETURN_IF_ERROR(CopyRange(begin, std::min(end, state_.length), /*first_pass=*/false));
    const bool close = changed.BytesBelow(state_.length) <= kMovePieceBytes;
    if (holds_writer_ || (!close && round + 1 < kRoundsBesideWriter)) continue;
    CAIRN_RETURN_IF_ERROR(Flush());  // the bulk, which the writer need not wait for
    HoldWriter(true);
  }
  return ChangedMeanwhile();
}

Status ReplicaMove::Install() {
  if (copy_ == Copy::kInstalled) return Status::Ok();
  CAIRN_RETURN_IF_ERROR(target_->SyncInstall(chunk_, state_.accepted));
  copy_ = Copy::kInstalled;
  lender_ = {};  // a further shadow begins as a view of this copy
  // With a higher promise the epoch is closed anyway.
  if (state_.sealed < state_.accepted.epoch || epoch() != state_.accepted.epoch) return Status::Ok();
  ReplicaInfo sealed;
  return target_->Seal(chunk_, state_.accepted, &sealed);
}

Status ReplicaMove::Flush() {
  Status flushed = target_->Flush();
  CAIRN_RETURN_IF_ERROR(CheckDisks());
  disks_.RefreshUsage(target_.get());
  return flushed;
}

Status ReplicaMove::SwitchLocation() {
  const std::unique_lock alone(shard_.switching);
  CAIRN_RETURN_IF_ERROR(CheckDisks());
  ReplicaInfo now;
  CAIRN_RETURN_IF_ERROR(source_->Query(chunk_, &now));
  CAIRN_RETURN_IF_ERROR(CheckMovable(now));
  const std::lock_guard turn(disks_.tries_listing_);
  const std::unique_lock nobody_lists(disks_.listing_, std::try_to_lock);
  if (!nobody_lists) return {StatusCode::kBusy, "the chunks are being listed"};
  const std::lock_guard lock(shard_.mu);
  if (!SameState(state_, now) || !shard_.moving.at(chunk_).changed.empty()) return ChangedMeanwhile();
  shard_.disk_of.Set(chunk_, *to_);
  return Status::Ok();
}

Status ReplicaMove::Switch() {
  const Status switched = SwitchLocation();
  HoldWriter(false);
  CAIRN_RETURN_IF_ERROR(switched);
  copy_ = Copy::kServed;
  if (const Status erased = source_->Erase(chunk_, state_.promised, /*quarantine=*/false); !erased.ok())
    CAIRN_LOG(Warning, "chunk {} moved, but its old copy stays: {}", ToString(chunk_), erased.message());
  return Status::Ok();
}

}  // namespace cairn::chunkserver
