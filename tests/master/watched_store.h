// A metadata store in memory that tells where it is read from the front, and how many snapshots are held.
//
// Thread-safety: as MetaStore, but for on_scan and on_sync: set them before the store is used.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "master/store/memory_store.h"

namespace cairn::master {

class WatchedStore final : public MetaStore {
 public:
  std::function<void(Family family, std::string_view lower)> on_scan;
  std::function<void()> on_sync;
  mutable std::atomic<int> snapshots{0};

  std::unique_ptr<MetaReader> Latest() const override { return std::make_unique<Reader>(memory_->Latest(), this, nullptr); }
  std::unique_ptr<MetaReader> Snapshot() const override {
    return std::make_unique<Reader>(memory_->Snapshot(), this, &snapshots);
  }
  Status Commit(MetaTxn* txn) override { return memory_->Commit(txn); }
  Status SyncLog() override {
    if (on_sync) on_sync();
    return memory_->SyncLog();
  }
  Status Checkpoint(const std::string& directory) override { return memory_->Checkpoint(directory); }
  Uuid cluster() const override { return memory_->cluster(); }
  uint64_t used_bytes() const override { return memory_->used_bytes(); }
  uint64_t free_bytes() const override { return memory_->free_bytes(); }

 private:
  class Reader final : public MetaReader {
   public:
    Reader(std::unique_ptr<MetaReader> base, const WatchedStore* store, std::atomic<int>* held)
        : base_(std::move(base)), store_(store), held_(held) {
      if (held_ != nullptr) ++*held_;
    }
    ~Reader() override {
      if (held_ != nullptr) --*held_;
    }
    std::optional<std::string> Get(Family family, std::string_view key) const override { return base_->Get(family, key); }
    std::unique_ptr<MetaIterator> Scan(Family family, std::string_view lower, std::string_view upper) const override {
      if (store_->on_scan) store_->on_scan(family, lower);
      return base_->Scan(family, lower, upper);
    }
    Status status() const override { return base_->status(); }

   private:
    const std::unique_ptr<MetaReader> base_;
    const WatchedStore* const store_;
    std::atomic<int>* const held_;
  };

  const std::unique_ptr<MetaStore> memory_ = NewMemoryStore(Uuid{7, 7});
};

}  // namespace cairn::master
