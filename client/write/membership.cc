#include "client/write/membership.h"

#include <string>
#include <utility>

#include "client/layout/master_trouble.h"
#include "common/log.h"

namespace cairn::client {
namespace {

using replication::MemberProblem;

constexpr int64_t kAwayNanos = kNanosPerSecond;

}  // namespace

Membership::Membership(InodeId inode, const FileDataOptions& options, DataCounters& counters,
                       const ServerDirectory& servers, MasterPort& master, FileMonitor& monitor,
                       const FileShape& shape, WriteEvents& events, LeaseState& lease, LayoutCache& layout,
                       ChunkTable& chunks, WriteFailures& failures, const ServerCaller& caller,
                       StallClock& stalls)
    : inode_(inode),
      options_(options),
      counters_(counters),
      servers_(servers),
      master_(master),
      monitor_(monitor),
      shape_(shape),
      events_(events),
      lease_(lease),
      layout_(layout),
      chunks_(chunks),
      failures_(failures),
      caller_(caller),
      stalls_(stalls) {}

void Membership::NoteSent(ChunkState& chunk, ServerId server, int64_t now) {
  chunk.sent_ns = now;
  chunk.heard_ns.Ensure(server, now);
  answered_ns_.Ensure(server, now);
}

void Membership::NoteAnswer(ChunkState& chunk, ServerId server, int64_t now) {
  ++counters_.mutation_answers;
  chunk.heard_ns.Ensure(server) = answered_ns_.Ensure(server) = now;
}

int64_t Membership::MovedNanos(const ChunkState& chunk, ServerId server, int64_t asked_ns) const {
  // The transport takes its time stamp a moment later. Resending after a broken connection takes up to a
  // second.
  const int64_t sent_ns = chunk.sent_ns + WriteTicker::kTickMs * kNanosPerMilli;
  return caller_.ProgressNanos(server, std::min(sent_ns, asked_ns + PatienceNanos(options_) / 6));
}

void Membership::CheckMembers(ChunkState& chunk, int64_t now) {
  for (auto it = chunk.broken.begin(); it != chunk.broken.end();) {
    auto& [server, state] = *it;
    if (state.retrying) {
      ++it;
    } else if (stalls_.Waited(state.since_ns, now) > MemberPatienceNanos(options_)) {
      chunk.writer->OnError(server, state.status);
      it = chunk.broken.erase(it);
    } else {
      if (now >= state.retry_at_ns) {
        state.retrying = true;
        chunk.writer->OnConnect(server);
      }
      ++it;
    }
  }
  NoteMovement(chunk, now);
  DropSilent(chunk, now);
}

void Membership::ReportDrops(ChunkState& chunk) {
  if (chunk.taking_back) return;  // the procedure fences those that are there
  std::vector<MemberProblem> drops = chunk.writer->TakeDrops();
  if (drops.empty()) return RepeatDrops(chunk);
  counters_.dropped_members += drops.size();
  for (const MemberProblem& drop : drops) {
    // A silent server is down rather than slow, and rejoins as soon as it answers.
    const bool goes_on = answered_ns_.Find(drop.server) > monitor_.Now() - kAwayNanos;
    if (drop.status.code() == StatusCode::kResourceExhausted && goes_on)
      servers_.laggards().LeftOut(drop.server, monitor_.Now());
  }
  for (const MemberProblem& drop : drops) {
    // A full disk explains more than the fences and timeouts that follow from it.
    if (chunk.last_drop.code() != StatusCode::kNoSpace)
      chunk.last_drop = drop.status.WithContext(ToString(drop.server));
  }
  CAIRN_LOG(Warning, "inode {}: chunk {} goes on without {}", ToString(inode_), ToString(chunk.place.chunk),
            replication::DescribeProblems(drops));
  // Below the quorum the request for a replacement names them.
  if (chunk.writer->below_quorum()) return;
  chunk.drops_told_ns = monitor_.Now();
  ReportReplicas(chunk.place.chunk, chunk.place.config.epoch, drops);
}

void Membership::Reconfigure(ChunkState& chunk) {
  if (chunk.reconfiguring || chunk.taking_back || monitor_.Now() < chunk.retry_at_ns) return;
  chunk.reconfiguring = true;
  monitor_.Run([this, id = chunk.place.chunk, epoch = chunk.writer->config().epoch,
                failures = ToFailures(chunk.writer->dropped())] {
    OnReconfigureAnswer(id, epoch, master_.ChunkTrouble(inode_, id, epoch, failures, true));
  });
}

void Membership::ApplyConfiguration(ChunkState& chunk, const ChunkPlace& place) {
  if (place.config.epoch <= chunk.writer->config().epoch) return;
  if (chunk.index >= shape_.shrinking_from())
    return;  // it is being cut off; if not after all, the writer asks again
  if (const Status applied = chunk.writer->Reconfigure(place.config); !applied.ok()) {
    CAIRN_LOG(Error, "inode {}: {}", ToString(inode_), applied.ToString());
    failures_.NoteLoss(applied);
    return lease_.Lose(applied);
  }
  ++counters_.reconfigurations;
  CAIRN_LOG(Info, "inode {}: chunk {} goes on in epoch {} with {} replicas", ToString(inode_),
            ToString(place.chunk), ToString(place.config.epoch), place.config.members.size());
  layout_.RecordConfiguration(chunk.index, place);
  chunk.broken.clear();
  chunk.heard_ns.clear();
  chunk.held_sends.clear();
  chunk.retry_at_ns = monitor_.Now() + kMasterRetryNanos;  // not again at once, unless there is progress
  chunk.master_status = Status::Ok();
  chunk.committed_durable_seq = 0;
  chunks_.MarkUnsynced(chunk);
  chunk.activated = true;
  chunk.sealing_since_ns = 0;
  // The new members get a fair part of the time, once.
  if (chunk.waiting_since_ns != 0 && !std::exchange(chunk.time_extended, true)) {
    const int64_t fair = PatienceNanos(options_) / 2;
    chunk.waiting_since_ns = std::max(chunk.waiting_since_ns, monitor_.Now() - fair);
    chunk.asked_ns = reconfigured_ns_ = monitor_.Now();
  }
  events_.Settle(chunk);
}

void Membership::OnReconfigured(ChunkPlace place) {
  if (lease_.detached()) return;
  ChunkState* found = chunks_.Find(place.index);
  if (found == nullptr) return;
  ChunkState& chunk = *found;
  if (chunk.writer != nullptr) {
    if (chunk.place.chunk == place.chunk) ApplyConfiguration(chunk, place);
  } else if (lease_.writing() && chunk.place.chunk != place.chunk) {
    // Under the write lease chunks come by announcements: that one was truncated away since.
  } else if (place.config.epoch > std::max(chunk.place.config.epoch, chunk.place.sealed.epoch)) {
    // The chunk was sealed here meanwhile, and the master has only the length from before it was opened.
    if (lease_.writing() && !place.sealed.epoch) {
      place.length = chunk.place.length;
      place.allocated_bytes = chunk.place.allocated_bytes;
    }
    layout_.Install(std::move(place));  // a notice may come late: what is known here is newer then
  }
  monitor_.NotifyAll();
}

// Only the writer knows who is left out of an open chunk: a master that was told while that server was down,
// or that restarted since, would take it for whole until the chunk is sealed, which may be never while it is
// written all the time.
void Membership::RepeatDrops(ChunkState& chunk) {
  const int64_t again = options_.report_again_ms * kNanosPerMilli;
  if (chunk.drops_told_ns == 0 || monitor_.Now() - chunk.drops_told_ns < again ||
      chunk.writer->below_quorum())
    return;
  const std::vector<MemberProblem> left_out = chunk.writer->dropped();
  chunk.drops_told_ns = left_out.empty() ? 0 : monitor_.Now();
  if (!left_out.empty()) ReportReplicas(chunk.place.chunk, chunk.place.config.epoch, left_out);
}

void Membership::ReportReplicas(ChunkId chunk, Epoch epoch,
                                const std::vector<replication::MemberProblem>& problems) {
  monitor_.Run([this, chunk, epoch, failures = ToFailures(problems)] {
    // Only a report: the master also finds out by itself, later.
    (void)master_.ChunkTrouble(inode_, chunk, epoch, failures, false);
  });
}

void Membership::OnReconfigureAnswer(ChunkId id, Epoch asked, const Result<ChunkPlace>& place) {
  const FileLock lock(monitor_);
  if (monitor_.shut_down()) return;
  ChunkState* chunk = chunks_.FindById(id);
  if (chunk == nullptr) return;
  chunk->reconfiguring =
      false;  // also when it was sealed meanwhile after all: its next writer may need help, too
  if (chunk->writer == nullptr) return;
  if (!place.ok()) {
    // This writer's own truncation may have removed the chunk. If not, the next request gets the same answer.
    if (EndsLease(place.code()) && chunk->index < shape_.shrinking_from()) return lease_.Lose(place.status());
    chunk->master_status = place.status();
    chunk->retry_at_ns = monitor_.Now() + MasterRetryNanos(chunks_.unconfirmed_chunks());
  } else if (place->config.epoch <= chunk->writer->config().epoch) {
    chunk->retry_at_ns = monitor_.Now() + kMasterRetryNanos;  // nothing new (a notice may have been quicker)
  } else {
    ApplyConfiguration(*chunk, *place);
  }
  monitor_.NotifyAll();
}

// A mutation that advances through a full link or a disk's queue is not stalled. Movement towards one member
// that lacks it counts for all: they share the client's link, and may receive it through that member.
void Membership::NoteMovement(ChunkState& chunk, int64_t now) {
  if (chunk.waiting_since_ns == 0 || now - chunk.progress_ns() < PatienceNanos(options_) / 20) return;
  const replication::ChunkWriter& writer = *chunk.writer;
  // After an outage, many chunks take turns at the master.
  if (chunk.reconfiguring && chunk.master_status.ok() && !chunk.time_extended)
    chunk.moved_ns = std::max(chunk.moved_ns, reconfigured_ns_);
  if (writer.below_quorum()) return;
  for (const ServerId server : writer.seal_missing()) {  // without a seal: all live members
    if (writer.acked_seq(server).value_or(0) > writer.done_seq() || chunk.broken.contains(server)) continue;
    chunk.moved_ns = std::max(chunk.moved_ns, std::min(now, MovedNanos(chunk, server, chunk.asked_ns)));
  }
}

// For a stalled chunk: drops silent replicas while there is still time to replace them.
void Membership::DropSilent(ChunkState& chunk, int64_t now) {
  const int64_t limit = PatienceNanos(options_) / 3;
  if (chunk.waiting_since_ns == 0 || stalls_.Waited(chunk.progress_ns(), now) < limit) return;
  if (master_.Away()) return;  // there are no others, and the fault is probably in this client's network
  const auto drop_silent = [&](ServerId server, int64_t heard) {
    const int64_t silent = now - std::max(heard, chunk.progress_ns());
    if (silent < limit || !chunk.writer->is_live(server)) return;
    chunk.writer->OnError(server, Status(StatusCode::kTimeout,
                                         "no answer for " + std::to_string(silent / kNanosPerMilli) + " ms"));
  };
  if (chunk.log.in_flight() != 0) {
    for (const auto& [server, heard] : chunk.heard_ns) {
      if (chunk.writer->acked_seq(server).value_or(0) > chunk.writer->done_seq()) continue;  // owes nothing
      drop_silent(server, heard);
    }
  } else if (chunk.writer->sealing() &&
             chunk.has_unsent()) {  // waits for the seal, which began while the chunk was idle
    for (const ServerId server : chunk.writer->seal_missing())
      drop_silent(server, chunk.heard_ns.Find(server).value_or(0));
  }
}

}  // namespace cairn::client
