#include "master/log/commit_pipeline.h"

#include "common/log.h"
#include "master/runtime/conversions.h"
#include "master/state/chunk_queries.h"
#include "master/state/keys.h"

namespace cairn::master {
namespace {

constexpr int64_t kFullDiskRetryNanos = 200 * kNanosPerMilli;
// A command's keys are read again when it is applied, and many (directory, session) by the next command.
constexpr size_t kReadCacheBytes = 8u << 20;
// Then rounds wait for the disk. Otherwise they would time out recalls and commands that were never sent.
constexpr int64_t kLongestLocalFlightNanos = 20 * kNanosPerMilli;

}  // namespace

CommitPipeline::CommitPipeline(MetadataLog& log, Outbox& outbox, const RoundClock& time, Timers& timers,
                               Hooks hooks)
    : log_(log),
      outbox_(outbox),
      time_(time),
      timers_(timers),
      hooks_(std::move(hooks)),
      txn_(log.store().Latest(), kReadCacheBytes) {
  const MutexLock lock(waker_->mu);
  waker_->wake = hooks_.wake;
}

void CommitPipeline::StopWaking() {
  const MutexLock lock(waker_->mu);
  waker_->wake = nullptr;
}

void CommitPipeline::Start(uint32_t slice_chunks) {
  slice_chunks_ = slice_chunks;
  if (!IsInitialized(txn_)) Initialize(time_.TimeNow(), &txn_);
  log_index_ = AppliedIndex(txn_);
  log_.BeginTerm(&txn_);
  const proto::IdLimits reserved = ReservedIds(txn_);
  for (const Family family : {Family::kInodes, Family::kInodeChunks, Family::kWriteLeases})
    txn_.ExpectNoneFrom(family, keys::Key(reserved.inodes_below()));
  txn_.ExpectNoNamesFrom(keys::Key(reserved.inodes_below()));
  txn_.ExpectNoneFrom(Family::kChunks, keys::Key(reserved.chunks_below()));
}

void CommitPipeline::FillIn(proto::LogCommand& command) const {
  *command.mutable_now() = time_.TimeNow();
  command.set_slice_chunks(slice_chunks_);
}

ApplyResult CommitPipeline::ApplyDeferred(proto::LogCommand& command) {
  FillIn(command);
  ApplyResult result = machine_.Apply(command, ++log_index_, &txn_);
  if (!txn_.status().ok()) failed_ = txn_.status().WithContext("reading the metadata");
  return result;
}

ApplyResult CommitPipeline::Apply(proto::LogCommand& command) {
  ApplyResult result = ApplyDeferred(command);
  if (!txn_.status().ok() || result.repeated) return result;
  hooks_.applied(log_index_, command, result.reply);
  DispatchEffects(result.effects, command);
  return result;
}

std::optional<ApplyResult> CommitPipeline::ApplyIf(proto::LogCommand& command,
                                                   const std::function<bool(const ApplyResult&)>& accept) {
  FillIn(command);
  txn_.SetSavepoint();
  ApplyResult result = machine_.Apply(command, log_index_ + 1, &txn_);
  if (!txn_.status().ok()) failed_ = txn_.status().WithContext("reading the metadata");
  if (!txn_.status().ok() || !accept(result)) {
    txn_.RollbackToSavepoint();
    return std::nullopt;
  }
  txn_.DropSavepoint();
  ++log_index_;
  if (result.repeated) return result;
  hooks_.applied(log_index_, command, result.reply);
  DispatchEffects(result.effects, command);
  return result;
}

ApplyResult CommitPipeline::ApplyAgain(const proto::LogCommand& command,
                                       const std::function<bool(const proto::Reply&)>& as_before) {
  txn_.SetSavepoint();
  ApplyResult result = machine_.Apply(command, log_index_ + 1, &txn_);
  if (!txn_.status().ok()) {
    failed_ = txn_.status().WithContext("reading the metadata");
    txn_.RollbackToSavepoint();
    return result;
  }
  if (result.ok() && !result.repeated && !as_before(result.reply)) {
    txn_.RollbackToSavepoint();
    result = {};
    *result.reply.mutable_status() =
        ToProto(Status(StatusCode::kNotFound, "its name leads to another file since the master lost power"));
    RefuseAgain(command, result.reply);
    return result;
  }
  txn_.DropSavepoint();
  ++log_index_;
  if (result.repeated) return result;
  DispatchEffects(result.effects, command);
  return result;
}

void CommitPipeline::RefuseAgain(const proto::LogCommand& command, proto::Reply refusal) {
  refusal.set_log_index(++log_index_);
  machine_.Remember(command, refusal, &txn_);
}

ApplyResult CommitPipeline::Preview(proto::LogCommand& command) {
  FillIn(command);
  ApplyResult result = machine_.Preview(command, &txn_);
  if (!txn_.status().ok()) failed_ = txn_.status().WithContext("reading the metadata");
  return result;
}

void CommitPipeline::WhenDurable(uint64_t log_index, std::function<void()> call) {
  when_durable_.emplace(log_index, std::move(call));
  sync_wanted_ = true;
}

void CommitPipeline::RunDurable() {
  const uint64_t durable = durable_index();
  while (!when_durable_.empty() && when_durable_.begin()->first <= durable) {
    auto call = std::move(when_durable_.begin()->second);
    when_durable_.erase(when_durable_.begin());
    call();
  }
}

void CommitPipeline::BeginRound() {
  if (failed_.ok() && !log_.leads()) failed_ = log_.ConfirmLeadership();
  const bool slow =
      local_write_in_flight() && time_.clock().NowNanos() - took_off_ns_ > kLongestLocalFlightNanos;
  if (slow || MayLand()) Land();
}

void CommitPipeline::TakeOff() {
  hooks_.before_commit();
  SetAppliedIndex(log_index_, &txn_);
  hooks_.before_append();
  const auto wake = [waker = waker_] {
    const MutexLock lock(waker->mu);
    if (waker->wake) waker->wake();
  };
  if (!log_.BeginAppend(txn_, wake)) return;
  in_flight_index_ = log_index_;
  took_off_ns_ = time_.clock().NowNanos();
  sync_on_landing_ = std::exchange(sync_wanted_, false);
  txn_.SetAside();
  hooks_.before_release();
  std::swap(outbox_.in_flight_, outbox_.open_);
}

void CommitPipeline::TakeBack() {
  failed_ = Status::Ok();
  log_full_ = true;
  in_flight_index_.reset();
  sync_wanted_ = sync_wanted_ || sync_on_landing_;
  txn_.TakeBack();
  outbox_.in_flight_.Append(std::exchange(outbox_.open_, {}));
  std::swap(outbox_.in_flight_, outbox_.open_);
}

void CommitPipeline::Land() {
  if (!in_flight_index_ || !failed_.ok()) return;
  failed_ = txn_.CommitAside([this, index = *in_flight_index_] { return log_.Append(&txn_, index); });
  if (failed_.code() == StatusCode::kNoSpace && !log_.replicated()) return TakeBack();
  if (failed_.ok()) failed_ = log_.ConfirmLeadership();
  if (!failed_.ok()) return;
  in_flight_index_.reset();
  if (sync_on_landing_) log_.RequestSync();
  outbox_.early_.Release(durable_index());
  outbox_.in_flight_.Release(durable_index());
}

Status CommitPipeline::CommitOrOverlap() {
  constexpr size_t kMaxOpenBytes = 1 << 20;
  if (MayLand()) Land();
  CAIRN_RETURN_IF_ERROR(failed_);
  const bool overlap = log_.replicated() || (overlap_local_ && !log_full_ && !sync_owed_);
  if (!overlap || !answers_.empty() || txn_.change_bytes() > kMaxOpenBytes) return Commit();
  if (!in_flight_index_ && !txn_.empty() && !log_.AppendIsDecided()) {
    timers_.At(time_.now() + kNanosPerMilli, [] {});  // a heartbeat is in flight
  } else {
    if (!in_flight_index_ && !txn_.empty()) TakeOff();
    if (!in_flight_index_) return Commit();
  }
  CAIRN_RETURN_IF_ERROR(log_.ConfirmLeadership());
  outbox_.early_.Release(durable_index());
  return Status::Ok();
}

Status CommitPipeline::Commit() {
  Land();
  if (in_flight_index_) return failed_;
  hooks_.before_commit();
  // A command that changed nothing has an index too, and somebody may wait for it.
  if (!txn_.empty() || (sync_wanted_ && log_index_ > committed_index())) {
    CAIRN_RETURN_IF_ERROR(txn_.status());
    SetAppliedIndex(log_index_, &txn_);
    hooks_.before_append();
    if (Status status = log_.Append(&txn_, log_index_); !status.ok()) {
      CAIRN_LOG(Error, "commit of the metadata failed: {}", status.ToString());
      if (status.code() != StatusCode::kNoSpace) return status;
      log_full_ = true;
      // The batch is unchanged and its output is still held, so a later round can commit it.
      timers_.At(time_.now() + kFullDiskRetryNanos, [] {});
      return log_.ConfirmLeadership();
    }
  }
  log_full_ = false;
  if (std::exchange(sync_owed_, false)) CAIRN_RETURN_IF_ERROR(log_.Sync());
  // Every waiter's index is committed by now, so one sync that starts after this covers them all.
  if (std::exchange(sync_wanted_, false)) log_.RequestSync();
  CAIRN_RETURN_IF_ERROR(log_.ConfirmLeadership());
  hooks_.before_release();
  outbox_.early_.Release(durable_index());
  outbox_.open_.Release(durable_index());
  return Status::Ok();
}

Status CommitPipeline::Sync() {
  sync_owed_ = has_uncommitted();
  return log_.Sync();
}

void CommitPipeline::SyncRound() {
  NextIndex();
  sync_owed_ = true;
}

bool CommitPipeline::CommitAndSync() {
  Status status = Commit();
  if (status.ok()) status = Sync();
  if (!status.ok()) failed_ = status;
  return status.ok();
}

Status CommitPipeline::EndRound() {
  if (failed_.ok()) failed_ = CommitOrOverlap();
  for (const auto& answer : std::exchange(answers_, {})) answer(failed_);
  return failed_;
}

}  // namespace cairn::master
