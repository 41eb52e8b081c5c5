// FileCore: waiting for the write quorum, and for its disks.
#include <algorithm>
#include <string>
#include <utility>

#include "client/data/file_core.h"
#include "common/check.h"

namespace cairn::client {
namespace {

using replication::ChunkWriter;
using replication::MemberProblem;
using wire::MessageType;

constexpr int64_t kFlushRetryNanos = 100 * kNanosPerMilli;

}  // namespace

// Waits until every mutation up to `number` is on W replicas.
Status FileCore::WaitDoneLocked(Lock& lock, uint64_t number) {
  for (;;) {
    if (shut_down_) return Status(StatusCode::kCancelled, "the client is shutting down");
    if (!lost_.ok()) return lost_;
    bool waiting = false;
    const int64_t now = Now();
    for (uint64_t index : active_) {
      ChunkState& chunk = *chunks_.at(index);
      if (chunk.log.DoneThrough(number)) continue;
      if (std::optional<Status> stalled = StalledLocked(chunk, now)) {
        NoteFailureLocked(chunk, *stalled);
        return *stalled;
      }
      waiting = true;
    }
    if (!waiting) return Status::Ok();
    const uint64_t attachment = attachment_;
    if (WaitLocked(lock, now + kNanosPerSecond)) return Interruption("the write quorum");
    if (attachment != attachment_)
      return Status(StatusCode::kLeaseLost, "the lease was given back meanwhile");
  }
}

Status FileCore::Flush() {
  Lock lock(mu_);
  if (!lost_.ok()) return lost_;
  if (mode_ != Mode::kWrite) return Status::Ok();  // nothing can be buffered
  return FlushAllLocked(lock);
}

FileCore::FlushGoal FileCore::BeginFlushLocked() {
  LogAllLocked();
  const FlushGoal goal{.attachment = attachment_, .number = next_number_ - 1, .size = size_, .shrinks = shrinks_};
  ++flushes_;
  PumpWindowLocked();
  return goal;
}

void FileCore::EndFlushLocked(const FlushGoal& goal, bool reached) {
  --flushes_;
  if (reached && goal.shrinks == shrinks_) confirmed_size_ = std::max(confirmed_size_, goal.size);
}

bool FileCore::ReachedLocked(const FlushGoal& goal) const {
  if (shut_down_ || !lost_.ok() || goal.attachment != attachment_) return false;
  return std::ranges::all_of(active_, [&](uint64_t index) { return NumberDoneLocked(index, goal.number); });
}

void FileCore::FlushThen(std::function<void(bool)> done) {
  EndedFlushes ended;
  const Transport::Gather gather(context_.transport, Transport::Leaving::kHeld);
  const std::lock_guard lock(mu_);
  if (mode_ != Mode::kWrite || shut_down_) return void(ended.all.emplace_back(std::move(done), false));
  open_flushes_.push_back({BeginFlushLocked(), std::move(done)});
  EndOpenFlushesLocked(&ended, /*tick=*/false);
  ArmTickLocked();
}

// Only answers to mutations and the tick look: whatever else happens to a flush is rare, and left to Flush.
void FileCore::EndOpenFlushesLocked(EndedFlushes* ended, bool tick) {
  auto flush = open_flushes_.begin();
  for (; flush != open_flushes_.end(); ++flush) {
    const bool reached = ReachedLocked(flush->goal);
    if (!reached && !(tick && flush->saw_tick)) break;
    EndFlushLocked(flush->goal, reached);
    ended->all.emplace_back(std::move(flush->done), reached);
  }
  open_flushes_.erase(open_flushes_.begin(), flush);
  if (!tick) return;
  for (OpenFlush& left : open_flushes_) left.saw_tick = true;
}

FileCore::EndedFlushes::~EndedFlushes() {
  for (const auto& [done, reached] : all) done(reached);
}

Status FileCore::FlushAllLocked(Lock& lock, EarlyFlush* early) {
  std::optional<Transport::Gather> gather(context_.transport);
  const FlushGoal goal = BeginFlushLocked();
  if (early != nullptr) early->round = SendEarlyFlushesLocked(&early->targets);
  ++background_;  // Shutdown waits
  lock.unlock();
  gather.reset();  // sends; answers are not held up meanwhile
  lock.lock();
  if (--background_ == 0 && shut_down_) context_.waiter->NotifyAll(changed_);
  if (early != nullptr && early->round != nullptr) WaitEarlyLocked(lock, *early);
  Status done = WaitDoneLocked(lock, goal.number);
  if (done.ok() && goal.attachment != attachment_) done = Status(StatusCode::kLeaseLost, "the lease was given back meanwhile");
  EndFlushLocked(goal, done.ok());
  return done;
}

// What is on the disks of a quorum has been applied by it: usually nothing is left to wait for behind this.
void FileCore::WaitEarlyLocked(Lock& lock, const EarlyFlush& early) {
  const uint64_t attachment = attachment_;
  const int64_t until = Now() + kFlushRetryNanos;
  while (attachment == attachment_ && !shut_down_ && lost_.ok() && Now() < until && early.round->outstanding != 0 &&
         !NotDurableLocked(early.targets, early.round.get()).empty()) {
    if (WaitForDisksLocked(lock, until)) break;
  }
}

// The places of all chunks of the file.
Status FileCore::LoadWholeLayoutLocked(Lock& lock) {
  const uint64_t chunks = (size_ + chunk_bytes_ - 1) / chunk_bytes_;
  if (chunks == 0 || whole_layout_of_ == attachment_) return Status::Ok();
  const uint64_t attachment = attachment_;
  CAIRN_RETURN_IF_ERROR(EnsureExistingLocked(lock, 0, chunks - 1));
  // Chunks that come later under this attachment are made here.
  whole_layout_of_ = attachment;
  return Status::Ok();
}

bool FileCore::DurableLocked(const ChunkState& chunk, const FlushTargets& targets,
                             const FlushRound* round) const {
  if (chunk.writer != nullptr && !chunk.writer->never_begun()) {
    if (auto target = targets.find(chunk.place.chunk); target != targets.end())
      return chunk.writer->durable_seq() >= target->second;
    // Opened since: what is written now is not waited for, what it continues on is.
    return chunk.sealed_durable || chunk.writer->durable_seq() >= chunk.writer->config().base.seq;
  }
  if (!chunk.place.chunk || !chunk.held().epoch || chunk.sealed_durable) return true;
  if (round == nullptr) return false;
  const auto found = round->durable.find(chunk.place.chunk);
  if (found == round->durable.end()) return false;
  // It may have been written and sealed again since they answered.
  const auto has_it = [&chunk](const auto& carrier) { return carrier.second >= chunk.held(); };
  return std::count_if(found->second.begin(), found->second.end(), has_it) >= static_cast<std::ptrdiff_t>(chunk.place.config.write_quorum);
}

std::vector<ChunkState*> FileCore::NotDurableLocked(const FlushTargets& targets, const FlushRound* round) {
  std::vector<ChunkState*> left;
  for (const auto& [index, chunk] : unsynced_) {
    if (!DurableLocked(*chunk, targets, round)) left.push_back(chunk);
  }
  return left;
}

std::shared_ptr<FileCore::FlushRound> FileCore::SendFlushesLocked(const std::vector<ChunkState*>& chunks) {
  auto round = std::make_shared<FlushRound>();
  std::map<ServerId, std::vector<ChunkId>> by_server;
  for (ChunkState* chunk : chunks) {
    const bool open = chunk->writer != nullptr && !chunk->writer->never_begun();
    const std::vector<ServerId>& servers = open || chunk->place.carriers.empty() ? chunk->place.config.members : chunk->place.carriers;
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
      CallLocked(server, MessageType::kFlush, net::SharedBytes::Own(wire::Encode(request)), {},
                 context_.options.laggard_timeout_ms,
                 [self = shared_from_this(), round, server = server, sent = request.chunks](
                     const Status& transport, std::span<const std::byte> meta, const net::SharedBytes&) {
                   self->OnFlushReply(round, server, sent, transport, meta);
                 });
    }
  }
  return round;
}

