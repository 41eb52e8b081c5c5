// Write-behind and quorum writes of one file. Owns the stages and moves a chunk on after each reply and tick.
//
//   FileWriter -> WriteBuffer -> SendWindow -> MutationSender     from the caller to the members
//   Announcer, Membership, TakeBack, LaggardPacer                 who the members are
//   Flusher, DiskSyncer, Sealer, LeaseCloser                      close, fsync, the end of the lease
//
// A stage calls only stages declared before it, and reports upwards through WriteEvents.
//
// Thread-safety: all stages share the file lock, because one reply changes a chunk's writer, its log, the
// window and the waiting flushes in one step.
#pragma once

#include <cstdint>

#include "client/io/byte_budget.h"
#include "client/io/data_options.h"
#include "client/io/monitor.h"
#include "client/io/server_caller.h"
#include "client/io/server_directory.h"
#include "client/io/transport.h"
#include "client/layout/file_shape.h"
#include "client/layout/layout_cache.h"
#include "client/layout/lease_state.h"
#include "client/layout/master_port.h"
#include "client/write/announcer.h"
#include "client/write/append_order.h"
#include "client/write/chunk_state.h"
#include "client/write/chunk_table.h"
#include "client/write/commit_tracker.h"
#include "client/write/disk_syncer.h"
#include "client/write/file_writer.h"
#include "client/write/flusher.h"
#include "client/write/laggard_pacer.h"
#include "client/write/lease_closer.h"
#include "client/write/loss_detector.h"
#include "client/write/membership.h"
#include "client/write/mutation_sender.h"
#include "client/write/place_tracker.h"
#include "client/write/seal_gatherer.h"
#include "client/write/sealer.h"
#include "client/write/send_window.h"
#include "client/write/shared_window.h"
#include "client/write/stall_clock.h"
#include "client/write/tail_keeper.h"
#include "client/write/take_back.h"
#include "client/write/write_budget.h"
#include "client/write/write_buffer.h"
#include "client/write/write_events.h"
#include "client/write/write_failures.h"
#include "client/write/write_ticker.h"
#include "client/write/write_view.h"
#include "client/write/written_tails.h"
#include "common/net/buffer_pool.h"

namespace cairn::client {

class WritePipeline final : public WriteEvents {
 public:
  // Everything referred to outlives the pipeline. Each stage receives only what it uses.
  struct Ports {
    InodeId inode;
    const FileDataOptions& options;
    DataCounters& counters;
    const ServerDirectory& servers;
    Transport& transport;
    MasterPort& master;
    net::BufferPool* pool;
    ByteBudget& dirty_budget;
    SealGatherer& gatherer;
    SharedWindow* window;
    WrittenTails* written;
    RelaySender* relay;
    UnsyncedWrites* unsynced;
    FileMonitor& monitor;
    FileShape& shape;
    ChangeListener& changes;
    ServerCaller& caller;
    LeaseState& lease;
    LayoutCache& layout;
  };

  explicit WritePipeline(const Ports& ports);
  WritePipeline(const WritePipeline&) = delete;
  WritePipeline& operator=(const WritePipeline&) = delete;

  // A lease came with this size.
  void OnAttached(uint64_t size) CAIRN_REQUIRES(FileRole::kLock);
  // Drops all buffered data, chunks and places.
  void Reset() CAIRN_REQUIRES(FileRole::kLock);
  // These four are described in FileData.
  void Expedite() CAIRN_REQUIRES(FileRole::kLock);
  void Discard() CAIRN_REQUIRES(FileRole::kLock);
  bool Clean() const CAIRN_REQUIRES(FileRole::kLock) { return DirtyBytes() == 0 && chunks_.AllClean(); }
  uint64_t DirtyBytes() const CAIRN_REQUIRES(FileRole::kLock) { return budget_.dirty_bytes(); }
  // For the owner, which forwards calls and wires up readers and copies.
  ChunkTable& chunks() { return chunks_; }
  CommitTracker& commits() { return commits_; }
  WriteFailures& failures() { return failures_; }
  LossDetector& losses() { return losses_; }
  Announcer& announcer() { return announcer_; }
  Membership& membership() { return membership_; }
  MutationSender& sender() { return sender_; }
  Flusher& flusher() { return flusher_; }
  DiskSyncer& syncer() { return syncer_; }
  Sealer& sealer() { return sealer_; }
  LeaseCloser& closer() { return closer_; }
  FileWriter& writer() { return writer_; }
  WriteView& view() { return view_; }

 private:
  void OnOpened(ChunkState& chunk) override CAIRN_REQUIRES(FileRole::kLock);
  void Settle(ChunkState& chunk) override CAIRN_REQUIRES(FileRole::kLock);
  bool OnMutationAnswered(ChunkState& chunk, EndedFlushes* ended) override CAIRN_REQUIRES(FileRole::kLock);
  void OnWriterEnds(const ChunkState& chunk) override CAIRN_REQUIRES(FileRole::kLock) {
    losses_.OnWriterEnds(chunk);
  }
  Status OnSynced() override CAIRN_REQUIRES(FileRole::kLock) { return losses_.OnSynced(); }
  void OnTick(EndedFlushes* ended) override CAIRN_REQUIRES(FileRole::kLock);
  bool Advance(ChunkState& chunk) CAIRN_REQUIRES(FileRole::kLock);
  void TickChunk(ChunkState& chunk, int64_t now) CAIRN_REQUIRES(FileRole::kLock);

  FileMonitor& monitor_;
  FileShape& shape_;
  LeaseState& lease_;

  ChunkTable chunks_;
  WriteBudget budget_;
  CommitTracker commits_;
  TailKeeper tails_;
  WriteTicker ticker_;
  StallClock stalls_;
  AppendOrder order_;
  WriteBuffer buffer_;
  PlaceTracker places_;
  WriteFailures failures_;
  LossDetector losses_;
  Announcer announcer_;
  Membership membership_;
  TakeBack take_back_;
  LaggardPacer pacer_;
  MutationSender sender_;
  SendWindow window_;
  Flusher flusher_;
  DiskSyncer syncer_;
  Sealer sealer_;
  LeaseCloser closer_;
  FileWriter writer_;
  WriteView view_;

  uint64_t next_ticked_ CAIRN_GUARDED_BY(FileRole::kLock) = 0;  // the index at which the next tick begins
};

}  // namespace cairn::client
