#include "client/write/disk_syncer.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "client/interrupt.h"
#include "common/wire/messages.h"

namespace cairn::client {
namespace {

using replication::MemberProblem;
using wire::MessageType;

constexpr int64_t kFlushRetryNanos = 100 * kNanosPerMilli;

bool IsBegun(const ChunkState& chunk) { return chunk.writer != nullptr && !chunk.writer->never_begun(); }

// A later epoch may have begun from fewer mutations, so compare seq too.
bool Covers(Stamp durable, Stamp wanted) { return durable >= wanted && durable.seq >= wanted.seq; }

}  // namespace

DiskSyncer::DiskSyncer(const FileDataOptions& options, Transport& transport, FileMonitor& monitor,
                       WriteEvents& events, const ServerCaller& caller, const LeaseState& lease,
                       LayoutCache& layout, ChunkTable& chunks, CommitTracker& commits,
                       Membership& membership, Flusher& flusher, StallClock& stalls)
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
      flusher_(flusher),
      stalls_(stalls) {}

Status DiskSyncer::FlushDurable(std::function<bool()> lease_wanted) {
  if (!lease_.lost().ok()) return lease_.lost();
  if (lease_.detached()) return Status(StatusCode::kLeaseLost, "no lease is held");
  Sync sync{.attachment = lease_.attachment(), .lease_wanted = std::move(lease_wanted)};
  if (lease_.writing()) CAIRN_RETURN_IF_ERROR(FlushWithEarlyRound(sync));
  CAIRN_RETURN_IF_ERROR(layout_.LoadAll());
  // What is written from now on is not waited for.
  sync.pending.clear();
  bool asked_for_all = sync.round != nullptr;
  for (const uint64_t index : chunks_.unsynced()) {
    const ChunkState& chunk = chunks_.at(index);
    if (sync.round == nullptr && IsBegun(chunk)) sync.targets[chunk.place.chunk] = chunk.writer->done_seq();
    if (Finished(index, sync)) continue;
    sync.pending.push_back(index);
    asked_for_all = asked_for_all && sync.targets.contains(chunk.place.chunk);
  }
  if (!asked_for_all) sync.round = nullptr;
  CAIRN_RETURN_IF_ERROR(RunRounds(sync));
  CAIRN_RETURN_IF_ERROR(events_.OnSynced());
  RecordDurable();
  return Status::Ok();
}

Status DiskSyncer::FlushWithEarlyRound(Sync& sync) {
  std::optional<Transport::Gather> gather(&transport_);
  const Flusher::FlushGoal goal = flusher_.Begin();
  SendEarlyFlushes(sync);
  monitor_.Unlocked([&] { gather.reset(); });  // sends; answers are not held up meanwhile
  if (sync.round != nullptr) WaitEarly(sync);
  return flusher_.Finish(goal);
}

// A member handles the frames of one connection in order: a flush right behind the mutations covers them, and
// saves waiting for their answers first.
void DiskSyncer::SendEarlyFlushes(Sync& sync) {
  if (!chunks_.AllSubmitted()) return;
  for (const uint64_t index : chunks_.unsynced()) {
    const ChunkState& chunk = chunks_.at(index);
    if (!IsBegun(chunk)) continue;
    sync.targets[chunk.place.chunk] = chunk.writer->last_seq();
    if (chunk.writer->durable_seq() < chunk.writer->last_seq()) sync.pending.push_back(index);
  }
  SendFlushes(sync);
  sync.round->early = true;
}

bool DiskSyncer::WaitForDisks(int64_t deadline_ns) {
  return monitor_.Wait(deadline_ns, FileMonitor::Interest::kDisksOnly);
}

// A quorum that has synced has also applied the writes, so usually this is the only wait.
void DiskSyncer::WaitEarly(Sync& sync) {
  const int64_t until = monitor_.Now() + kFlushRetryNanos;
  while (CheckLease(sync).ok() && monitor_.Now() < std::min(until, sync.round->repeat_ns) &&
         !sync.round->unanswered.empty() && !AllFinished(sync)) {
    if (WaitForDisks(until)) break;
  }
}

Status DiskSyncer::CheckLease(const Sync& sync) const {
  if (monitor_.shut_down()) return ShuttingDown();
  return sync.attachment == lease_.attachment() ? lease_.lost() : LeaseGivenBack();
}

bool DiskSyncer::Durable(const ChunkState& chunk, const Sync& sync) const {
  const FlushRound* round = sync.round.get();
  if (IsBegun(chunk)) {
    if (auto target = sync.targets.find(chunk.place.chunk); target != sync.targets.end())
      return chunk.writer->durable_seq() >= target->second;
    // The chunk was opened after the sync began, so only the version that it started from must be durable.
    if (chunk.sealed_durable || chunk.writer->durable_seq() >= chunk.writer->config().base.seq) return true;
  } else if (chunk.held_durably()) {
    return true;
  }
  if (round == nullptr) return false;
  const auto found = round->durable.find(chunk.place.chunk);
  if (found == round->durable.end()) return false;
  // It may have been written and sealed again since they answered.
  const auto has_it = [&chunk](const auto& carrier) { return Covers(carrier.second, chunk.held()); };
  return std::count_if(found->second.begin(), found->second.end(), has_it) >=
         static_cast<std::ptrdiff_t>(chunk.place.config.write_quorum);
}

bool DiskSyncer::Finished(uint64_t index, Sync& sync) {
  ChunkState* chunk = chunks_.Find(index);
  if (chunk == nullptr) return true;  // truncated away
  if (!Durable(*chunk, sync)) return false;
  chunk->sealed_durable = true;
  NoteThreadProgress();
  sync.progress_ns = monitor_.Now();
  return true;
}

// Stops at the first chunk that is not durable, so all wake-ups of one sync together walk the list once.
bool DiskSyncer::AllFinished(Sync& sync) {
  while (!sync.pending.empty() && Finished(sync.pending.back(), sync)) sync.pending.pop_back();
  return sync.pending.empty();
}

std::vector<DiskSyncer::Flush> DiskSyncer::FlushesFor(const std::vector<uint64_t>& indexes) {
  std::map<ServerId, std::vector<ChunkId>> by_server;
  for (const uint64_t index : indexes) {
    const ChunkState* chunk = chunks_.Find(index);
    if (chunk == nullptr) continue;
    const bool open = IsBegun(*chunk);
    const std::vector<ServerId>& servers =
        open || chunk->place.carriers.empty() ? chunk->place.config.members : chunk->place.carriers;
    for (ServerId server : servers) {
      // A member that has not answered yet gets the flush behind its mutations.
      if (open && !chunk->writer->is_live(server)) continue;
      by_server[server].push_back(chunk->place.chunk);
    }
  }
  std::vector<Flush> flushes;
  for (const auto& [server, ids] : by_server) {
    for (size_t at = 0; at < ids.size(); ++at) {
      if (at % wire::kMaxBatchItems == 0) flushes.push_back({server, {}});
      flushes.back().chunks.push_back(ids[at]);
    }
  }
  return flushes;
}

void DiskSyncer::Send(const Flush& flush, Transport::Callback done) const {
  wire::FlushRequest request;
  request.chunks.assign(flush.chunks.begin(), flush.chunks.end());
  caller_.Call(flush.server, MessageType::kFlush, net::SharedBytes::Own(wire::Encode(request)), {},
               SyncWatch::kTimeoutsPerSync * options_.laggard_timeout_ms, std::move(done));
}

void DiskSyncer::StartSync() {
  std::vector<uint64_t> indexes;
  for (const uint64_t index : chunks_.unsynced()) {
    const ChunkState& chunk = chunks_.at(index);
    if (IsBegun(chunk) ? chunk.writer->durable_seq() < chunk.writer->last_seq() : !chunk.held_durably())
      indexes.push_back(index);
  }
  for (const Flush& flush : FlushesFor(indexes))
    Send(flush, [](const Status&, std::span<const std::byte>, const net::SharedBytes&) {});
}

void DiskSyncer::SendFlushes(Sync& sync) {
  const auto round = sync.round = std::make_shared<FlushRound>();
  round->targets = sync.targets;
  for (const Flush& flush : FlushesFor(sync.pending)) {
    Send(flush, [self = monitor_.Pin(this), round, flush](
                    const Status& transport, std::span<const std::byte> meta, const net::SharedBytes&) {
      self->OnFlushReply(round, flush.server, flush.chunks, transport, meta);
    });
    const SyncWatch watch(flush.server, monitor_.Now(), PatienceMs(options_));
    ++round->unanswered.insert({flush.server, {0, watch}}).first->second.requests;
  }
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
  if (--round->unanswered.at(server).requests == 0) round->unanswered.erase(server);
  if (!status.ok()) round->failures[server] = status;
  // Of a round that somebody still waits for.
  bool news = round->unanswered.empty() && round.use_count() > 1;
  const wire::ReplicaItem failed{.status = status};
  for (size_t i = 0; i < chunks.size(); ++i) {
    ChunkState* chunk = chunks_.FindById(chunks[i]);
    if (chunk == nullptr) continue;
    const wire::ReplicaItem& item = status.ok() ? reply->items[i] : failed;
    if (item.status.ok() && item.info.durable >= chunk->held()) {
      round->durable[chunks[i]][server] = item.info.durable;
      news = news || !IsBegun(*chunk) || !round->targets.contains(chunks[i]);
    }
    if (IsBegun(*chunk)) {
      news = OnOpenChunkFlushed(*round, server, *chunk, item) || news;
    } else if (!item.status.ok()) {
      round->failures[server] = item.status;
    }
  }
  // Waking those who wait for a quorum at every single answer costs more than the answer.
  if (news) monitor_.NotifyAll();
}

bool DiskSyncer::OnOpenChunkFlushed(FlushRound& round, ServerId server, ChunkState& chunk,
                                    const wire::ReplicaItem& item) {
  replication::ChunkWriter& writer = *chunk.writer;
  const StatusCode code = item.status.code();
  const auto target = round.targets.find(chunk.place.chunk);
  // Mutations may be held back where the flush is not.
  const bool overtook =
      target != round.targets.end() &&
      (item.status.ok() ? item.info.durable.seq < target->second
                        : code == StatusCode::kUnknownChunk && (round.early || !writer.acked_seq(server)));
  const uint64_t before = writer.durable_seq();
  if (overtook)
    round.repeat_ns = std::min(round.repeat_ns, monitor_.Now() + (round.early ? 0 : kFlushRetryNanos));
  if (item.status.ok()) {
    writer.OnDurable(server, item.info);
    // The server counted when the request arrived. Later writes are missing, and a seal's count is exact.
    const bool current =
        target != round.targets.end() && target->second == writer.last_seq() && !writer.sealing();
    if (current && !overtook) chunk.NoteAllocated(item.allocated_bytes);
  }
  if (item.status.ok() || overtook) return overtook || writer.durable_seq() != before;
  round.failures[server] = item.status;
  if (!round.early && code != StatusCode::kUnavailable && code != StatusCode::kResourceExhausted) {
    // The server answered. A disk that fails to sync may have lost confirmed writes, so drop the replica.
    writer.OnError(server, item.status);
    events_.Settle(chunk);
  }
  return false;
}

// Precondition: everything of interest is done (on W replicas).
Status DiskSyncer::RunRounds(Sync& sync) {
  sync.progress_ns = monitor_.Now();
  while (!AllFinished(sync)) {
    if (sync.round == nullptr) SendFlushes(sync);
    CAIRN_RETURN_IF_ERROR(WaitForRound(sync));
    std::erase_if(sync.pending,
                  [&](uint64_t index) CAIRN_REQUIRES(FileRole::kLock) { return Finished(index, sync); });
    if (sync.pending.empty()) break;
    CAIRN_RETURN_IF_ERROR(CheckTimeout(sync));
    const std::shared_ptr<FlushRound> ended = std::exchange(sync.round, nullptr);
    if (!ended->early) CAIRN_RETURN_IF_ERROR(PrepareRetry(sync, *ended));
  }
  return Status::Ok();
}

Status DiskSyncer::WaitForRound(Sync& sync) {
  FlushRound& round = *sync.round;
  const int64_t began_ns = monitor_.Now();
  while (!AllFinished(sync) && !round.unanswered.empty() && monitor_.Now() < round.repeat_ns) {
    CAIRN_RETURN_IF_ERROR(CheckTimeout(sync));
    const int64_t silent_ns = stalls_.Waited(std::max(began_ns, sync.alive_ns), monitor_.Now());
    if (silent_ns > PatienceNanos(options_) / 3 && !stalls_.MasterAway()) {
      // They do not even answer probes, and their flushes would time out only much later.
      for (const auto& [server, unanswered] : round.unanswered) {
        round.failures.try_emplace(server, StatusCode::kTimeout, "no answer in time");
        sync.failing_since.try_emplace(server, began_ns);
      }
      round.early = false;
      break;
    }
    if (WaitForDisks(round.repeat_ns)) return Interruption("the disks of the write quorum");
    CAIRN_RETURN_IF_ERROR(CheckLease(sync));
    for (auto& [server, unanswered] : round.unanswered)
      sync.alive_ns = std::max(sync.alive_ns, unanswered.watch.Poll(caller_, monitor_.Now()));
  }
  return Status::Ok();
}

Status DiskSyncer::CheckTimeout(Sync& sync) {
  const FlushRound& round = *sync.round;
  for (const auto& [server, status] : round.failures) sync.failures.insert_or_assign(server, status);
  // Disks that answer with errors are no outage that a long timeout is meant to bridge.
  const bool refused =
      round.unanswered.empty() && !round.failures.empty() &&
      std::ranges::all_of(round.failures, [&](const auto& failure) {
        // No server has it, as after the restore of an older backup.
        if (failure.second.code() == StatusCode::kUnknownChunk) return round.durable.empty();
        return failure.second.code() == StatusCode::kIoError || failure.second.code() == StatusCode::kNoSpace;
      });
  const int64_t latest_ns = sync.progress_ns + SyncWatch::kTimeoutsPerSync * PatienceNanos(options_);
  if (!stalls_.Expired(std::clamp(sync.alive_ns, sync.progress_ns, latest_ns),
                       refused ? PatienceMs(options_) : options_.write_timeout_ms))
    return Status::Ok();
  const auto left = std::ranges::count_if(
      sync.pending, [&](uint64_t index) CAIRN_REQUIRES(FileRole::kLock) { return !Finished(index, sync); });
  for (const auto& [server, unanswered] : round.unanswered)
    sync.failures.try_emplace(server, StatusCode::kTimeout, "no answer in time");
  std::vector<MemberProblem> problems;
  problems.reserve(sync.failures.size());
  for (const auto& [server, status] : sync.failures) problems.push_back({server, status});
  return Status(
      StatusCode::kNoQuorum,
      "sync refused: " + std::to_string(left) + " chunks are not on the disks of their write quorum (" +
          (problems.empty() ? "no answer within " + std::to_string(options_.write_timeout_ms) + " ms"
                            : replication::DescribeProblems(problems)) +
          ")");
}

// Replaces members that keep failing, pauses, and looks where closed chunks are now.
Status DiskSyncer::PrepareRetry(Sync& sync, const FlushRound& ended) {
  const int64_t now = monitor_.Now();
  for (const auto& [server, status] : ended.failures) sync.failing_since.try_emplace(server, now);
  std::vector<uint64_t> elsewhere;
  for (const uint64_t index : sync.pending) {
    ChunkState& chunk = chunks_.at(index);
    if (chunk.writer == nullptr) {
      // One that is announced and unused gets other members only after the lease has gone back.
      if (lease_.writing() && chunk.writable_under(lease_.epoch()) && sync.lease_wanted())
        return LeaseGivenBack();
      elsewhere.push_back(index);
      continue;
    }
    for (const auto& [server, status] : ended.failures) {
      if (now - sync.failing_since.at(server) >= MemberPatienceNanos(options_))
        chunk.writer->OnError(server, status);
    }
    membership_.ReportDrops(chunk);
    if (chunk.writer->below_quorum() || chunk.writer->fenced_by_quorum()) membership_.Reconfigure(chunk);
  }
  // The longer nothing has worked, the rarer the retries.
  const int64_t until = now + std::min((now - sync.progress_ns) / 10, kNanosPerSecond);
  for (bool first = true; first || monitor_.Now() < until; first = false) {
    if (WaitForDisks(monitor_.Now() + kFlushRetryNanos)) return Interruption("the disks of the write quorum");
    CAIRN_RETURN_IF_ERROR(CheckLease(sync));
    if (AllFinished(sync)) return Status::Ok();
  }
  if (elsewhere.empty()) return Status::Ok();
  // The master does not announce moves or new replicas of closed chunks, so look them up again.
  for (const uint64_t index : elsewhere) layout_.Forget(index, index);
  Status loaded = layout_.LoadAll();
  for (const uint64_t index : elsewhere) {
    if (loaded.ok()) loaded = layout_.Load(index, index);  // it may lie beyond the end of the file
  }
  const StatusCode code = loaded.code();
  if (code == StatusCode::kLeaseLost || code == StatusCode::kStaleHandle || code == StatusCode::kInterrupted)
    return loaded;
  return CheckLease(sync);
}

void DiskSyncer::RecordDurable() {
  for (const uint64_t index : chunks_.unsynced()) {
    ChunkState& chunk = chunks_.at(index);
    if (!IsBegun(chunk) || chunk.writer->durable_seq() <= chunk.committed_durable_seq) continue;
    chunk.committed_durable_seq = chunk.writer->durable_seq();
    commits_.SetDurable({chunk.place.chunk, {chunk.writer->config().epoch, chunk.committed_durable_seq}});
  }
  chunks_.PruneUnsynced();
}

}  // namespace cairn::client
