// Lets a test watch and refuse appends. Not thread-safe.
#pragma once

#include <atomic>
#include <functional>

#include "master/log/metadata_log.h"

namespace cairn::master {

struct ScriptedLog final : MetadataLog {
  const MetaStore& store() const override { return real->store(); }
  Status Append(MetaTxn* batch, uint64_t last_index) override {
    if (on_append) on_append();
    return outcome.ok() ? real->Append(batch, last_index) : outcome;
  }
  bool replicated() const override { return holds_appends; }
  bool BeginAppend(const MetaTxn&, const std::function<void()>&) override { return begun = true; }
  bool AppendIsDecided() const override { return !begun || !holds_appends; }
  Status Sync() override { return real->Sync(); }
  void RequestSync() override { real->RequestSync(); }
  uint64_t committed_index() const override { return real->committed_index(); }
  uint64_t durable_index() const override { return real->durable_index(); }
  bool durable_on_commit() const override { return real->durable_on_commit(); }
  bool leads() const override { return !deposed; }
  Status ConfirmLeadership() override {
    return deposed ? Status(StatusCode::kUnavailable, "deposed") : Status::Ok();
  }
  void BeginTerm(MetaTxn* batch) override { real->BeginTerm(batch); }
  bool tail_may_be_missing() const override { return real->tail_may_be_missing(); }
  void TailRecovered(MetaTxn* batch) override { real->TailRecovered(batch); }

  MetadataLog* real = nullptr;
  Status outcome;
  bool holds_appends = false;  // like a slow etcd
  bool begun = false;
  std::atomic<bool> deposed{false};
  std::function<void()> on_append;
};

}  // namespace cairn::master
