#include "client/write/lease_closer.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "client/write/chunk_state.h"

namespace cairn::client {
namespace {

using replication::ChunkWriter;

}  // namespace

LeaseCloser::LeaseCloser(const FileDataOptions& options, Transport& transport, SealGatherer& gatherer,
                         FileMonitor& monitor, LeaseState& lease, ChunkTable& chunks, WriteBudget& budget,
                         CommitTracker& commits, TailKeeper& tails, WriteBuffer& buffer,
                         WriteFailures& failures, Announcer& announcer, Membership& membership,
                         LaggardPacer& pacer, SendWindow& window, Sealer& sealer)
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
      sealer_(sealer) {}

// One step at the members: the seals go right behind what is still to be written.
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
  for (auto& [index, chunk] : chunks_) {
    ChunkWriter* writer = chunk.writer.get();
    if (writer == nullptr || writer->never_begun() || chunk.has_unsent() || chunk.taking_back) continue;
    if (!writer->sealed() && (writer->below_quorum() || writer->fenced_by_quorum())) {
      membership_.Reconfigure(chunk);
    } else if (!writer->sealing()) {
      (void)writer->StartSeal();  // begun: it can only succeed
    }
  }
  sealer_.SendSeals();
}

// Every begun chunk is sealed: what is to be recorded, and from now on the chunks are only read here.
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
  chunks_.MarkAllIdle();
}

// What did not answer in time is not waited for again the next few times: a file that changes hands all the
// time would be held up at each of them.
void LeaseCloser::NoteLateSeals() {
  for (const auto& [index, chunk] : chunks_) {
    if (chunk.writer == nullptr || !chunk.writer->sealed()) continue;
    for (const ServerId server : chunk.writer->seal_missing()) gatherer_.NoteLate(server, monitor_.Now());
  }
}

Status LeaseCloser::WaitSealed(uint64_t attachment, const std::function<void(uint64_t)>& progress) {
  int64_t quorum_since = 0;   // everything is sealed at a quorum since then
  int64_t flushed_since = 0;  // everything is written at a quorum since then
  for (;;) {
    if (progress) {  // not between looking and waiting: the answer that comes meanwhile would wake nobody
      const uint64_t dirty = budget_.dirty_bytes();
      monitor_.Unlocked([&] { progress(dirty); });
    }
    if (monitor_.shut_down()) return ShuttingDown();
    if (attachment != lease_.attachment()) return LeaseGivenBack();
    if (!lease_.lost().ok()) return lease_.lost();
    const int64_t now = monitor_.Now();
    for (const uint64_t index : chunks_.active()) {
      ChunkState& chunk = chunks_.at(index);
      if (chunk.log.all_done() && chunk.dirty.empty()) continue;
      CAIRN_RETURN_IF_ERROR(failures_.Check(chunk, now));
    }
    for (auto& [index, chunk] : chunks_) {  // sealed while idle, and written to again since
      sealer_.FinishIfOverdue(chunk);
    }
    StartSeals();
    const bool flushed = chunks_.AllClean();
    flushed_since = !flushed ? 0 : flushed_since == 0 ? now : flushed_since;
    // A chunk that is being announced belongs to this lease: it has to be given back with it.
    if (!announcer_.busy() && sealer_.AllSealed(true)) return Status::Ok();
    if (!announcer_.busy() && sealer_.AllSealed(false)) {
      if (quorum_since == 0) quorum_since = now;
      if (now - quorum_since >= options_.seal_grace_ms * kNanosPerMilli) {
        NoteLateSeals();
        return Status::Ok();
      }
    }
    if (flushed && now - flushed_since >= options_.write_timeout_ms * kNanosPerMilli) {
      for (auto& [index, chunk] : chunks_) {
        if (chunk.writer == nullptr || chunk.writer->never_begun() || chunk.writer->sealed()) continue;
        return chunk.writer->SealError();
      }
      return Status::Ok();  // only the master's answer is missing
    }
    if (monitor_.Wait(now + kNanosPerSecond)) return Interruption("the seal of the file's chunks");
  }
}

}  // namespace cairn::client
