// Writes records that are not the result of a command, such as the lineage or the feature level. In a running
// master the only implementation is the CommitPipeline, so they are committed with the round.
//
// Thread-safety: one thread at a time.
#pragma once

#include <functional>
#include <string_view>

#include "master/store/meta_store.h"
#include "master/store/meta_txn.h"

namespace cairn::master {

class BatchWriter {
 public:
  virtual ~BatchWriter() = default;

  // The committed metadata with the open batch on top.
  virtual const MetaReader& reader() const = 0;
  // Lends the open batch to `write`, which must not keep it.
  virtual void Write(const std::function<void(MetaTxn*)>& write) = 0;

  void Put(Family family, std::string_view key, std::string_view value) {
    Write([&](MetaTxn* txn) { txn->Put(family, key, value); });
  }
  void Delete(Family family, std::string_view key) {
    Write([&](MetaTxn* txn) { txn->Delete(family, key); });
  }
};

// For a store that no leader serves, as during a restore. The owner of `txn` commits it.
class OfflineWriter final : public BatchWriter {
 public:
  explicit OfflineWriter(MetaTxn* txn) : txn_(txn) {}

  const MetaReader& reader() const override { return *txn_; }
  void Write(const std::function<void(MetaTxn*)>& write) override { write(txn_); }

 private:
  MetaTxn* const txn_;
};

}  // namespace cairn::master
