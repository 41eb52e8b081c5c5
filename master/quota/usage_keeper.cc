#include "master/quota/usage_keeper.h"

#include "master/log/commit_pipeline.h"
#include "master/log/event_log.h"
#include "master/log/space_guard.h"
#include "master/state/tenants/usage_ledger.h"

namespace cairn::master {

UsageKeeper::UsageKeeper(const Deps& deps)
    : deps_(deps), slices_(deps.time.clock(), deps.timers, [this] { return Step(); }) {}

bool UsageKeeper::Step() {
  if (!deps_.space.MutationsAllowed().ok()) return false;
  const auto state = LoadLedgerState(deps_.pipeline.reader());
  if (!state) return false;
  bool counting = state->counting();
  bool backlog = false;
  deps_.pipeline.Write([&](MetaTxn* txn) {
    UsageLedger ledger(txn);
    backlog = ledger.PassUp();
    if (!backlog) counting = ledger.Count();
  });
  if (state->counting() && !counting)
    deps_.events.Add(Severity::kInfo, "usage.counted",
                     "all files are counted: usage totals and quotas are complete");
  return backlog || counting;
}

}  // namespace cairn::master
