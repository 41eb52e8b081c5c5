#include "client/write/sealer.h"

#include <algorithm>
#include <map>
#include <string>
#include <utility>

namespace cairn::client {
namespace {

using replication::ChunkWriter;

constexpr uint32_t kReadsBeforeSeal = 32;

}  // namespace

Sealer::Sealer(const FileDataOptions& options, const ServerDirectory& servers, SealGatherer& gatherer,
               FileMonitor& monitor, WriteEvents& events, const LeaseState& lease, LayoutCache& layout,
               ChunkTable& chunks, WriteBudget& budget, CommitTracker& commits, TailKeeper& tails,
               Announcer& announcer, Membership& membership, TakeBack& take_back, LaggardPacer& pacer,
               SendWindow& window)
    : options_(options),
      servers_(servers),
      gatherer_(gatherer),
      monitor_(monitor),
      events_(events),
      lease_(lease),
      layout_(layout),
      chunks_(chunks),
      budget_(budget),
      commits_(commits),
      tails_(tails),
      announcer_(announcer),
      membership_(membership),
      take_back_(take_back),
      pacer_(pacer),
      window_(window) {}

IdleSeals Sealer::SealIdle(int64_t idle_ms) {
  if (lease_.detached()) return {.closed = true};
  if (!lease_.writing() || !lease_.lost().ok() || monitor_.shut_down()) return {};
  const int64_t now = monitor_.Now();
  bool open = announcer_.busy() || !chunks_.AllClean();
  const bool failed = !chunks_.failed().empty();
  if (lease_.closing()) {  // to give the lease back was begun, and the master could not be told or a quorum
                           // was missing: it may be tried again
    return {.closed = !open && !pacer_.flushing(), .to_tell = false, .failed = failed, .unfinished = true};
  }
  // Each open chunk was written since the last few calls, so this costs a constant amount per write.
  const std::vector<uint64_t> indexes(chunks_.open().begin(), chunks_.open().end());
  for (const uint64_t index : indexes) {
    ChunkState& chunk = chunks_.at(index);
    ChunkWriter* writer = chunk.writer.get();
    if (writer == nullptr || writer->never_begun()) continue;  // given back with the lease as never begun
    if (!chunk.clean() || now - chunk.last_logged_ns < idle_ms * kNanosPerMilli || chunk.taking_back) {
      open = true;
      if (idle_ms != 0) take_back_.ProbeLeftOut(chunk, now);
      continue;
    }
    if (!SealChunk(chunk)) open = true;
  }
  SendSeals(indexes);
  return {.closed = !open, .to_tell = commits_.has_seals(), .failed = failed};
}

// Only sealed chunks can be read from local files. Reopening one costs what about ten local reads save.
void Sealer::SealForReads(ChunkState& chunk) {
  if (++chunk.reads_since < kReadsBeforeSeal || !lease_.writing() || !lease_.lost().ok() ||
      lease_.closing() || monitor_.shut_down())
    return;
  const ChunkWriter* writer = chunk.writer.get();
  if (writer == nullptr || writer->never_begun() || writer->sealing() || !chunk.clean() || chunk.taking_back)
    return;
  (void)SealChunk(chunk);
  SendSeals(chunk);
}

void Sealer::SendSeals(std::span<const uint64_t> indexes) {
  std::map<ServerId, std::vector<wire::SealItem>> by_server;
  for (const uint64_t index : indexes) {
    ChunkState& chunk = chunks_.at(index);
    if (chunk.writer == nullptr || !chunk.writer->sealing()) continue;
    for (const ChunkWriter::SealSend& send : chunk.writer->TakeSealSends()) {
      by_server[send.server].push_back({chunk.place.chunk, send.stamp});
      chunk.sent_ns = monitor_.Now();
    }
  }
  const int64_t deadline = monitor_.Now() + options_.laggard_timeout_ms * kNanosPerMilli;
  for (auto& [server, items] : by_server) {
    const std::string address = servers_.AddressOf(server);
    if (address.empty()) {
      monitor_.Run([this, server = server, items = items] {
        OnSealReply(server, items,
                    Status(StatusCode::kUnavailable, "the address of " + ToString(server) + " is not known"),
                    {});
      });
      continue;
    }
    for (size_t at = 0; at < items.size(); at += wire::kMaxBatchItems) {
      const size_t n = std::min<size_t>(wire::kMaxBatchItems, items.size() - at);
      std::vector<wire::SealItem> part(items.begin() + static_cast<ptrdiff_t>(at),
                                       items.begin() + static_cast<ptrdiff_t>(at + n));
      auto done = [self = monitor_.Pin(this), server = server, part](
                      const Status& status, std::span<const wire::ReplicaItem> replies) {
        self->OnSealReply(server, part, status, replies);
      };
      gatherer_.Send({server, address}, std::move(part), deadline, std::move(done));
    }
  }
}

int64_t Sealer::MovedNanos(const ChunkState& chunk, int64_t asked_ns) const {
  int64_t moved_ns = 0;
  for (const ServerId server : chunk.writer->seal_missing())
    moved_ns = std::max(moved_ns, membership_.MovedNanos(chunk, server, asked_ns));
  return moved_ns;
}

bool Sealer::MemberIsCatchingUp(const ChunkState& chunk) const {
  const int64_t now = monitor_.Now();
  // If nobody waits, there is also time for TCP to retransmit.
  const bool awaited = lease_.closing() || chunk.has_unsent();
  // Behind a deep queue the quorum's answers were late too.
  int64_t quorum_took_ns = 0;
  for (const ServerId carrier : chunk.writer->carriers())
    quorum_took_ns = std::max(quorum_took_ns, chunk.heard_ns.Find(carrier).value_or(0) - chunk.sent_ns);
  const int64_t since_ns =
      now - (awaited ? 1 : 3) * options_.seal_grace_ms * kNanosPerMilli - 4 * quorum_took_ns;
  return std::ranges::any_of(chunk.writer->seal_missing(), [&](ServerId server) {
    if (servers_.laggards().Slow(server, now) || (awaited && gatherer_.IsLate(server, now))) return false;
    return (!chunk.broken.contains(server) && chunk.sent_ns > since_ns) ||
           chunk.heard_ns.Find(server) > since_ns || membership_.MovedNanos(chunk, server, now) > since_ns;
  });
}

void Sealer::FinishIfOverdue(ChunkState& chunk) {
  if (SealOverdue(chunk)) FinishIdleSeal(chunk);
}

bool Sealer::AllSealed(bool settled) const {
  const int64_t now = monitor_.Now();
  if (!chunks_.AllClean()) return false;
  for (const uint64_t index : chunks_.open()) {
    const ChunkState& chunk = chunks_.at(index);
    if (chunk.taking_back) return false;
    const ChunkWriter* writer = chunk.writer.get();
    if (writer == nullptr || writer->never_begun()) continue;
    if (!writer->sealed()) return false;
    if (!settled) continue;
    for (const ServerId server : writer->seal_missing()) {
      if (!gatherer_.IsLate(server, now)) return false;
    }
  }
  return true;
}

void Sealer::NoteSealed(ChunkState& chunk, SealedChunk* seal) {
  seal->allocated_bytes = chunk.allocated;
  seal->allocated_change =
      static_cast<int64_t>(chunk.allocated) - static_cast<int64_t>(chunk.place.allocated_bytes);
  events_.OnWriterEnds(chunk);
  layout_.RecordSeal(chunk.index, *seal);
}

void Sealer::OnSealReply(ServerId server, const std::vector<wire::SealItem>& items, const Status& status,
                         std::span<const wire::ReplicaItem> replies) {
  const FileLock lock(monitor_);
  if (monitor_.shut_down()) return;
  // A thread that returns the lease waits for the last seal, so do not wake it for each.
  bool news = !lease_.closing() || !status.ok();
  const int64_t now = monitor_.Now();
  for (size_t i = 0; i < items.size(); ++i) {
    ChunkState* chunk = chunks_.FindById(items[i].chunk);
    if (chunk == nullptr || chunk->writer == nullptr) continue;
    const Status& item = status.ok() ? replies[i].status : status;
    news = news || !item.ok();
    chunk->writer->OnSealReply(server, items[i].stamp, item);
    if (item.ok()) chunk->heard_ns.Ensure(server) = now;
    if (item.ok() && items[i].stamp == chunk->writer->seal_stamp())
      chunk->NoteAllocated(replies[i].allocated_bytes);
    if (chunk->writer->done_seq() != chunk->last_done_seq) events_.Settle(*chunk);
    membership_.ReportDrops(*chunk);
    if (chunk->writer->seal_settled() && SealOverdue(*chunk)) FinishIdleSeal(*chunk);
  }
  if (news || AllSealed(true)) monitor_.NotifyAll();
}

bool Sealer::SealChunk(ChunkState& chunk) {
  ChunkWriter& writer = *chunk.writer;
  if (!writer.sealing()) {
    chunk.sealing_since_ns = chunk.asked_ns = monitor_.Now();
    chunk.sealed_length = chunk.length;
  }
  if (!writer.sealed() && (writer.below_quorum() || writer.fenced_by_quorum())) {
    membership_.Reconfigure(chunk);
    return false;
  }
  if (!writer.StartSeal().ok() || !SealOverdue(chunk)) return false;
  FinishIdleSeal(chunk);
  return true;
}

// A quorum has sealed the chunk, and the other replicas have had their time. While the lease is being
// returned, FlushAndSeal decides that, unless unsent writes wait for the chunk.
bool Sealer::SealOverdue(const ChunkState& chunk) const {
  if (lease_.closing() && !chunk.has_unsent()) return false;
  if (chunk.sealing_since_ns == 0 || chunk.writer == nullptr || !chunk.writer->sealed()) return false;
  if (chunk.writer->seal_settled()) return true;
  const int64_t waited = monitor_.Now() - chunk.sealing_since_ns;
  if (waited < options_.seal_grace_ms * kNanosPerMilli) return false;
  return waited >= PatienceNanos(options_) / (chunk.has_unsent() ? 10 : 1) || !MemberIsCatchingUp(chunk);
}

void Sealer::FinishIdleSeal(ChunkState& chunk) {
  const ChunkWriter& writer = *chunk.writer;
  SealedChunk seal{.chunk = chunk.place.chunk, .stamp = writer.seal_stamp(), .carriers = writer.carriers()};
  // Without what was written since and waits for the chunk to be opened again.
  budget_.FreeThrough(chunk, writer.last_seq());
  seal.length = chunk.sealed_length;
  NoteSealed(chunk, &seal);
  chunk.sealed_durable = writer.durable_seq() >= writer.last_seq();
  if (chunk.log.empty()) tails_.Seal(chunk, seal.stamp);
  chunk.writer.reset();
  chunk.sealing_since_ns = 0;
  chunk.last_done_seq = 0;
  chunk.committed_durable_seq = 0;
  chunk.activated = false;
  chunk.retry_at_ns = 0;
  chunk.broken.clear();
  chunk.heard_ns.clear();
  chunk.held_sends.clear();
  commits_.AddSeal(std::move(seal));
  if (chunk.log.empty()) chunk.waiting_since_ns = 0;
  window_.Pump(chunk);
}

}  // namespace cairn::client
