#include "client/write/disk_syncer.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "common/wire/messages.h"

namespace cairn::client {
namespace {

using replication::MemberProblem;
using wire::MessageType;

constexpr int64_t kFlushRetryNanos = 100 * kNanosPerMilli;

}  // namespace

DiskSyncer::DiskSyncer(const FileDataOptions& options, Transport& transport, FileMonitor& monitor,
                       WriteEvents& events, const ServerCaller& caller, const LeaseState& lease,
                       LayoutCache& layout, ChunkTable& chunks, CommitTracker& commits,
                       Membership& membership, Flusher& flusher)
    : options_(options),
      transport_(transport),
      monitor_(monitor),
      events_(events),
      caller_(caller),
      lease_(lease),
      layout_(layout),
      chunks_(chunks),
      commits_(commits),
      membership_(membership),
      flusher_(flusher) {}

Status DiskSyncer::FlushDurable() {
  if (!lease_.lost().ok()) return lease_.lost();
  if (lease_.detached()) return Status(StatusCode::kLeaseLost, "no lease is held");
  EarlyFlush early;
  if (lease_.writing()) CAIRN_RETURN_IF_ERROR(FlushWithEarlyRound(&early));
  CAIRN_RETURN_IF_ERROR(layout_.LoadAll());
  return RunRounds(std::move(early.targets), std::move(early.round));
}

Status DiskSyncer::FlushWithEarlyRound(EarlyFlush* early) {
  std::optional<Transport::Gather> gather(&transport_);
  const Flusher::FlushGoal goal = flusher_.Begin();
  early->round = SendEarlyFlushes(&early->targets);
  monitor_.Unlocked([&] { gather.reset(); });  // sends; answers are not held up meanwhile
  if (early->round != nullptr) WaitEarly(*early);
  return flusher_.Finish(goal);
}

bool DiskSyncer::WaitForDisks(int64_t deadline_ns) {
  return monitor_.Wait(deadline_ns, FileMonitor::Interest::kDisksOnly);
}

// What is on the disks of a quorum has been applied by it: usually nothing is left to wait for behind this.
void DiskSyncer::WaitEarly(const EarlyFlush& early) {
  const uint64_t attachment = lease_.attachment();
  const int64_t until = monitor_.Now() + kFlushRetryNanos;
  while (attachment == lease_.attachment() && !monitor_.shut_down() && lease_.lost().ok() &&
         monitor_.Now() < until && early.round->outstanding != 0 &&
         !NotDurable(early.targets, early.round.get()).empty()) {
    if (WaitForDisks(until)) break;
  }
}

bool DiskSyncer::Durable(const ChunkState& chunk, const FlushTargets& targets,
                         const FlushRound* round) const {
  if (chunk.writer != nullptr && !chunk.writer->never_begun()) {
    if (auto target = targets.find(chunk.place.chunk); target != targets.end())
      return chunk.writer->durable_seq() >= target->second;
    // Opened since: what is written now is not waited for, what it continues on is.
    return chunk.sealed_durable || chunk.writer->durable_seq() >= chunk.writer->config().base.seq;
  }
  if (chunk.held_durably()) return true;
  if (round == nullptr) return false;
  const auto found = round->durable.find(chunk.place.chunk);
  if (found == round->durable.end()) return false;
  // It may have been written and sealed again since they answered.
  const auto has_it = [&chunk](const auto& carrier) { return carrier.second >= chunk.held(); };
  return std::count_if(found->second.begin(), found->second.end(), has_it) >=
         static_cast<std::ptrdiff_t>(chunk.place.config.write_quorum);
}

std::vector<ChunkState*> DiskSyncer::NotDurable(const FlushTargets& targets, const FlushRound* round) {
  std::vector<ChunkState*> left;
  for (const auto& [index, chunk] : chunks_.unsynced()) {
    if (!Durable(*chunk, targets, round)) left.push_back(chunk);
  }
  return left;
}

std::shared_ptr<DiskSyncer::FlushRound> DiskSyncer::SendFlushes(const std::vector<ChunkState*>& chunks) {
  auto round = std::make_shared<FlushRound>();
  std::map<ServerId, std::vector<ChunkId>> by_server;
  for (ChunkState* chunk : chunks) {
    const bool open = chunk->writer != nullptr && !chunk->writer->never_begun();
    const std::vector<ServerId>& servers =
        open || chunk->place.carriers.empty() ? chunk->place.config.members : chunk->place.carriers;
    for (ServerId server : servers) {
      // A member that has not answered yet gets the flush behind its mutations.
      if (open && !chunk->writer->is_live(server)) continue;
      by_server[server].push_back(chunk->place.chunk);
    }
  }
  for (auto& [server, ids] : by_server) {
    for (size_t at = 0; at < ids.size(); at += wire::kMaxBatchItems) {
      const size_t n = std::min<size_t>(wire::kMaxBatchItems, ids.size() - at);
      wire::FlushRequest request;
      request.chunks.assign(ids.begin() + static_cast<ptrdiff_t>(at),
                            ids.begin() + static_cast<ptrdiff_t>(at + n));
      ++round->outstanding;
      caller_.Call(server, MessageType::kFlush, net::SharedBytes::Own(wire::Encode(request)), {},
                   options_.laggard_timeout_ms,
                   [self = monitor_.Pin(this), round, server = server, sent = request.chunks](
                       const Status& transport, std::span<const std::byte> meta, const net::SharedBytes&) {
                     self->OnFlushReply(round, server, sent, transport, meta);
                   });
    }
  }
  return round;
}

void DiskSyncer::OnFlushReply(const std::shared_ptr<FlushRound>& round, ServerId server,
                              const std::vector<ChunkId>& chunks, const Status& transport,
                              std::span<const std::byte> meta) {
  Result<wire::BatchReply> reply = transport.ok() ? wire::DecodeBatchReply(meta) : transport;
  Status status = reply.ok() ? reply->status : reply.status();
  if (status.ok() && reply->items.size() != chunks.size()) {
    status = Status(StatusCode::kMalformed, ToString(server) + " answered a flush of " +
                                                std::to_string(chunks.size()) + " chunks with " +
                                                std::to_string(reply->items.size()) + " items");
  }
  const FileLock lock(monitor_);
  if (monitor_.shut_down()) return;
  --round->outstanding;
  if (!status.ok()) round->failures[server] = status;
  // Of a round that somebody still waits for.
  bool news = round->outstanding == 0 && round.use_count() > 1;
  for (size_t i = 0; i < chunks.size(); ++i) {
    ChunkState* chunk = chunks_.FindById(chunks[i]);
    if (chunk == nullptr) continue;
    const Status& item = status.ok() ? reply->items[i].status : status;
    if (!item.ok()) round->failures[server] = item;
    if (chunk->writer != nullptr) {
      if (item.ok()) {
        const uint64_t before = chunk->writer->durable_seq();
        chunk->writer->OnDurable(server, reply->items[i].info);
        chunk->NoteAllocated(reply->items[i].allocated_bytes);
        news = news || chunk->writer->durable_seq() != before;
      } else if (round->early) {
        // The mutations may have been held up where the flush was not.
      } else if (item.code() != StatusCode::kUnavailable && item.code() != StatusCode::kResourceExhausted) {
        // It got there. A disk that fails to sync has forgotten what it confirmed: that member is out.
        chunk->writer->OnError(server, item);
        events_.Settle(*chunk);
      }
    } else if (item.ok() && reply->items[i].info.durable >= chunk->held()) {
      round->durable[chunks[i]][server] = reply->items[i].info.durable;
      news = true;
    }
  }
  // Waking those who wait for a quorum at every single answer costs more than the answer.
  if (news) monitor_.NotifyAll();
}

// A member handles the frames of one connection in order: a flush right behind the mutations covers them, and
// saves waiting for their answers first.
std::shared_ptr<DiskSyncer::FlushRound> DiskSyncer::SendEarlyFlushes(FlushTargets* targets) {
  std::vector<ChunkState*> written;
  for (const uint64_t index : chunks_.active()) {
    const ChunkState& chunk = chunks_.at(index);
    if (chunk.has_unsent() || (!chunk.log.all_done() && chunk.writer == nullptr)) return nullptr;
  }
  for (const auto& [index, chunk] : chunks_.unsynced()) {
    if (chunk->writer == nullptr || chunk->writer->never_begun()) continue;
    (*targets)[chunk->place.chunk] = chunk->writer->last_seq();
    if (chunk->writer->durable_seq() < chunk->writer->last_seq()) written.push_back(chunk);
  }
  std::shared_ptr<FlushRound> round = SendFlushes(written);
  round->early = true;
  return round;
}

// Precondition: everything of interest is done (on W replicas). `round`: sent already, or none.
Status DiskSyncer::RunRounds(FlushTargets targets, std::shared_ptr<FlushRound> round) {
  const int64_t deadline = monitor_.Now() + options_.write_timeout_ms * kNanosPerMilli;
  if (round == nullptr) {
    targets.clear();  // what is written from now on is not waited for
    for (const auto& [index, chunk] : chunks_.unsynced()) {
      if (chunk->writer != nullptr && !chunk->writer->never_begun())
        targets[chunk->place.chunk] = chunk->writer->done_seq();
    }
  }
  std::map<ServerId, int64_t> failing_since;
  std::map<ServerId, Status> failures;  // the last one of each member
  for (;;) {
    std::vector<ChunkState*> left = NotDurable(targets, nullptr);
    if (left.empty()) break;
    const uint64_t attachment = lease_.attachment();
    if (round == nullptr) round = SendFlushes(left);
    while (!NotDurable(targets, round.get()).empty() && round->outstanding != 0) {
      if (WaitForDisks(deadline)) return Interruption("the disks of the write quorum");
      if (monitor_.shut_down()) return ShuttingDown();
      if (!lease_.lost().ok()) return lease_.lost();
      if (attachment != lease_.attachment()) return LeaseGivenBack();
      if (monitor_.Now() >= deadline) break;
    }
    left = NotDurable(targets, round.get());
    for (const auto& [server, status] : round->failures) failures.insert_or_assign(server, status);
    for (const auto& [index, chunk] : chunks_.unsynced()) {
      if (Durable(*chunk, targets, round.get())) chunk->sealed_durable = true;
    }
    if (left.empty()) break;
    if (monitor_.Now() >= deadline) {
      std::vector<MemberProblem> problems;
      problems.reserve(failures.size());
      for (const auto& [server, status] : failures) problems.push_back({server, status});
      return Status(
          StatusCode::kNoQuorum,
          "sync refused: " + std::to_string(left.size()) +
              " chunks are not on the disks of their write quorum (" +
              (problems.empty() ? "no answer within " + std::to_string(options_.write_timeout_ms) + " ms"
                                : replication::DescribeProblems(problems)) +
              ")");
    }
    const std::shared_ptr<FlushRound> ended = std::exchange(round, nullptr);
    if (ended->early) continue;  // the usual way, which looks at who failed
    const int64_t now = monitor_.Now();
    for (const auto& [server, status] : ended->failures) failing_since.try_emplace(server, now);
    std::vector<uint64_t> elsewhere;
    for (ChunkState* chunk : left) {
      if (chunk->writer == nullptr) {
        elsewhere.push_back(chunk->index);
        continue;
      }
      for (const auto& [server, since] : failing_since) {
        auto failure = ended->failures.find(server);
        if (failure != ended->failures.end() && now - since >= MemberPatienceNanos(options_)) {
          chunk->writer->OnError(server, failure->second);
        }
      }
      membership_.ReportDrops(*chunk);
      if (chunk->writer->below_quorum() || chunk->writer->fenced_by_quorum()) membership_.Reconfigure(*chunk);
    }
    if (monitor_.Wait(std::min(deadline, monitor_.Now() + kFlushRetryNanos)))
      return Interruption("the disks of the write quorum");
    if (attachment != lease_.attachment()) return LeaseGivenBack();
    // Of chunks that are not open here nobody tells when they move, nor when a further server has them.
    for (const uint64_t index : elsewhere) layout_.Forget(index, index);
    if (!elsewhere.empty()) {
      Status loaded = layout_.LoadAll();
      if (loaded.code() == StatusCode::kLeaseLost || loaded.code() == StatusCode::kInterrupted) return loaded;
      if (attachment != lease_.attachment()) return LeaseGivenBack();
    }
  }
  RecordDurable();
  return Status::Ok();
}

void DiskSyncer::RecordDurable() {
  chunks_.PruneUnsynced();
  for (const auto& [index, chunk] : chunks_.unsynced()) {
    if (chunk->writer == nullptr || chunk->writer->never_begun()) continue;
    const uint64_t seq = chunk->writer->durable_seq();
    if (seq <= chunk->committed_durable_seq) continue;
    chunk->committed_durable_seq = seq;
    commits_.SetDurable({chunk->place.chunk, {chunk->writer->config().epoch, seq}});
  }
}

}  // namespace cairn::client
