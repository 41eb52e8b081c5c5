#include "client/layout/layout_cache.h"

#include <algorithm>

#include "client/interrupt.h"

namespace cairn::client {
namespace {

constexpr uint64_t kLayoutBatch = 16;

}  // namespace

LayoutCache::LayoutCache(InodeId inode, MasterPort& master, FileMonitor& monitor, const FileShape& shape,
                         const LeaseState& lease, ServiceRules rules)
    : inode_(inode), master_(master), monitor_(monitor), shape_(shape), lease_(lease), rules_(rules) {}

const ChunkPlace* LayoutCache::Find(uint64_t index) const {
  const auto found = entries_.find(index);
  return found != entries_.end() && found->second.known ? &found->second.place : nullptr;
}

std::optional<uint64_t> LayoutCache::IndexOf(ChunkId chunk) const {
  const auto found = indexes_.find(chunk);
  return found == indexes_.end() ? std::nullopt : std::optional(found->second);
}

Status LayoutCache::Load(uint64_t first, uint64_t last) {
  for (uint64_t index = first; index <= last; ++index) {
    if (Find(index) != nullptr) continue;
    const uint64_t chunks = (shape_.size() + shape_.chunk_bytes() - 1) / shape_.chunk_bytes();
    const uint64_t wanted = std::max(last - index + 1, kLayoutBatch);
    const uint64_t count = std::max<uint64_t>(1, std::min(wanted, chunks > index ? chunks - index : 1));
    const uint64_t attachment = lease_.attachment();
    const uint64_t shrinks = shape_.shrinks();
    Result<std::vector<ChunkPlace>> places = monitor_.Unlocked([&, writing = lease_.writing()] {
      return UnlessLeaseWent(writing, master_.Layout(inode_, index, static_cast<uint32_t>(count)));
    });
    monitor_.NotifyAll();
    if (!places.ok()) return places.status();
    if (attachment != lease_.attachment()) return LeaseGivenBack();
    if (shrinks == shape_.shrinks()) {
      InstallRange(index, count, *places);
    } else {
      --index;  // the answer may be of chunks that went: ask again
    }
  }
  return Status::Ok();
}

Status LayoutCache::LoadExisting(uint64_t first, uint64_t last) {
  if (last - first < kLayoutBatch) return Load(first, last);
  while (first <= last) {
    CAIRN_ASSIGN_OR_RETURN(first, LoadPage(first, last));
    NoteThreadProgress();
  }
  return Status::Ok();
}

Result<uint64_t> LayoutCache::LoadPage(uint64_t first, uint64_t last) {
  constexpr uint32_t kPage = 512;
  for (;;) {
    const uint64_t attachment = lease_.attachment();
    const uint64_t shrinks = shape_.shrinks();
    Result<std::vector<ChunkPlace>> places = monitor_.Unlocked([&, writing = lease_.writing()] {
      return UnlessLeaseWent(writing, master_.ExistingChunks(inode_, first, kPage));
    });
    monitor_.NotifyAll();
    if (!places.ok()) return places.status();
    if (attachment != lease_.attachment()) return LeaseGivenBack();
    if (shrinks != shape_.shrinks()) continue;  // the answer may be of chunks that went: ask again
    for (const ChunkPlace& place : *places) {
      if (place.index > last) return last + 1;
      // Chunks move without a recall of read leases.
      const ChunkPlace* known = Find(place.index);
      if (known == nullptr ||
          (lease_.reading() && (known->sealed != place.sealed || known->carriers != place.carriers)))
        InstallLookedUp(place);
    }
    return places->size() < kPage ? last + 1 : places->back().index + 1;
  }
}

Result<uint64_t> LayoutCache::LoadPageOnce(uint64_t first, uint64_t last) {
  const auto reaches = [this](uint64_t index) CAIRN_REQUIRES(FileRole::kLock) {
    return loaded_.attachment == lease_.attachment() && loaded_.first <= index && index <= loaded_.end;
  };
  if (reaches(first) && first != loaded_.end) return std::min(loaded_.end, last + 1);
  CAIRN_ASSIGN_OR_RETURN(const uint64_t end, LoadPage(first, last));
  loaded_ = {lease_.attachment(), reaches(first) ? loaded_.first : first, reaches(end) ? loaded_.end : end};
  return end;
}

Status LayoutCache::LoadAll() {
  const uint64_t chunks = (shape_.size() + shape_.chunk_bytes() - 1) / shape_.chunk_bytes();
  if (chunks == 0 || whole_layout_of_ == lease_.attachment()) return Status::Ok();
  const uint64_t attachment = lease_.attachment();
  CAIRN_RETURN_IF_ERROR(LoadExisting(0, chunks - 1));
  // Chunks that come later under this attachment are made here.
  whole_layout_of_ = attachment;
  return Status::Ok();
}

void LayoutCache::LoadAhead(uint64_t index) {
  if (std::exchange(MutableEntry(index).loading, true)) return;
  monitor_.Run([this, index, attachment = lease_.attachment(), shrinks = shape_.shrinks(),
                writing = lease_.writing()] {
    Result<std::vector<ChunkPlace>> places =
        UnlessLeaseWent(writing, master_.Layout(inode_, index, static_cast<uint32_t>(kLayoutBatch)));
    const FileLock lock(monitor_);
    if (monitor_.shut_down() || attachment != lease_.attachment()) return;
    if (auto found = entries_.find(index); found != entries_.end()) found->second.loading = false;
    if (places.ok() && shrinks == shape_.shrinks()) InstallRange(index, kLayoutBatch, *places);
    monitor_.NotifyAll();
  });
}

// Such an answer may show what the next writer appended. The write pipeline would try to truncate that as
// stale, and report the refusal as a lost write. It may also show that writer's epoch, so the canary breaks
// this check together with the one in InstallLookedUp, as in older clients.
Result<std::vector<ChunkPlace>> LayoutCache::UnlessLeaseWent(bool writing,
                                                             Result<std::vector<ChunkPlace>> answer) const {
  if (writing && answer.ok() && !master_.HasWriteLease(inode_) &&
      rules_.Hold(ServiceRule::kWriterKeepsToItsEpochs))
    return Status(StatusCode::kLeaseLost, "the write lease was lost meanwhile");
  return answer;
}

void LayoutCache::Install(ChunkPlace place) {
  ChunkLayout& chunk = MutableEntry(place.index);
  const Epoch epoch = place.config.epoch;
  InstallLookedUp(std::move(place));
  if (chunk.place.config.epoch == epoch) chunk.granted = epoch;
}

void LayoutCache::InstallLookedUp(ChunkPlace place) {
  ChunkLayout& chunk = MutableEntry(place.index);
  if (listener_->HasWriter(place.index)) return;  // this client knows better
  // Ignore a reply from before the chunk was reopened or its seal recorded: that epoch takes no more writes.
  // Keep the cached place even if it was due for a lookup, or the chunk would read as a hole.
  const bool unsealed =
      !place.sealed.epoch && chunk.place.sealed.epoch && chunk.place.sealed.epoch == place.config.epoch;
  if (place.chunk && chunk.place.chunk == place.chunk &&
      (place.config.epoch < chunk.place.config.epoch || unsealed)) {
    chunk.known = true;
    return;
  }
  // An answer from before a fork. Its chunk can still be read, but has the old bytes.
  if (lease_.writing() && chunk.known && place.sealed.epoch && place.chunk < chunk.place.chunk) return;
  if (chunk.place.chunk && chunk.place.chunk != place.chunk) indexes_.erase(chunk.place.chunk);
  if (place.chunk) indexes_[place.chunk] = place.index;
  listener_->BeforePlace(place);
  if (!rules_.Hold(ServiceRule::kWriterKeepsToItsEpochs)) chunk.granted = place.config.epoch;
  chunk.place = std::move(place);
  chunk.known = true;
}

void LayoutCache::RecordConfiguration(uint64_t index, const ChunkPlace& place) {
  ChunkPlace& known = entries_.at(index).place;
  known = place;
  known.index = index;
  entries_.at(index).granted = place.config.epoch;
}

void LayoutCache::RecordSeal(uint64_t index, const SealedChunk& seal) {
  ChunkPlace& place = entries_.at(index).place;
  place.sealed = seal.stamp;
  place.length = seal.length;
  place.carriers = seal.carriers;
  place.allocated_bytes = seal.allocated_bytes;
}

void LayoutCache::Forget(uint64_t first, uint64_t last) {
  whole_layout_of_ = kNoAttachment;
  loaded_ = {};
  for (auto it = entries_.lower_bound(first); it != entries_.end() && it->first <= last; ++it) {
    ChunkLayout& chunk = it->second;
    if (!listener_->HasWriter(it->first) && !chunk.writable_under(lease_.epoch())) chunk.known = false;
  }
}

void LayoutCache::EraseFrom(uint64_t index) {
  for (auto it = entries_.lower_bound(index); it != entries_.end(); it = entries_.erase(it)) {
    indexes_.erase(it->second.place.chunk);
  }
  if (index == 0) indexes_.clear();  // also of chunks that turned into holes
}

ChunkLayout& LayoutCache::MutableEntry(uint64_t index) {
  ChunkLayout& entry = entries_[index];
  entry.place.index = index;
  return entry;
}

void LayoutCache::InstallRange(uint64_t first, uint64_t count, const std::vector<ChunkPlace>& places) {
  for (const ChunkPlace& place : places) InstallLookedUp(place);
  for (uint64_t index = first; index < first + count; ++index) {  // what the answer leaves out is a hole
    ChunkLayout& chunk = MutableEntry(index);
    const bool told = std::any_of(places.begin(), places.end(),
                                  [&](const ChunkPlace& place) { return place.index == index; });
    // Under the write lease nobody else takes chunks away: an answer without one is older than its
    // announcement.
    const bool newer = lease_.writing() && chunk.place.chunk;
    if (!told && !newer) {
      chunk.place = {.index = index};
      listener_->OnHole(index);
    }
    chunk.known = true;
  }
}

}  // namespace cairn::client
