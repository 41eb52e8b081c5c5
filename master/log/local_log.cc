#include "master/log/local_log.h"

#include <optional>
#include <vector>

namespace cairn::master {

// A copy of a batch, because the leader may end before the write does. It is flat, so that the core thread
// allocates nothing per key.
struct LocalLog::Flight {
  struct Change {
    Family family;
    size_t key_bytes;
    std::optional<size_t> value_bytes;
  };

  explicit Flight(const MetaTxn& batch) {
    changes.reserve(batch.change_count());
    bytes.reserve(batch.change_bytes());
    for (size_t i = 0; i < kFamilyCount; ++i) {
      const auto family = static_cast<Family>(i);
      for (const auto& [key, value] : batch.changes(family)) {
        changes.push_back({family, key.size(), value ? std::optional(value->size()) : std::nullopt});
        bytes += key;
        if (value) bytes += *value;
      }
    }
  }

  void CopyTo(MetaTxn* batch) const {
    std::string_view rest = bytes;
    for (const Change& change : changes) {
      const std::string_view key = rest.substr(0, change.key_bytes);
      if (change.value_bytes) {
        batch->Put(change.family, key, rest.substr(key.size(), *change.value_bytes));
      } else {
        batch->Delete(change.family, key);
      }
      rest.remove_prefix(key.size() + change.value_bytes.value_or(0));
    }
  }

  std::vector<Change> changes;
  std::string bytes;
  Status outcome;  // the writer's until `decided`
  std::atomic<bool> decided{false};
};

Status LocalLog::Write(MetaTxn* batch) {
  CAIRN_RETURN_IF_ERROR(store_.Commit(batch));
  if (!options_.sync_always) return Status::Ok();
  Status synced = store_.SyncLog();
  // The state of the disk is unknown after a failed sync, so the caller must not try again.
  if (synced.code() == StatusCode::kNoSpace) return {StatusCode::kIoError, synced.message()};
  return synced;
}

bool LocalLog::BeginAppend(const MetaTxn& batch, const std::function<void()>& decided) {
  if (!writer_ || !batch.status().ok()) return false;
  flight_ = std::make_shared<Flight>(batch);
  await_flight_ = writer_([this, flight = flight_, decided] {
    MetaTxn copy(store_.Latest());
    flight->CopyTo(&copy);
    flight->outcome = Write(&copy);
    flight->decided = true;
    decided();
  });
  return true;
}

bool LocalLog::AppendIsDecided() const { return flight_ == nullptr || flight_->decided; }

Status LocalLog::Append(MetaTxn* batch, uint64_t last_index) {
  if (const auto flight = std::exchange(flight_, nullptr)) {
    if (!flight->decided) await_flight_();
    CAIRN_RETURN_IF_ERROR(flight->outcome);
    batch->Committed();
  } else {
    CAIRN_RETURN_IF_ERROR(Write(batch));
  }
  committed_index_.store(last_index, std::memory_order_release);
  if (options_.sync_always) PublishDurable(last_index);
  return Status::Ok();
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
  flight_.reset();
  const std::string& boot = options_.boot_id;
  const auto known_whole = batch->Get(Family::kMeta, kTailBootKey);
  const bool same_mount =
      batch->Get(Family::kMeta, kTailMountKey).value_or(options_.mount_id) == options_.mount_id;
  const bool whole = known_whole == kStoppedWhole || (!boot.empty() && known_whole == boot && same_mount);
  if (whole) NoteWhole(batch);
  tail_may_be_missing_ = (!whole && !options_.sync_always) || known_whole == kRestored;
}

void LocalLog::NoteWhole(MetaTxn* batch) const {
  batch->Put(Family::kMeta, kTailBootKey, options_.boot_id);
  batch->Put(Family::kMeta, kTailMountKey, options_.mount_id);
}

void LocalLog::TailRecovered(MetaTxn* batch) {
  if (std::exchange(tail_may_be_missing_, false)) NoteWhole(batch);
}

Status LocalLog::Close() {
  if (!tail_may_be_missing_) {
    MetaTxn txn(store_.Latest());
    txn.Put(Family::kMeta, kTailBootKey, kStoppedWhole);
    txn.Delete(Family::kMeta, kTailMountKey);  // an older version would leave it beside its own boot id
    (void)store_.Commit(&txn);                 // without it the next start is as after a loss of power
  }
  return Sync();
}

}  // namespace cairn::master
