#include "master/chunks/delete_procedure.h"

#include <algorithm>
#include <utility>

#include "common/check.h"
#include "common/log.h"
#include "master/chunks/chunk_history.h"
#include "master/chunks/paged_delete.h"
#include "master/chunks/reconfigurations.h"
#include "master/log/id_allocator.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/runtime/timers.h"
#include "master/servers/commander.h"
#include "master/servers/server_registry.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/cold.h"
#include "master/state/chunks/cuts.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

constexpr int64_t kDeleteRetryNanos = kNanosPerSecond;
constexpr int64_t kAgainNanos = 100 * kNanosPerMilli;

}  // namespace

DeleteProcedure::DeleteProcedure(Deletes& owner, const Deletes::Deps& deps, std::vector<ChunkId> chunks, OperationId wake)
    : owner_(owner), deps_(deps), chunks_(std::move(chunks)), wake_(wake) {
  std::sort(chunks_.begin(), chunks_.end());
}

std::shared_ptr<DeleteProcedure> Deletes::Start(const std::vector<ChunkId>& chunks, int64_t timeout_ns, OperationId wake) {
  std::shared_ptr<DeleteProcedure> procedure(new DeleteProcedure(*this, deps_, chunks, wake));
  procedure->started_ns_ = deps_.time.now();
  for (ChunkId chunk : procedure->chunks_) {
    auto old = running_.find(chunk);
    if (old != running_.end() && old->second->state_ == DeleteProcedure::State::kRefused) {
      auto replaced = old->second;
      replaced->superseded_ = true;
      Unregister(*replaced);
    }
    CAIRN_CHECK(!running_.contains(chunk), "two deletes of one chunk");
    running_[chunk] = procedure;
  }
  procedure->Prepare();
  procedure->SetDeadline(timeout_ns);
  return procedure;
}

std::shared_ptr<DeleteProcedure> Deletes::StartFor(const Effects& preview, int64_t timeout_ns, OperationId wake) {
  auto procedure = Start(preview.chunks_deleting, timeout_ns, wake);
  if (preview.cuts.empty()) return procedure;
  auto paged = std::make_unique<PagedDelete>(*this, deps_, preview.cuts, deps_.scheduler.FindOperation<Operation>(wake)->session, timeout_ns,
                                             [procedure](const Status& outcome) { procedure->OnPagesDecided(outcome); });
  for (const InodeId inode : preview.cuts) {
    CAIRN_CHECK(!Paging(inode), "two deletes of one file");
    paged_[inode] = paged.get();
  }
  procedure->state_ = DeleteProcedure::State::kPreparing;
  procedure->large_files_ = preview.cuts;
  procedure->paged_ = paged.get();
  deps_.scheduler.StartOperation(std::move(paged));
  return procedure;
}

bool Deletes::Saturated() const {
  constexpr size_t kMostChunks = 16'384;
  return running_.size() + paged_.size() * PagedDelete::kPagesInFlight * deps_.options.slice_chunks >= kMostChunks;
}

bool Deletes::InPagedDelete(ChunkId chunk) const {
  const auto record = paged_.empty() ? std::nullopt : ChunkRecordOf(deps_.meta, chunk);
  const auto it = record && !record->shared() ? paged_.find(InodeId(record->inode())) : paged_.end();
  return it != paged_.end() && it->second->Covers(it->first, record->index());
}

bool DeleteProcedure::Matches(const Effects& preview) const {
  std::vector<ChunkId> deleted = preview.chunks_deleting;
  std::ranges::sort(deleted);
  return deleted == chunks_ && preview.cuts == large_files_ && (paged_ == nullptr || paged_->Current());
}

bool DeleteProcedure::all_tombstoned() const { return paged_ != nullptr && paged_->all_tombstoned(); }

void DeleteProcedure::OnPagesDecided(const Status& outcome) {
  pages_confirmed_ = outcome.ok();
  if (pages_confirmed_) return OnPrepared();
  Refuse();
  refusal_ = outcome;
}

PagedDelete* DeleteProcedure::TakePaged() {
  for (const InodeId inode : large_files_) owner_.paged_.erase(inode);
  return std::exchange(paged_, nullptr);
}

void DeleteProcedure::SetDeadline(int64_t timeout_ns) {
  deadline_ns_ = deps_.time.now() + timeout_ns;
  deps_.timers.At(deadline_ns_, [weak = weak_from_this()] {
    if (auto self = weak.lock()) self->OnDeadline();
  });
}

void DeleteProcedure::TakeOver(int64_t timeout_ns, OperationId wake) {
  wake_ = wake;
  SetDeadline(timeout_ns);
}

bool Deletes::Concerns(ChunkId chunk) { return running_.contains(chunk) || InPagedDelete(chunk); }

