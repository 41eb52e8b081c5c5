// One replica on its way to another disk of the server, while the old copy goes on serving.
//
//   move.Start(...)   chooses the disk and copies into a shadow there, as a sync does; then as CatchUp
//   target->Flush()   shared by a batch of moves
//   move.Switch()     only if the old copy is still exactly what was installed; then erases it
//   move.CatchUp()    otherwise: copies what has changed and installs the shadow; flush and switch again
//
// A shadow is installed only when nothing has changed since its last block was read, so equal stamps mean
// equal bytes on both disks at any crash, and DiskSet::SettleDuplicate serves the newer one. For the last
// round the chunk's writer is held. That only helps the move to end: a writer that gives up waiting loses
// nothing.
//
// Thread-safety: one thread at a time.
#pragma once

#include "chunkserver/disks/disk_set.h"

namespace cairn::chunkserver {

class ReplicaMove {
 public:
  ReplicaMove(DiskSet* disks, ChunkId chunk, uint32_t from, const MoveOptions& options)
      : disks_(*disks),
        shard_(disks->ShardOf(chunk)),
        chunk_(chunk),
        from_(from),
        options_(options),
        moving_(&shard_, chunk) {}
  ~ReplicaMove();  // erases a copy that was not switched to
  ReplicaMove(const ReplicaMove&) = delete;
  ReplicaMove& operator=(const ReplicaMove&) = delete;

  // Errors as DiskSet::Relocate.
  Status Start(std::optional<uint32_t> preferred_disk);
  Status CatchUp();
  Status Flush();
  Status Switch();

  // Valid after Start. Nullopt if the replica was a superseded copy and has been erased.
  std::optional<uint32_t> target() const { return to_; }
  uint64_t bytes() const { return bytes_; }
  bool holds_writer() const { return holds_writer_; }

 private:
  Status CheckMovable(const replication::ReplicaInfo& info) const;
  Status CheckDisks() const;
  Status CheckDoubt();
  Status ChooseTarget(std::optional<uint32_t> preferred_disk, bool may_borrow);
  Status CopyAll();
  Status OpenShadow();
  // Updates state_, and returns whether the copy is out of date. Then `changed` has to be copied.
  Result<bool> Look(ChangedBlocks* changed);
  Status CopyRange(uint64_t begin, uint64_t end, bool first_pass);
  Status CopyPiece(uint64_t offset, uint32_t length, bool skip_zeros);
  Status Install();
  Status SwitchLocation();
  void HoldWriter(bool hold);
  void LeaveTarget();
  Epoch epoch() const { return std::max(state_.promised, state_.accepted.epoch); }

  DiskSet& disks_;
  DiskSet::Shard& shard_;
  const ChunkId chunk_;
  const uint32_t from_;
  const MoveOptions& options_;
  const DiskSet::Moving moving_;
  StorePtr source_;
  StorePtr target_;
  std::optional<uint32_t> to_;
  replication::ReplicaInfo state_;   // that the copy leads to
  replication::ReplicaInfo lender_;  // a relative on the target, if any
  uint64_t bytes_ = 0;
  uint64_t claimed_bytes_ = 0;
  enum class Copy : uint8_t { kNone, kShadow, kInstalled, kServed } copy_ = Copy::kNone;
  bool holds_writer_ = false;
};

}  // namespace cairn::chunkserver