void FileCore::OnFlushReply(const std::shared_ptr<FlushRound>& round, ServerId server,
                            const std::vector<ChunkId>& chunks, const Status& transport,
                            std::span<const std::byte> meta) {
  Result<wire::BatchReply> reply = transport.ok() ? wire::DecodeBatchReply(meta) : transport;
  Status status = reply.ok() ? reply->status : reply.status();
  if (status.ok() && reply->items.size() != chunks.size()) {
    status = Status(StatusCode::kMalformed, ToString(server) + " answered a flush of " +
                                                std::to_string(chunks.size()) + " chunks with " +
                                                std::to_string(reply->items.size()) + " items");
  }
  std::lock_guard lock(mu_);
  if (shut_down_) return;
  --round->outstanding;
  if (!status.ok()) round->failures[server] = status;
  // Of a round that somebody still waits for.
  bool news = round->outstanding == 0 && round.use_count() > 1;
  for (size_t i = 0; i < chunks.size(); ++i) {
    ChunkState* chunk = FindByIdLocked(chunks[i]);
    if (chunk == nullptr) continue;
    const Status& item = status.ok() ? reply->items[i].status : status;
    if (!item.ok()) round->failures[server] = item;
    if (chunk->writer != nullptr) {
      if (item.ok()) {
        const uint64_t before = chunk->writer->durable_seq();
        chunk->writer->OnDurable(server, reply->items[i].info);
        NoteAllocatedLocked(*chunk, reply->items[i].allocated_bytes);
        news = news || chunk->writer->durable_seq() != before;
      } else if (round->early) {
        // The mutations may have been held up where the flush was not.
      } else if (item.code() != StatusCode::kUnavailable && item.code() != StatusCode::kResourceExhausted) {
        // It got there. A disk that fails to sync has forgotten what it confirmed: that member is out.
        chunk->writer->OnError(server, item);
        SettleLocked(*chunk);
      }
    } else if (item.ok() && reply->items[i].info.durable >= chunk->held()) {
      round->durable[chunks[i]][server] = reply->items[i].info.durable;
      news = true;
    }
  }
  // Waking those who wait for a quorum at every single answer costs more than the answer.
  if (news) context_.waiter->NotifyAll(changed_);
}

