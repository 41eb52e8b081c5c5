// A store that can tell the digest of its content at a marked point of the log, so that the stores of
// several masters can be compared while they change.
//
//   leader:        Put(Family::kMeta, kDigestMarkKey, mark) with a new random mark
//   every master:  commits that batch and keeps a snapshot;  DigestAt(mark) reads and releases it
//
// Thread-safety: as MetaStore; DigestAt from any thread but the one that commits.
#pragma once

#include <array>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "common/clock.h"
#include "common/mutex.h"
#include "master/store/meta_store.h"

namespace cairn::master {

struct StoreDigest {
  uint64_t sequence = 0;  // of the last batch in it; 0 for a single master
  uint64_t records = 0;
  std::string digest;                              // SHA-256 in hex
  std::array<std::string, kFamilyCount> families;  // the same for each family
};

// Reads all of `reader`. `cancelled` is polled meanwhile.
Result<StoreDigest> DigestOf(const MetaReader& reader, const std::function<bool()>& cancelled);

class DigestingStore final : public MetaStore {
 public:
  DigestingStore(std::unique_ptr<MetaStore> store, const Clock* clock)
      : store_(std::move(store)), clock_(*clock) {}

  // kTimeout: the mark was not committed within `wait_ns`, or its snapshot has been released.
  Result<StoreDigest> DigestAt(std::string_view mark, int64_t wait_ns,
                               const std::function<bool()>& cancelled);

  // `committed` runs after each commit whose changes `matter`, on its thread. Call before the first commit.
  void OnCommit(std::function<bool(const MetaTxn&)> matter, std::function<void()> committed) {
    matter_ = std::move(matter);
    on_commit_ = std::move(committed);
  }

  Status Commit(MetaTxn* txn) override;
  std::unique_ptr<MetaReader> Latest() const override { return store_->Latest(); }
  std::unique_ptr<MetaReader> Snapshot() const override { return store_->Snapshot(); }
  Status SyncLog() override { return store_->SyncLog(); }
  void Settle() override { store_->Settle(); }
  Status Checkpoint(const std::string& directory) override { return store_->Checkpoint(directory); }
  Uuid cluster() const override { return store_->cluster(); }
  uint64_t used_bytes() const override { return store_->used_bytes(); }
  uint64_t free_bytes() const override { return store_->free_bytes(); }

 private:
  struct Marked {
    std::string mark;
    int64_t expires_ns = 0;
    std::unique_ptr<MetaReader> snapshot;
  };
  // Waits a moment if there is none.
  std::unique_ptr<MetaReader> TakeSnapshot(std::string_view mark);

  const std::unique_ptr<MetaStore> store_;
  const Clock& clock_;
  std::function<bool(const MetaTxn&)> matter_;
  std::function<void()> on_commit_;
  Mutex mu_;
  std::condition_variable_any committed_;
  std::deque<Marked> marked_ CAIRN_GUARDED_BY(mu_);  // oldest first
};

}  // namespace cairn::master