bool Deletes::MayStart(ChunkId chunk) {
  auto it = running_.find(chunk);
  return (it == running_.end() || it->second->state_ == DeleteProcedure::State::kRefused) && !InPagedDelete(chunk);
}

void Deletes::OnServerUp(ServerId server) {
  std::vector<std::shared_ptr<DeleteProcedure>> all;
  for (const auto& [chunk, procedure] : running_) {
    if (chunk == procedure->chunks_.front()) all.push_back(procedure);
  }
  for (const auto& procedure : all) {
    procedure->decision_->OnMemberBack(server);
    procedure->Perform();
  }
}

void Deletes::AbortStray(ChunkId chunk, ServerId server, Epoch epoch) {
  // A fresh epoch would lift the tombstones of a delete that counts on them; an earlier one cannot.
  if ((!epoch && Concerns(chunk)) || !deps_.servers.IsUp(server)) return;
  const auto record = epoch ? std::nullopt : ChunkRecordOf(deps_.meta, chunk);
  if (record && !record->shared() && IsCutOff(deps_.meta, InodeId(record->inode()), record->index())) return;
  proto::ChunkCommand command;
  command.set_chunk(StoredIdAt(deps_.meta, chunk, server).value());
  command.mutable_abort_delete()->set_epoch((epoch ? epoch : deps_.ids.NextEpoch()).value());
  deps_.commander.Send(server, std::move(command), deps_.time.now() + deps_.options.command_timeout_ms * kNanosPerMilli,
                       [this, chunk, server](const CommandOutcome& outcome) {
                         deps_.history.Add(chunk, deps_.time.wall(),
                                           "tombstone on " + ToString(server) + " taken back: " + outcome.status.ToString());
                       });
}

void DeleteProcedure::Prepare() {
  std::vector<replication::DeleteTarget> targets;
  for (ChunkId chunk : chunks_) {
    auto record = ChunkRecordOf(deps_.meta, chunk);
    CAIRN_CHECK(record.has_value());
    targets.push_back({chunk, ConfigurationOf(*record), /*never_sealed=*/record->sealed().epoch() == 0});
    any_coded_ |= IsCoded(*record) && deps_.options.rules.Hold(ServiceRule::kFragmentsConfirmDelete);
    if (!deps_.options.rules.Hold(ServiceRule::kDeleteAsksAllChunks)) break;
  }
  decision_.emplace(std::move(targets), deps_.ids.NextEpoch());
  Perform();
}

void DeleteProcedure::Perform() {
  if (superseded_) return;
  const int64_t timeout_ns = deps_.options.command_timeout_ms * kNanosPerMilli;
  for (int round = 0; round < 64; ++round) {
    const auto actions = decision_->TakeActions();
    if (actions.empty()) break;
    for (const auto& action : actions) {
      proto::ChunkCommand command;
      ChunkId chunk;
      ServerId server;
      const bool prepare = std::holds_alternative<replication::PrepareDelete>(action);
      if (prepare) {
        const auto& one = std::get<replication::PrepareDelete>(action);
        chunk = one.chunk;
        server = one.server;
        command.mutable_prepare_delete()->set_epoch(one.epoch.value());
      } else {
        const auto& one = std::get<replication::AbortDelete>(action);
        chunk = one.chunk;
        server = one.server;
        command.mutable_abort_delete()->set_epoch(one.epoch.value());
      }
      command.set_chunk((any_coded_ ? StoredIdAt(deps_.meta, chunk, server) : chunk).value());
      const ServerInfo* info = deps_.servers.Find(server);
      if (info != nullptr && info->mode == proto::SERVER_REMOVED) {
        // Declared lost. Should it be taken back, the record decides, so nothing can come back from it: as good as a tombstone. Otherwise a file whose copies all were on
        // such servers could never be deleted.
        replication::ReplicaInfo gone;
        gone.amnesic = true;
        gone.tombstone = decision_->epoch();
        if (prepare) {
          decision_->OnPrepareReply(chunk, server, Status::Ok(), gone);
        } else {
          decision_->OnAbortReply(chunk, server, Status::Ok());
        }
        continue;
      }
      if (!deps_.servers.IsUp(server)) {
        const Status down(StatusCode::kUnavailable, deps_.servers.DownReason(server, deps_.time.now()));
        if (prepare) {
          decision_->OnPrepareReply(chunk, server, down, {});
        } else {
          decision_->OnAbortReply(chunk, server, down);
        }
        continue;
      }
      deps_.commander.Send(
          server, std::move(command), deps_.time.now() + timeout_ns,
          [self = shared_from_this(), chunk, server, prepare, epoch = decision_->epoch()](const CommandOutcome& outcome) {
            if (epoch != self->decision_->epoch()) return;  // of an attempt that was given up
            if (prepare) {
              self->decision_->OnPrepareReply(chunk, server, outcome.status, outcome.info);
            } else {
              // Repair waits for the abort. A failed disk records no late prepare, and reports its tombstones if it ever works again.
              const bool disk_failed = outcome.answered && outcome.status.code() == StatusCode::kIoError;
              self->decision_->OnAbortReply(chunk, server, disk_failed ? Status::Ok() : outcome.status);
            }
            self->Perform();
          });
    }
  }
  if (state_ == State::kPreparing) OnPrepared();
  EndIfDone();
}

