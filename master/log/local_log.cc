#include "master/log/local_log.h"

namespace cairn::master {

Status LocalLog::Append(MetaTxn* batch, uint64_t last_index) {
  CAIRN_RETURN_IF_ERROR(store_.Commit(batch));
  committed_index_.store(last_index, std::memory_order_release);
  if (!options_.sync_always) return Status::Ok();
  Status synced = Sync();
  // The state of the disk is unknown after a failed sync, so the caller must not try again.
  if (synced.code() == StatusCode::kNoSpace) return {StatusCode::kIoError, synced.message()};
  return synced;
}

Status LocalLog::Sync() {
  const uint64_t committed = committed_index();
  CAIRN_RETURN_IF_ERROR(store_.SyncLog());
  PublishDurable(committed);
  return Status::Ok();
}

void LocalLog::RequestSync() {
  if (request_sync_ && committed_index() > durable_index()) request_sync_();
}

void LocalLog::PublishDurable(uint64_t log_index) {
  uint64_t before = durable_index_.load(std::memory_order_relaxed);
  while (before < log_index && !durable_index_.compare_exchange_weak(before, log_index)) {
  }
}

void LocalLog::BeginTerm(MetaTxn* batch) {
  const std::string& boot = options_.boot_id;
  const auto known_whole = batch->Get(Family::kMeta, kTailBootKey);
  const bool stopped_whole = known_whole == kStoppedWhole;
  if (stopped_whole) batch->Put(Family::kMeta, kTailBootKey, boot);
  const bool power_lost = !options_.sync_always && !stopped_whole && (boot.empty() || known_whole != boot);
  tail_may_be_missing_ = power_lost || known_whole == kRestored;
}

void LocalLog::TailRecovered(MetaTxn* batch) {
  if (std::exchange(tail_may_be_missing_, false)) batch->Put(Family::kMeta, kTailBootKey, options_.boot_id);
}

Status LocalLog::Close() {
  if (!tail_may_be_missing_) {
    MetaTxn txn(store_.Latest());
    txn.Put(Family::kMeta, kTailBootKey, kStoppedWhole);
    (void)store_.Commit(&txn);  // without it the next start is as after a loss of power
  }
  return Sync();
}

}  // namespace cairn::master
