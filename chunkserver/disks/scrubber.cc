#include "chunkserver/disks/scrubber.h"

#include <pthread.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "common/checksum.h"
#include "common/log.h"

namespace cairn::chunkserver {
namespace {

using replication::ReplicaInfo;

constexpr uint32_t kScrubPieceBytes = 1u << 20;
// Chunks listed at a time: the list of a disk with millions is not copied whole.
constexpr size_t kChunksListedAtATime = 1024;
// What was read since is read again after a crash. Each time costs a sync of a small file.
constexpr int64_t kSaveNanos = 60 * kNanosPerSecond;
constexpr int64_t kAfterFailureMs = 60'000;

}  // namespace

Scrubber::Scrubber(DiskSet* disks, const Clock* clock, DamageSink damage, ScrubberOptions options)
    : disks_(disks), clock_(clock), damage_(std::move(damage)), options_(options) {
  for (const auto& [path, store] : disks_->named_stores()) {
    scrubs_.push_back(std::make_unique<DiskScrub>(path, store, options_, clock_));
    DiskScrub& disk = *scrubs_.back();
    disk.record = store->scrub_record();
    disk.usage = store->Usage();
    disks_->NoteScrub(store, disk.record, disk.limiter.Plan(disk.record, disk.usage));
  }
}

Scrubber::~Scrubber() { Stop(); }

void Scrubber::Start() {
  if (options_.rate_bytes_per_second == 0) return;
  for (const auto& disk : scrubs_) {
    disk->thread = std::thread([this, scrub = disk.get()] {
      pthread_setname_np(pthread_self(), "scrub");
      Run(*scrub);
    });
  }
}

void Scrubber::Stop() {
  for (const auto& disk : scrubs_) disk->limiter.sleeper().Stop();
  for (const auto& disk : scrubs_) {
    if (disk->thread.joinable()) disk->thread.join();
  }
}

int64_t Scrubber::DueInMs(const ScrubRecord& record, int64_t pass_interval_ms, int64_t now_unix_ms) {
  if (record.running || record.started_unix_ms == 0) return 0;
  // The clock may have been set back since.
  return std::clamp<int64_t>(record.started_unix_ms + pass_interval_ms - now_unix_ms, 0, pass_interval_ms);
}

void Scrubber::Run(DiskScrub& disk) {
  // A new disk has its first pass while that costs nothing. Later it would read what was checked on arrival a moment ago, beside those who fill it.
  int64_t least_ms = disk.store->Usage().chunks == 0 ? 0 : options_.first_pass_after_ms;
  while (disk.limiter.sleeper().Sleep(std::max(least_ms, DueInMs(RecordOf(disk), options_.pass_interval_ms, UnixMs())) * kNanosPerMilli)) {
    const bool complete = Pass(disk);
    if (disk.limiter.sleeper().stopped()) return;
    const ScrubRecord record = RecordOf(disk);
    if (complete) {
      CAIRN_LOG(Info, "{}: scrubbed {} chunks, {} bytes in {} s: {} bad blocks", disk.path, record.chunks, record.bytes,
                (record.last_complete_unix_ms - record.started_unix_ms) / 1000, record.bad_blocks);
    }
    least_ms = complete ? 1000 : kAfterFailureMs;
  }
}

ScrubResult Scrubber::ScrubOnce() {
  ScrubResult result;
  for (const auto& disk : scrubs_) {
    ScrubRecord record = RecordOf(*disk);
    record.running = false;
    Note(*disk, record, Save::kNowAndThen);
    (void)Pass(*disk);
    record = RecordOf(*disk);
    result.chunks += record.chunks;
    result.bytes += record.bytes;
    result.bad_blocks += record.bad_blocks;
  }
  return result;
}

bool Scrubber::Pass(DiskScrub& disk) {
  ScrubRecord record = RecordOf(disk);
  if (disk.store->failed()) return false;
  if (!record.running) {
    record = {.started_unix_ms = UnixMs(), .last_complete_unix_ms = record.last_complete_unix_ms, .running = true};
    const Status counted = disk.store->ForEach([&](const ReplicaInfo& info) {
      record.total_bytes += info.length;
      return !disk.limiter.sleeper().stopped();
    });
    if (!counted.ok() || disk.limiter.sleeper().stopped()) return false;
    Note(disk, record, Save::kNow);
  }
  while (!disk.store->failed()) {
    disk.usage = disk.store->Usage();
    std::vector<ReplicaInfo> batch;
    const Status listed = disk.store->ForEachAfter(record.last, [&](const ReplicaInfo& info) {
      batch.push_back(info);
      return batch.size() < kChunksListedAtATime;
    });
    if (!listed.ok()) {
      CAIRN_LOG(Warning, "{}: scrubbing stopped: {}", disk.path, listed.message());
      return false;
    }
    if (batch.empty()) {
      record.running = false;
      record.last = ChunkId{};
      record.last_complete_unix_ms = UnixMs();
      Note(disk, record, Save::kNow);
      return true;
    }
    for (const ReplicaInfo& info : batch) {
      ScrubRecord next = record;
      if (!ScrubChunk(disk, info, &next)) {
        Note(disk, record, Save::kNow);  // the process ends: this chunk is read again from its start
        return false;
      }
      next.last = info.chunk;
      record = next;
      Note(disk, record, Save::kNowAndThen);
    }
  }
  return false;
}

ScrubRecord Scrubber::RecordOf(const DiskScrub& disk) const {
  const std::lock_guard lock(mu_);
  return disk.record;
}

void Scrubber::Note(DiskScrub& disk, const ScrubRecord& record, Save save) {
  {
    const std::lock_guard lock(mu_);
    disk.record = record;
  }
  disks_->NoteScrub(disk.store, record, disk.limiter.Plan(record, disk.usage));
  const int64_t now = clock_->NowNanos();
  if ((save == Save::kNowAndThen && now - disk.saved_ns < kSaveNanos) || disk.store->failed()) return;
  disk.saved_ns = now;
  if (const Status saved = disk.store->SetScrubRecord(record); !saved.ok())
    CAIRN_LOG(Warning, "{}: cannot save the scrub's progress: {}", disk.path, saved.message());
}

std::vector<ScrubProgress> Scrubber::Progress() const {
  std::vector<ScrubProgress> all;
  for (const auto& disk : scrubs_) all.push_back({disk->path, RecordOf(*disk)});
  return all;
}

// False: the process ends.
bool Scrubber::ScrubChunk(DiskScrub& disk, const ReplicaInfo& listed, ScrubRecord* record) {
  ++record->chunks;
  // Listed hours ago, perhaps.
  ReplicaInfo info;
  if (!disks_->Query(listed.chunk, &info).ok()) return true;
  for (uint64_t offset = 0; offset < info.length; offset += kScrubPieceBytes) {
    const auto length = static_cast<uint32_t>(std::min<uint64_t>(kScrubPieceBytes, info.length - offset));
    if (!disk.limiter.Take(length)) return false;
    const auto again = [&] { return disks_->Read({info.chunk, info.accepted, /*exact=*/false, offset, length}, /*verify=*/true); };
    const int64_t began_ns = clock_->NowNanos();
    Result<ReadData> read = again();
    disk.limiter.RestAfterRead(clock_->NowNanos() - began_ns);
    for (int tries = 0; tries < 3 && read.code() == StatusCode::kStaleReplica; ++tries) {  // another writer has begun
      if (!disks_->Query(listed.chunk, &info).ok()) return true;
      read = again();
    }
    if (read.ok()) {
      record->bytes += length;
      const uint64_t cost = read->extents * ScrubPace::kLeastBytesPerRead;
      if (cost > length && !disk.limiter.Take(cost - length)) return false;
    } else if (read.code() == StatusCode::kCorrupt) {
      record->bytes += length;
      FindBadBlocks(info, offset, length, record);
    } else {
      return true;  // erased or reopened meanwhile; what was written anew is checked in the next pass
    }
  }
  return true;
}

void Scrubber::FindBadBlocks(const ReplicaInfo& info, uint64_t offset, uint64_t length, ScrubRecord* record) {
  for (uint64_t at = offset; at < offset + length; at += kBlockBytes) {
    const auto bytes = static_cast<uint32_t>(std::min<uint64_t>(kBlockBytes, offset + length - at));
    const Result<ReadData> read =
        disks_->Read({info.chunk, info.accepted, /*exact=*/false, at, bytes}, /*verify=*/true);
    if (read.ok() || read.code() != StatusCode::kCorrupt) continue;
    ++record->bad_blocks;
    CAIRN_LOG(Error, "chunk {}: the block at {} does not match its checksum", ToString(info.chunk), at);
    const Status marked = disks_->MarkCorrupt(info.chunk, at);
    if (!marked.ok()) CAIRN_LOG(Warning, "chunk {}: {}", ToString(info.chunk), marked.message());
    damage_(info.chunk, at, bytes, "found by scrubbing: " + read.status().message());
  }
}

}  // namespace cairn::chunkserver