void DeleteProcedure::OnPrepared() {
  if (decision_->committable()) {
    if (paged_ != nullptr && !pages_confirmed_) return;
    state_ = State::kReady;
    if (wake_ != 0) deps_.scheduler.Wake(wake_);
    return;
  }
  if (decision_->epoch_too_low()) {
    deps_.ids.Pass(decision_->highest_promise());
    if (std::exchange(again_armed_, true)) return;
    deps_.timers.At(deps_.time.now() + kAgainNanos, [weak = weak_from_this()] {
      auto self = weak.lock();
      if (self == nullptr) return;
      self->again_armed_ = false;
      if (self->state_ == State::kPreparing && !self->decision_->committable()) self->PrepareAgain();
    });
    return;
  }
  if (!decision_->outstanding() && !retry_armed_) {
    retry_armed_ = true;
    deps_.timers.At(deps_.time.now() + kDeleteRetryNanos, [weak = weak_from_this()] {
      auto self = weak.lock();
      if (self == nullptr) return;
      self->retry_armed_ = false;
      if (self->state_ != State::kPreparing) return;
      self->decision_->Retry();
      self->Perform();
    });
  }
}

// A member promised more than this attempt's epoch: after losing power it was told a floor, or another procedure came first. The
// prepares of a higher epoch replace those that were recorded.
void DeleteProcedure::PrepareAgain() {
  for (ChunkId chunk : chunks_) {
    if (!ChunkRecordOf(deps_.meta, chunk)) return Refuse();
    if (!deps_.reconfigurations.YieldsToDelete(chunk)) return OnPrepared();  // looked at again a little later
  }
  Prepare();
}

void DeleteProcedure::OnDeadline() {
  if (state_ == State::kPreparing && !decision_->committable() && deps_.time.now() >= deadline_ns_) Refuse();
}

void DeleteProcedure::Refuse() {
  if (state_ == State::kRefused || decision_->phase() != replication::QuorumDelete::Phase::kPreparing) return;
  refusal_ = decision_->Refuse(deps_.ids.NextEpoch());
  state_ = State::kRefused;
  if (paged_ != nullptr) TakePaged()->Abort();
  if (wake_ != 0) {
    for (ChunkId chunk : chunks_) {
      deps_.history.Add(chunk, deps_.time.wall(), "delete refused: " + refusal_.message());
    }
    deps_.scheduler.Wake(wake_);
  }
  Perform();
  RetryAborts();
}

void DeleteProcedure::TakeBack() {
  CAIRN_CHECK(wake_ == 0, "a delete that somebody waits for is refused, not taken back");
  Refuse();
}

void DeleteProcedure::RetryAborts() {
  if (superseded_) return;
  if (decision_->finished()) {
    EndIfDone();
    return;
  }
  deps_.timers.At(deps_.time.now() + kDeleteRetryNanos, [weak = weak_from_this()] {
    auto self = weak.lock();
    if (self == nullptr) return;
    // A server that is down is not asked in vain: it is asked when it is back, and what it then reports is
    // looked at.
    bool reachable = false;
    for (ServerId server : self->decision_->AbortPending()) reachable |= self->deps_.servers.IsUp(server);
    if (reachable && !self->decision_->outstanding()) {
      self->decision_->Retry();
      self->Perform();
    }
    self->EndIfDone();  // the last server may have gone down after its timeout, and repair waits for the end
    self->RetryAborts();
  });
}

void DeleteProcedure::Committed() {
  decision_->OnCommitted();
  if (paged_ != nullptr) TakePaged()->Committed();
  EndIfDone();
}

void DeleteProcedure::EndIfDone() {
  bool done = decision_->finished();
  if (!done && state_ == State::kRefused && !decision_->outstanding()) {
    // Only servers that are down are left; their tombstones are found in their reports and taken back then.
    const auto pending = decision_->AbortPending();
    done = std::none_of(pending.begin(), pending.end(),
                        [&](ServerId server) { return deps_.servers.IsUp(server); });
  }
  if (done) owner_.Unregister(*this);
}

void Deletes::Unregister(DeleteProcedure& procedure) {
  auto self = procedure.shared_from_this();
  for (ChunkId chunk : procedure.chunks()) {
    auto it = running_.find(chunk);
    if (it != running_.end() && it->second == self) running_.erase(it);
  }
}

}  // namespace cairn::master
