// Finds the parts of chunks that small writes have scattered, and prepares records that rewrite them.
//
// A chunk is examined in windows of 1 MiB. A window is rewritten when reading it needs kMinSeeks more seeks
// than its holes explain. A write adds at most two and a rewrite removes all, so each write causes at most
// 128 KiB of rewriting. Written chunks are examined once the disk has rested, or has stayed busy for long.
// A pass over the chunk list finds those that an earlier run wrote and did not examine.
//
// A window is read and verified without the write lock, and appended as a move record unless it has changed.
// Checkpoints record how far the log was examined; chunks with relatives are examined again after a start.
//
// Thread-safety: NoteWrite and the counters from any thread; the rest from one thread at a time, while no
// space is reclaimed.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "chunkserver/store/index.h"
#include "chunkserver/store/segment_log.h"
#include "common/lru.h"
#include "common/mutex.h"

namespace cairn::chunkserver {

class Defragmenter {
 public:
  static constexpr uint64_t kWindowBlocks = 256;
  static constexpr uint64_t kMinSeeks = 16;
  static constexpr uint64_t kRestSeconds = 5;
  static constexpr uint64_t kPatienceSeconds = 600;
  static constexpr size_t kMaxBacklog = 65'536;  // chunks; more are found by another pass

  struct Window {
    ChunkId chunk;
    BlockRange blocks{};
    std::vector<Extent> extents;  // as the index had them; they may reach beyond `blocks`
  };
  struct Rewrite {
    std::vector<Extent> extents;  // for a kMove record
    std::vector<std::byte> payload;
  };

  Defragmenter(const Index* index, const SegmentLog* log, const StoreEnv* env);

  // `old_length`: of the chunk, in bytes, before the write.
  void NoteWrite(ChunkId chunk, uint64_t old_length);
  bool Due() const;
  // Searches a bounded part of the index. nullopt: nothing there needs rewriting.
  Result<std::optional<Window>> FindWindow();
  // kCorrupt: a block is unreadable or fails its checksum.
  Result<Rewrite> Read(const Window& window) const;
  size_t backlog() const;
  // Chunks whose last record ends before the result have been examined. Not beside a write.
  LogPosition AdvanceExamined();

 private:
  struct FirstWrite {
    uint64_t at_s = 0;
    LogPosition end;
  };

  bool DueSince(uint64_t since_s) const CAIRN_REQUIRES(mu_);
  Status ChooseChunk();
  Status SkipTidyWindows();

  const Index& index_;
  const SegmentLog& log_;
  const StoreEnv& env_;
  ChunkId chunk_;  // being examined, from next_block_ on
  uint64_t next_block_ = 0;
  ChunkId passed_;  // the last chunk that the running pass has seen
  LogPosition examined_ = index_.defragmented();

  mutable Mutex mu_;
  Lru<ChunkId, FirstWrite> backlog_ CAIRN_GUARDED_BY(mu_);
  uint64_t written_s_ CAIRN_GUARDED_BY(mu_);
  uint64_t pass_wanted_s_ CAIRN_GUARDED_BY(mu_);
  int passes_left_ CAIRN_GUARDED_BY(mu_) = 1;
};

}  // namespace cairn::chunkserver
