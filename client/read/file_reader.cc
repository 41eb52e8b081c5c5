#include "client/read/file_reader.h"

#include <algorithm>
#include <cstring>
#include <optional>
#include <utility>

#include "client/interrupt.h"
#include "client/layout/read_source.h"
#include "client/lent_read.h"
#include "client/read/read_ahead.h"
#include "common/checksum.h"

namespace cairn::client {
namespace {

// More gaps than this between buffered writes are read in one piece.
constexpr size_t kMaxGaps = 4;
// The master recalls read leases before it repairs replicas that are ahead of its record, and withholds the
// layout until then. So a reader that gets nowhere for this long lets a recall pass, and starts again.
constexpr int64_t kYieldToRecallNanos = 500 * kNanosPerMilli;

// Errors that a fresh layout or a short wait may cure.
bool MayRetry(StatusCode code) {
  switch (code) {
    case StatusCode::kStaleReplica:
    case StatusCode::kUnknownChunk:
    case StatusCode::kFenced:
    case StatusCode::kDeleted:
    case StatusCode::kCorrupt:
    case StatusCode::kUnavailable:
    case StatusCode::kTimeout:
    case StatusCode::kResourceExhausted:
    case StatusCode::kDamaged:
    case StatusCode::kIoError:
      return true;
    default:
      return false;
  }
}

// What the caller is told when retrying did not help.
Status FinalError(const Status& status) {
  switch (status.code()) {
    case StatusCode::kUnavailable:
    case StatusCode::kTimeout:
    case StatusCode::kResourceExhausted:
      return Status(StatusCode::kNoQuorum, status.message());
    case StatusCode::kStaleReplica:
    case StatusCode::kUnknownChunk:
    case StatusCode::kFenced:
    case StatusCode::kDeleted:
    case StatusCode::kCorrupt:
      return Status(StatusCode::kDamaged, status.message());
    default:
      return status;
  }
}

}  // namespace

FileReader::FileReader(const FileDataOptions& options, DataCounters& counters, FileMonitor& monitor,
                       ReadMonitor& read_monitor, const FileShape& shape, const LeaseState& lease,
                       LayoutCache& layout, WriteView& view, Fetcher& fetcher, Prefetcher& prefetcher,
                       SmallReader& small_reader)
    : options_(options),
      counters_(counters),
      monitor_(monitor),
      read_monitor_(read_monitor),
      shape_(shape),
      lease_(lease),
      layout_(layout),
      view_(view),
      fetcher_(fetcher),
      prefetcher_(prefetcher),
      small_reader_(small_reader) {}

Result<size_t> FileReader::Read(uint64_t offset, std::span<std::byte> buffer) {
  const int64_t began_ns = monitor_.Now();
  ReadDeadline deadline(options_.read_timeout_ms, began_ns);
  for (;;) {
    LentRead::Restart(buffer);
    // First, because the stamp to ask for may change during the wait.
    CAIRN_ASSIGN_OR_RETURN(Fetcher::Turn turn, AwaitTurn(offset, buffer.size(), deadline));
    CAIRN_RETURN_IF_ERROR(lease_.CheckReadable());
    if (offset >= shape_.size()) return size_t{0};
    const size_t n = std::min<uint64_t>(buffer.size(), shape_.size() - offset);
    if (n == 0) return size_t{0};
    const Status status = ReadOnce(offset, buffer.first(n), std::move(turn), deadline);
    if (status.ok()) {
      counters_.bytes_read += n;
      return n;
    }
    if (!MayRetry(status.code())) return status;
    // Newer replicas, or a chunk that is not sealed, may be waiting for that very recall.
    const bool changing =
        status.code() == StatusCode::kStaleReplica || status.code() == StatusCode::kUnavailable;
    if (changing && !lease_.epoch() && YieldsToRecall(began_ns)) return LeaseGivenBack();
    const std::optional<int64_t> retry_ns = deadline.NextAttempt(status.code(), monitor_.Now());
    if (!retry_ns) return FinalError(status);
    layout_.Forget(offset / shape_.chunk_bytes(), (offset + n - 1) / shape_.chunk_bytes());
    prefetcher_.OnChanged(offset, shape_.size());  // it was asked of the old servers
    if (lease_.PauseUntil(*retry_ns)) {
      return Status(StatusCode::kInterrupted, "interrupted while reading");
    }
  }
}

Result<Fetcher::Turn> FileReader::AwaitTurn(uint64_t offset, uint64_t length, ReadDeadline& deadline) {
  length = std::min(length, shape_.size() - std::min(offset, shape_.size()));
  if (length <= kSmallFetchBytes || prefetcher_.Overlaps(offset, offset + length)) return Fetcher::Turn();
  if (Fetcher::Turn turn = fetcher_.TryAdmit(length)) return turn;
  const uint64_t attachment = lease_.attachment();
  bool interrupted = false;
  const auto leave = [&] {
    interrupted = monitor_.waiter().Interrupted();
    // A read that is out of time still asks once: its own replicas may be up.
    return deadline.ExpiredInLine(monitor_.Now(), fetcher_.delivered_ns()) || interrupted || expedited_ != 0;
  };
  Fetcher::Turn turn = monitor_.Unlocked([&] { return fetcher_.Admit(length, leave); });
  if (interrupted) return Interruption("other reads");
  if (attachment != lease_.attachment()) return LeaseGivenBack();
  return turn;
}

bool FileReader::YieldsToRecall(int64_t since_ns) const {
  return recall_waits() && monitor_.Now() - since_ns >= kYieldToRecallNanos;
}

Status FileReader::LoadLayout(uint64_t offset, uint64_t end) {
  bool yielded = false;
  const auto yields = [&, writes = static_cast<bool>(lease_.epoch()), since_ns = monitor_.Now()] {
    yielded |= !writes && YieldsToRecall(since_ns);
    return yielded;
  };
  const InterruptScope until_recalled(std::cref(yields));
  const Status loaded = layout_.Load(offset / shape_.chunk_bytes(), (end - 1) / shape_.chunk_bytes());
  return yielded && !loaded.ok() ? LeaseGivenBack() : loaded;
}

Status FileReader::ReadOnce(uint64_t offset, std::span<std::byte> buffer, Fetcher::Turn turn,
                            ReadDeadline& deadline) {
  const uint64_t attachment = lease_.attachment();
  const uint64_t end = offset + buffer.size();
  CAIRN_RETURN_IF_ERROR(LoadLayout(offset, end));
  if (view_.ReadTail(offset, buffer)) return Status::Ok();
  const bool was_ahead = small_reader_.ReadFileAhead(offset, buffer);
  if (attachment != lease_.attachment()) return LeaseGivenBack();
  if (was_ahead) return Status::Ok();
  const ReadAhead::Range ahead = prefetcher_.OnRead(offset, buffer.size());
  if (ahead.empty()) {
    if (const std::optional<Status> read = small_reader_.Read(offset, buffer)) return *read;
    if (attachment != lease_.attachment()) return LeaseGivenBack();
  }
  std::vector<ReadPart> parts;
  for (uint64_t at = offset; at < end;) {
    const uint64_t n = std::min(end - at, shape_.chunk_bytes() - at % shape_.chunk_bytes());
    CAIRN_RETURN_IF_ERROR(PlanChunk(at, buffer.subspan(at - offset, n), &parts));
    at += n;
  }
  turn.reset();  // the fetches occupy its room now
  prefetcher_.Prefetch(ahead, view_);
  std::reverse(parts.begin(), parts.end());
  while (!parts.empty()) {
    const ReadPart part = std::move(parts.back());
    parts.pop_back();
    Status status = monitor_.Unlocked([&] { return Collect(part, deadline); });
    if (attachment != lease_.attachment()) return LeaseGivenBack();
    if (!status.ok()) {
      prefetcher_.OnChanged(part.offset, part.offset + part.out.size());
      if (SplitPart(part, &parts)) continue;
      return status;
    }
    prefetcher_.Consume(part.offset, part.out.size());
  }
  return Status::Ok();
}

Status FileReader::PlanChunk(uint64_t offset, std::span<std::byte> out, std::vector<ReadPart>* parts) {
  const uint64_t index = offset / shape_.chunk_bytes();
  const uint64_t in_chunk = offset % shape_.chunk_bytes();
  CAIRN_ASSIGN_OR_RETURN(const ReadSnapshot snapshot, view_.Snapshot(offset, out));
  const auto& [source, gaps] = snapshot;
  const ReadLock lock(read_monitor_);
  if (gaps.size() > kMaxGaps &&
      gaps.back().offset + gaps.back().length - gaps.front().offset <= kFetchBytes) {
    const uint64_t from = gaps.front().offset;
    const FetchRef fetch =
        fetcher_.Start(source, from, static_cast<uint32_t>(gaps.back().offset + gaps.back().length - from));
    for (const Gap& gap : gaps) {
      parts->push_back(
          {index * shape_.chunk_bytes() + gap.offset, out.subspan(gap.offset - in_chunk, gap.length), fetch});
    }
    return Status::Ok();
  }
  for (const Gap& gap : gaps) prefetcher_.PlanGap(index, source, gap, in_chunk, out, parts);
  return Status::Ok();
}

Status FileReader::Collect(const ReadPart& part, ReadDeadline& deadline) {
  {
    const ReadLock lock(read_monitor_);
    CAIRN_RETURN_IF_ERROR(fetcher_.Wait(part.fetch, part.offset / shape_.chunk_bytes(), deadline));
  }
  // The data of the fetch does not change any more.
  const Fetch& fetch = *part.fetch;
  const uint64_t in_chunk = part.offset % shape_.chunk_bytes();
  const uint64_t data_end = fetch.data_offset + fetch.data.size();
  const uint64_t have = in_chunk < data_end ? std::min<uint64_t>(part.out.size(), data_end - in_chunk) : 0;
  if (have != 0) {
    LentRead::Deliver({fetch.data.bytes.subspan(in_chunk - fetch.data_offset, have), fetch.data.owner},
                      part.out.data());
  }
  if (have < part.out.size()) std::memset(part.out.data() + have, 0, part.out.size() - have);
  return Status::Ok();
}

// Replicas with different bad blocks each fail a large read. Halving ends at single blocks, of which one good
// copy is enough.
bool FileReader::SplitPart(const ReadPart& part, std::vector<ReadPart>* parts) {
  const ReadLock lock(read_monitor_);
  const Fetch& failed = *part.fetch;
  const auto corrupt = [](const replication::MemberProblem& problem) {
    return problem.status.code() == StatusCode::kCorrupt;
  };
  if (!failed.finished || BlocksTouched(failed.offset, failed.length) < 2 ||
      std::ranges::none_of(failed.reader->problems(), corrupt))
    return false;
  const uint64_t index = part.offset / shape_.chunk_bytes();
  if (layout_.IndexOf(failed.chunk) != index) return false;
  const ChunkPlace& place = layout_.Entry(index).place;
  if (place.chunk != failed.chunk) return false;
  ReadSource source{.chunk = place.chunk, .epoch = place.config.epoch};
  source.want = failed.want;
  source.exact = failed.exact;
  source.servers = failed.servers;
  const auto add = [&](uint64_t offset, std::span<std::byte> out) CAIRN_REQUIRES(ReadRole::kLock) {
    if (out.empty()) return;
    parts->push_back(
        {offset, out,
         fetcher_.Start(source, offset % shape_.chunk_bytes(), static_cast<uint32_t>(out.size()))});
  };
  const uint64_t blocks = BlocksTouched(part.offset, part.out.size());
  const uint64_t head = blocks < 2 ? 0 : blocks / 2 * kBlockBytes - part.offset % kBlockBytes;
  add(part.offset + head, part.out.subspan(head));
  add(part.offset, part.out.first(head));
  return true;
}

}  // namespace cairn::client
