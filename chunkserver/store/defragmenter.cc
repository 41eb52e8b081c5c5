#include "chunkserver/store/defragmenter.h"

#include <algorithm>
#include <utility>

namespace cairn::chunkserver {
namespace {

constexpr int kWindowsPerSearch = 64;
constexpr int kChunksPerSearch = 256;

bool AdjacentInChunk(const Extent& extent, const Extent& next) {
  return extent.block * kBlockBytes + extent.bytes == next.block * kBlockBytes;
}

uint64_t AvoidableSeeks(std::span<const Extent> extents) {
  uint64_t seeks = 0;
  for (size_t i = 1; i < extents.size(); ++i) {
    const Extent& before = extents[i - 1];
    if (AdjacentInChunk(before, extents[i]) && before.at.Pack() + before.bytes != extents[i].at.Pack())
      ++seeks;
  }
  return seeks;
}

bool WorthDefragmenting(const ChunkEntry& entry) {
  return entry.end_block > Defragmenter::kMinSeeks && entry.damage == Damage::kNone &&
         entry.quarantine_until == 0 && !entry.state.tombstone;
}

}  // namespace

Defragmenter::Defragmenter(const Index* index, const SegmentLog* log, const StoreEnv* env)
    : index_(*index), log_(*log), env_(*env), written_s_(env->SteadySeconds()), pass_wanted_s_(written_s_) {}

void Defragmenter::NoteWrite(ChunkId chunk, uint64_t old_length) {
  const MutexLock lock(mu_);
  written_s_ = env_.SteadySeconds();
  if (BlocksTouched(0, old_length) < kMinSeeks || backlog_.contains(chunk)) return;
  if (backlog_.size() < kMaxBacklog) {
    backlog_.Put(chunk, {written_s_, log_.end()});
    return;
  }
  if (passes_left_ == 0) pass_wanted_s_ = written_s_;
  passes_left_ = std::min(passes_left_ + 1, 2);  // a running pass may be beyond this chunk
}

size_t Defragmenter::backlog() const {
  const MutexLock lock(mu_);
  return backlog_.size();
}

LogPosition Defragmenter::AdvanceExamined() {
  const MutexLock lock(mu_);
  if (!chunk_ && passes_left_ == 0) examined_ = backlog_.empty() ? log_.end() : backlog_.begin()->second.end;
  return examined_;
}

bool Defragmenter::DueSince(uint64_t since_s) const {
  return env_.SteadySeconds() >= std::min(written_s_ + kRestSeconds, since_s + kPatienceSeconds);
}

bool Defragmenter::Due() const {
  const MutexLock lock(mu_);
  return chunk_ || (!backlog_.empty() && DueSince(backlog_.begin()->second.at_s)) ||
         (passes_left_ > 0 && DueSince(pass_wanted_s_));
}

Status Defragmenter::ChooseChunk() {
  next_block_ = 0;
  {
    const MutexLock lock(mu_);
    if (!backlog_.empty() && DueSince(backlog_.begin()->second.at_s)) chunk_ = backlog_.PopOldest().first;
    if (chunk_ || passes_left_ == 0) return Status::Ok();
  }
  int seen = 0;
  CAIRN_RETURN_IF_ERROR(index_.ForEach(passed_, [&](ChunkId chunk, const ChunkEntry& entry) {
    passed_ = chunk;
    // Blocks stop being shared without a record of this chunk.
    if (WorthDefragmenting(entry) && (entry.last_end >= examined_ || entry.lineage.family)) chunk_ = chunk;
    return ++seen < kChunksPerSearch && !chunk_;
  }));
  if (seen > 0) return Status::Ok();
  passed_ = {};
  const MutexLock lock(mu_);
  --passes_left_;
  return Status::Ok();
}

// One look for many windows: most chunks need nothing, and each look reads several blocks of the index.
Status Defragmenter::SkipTidyWindows() {
  const uint64_t end = next_block_ + kWindowsPerSearch * kWindowBlocks;
  CAIRN_ASSIGN_OR_RETURN(const Index::View view, index_.Survey(chunk_, {next_block_, end}));
  for (; next_block_ < end; next_block_ += kWindowBlocks) {
    const auto first = std::ranges::upper_bound(view.extents, next_block_, {}, &Extent::end_block);
    const auto last = std::ranges::lower_bound(view.extents, next_block_ + kWindowBlocks, {}, &Extent::block);
    if (AvoidableSeeks({first, last}) >= kMinSeeks) return Status::Ok();
  }
  if (!view.entry || end >= view.entry->end_block) chunk_ = {};
  return Status::Ok();
}

Result<std::optional<Defragmenter::Window>> Defragmenter::FindWindow() {
  if (!chunk_) CAIRN_RETURN_IF_ERROR(ChooseChunk());
  if (chunk_ && next_block_ == 0) CAIRN_RETURN_IF_ERROR(SkipTidyWindows());
  for (int i = 0; i < kWindowsPerSearch && chunk_; ++i) {
    const BlockRange blocks{next_block_, next_block_ + kWindowBlocks};
    next_block_ = blocks.end;
    CAIRN_ASSIGN_OR_RETURN(Index::View view, index_.Survey(chunk_, blocks));
    const ChunkEntry entry = view.entry.value_or(ChunkEntry{});
    if (!WorthDefragmenting(entry) || blocks.begin >= entry.end_block) {
      chunk_ = {};
    } else if (AvoidableSeeks(view.extents) >= kMinSeeks) {
      CAIRN_ASSIGN_OR_RETURN(const bool shared,
                             index_.families().MayShare({entry.lineage.family, view.extents}));
      if (!shared) return std::optional(Window{chunk_, blocks, std::move(view.extents)});
    }
  }
  return std::optional<Window>();
}

Result<Defragmenter::Rewrite> Defragmenter::Read(const Window& window) const {
  Rewrite rewrite;
  std::vector<std::pair<Extent, size_t>> parts;  // with their offsets in the payload
  size_t bytes = 0;
  for (const Extent& whole : window.extents) {
    const Extent part = whole.Slice(std::max(whole.block, window.blocks.begin),
                                    std::min(whole.end_block(), window.blocks.end));
    parts.emplace_back(part, std::exchange(bytes, bytes + part.bytes));
    if (rewrite.extents.empty() || !AdjacentInChunk(rewrite.extents.back(), part)) {
      rewrite.extents.push_back(part);
      continue;
    }
    Extent& run = rewrite.extents.back();
    run.bytes += part.bytes;
    run.checksums.insert(run.checksums.end(), part.checksums.begin(), part.checksums.end());
  }
  rewrite.payload.resize(bytes);
  std::ranges::sort(parts, {}, [](const auto& part) { return part.first.at.Pack(); });  // shorter seeks
  for (const auto& [part, offset] : parts) {
    const auto data = std::span(rewrite.payload).subspan(offset, part.bytes);
    CAIRN_RETURN_IF_ERROR(log_.Read(part.at, data));
    for (size_t i = 0; i < part.checksums.size(); ++i) {
      const auto rest = data.subspan(i * kBlockBytes);
      const auto block = rest.first(std::min<size_t>(rest.size(), kBlockBytes));
      if (BlockChecksum(window.chunk, part.block + i, block) != part.checksums[i]) {
        return Status(StatusCode::kCorrupt,
                      "block " + std::to_string(part.block + i) + " does not match its checksum");
      }
    }
  }
  return rewrite;
}

}  // namespace cairn::chunkserver
