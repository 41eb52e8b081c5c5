#include "client/write/lease_closer.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "client/write/chunk_state.h"

namespace cairn::client {
namespace {

using replication::ChunkWriter;

// With more open chunks, they are looked at once per tick instead of after every reply.
constexpr size_t kFewOpenChunks = 64;

}  // namespace

LeaseCloser::LeaseCloser(const FileDataOptions& options, Transport& transport, SealGatherer& gatherer,
                         FileMonitor& monitor, LeaseState& lease, ChunkTable& chunks, WriteBudget& budget,
                         CommitTracker& commits, TailKeeper& tails, WriteBuffer& buffer,
                         WriteFailures& failures, Announcer& announcer, Membership& membership,
                         LaggardPacer& pacer, SendWindow& window, Sealer& sealer, StallClock& stalls)
    : options_(options),
      transport_(transport),
      gatherer_(gatherer),
      monitor_(monitor),
      lease_(lease),
      chunks_(chunks),
      budget_(budget),
      commits_(commits),
      tails_(tails),
      buffer_(buffer),
      failures_(failures),
      announcer_(announcer),
      membership_(membership),
      pacer_(pacer),
      window_(window),
      sealer_(sealer),
      stalls_(stalls) {}

// Takes one round trip: the seals are pipelined behind the remaining writes.
Result<PendingCommit> LeaseCloser::FlushAndSeal(const std::function<void(uint64_t dirty)>& progress) {
  CAIRN_RETURN_IF_ERROR(lease_.CheckWritable());
  const uint64_t attachment = lease_.attachment();
  lease_.set_closing(true);
  pacer_.BeginFlush();
  {
    std::optional<Transport::Gather> gather(&transport_);
    window_.LogAndPumpAll();
    window_.PumpBlocked();
    StartSeals();
    monitor_.Unlocked([&] { gather.reset(); });  // sends; answers are not held up meanwhile
  }
  const Status sealed = WaitSealed(attachment, progress);
  pacer_.EndFlush();
  if (attachment != lease_.attachment()) return sealed;
  if (!sealed.ok()) {
    // Where replicas may be sealed nothing more is written under this lease.
    const bool begun = std::any_of(chunks_.begin(), chunks_.end(), [](const auto& entry) {
      return entry.second.writer != nullptr && entry.second.writer->sealing();
    });
    if (!begun) lease_.set_closing(false);
    return sealed;
  }
  FinishSeals();
  return commits_.Take();
}

// Starts the seals that can be started: of chunks whose mutations have all been handed over, whether they are
// confirmed or not.
void LeaseCloser::StartSeals() {
  const std::vector<uint64_t> indexes(chunks_.open().begin(), chunks_.open().end());
  for (const uint64_t index : indexes) {
    ChunkState& chunk = chunks_.at(index);
    sealer_.FinishIfOverdue(chunk);  // sealed while idle, and written to again since
    ChunkWriter* writer = chunk.writer.get();
    if (writer == nullptr || writer->never_begun() || chunk.has_unsent() || chunk.taking_back) continue;
    if (!writer->sealed() && (writer->below_quorum() || writer->fenced_by_quorum())) {
      membership_.Reconfigure(chunk);
    } else if (!writer->sealing()) {
      (void)writer->StartSeal();  // begun: it can only succeed
    }
  }
  sealer_.SendSeals(indexes);
}

// Once every begun chunk is sealed: queues the seals for the commit, and makes the chunks read-only here.
void LeaseCloser::FinishSeals() {
  for (auto& [index, chunk] : chunks_) {
    if (!chunk.writable_under(lease_.epoch())) continue;
    SealedChunk seal{.chunk = chunk.place.chunk};
    if (chunk.writer == nullptr || chunk.writer->never_begun()) {
      seal.never_begun = true;
      seal.stamp = chunk.place.sealed;
      seal.length = chunk.place.length;
      seal.carriers = chunk.place.carriers;
    } else {
      seal.stamp = chunk.writer->seal_stamp();
      seal.length = chunk.length;
      seal.carriers = chunk.writer->carriers();
      sealer_.NoteSealed(chunk, &seal);
      chunk.sealed_durable = chunk.writer->durable_seq() >= chunk.writer->last_seq();
      tails_.Seal(chunk, seal.stamp);
    }
    buffer_.Drop(chunk);
    commits_.AddSeal(std::move(seal));
  }
}

// Late replicas are not awaited for a while, or they would delay every hand-over of a contended file.
void LeaseCloser::NoteLateSeals() {
  for (const auto& [index, chunk] : chunks_) {
    if (chunk.writer == nullptr || !chunk.writer->sealed()) continue;
    for (const ServerId server : chunk.writer->seal_missing()) gatherer_.NoteLate(server, monitor_.Now());
  }
}

bool LeaseCloser::GraceIsOver(int64_t waited_ns) {
  if (waited_ns < options_.seal_grace_ms * kNanosPerMilli) return false;
  if (waited_ns >= PatienceNanos(options_) / 10) return true;
  return std::ranges::none_of(chunks_.open(), [&](uint64_t index) CAIRN_REQUIRES(FileRole::kLock) {
    return sealer_.MemberIsCatchingUp(chunks_.at(index));
  });
}

std::optional<Status> LeaseCloser::SealTimeout(int64_t flushed_ns, int64_t* progress_ns) {
  const ChunkState* unsealed = nullptr;
  for (const uint64_t index : chunks_.open()) {
    const ChunkState& chunk = chunks_.at(index);
    if (chunk.writer->never_begun() || chunk.writer->sealed()) continue;
    unsealed = &chunk;
    break;
  }
  *progress_ns = std::max(
      {*progress_ns, flushed_ns, unsealed == nullptr ? 0 : sealer_.MovedNanos(*unsealed, flushed_ns)});
  if (!stalls_.Expired(*progress_ns)) return std::nullopt;
  return unsealed == nullptr ? Status::Ok()
                             : unsealed->writer->SealError();  // ok: only the master's answer is missing
}

Status LeaseCloser::WaitSealed(uint64_t attachment, const std::function<void(uint64_t)>& progress) {
  int64_t quorum_since = 0;   // everything is sealed at a quorum since then
  int64_t flushed_since = 0;  // everything is written at a quorum since then
  int64_t progress_ns = 0;
  int64_t next_look_ns = 0;
  for (;;) {
    if (progress) {  // not between looking and waiting: the answer that comes meanwhile would wake nobody
      const uint64_t dirty = budget_.dirty_bytes();
      monitor_.Unlocked([&] { progress(dirty); });
    }
    if (monitor_.shut_down()) return ShuttingDown();
    if (attachment != lease_.attachment()) return LeaseGivenBack();
    if (!lease_.lost().ok()) return lease_.lost();
    const int64_t now = monitor_.Now();
    CAIRN_RETURN_IF_ERROR(failures_.CheckAll());
    const bool flushed = chunks_.AllClean();
    if (flushed || chunks_.open().size() <= kFewOpenChunks || now >= next_look_ns) {
      StartSeals();
      next_look_ns = now + WriteTicker::kTickMs * kNanosPerMilli;
    }
    flushed_since = !flushed ? 0 : flushed_since == 0 ? now : flushed_since;
    // A chunk that is being announced belongs to this lease: it has to be given back with it.
    if (!announcer_.busy() && sealer_.AllSealed(true)) return Status::Ok();
    if (!announcer_.busy() && sealer_.AllSealed(false)) {
      if (quorum_since == 0) quorum_since = now;
      if (GraceIsOver(now - quorum_since)) {
        NoteLateSeals();
        return Status::Ok();
      }
    }
    if (flushed) {
      if (const std::optional<Status> outcome = SealTimeout(flushed_since, &progress_ns)) return *outcome;
    }
    if (monitor_.Wait(now + kNanosPerSecond)) return Interruption("the file's chunks to be sealed");
  }
}

}  // namespace cairn::client