// A member handles the frames of one connection in order: a flush right behind the mutations covers them, and saves waiting for
// their answers first.
std::shared_ptr<FileCore::FlushRound> FileCore::SendEarlyFlushesLocked(FlushTargets* targets) {
  std::vector<ChunkState*> written;
  for (const uint64_t index : active_) {
    const ChunkState& chunk = *chunks_.at(index);
    if (chunk.has_unsent() || (!chunk.log.all_done() && chunk.writer == nullptr)) return nullptr;
  }
  for (const auto& [index, chunk] : unsynced_) {
    if (chunk->writer == nullptr || chunk->writer->never_begun()) continue;
    (*targets)[chunk->place.chunk] = chunk->writer->last_seq();
    if (chunk->writer->durable_seq() < chunk->writer->last_seq()) written.push_back(chunk);
  }
  std::shared_ptr<FlushRound> round = SendFlushesLocked(written);
  round->early = true;
  return round;
}

// Precondition: everything of interest is done (on W replicas). `round`: sent already, or none.
Status FileCore::FlushDurableLocked(Lock& lock, FlushTargets targets, std::shared_ptr<FlushRound> round) {
  const int64_t deadline = Now() + context_.options.write_timeout_ms * kNanosPerMilli;
  if (round == nullptr) {
    targets.clear();  // what is written from now on is not waited for
    for (const auto& [index, chunk] : unsynced_) {
      if (chunk->writer != nullptr && !chunk->writer->never_begun()) targets[chunk->place.chunk] = chunk->writer->done_seq();
    }
  }
  std::map<ServerId, int64_t> failing_since;
  std::map<ServerId, Status> failures;  // the last one of each member
  for (;;) {
    std::vector<ChunkState*> left = NotDurableLocked(targets, nullptr);
    if (left.empty()) break;
    const uint64_t attachment = attachment_;
    if (round == nullptr) round = SendFlushesLocked(left);
    while (!NotDurableLocked(targets, round.get()).empty() && round->outstanding != 0) {
      if (WaitForDisksLocked(lock, deadline)) return Interruption("the disks of the write quorum");
      if (shut_down_) return Status(StatusCode::kCancelled, "the client is shutting down");
      if (!lost_.ok()) return lost_;
      if (attachment != attachment_)
        return Status(StatusCode::kLeaseLost, "the lease was given back meanwhile");
      if (Now() >= deadline) break;
    }
    left = NotDurableLocked(targets, round.get());
    for (const auto& [server, status] : round->failures) failures.insert_or_assign(server, status);
    for (const auto& [index, chunk] : unsynced_) {
      if (DurableLocked(*chunk, targets, round.get())) chunk->sealed_durable = true;
    }
    if (left.empty()) break;
    if (Now() >= deadline) {
      std::vector<MemberProblem> problems;
      for (const auto& [server, status] : failures) problems.push_back({server, status});
      return Status(StatusCode::kNoQuorum,
                    "sync refused: " + std::to_string(left.size()) +
                        " chunks are not on the disks of their write quorum (" +
                        (problems.empty()
                             ? "no answer within " + std::to_string(context_.options.write_timeout_ms) + " ms"
                             : replication::DescribeProblems(problems)) +
                        ")");
    }
    const std::shared_ptr<FlushRound> ended = std::exchange(round, nullptr);
    if (ended->early) continue;  // the usual way, which looks at who failed
    const int64_t now = Now();
    for (const auto& [server, status] : ended->failures) failing_since.try_emplace(server, now);
    std::vector<uint64_t> elsewhere;
    for (ChunkState* chunk : left) {
      if (chunk->writer == nullptr) {
        elsewhere.push_back(chunk->index);
        continue;
      }
      for (const auto& [server, since] : failing_since) {
        auto failure = ended->failures.find(server);
        if (failure != ended->failures.end() && now - since >= PatienceNanos()) {
          chunk->writer->OnError(server, failure->second);
        }
      }
      ReportDropsLocked(*chunk);
      if (chunk->writer->below_quorum() || chunk->writer->fenced_by_quorum()) ReconfigureLocked(*chunk);
    }
    if (WaitLocked(lock, std::min(deadline, Now() + kFlushRetryNanos)))
      return Interruption("the disks of the write quorum");
    if (attachment != attachment_)
      return Status(StatusCode::kLeaseLost, "the lease was given back meanwhile");
    // Of chunks that are not open here nobody tells when they move, nor when a further server has them.
    for (const uint64_t index : elsewhere) ForgetLayoutLocked(index, index);
    if (!elsewhere.empty()) {
      const Status loaded = LoadWholeLayoutLocked(lock);
      if (loaded.code() == StatusCode::kLeaseLost || loaded.code() == StatusCode::kInterrupted) return loaded;
      if (attachment != attachment_) return Status(StatusCode::kLeaseLost, "the lease was given back meanwhile");
    }
  }
  std::erase_if(unsynced_, [&](const auto& entry) {
    return entry.second->writer == nullptr && DurableLocked(*entry.second, {}, nullptr);
  });
  for (const auto& [index, chunk] : unsynced_) {
    if (chunk->writer == nullptr || chunk->writer->never_begun()) continue;
    const uint64_t seq = chunk->writer->durable_seq();
    if (seq <= chunk->committed_durable_seq) continue;
    chunk->committed_durable_seq = seq;
    const DurableChunk reached{chunk->place.chunk, {chunk->writer->config().epoch, seq}};
    const auto known = std::find_if(commit_.durable.begin(), commit_.durable.end(),
                                    [&](const DurableChunk& each) { return each.chunk == reached.chunk; });
    if (known == commit_.durable.end()) {
      commit_.durable.push_back(reached);
    } else {
      *known = reached;
    }
  }
  return Status::Ok();
}

Status FileCore::FlushDurable() {
  Lock lock(mu_);
  if (!lost_.ok()) return lost_;
  if (mode_ == Mode::kDetached) return Status(StatusCode::kLeaseLost, "no lease is held");
  EarlyFlush early;
  if (mode_ == Mode::kWrite) CAIRN_RETURN_IF_ERROR(FlushAllLocked(lock, &early));
  CAIRN_RETURN_IF_ERROR(LoadWholeLayoutLocked(lock));
  return FlushDurableLocked(lock, std::move(early.targets), std::move(early.round));
}

}  // namespace cairn::client
