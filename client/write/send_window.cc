#include "client/write/send_window.h"

#include <algorithm>
#include <cstdint>
#include <memory>
#include <span>
#include <utility>
#include <vector>

#include "common/checksum.h"

namespace cairn::client {
namespace {

using replication::ChunkWriter;

// What direct writes may send out of turn between two other mutations, which must not starve.
constexpr uint64_t kOvertakeBytes = 128u << 10;

// Until a mutation is submitted its chunk may have no id, or get another by a fork.
constexpr ChunkId kUnplacedChunk{};

// Converts checksums from kUnplacedChunk. Only partial blocks are read again.
void PlaceChecksums(ChunkId chunk, LoggedMutation& mutation) {
  const std::span<const std::byte> bytes = mutation.data.bytes;
  std::vector<uint32_t>& checksums = mutation.checksums;
  const uint64_t first = mutation.offset / kBlockBytes;
  ConvertChecksums(kUnplacedChunk, chunk, first, checksums);
  const size_t head = std::min<size_t>(bytes.size(), kBlockBytes - mutation.offset % kBlockBytes);
  const size_t tail = (bytes.size() - head) % kBlockBytes;
  if (head != kBlockBytes) checksums.front() = PieceChecksum(chunk, first, bytes.first(head));
  if (tail != 0) checksums.back() = PieceChecksum(chunk, first + checksums.size() - 1, bytes.last(tail));
}

}  // namespace

SendWindow::SendWindow(const FileDataOptions& options, DataCounters& counters, FileMonitor& monitor,
                       const FileShape& shape, const LeaseState& lease, ChunkTable& chunks,
                       WriteBudget& budget, WriteBuffer& buffer, Announcer& announcer, LaggardPacer& pacer,
                       MutationSender& sender, AppendOrder& order)
    : options_(options),
      counters_(counters),
      monitor_(monitor),
      shape_(shape),
      lease_(lease),
      chunks_(chunks),
      budget_(budget),
      buffer_(buffer),
      announcer_(announcer),
      pacer_(pacer),
      sender_(sender),
      order_(order) {}

void SendWindow::Pump(ChunkState& chunk) {
  chunk.blocked = false;
  chunk.needs_pump = chunk.index >= shape_.shrinking_from();
  if (lease_.writing() && lease_.lost().ok() && !chunk.log.empty() && !chunk.needs_pump) {
    if (chunk.writer == nullptr && !chunk.log.all_done()) OpenWriter(chunk);
    if (chunk.writer != nullptr) {
      Submit(chunk);
      sender_.SendReady(chunk);
    }
  }
  chunks_.Update(chunk);
}

void SendWindow::PumpBlocked() {
  while (ChunkState* chunk = chunks_.OldestBlocked()) {
    const uint64_t number = chunk->log.first_unsubmitted();
    Pump(*chunk);
    if (chunk->blocked && chunk->log.first_unsubmitted() == number) return;
  }
}

void SendWindow::LogAndPumpAll() {
  const std::vector<uint64_t> buffered(chunks_.buffered().begin(), chunks_.buffered().end());
  for (uint64_t index : buffered) {
    ChunkState& chunk = chunks_.at(index);
    buffer_.LogDirty(chunk, true);
    Pump(chunk);
  }
}

void SendWindow::PrepareAndPump(ChunkState& chunk) {
  std::vector<Claim> claims;
  ClaimNew(chunk, &claims);
  Pump(chunk);
  PrepareClaimed(claims);
}

bool SendWindow::PrepareAndPumpAll() {
  std::vector<Claim> claims;
  const std::vector<uint64_t> buffered(chunks_.buffered().begin(), chunks_.buffered().end());
  for (uint64_t index : buffered) {
    ChunkState& chunk = chunks_.at(index);
    buffer_.LogDirty(chunk, true);
    ClaimNew(chunk, &claims);
    Pump(chunk);
  }
  PrepareClaimed(claims);
  return !claims.empty();
}

void SendWindow::ClaimNew(ChunkState& chunk, std::vector<Claim>* claims) {
  for (size_t age = 0; age < chunk.log.not_submitted(); ++age) {
    LoggedMutation& mutation = chunk.log.Unsubmitted(age);
    if (mutation.preparing || mutation.data.empty() || !mutation.checksums.empty()) return;
    mutation.preparing = true;
    claims->push_back({chunk.index, mutation});
  }
}

void SendWindow::PrepareClaimed(std::vector<Claim>& claims) {
  if (claims.empty()) return;
  monitor_.Unlocked([&] {
    // The compressor judges a payload by those before it.
    std::ranges::sort(claims, {}, [](const Claim& claim) { return claim.copy.number; });
    for (Claim& claim : claims) Prepare(kUnplacedChunk, claim.copy);
  });
  if (monitor_.shut_down()) return;
  for (Claim& claim : claims) {
    ChunkState* chunk = chunks_.Find(claim.index);
    LoggedMutation* mutation = chunk == nullptr ? nullptr : chunk->log.FindPreparing(claim.copy.number);
    if (mutation == nullptr) continue;
    mutation->checksums = std::move(claim.copy.checksums);
    mutation->data = std::move(claim.copy.data);
    mutation->preparing = false;
  }
  PumpBlocked();
}

void SendWindow::Prepare(ChunkId chunk, LoggedMutation& mutation) {
  mutation.checksums = ChecksumRange(chunk, mutation.offset, mutation.data.bytes);
  if (options_.compress) mutation.data = compressor_.Prepare(std::move(mutation.data));
}

void SendWindow::OpenWriter(ChunkState& chunk) {
  if (!chunk.writable_under(lease_.epoch())) return announcer_.Announce(chunk.index);
  replication::WriterOptions options;
  options.config = chunk.place.config;
  options.window_bytes = options_.window_bytes;
  options.pending_bytes = 2 * options_.window_bytes + kSlotBytes;
  options.laggard_bytes = options_.laggard_bytes;
  chunk.writer = std::make_unique<ChunkWriter>(chunk.place.chunk, std::move(options));
  chunk.last_done_seq = chunk.writer->done_seq();
  pacer_.LeaveOutSlow(chunk);
}

void SendWindow::Submit(ChunkState& chunk) {
  if (chunk.log.not_submitted() == 0 || chunk.writer->sealing()) return;
  chunks_.Update(chunk);  // so that it does not queue behind itself
  const SharedWindow::Share share = budget_.share();
  while (LoggedMutation* next = chunk.log.NextToSubmit()) {
    const uint64_t bytes = next->data.size();  // what is staged is no memory here; CopyParts bounds it
    const bool fits =
        budget_.in_flight_bytes() == 0 || budget_.in_flight_bytes() + bytes <= share.window_bytes;
    const bool in_turn = !pacer_.Paced(share) && fits && !chunks_.BlockedBefore(next->number);
    const bool overtakes = next->number <= chunk.urgent_number && overtaken_bytes_ + bytes <= kOvertakeBytes;
    chunk.blocked = next->preparing || (!in_turn && !overtakes) || !order_.Allows(chunk, *next);
    if (chunk.blocked) return;
    const Result<uint64_t> seq = chunk.writer->Submit(next->staged != nullptr ? next->length : bytes);
    if (!seq.ok()) return;  // its own bounds; tried again after the next answer
    overtaken_bytes_ = in_turn ? 0 : overtaken_bytes_ + bytes;
    if (next->checksums.empty()) {
      Prepare(chunk.place.chunk, *next);
    } else if (next->staged == nullptr) {
      PlaceChecksums(chunk.place.chunk, *next);
    }
    budget_.OnSubmitted(bytes, net::RatedBytes(next->data));
    if (chunk.log.in_flight() == 0) chunk.waiting_since_ns = chunk.asked_ns = monitor_.Now();
    chunk.log.SetSeq(*seq);
    chunks_.MarkUnsynced(chunk);
    ++counters_.mutations;
    AnnounceAhead(chunk, *next);
  }
}

// The next chunks are placed before a stream gets there.
void SendWindow::AnnounceAhead(ChunkState& chunk, const LoggedMutation& mutation) {
  const uint64_t end = mutation.offset + mutation.length;
  const uint64_t previous_end = std::exchange(chunk.submitted_end, end);
  const bool follows =
      previous_end == mutation.offset || (mutation.appended && previous_end > mutation.offset);
  const bool large = mutation.length >= std::min(kSlotBytes, shape_.chunk_bytes() / 4);
  chunk.streaming = (follows || large) && end > shape_.chunk_bytes() / 2;
  if (chunk.streaming) announcer_.Announce(chunk.index + 1, Announcer::Need::kAhead);
}

}  // namespace cairn::client
