#include "master/state/tenants/usage_ledger.h"

#include <algorithm>
#include <set>
#include <utility>

#include "master/state/chunk_queries.h"
#include "master/state/keys.h"
#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

constexpr size_t kInodesPerCount = 128;
constexpr size_t kDirectoriesPerPass = 64;
constexpr int kLevelsPerPass = 256;
// Only a cycle among damaged records comes near these.
constexpr int kMostLevels = 1 << 24;
constexpr int kMostPasses = 1 << 16;

InodeId QuotaAbove(const MetaReader& reader, DirectoryTotals totals, uint64_t generation) {
  for (int level = 0; level < kMostLevels && totals.parent; ++level) {
    if (totals.generation == generation) return totals.quota_above;
    const InodeId parent = totals.parent;
    totals = LoadTotals(reader, parent);
    if (totals.has_quota) return parent;
  }
  return {};
}

// With `remember`, stores the shortcuts that it had to walk for.
std::vector<InodeId> FollowQuotas(const MetaReader& reader, const LedgerState& state, InodeId directory,
                                  MetaTxn* remember) {
  std::vector<InodeId> quotas;
  for (uint64_t hops = 0; directory && quotas.size() < state.quotas && hops <= state.quotas; ++hops) {
    DirectoryTotals totals = LoadTotals(reader, directory);
    if (totals.has_quota) quotas.push_back(directory);
    totals.quota_above = QuotaAbove(reader, totals, state.generation);
    if (remember != nullptr && std::exchange(totals.generation, state.generation) != state.generation)
      SaveTotals(remember, directory, totals);
    directory = totals.quota_above;
  }
  return quotas;
}

}  // namespace

std::vector<InodeId> QuotasOver(const MetaReader& reader, InodeId directory) {
  return FollowQuotas(reader, LoadLedgerState(reader).value_or(LedgerState()), directory, nullptr);
}

bool CountsToward(const MetaReader& reader, InodeId directory, InodeId top) {
  for (int level = 0; level < kMostLevels && directory && directory != top; ++level)
    directory = LoadTotals(reader, directory).parent;
  return directory == top;
}

void UsageLedger::Start(MetaTxn* txn) {
  if (FeatureLevel(*txn) < kTenantFeatureLevel || LoadLedgerState(*txn)) return;
  // The root exists before any ids are reserved.
  SaveLedgerState(txn, {.count_end = std::max(ReservedIds(*txn).inodes_below(), kRootInode.value() + 1)});
  UsageLedger(txn).Count();  // a nearly empty cluster is done at once
}

UsageLedger::UsageLedger(MetaTxn* txn)
    : txn_(*txn), stored_(LoadLedgerState(*txn)), state_(stored_.value_or(LedgerState())) {}

UsageLedger::~UsageLedger() {
  if (stored_ && state_ != *stored_) SaveLedgerState(&txn_, state_);
}

void UsageLedger::OnInodeWrite(InodeId inode, std::optional<std::string_view> record) {
  if (!stored_) return;
  const std::optional<InodeCharge> stored = LoadCharge(txn_, inode);
  const std::optional<InodeCharge> after = record ? std::optional(ChargeOf(inode, *record)) : std::nullopt;
  if (stored == after) return;
  const InodeCharge before = stored.value_or(InodeCharge());
  if (before.directory && !(after && after->named)) {
    // Even if it is not counted yet, it may have a quota, or a record left by files that were.
    SetLimit(inode, {});
    Move(inode, InodeId(), /*empty=*/true);
    txn_.Delete(Family::kMeta, keys::Key(kTotalsPrefix, inode));
    return;
  }
  if (!state_.Counts(inode)) return;
  if (after && after->directory) return ChangeDirectory(inode, before, *after);
  ChangeFile(inode, before, after);
}

void UsageLedger::ChangeDirectory(InodeId directory, const InodeCharge& before, const InodeCharge& after) {
  if (!after.named) return;
  Add(directory, before.named ? after.usage - before.usage : after.usage);
  if (before.parent != after.parent) Move(directory, after.parent, after.usage[Usage::kEntries] == 0);
}

void UsageLedger::ChangeFile(InodeId file, const InodeCharge& before,
                             const std::optional<InodeCharge>& after) {
  if (after && after->parent == before.parent) {
    Add(before.parent, after->usage - before.usage);
  } else {
    Add(before.parent, Usage() - before.usage);
    if (after) Add(after->parent, after->usage);
  }
  if (after && !after->named) {
    if (std::vector<InodeId> quotas = Quotas(before.parent); !quotas.empty())
      SaveUnlinked(&txn_, file, {state_.generation, {}, std::move(quotas)});
    ChargeUnlinked(file, QuotaAmount::Of(after->usage));
  } else if (!before.named && !before.usage.empty() && LoadUnlinked(txn_, file)) {
    ChargeUnlinked(file, {});
    txn_.Delete(Family::kMeta, keys::Key(kUnlinkedPrefix, file));
  }
}

void UsageLedger::OnHoldsChanged(InodeId inode) {
  if (state_.quotas == 0) return;
  if (const auto charge = LoadCharge(txn_, inode); charge && !charge->named)
    ChargeUnlinked(inode, QuotaAmount::Of(charge->usage));
}

void UsageLedger::ChargeUnlinked(InodeId file, QuotaAmount amount) {
  std::optional<UnlinkedCharge> unlinked = state_.quotas == 0 ? std::nullopt : LoadUnlinked(txn_, file);
  if (!unlinked) return;
  if (HoldersOf(txn_, file).empty()) amount = {};
  if (amount == unlinked->charged) return;
  for (const InodeId directory : unlinked->quotas) {
    QuotaRecord quota = LoadQuota(txn_, directory).value_or(QuotaRecord());
    quota.unlinked = quota.unlinked + amount - unlinked->charged;
    SaveQuota(&txn_, directory, quota);
  }
  unlinked->charged = amount;
  SaveUnlinked(&txn_, file, *unlinked);
}

void UsageLedger::Move(InodeId directory, InodeId parent, bool empty) {
  // Damaged inodes may form a cycle, around which changes would be passed for ever.
  DirectoryTotals totals = LoadTotals(txn_, directory);
  const bool has_subdirectories = totals.total[Usage::kDirectories] > 1;
  if (parent == directory || (has_subdirectories && CountsToward(txn_, parent, directory)))
    parent = InodeId();
  const std::vector<InodeId> from = Quotas(totals.parent);
  const std::vector<InodeId> to = Quotas(parent);
  if (from != to) {
    if (has_subdirectories) {
      PassAllUp();
      totals = LoadTotals(txn_, directory);
    }
    if (!empty) ++state_.generation;
    AddToQuotas(from, QuotaAmount() - QuotaAmount::Of(totals.total));
    AddToQuotas(to, QuotaAmount::Of(totals.total));
  }
  AddToTotal(totals.parent, Usage() - totals.passed());
  AddToTotal(parent, totals.total);
  totals.parent = parent;
  totals.unpassed = {};
  totals.quota_above = to.empty() ? InodeId() : to.front();
  totals.generation = state_.generation;
  SaveTotals(&txn_, directory, totals);
}

void UsageLedger::Add(InodeId directory, const Usage& change) {
  AddToTotal(directory, change);
  if (const QuotaAmount amount = QuotaAmount::Of(change); amount != QuotaAmount())
    AddToQuotas(Quotas(directory), amount);
}

void UsageLedger::AddToTotal(InodeId directory, const Usage& change) {
  if (!directory || change.empty()) return;
  DirectoryTotals totals = LoadTotals(txn_, directory);
  totals.total += change;
  if (totals.parent) {
    totals.unpassed += change;
    if (!std::exchange(totals.in_backlog, true)) Push(directory);
  }
  SaveTotals(&txn_, directory, totals);
}

void UsageLedger::AddToQuotas(const std::vector<InodeId>& quotas, QuotaAmount change) {
  for (const InodeId directory : quotas) {
    std::optional<QuotaRecord> quota = LoadQuota(txn_, directory);
    if (!quota) continue;
    quota->named = quota->named + change;
    SaveQuota(&txn_, directory, *quota);
  }
}

std::vector<InodeId> UsageLedger::Quotas(InodeId directory) {
  return FollowQuotas(txn_, state_, directory, &txn_);
}

void UsageLedger::Push(InodeId directory) {
  txn_.Put(Family::kMeta, keys::Key(kBacklogPrefix, state_.backlog++), keys::Inode(directory));
}

bool UsageLedger::PassUp() {
  // Directories are mostly younger than their parents, so the highest number first merges siblings' changes.
  std::set<InodeId> due;
  const uint64_t floor = state_.backlog - std::min<uint64_t>(state_.backlog, kDirectoriesPerPass);
  for (int level = 0; level < kLevelsPerPass; ++level) {
    while (state_.backlog > floor) {
      due.insert(BacklogAt(txn_, --state_.backlog));
      txn_.Delete(Family::kMeta, keys::Key(kBacklogPrefix, state_.backlog));
    }
    if (due.empty()) break;
    const InodeId directory = due.extract(std::prev(due.end())).value();
    DirectoryTotals totals = LoadTotals(txn_, directory);
    if (!std::exchange(totals.in_backlog, false)) continue;  // removed meanwhile
    const Usage change = std::exchange(totals.unpassed, {});
    SaveTotals(&txn_, directory, totals);
    AddToTotal(totals.parent, change);
  }
  for (const InodeId directory : due) Push(directory);
  return state_.backlog > 0;
}

void UsageLedger::PassAllUp() {
  for (int pass = 0; pass < kMostPasses && state_.backlog > 0; ++pass) PassUp();
}

bool UsageLedger::Count() {
  if (!state_.counting()) return false;
  std::vector<std::pair<InodeId, InodeCharge>> page;
  const std::string end = keys::Key(state_.count_end);
  for (auto it = txn_.Scan(Family::kInodes, keys::Key(state_.count_next), end);
       it->Valid() && page.size() < kInodesPerCount; it->Next()) {
    const InodeId inode(keys::NumberAt(it->key(), 0));
    page.emplace_back(inode, ChargeOf(inode, it->value()));
  }
  for (const auto& [inode, charge] : page) {
    if (charge.directory) {
      ChangeDirectory(inode, {}, charge);
    } else {
      Add(charge.parent, charge.usage);
    }
  }
  state_.counted += page.size();
  if (page.size() == kInodesPerCount) {
    state_.count_next = page.back().first.value() + 1;
  } else {
    state_.count_next = state_.count_end = 0;
  }
  return state_.counting();
}

void UsageLedger::SetLimit(InodeId directory, QuotaAmount limit) {
  const bool wanted = limit != QuotaAmount();
  if (!wanted && !LoadTotals(txn_, directory).has_quota) return;
  ++state_.generation;
  std::optional<QuotaRecord> quota = LoadQuota(txn_, directory);
  if (wanted) {
    if (!quota) {
      PassAllUp();
      quota = {.named = QuotaAmount::Of(LoadTotals(txn_, directory).total), .since = state_.generation};
      ++state_.quotas;
    }
    quota->limit = limit;
    SaveQuota(&txn_, directory, *quota);
  } else if (quota) {
    txn_.Delete(Family::kMeta, keys::Key(kQuotaPrefix, directory));
    --state_.quotas;
  }
  DirectoryTotals totals = LoadTotals(txn_, directory);
  totals.has_quota = wanted;
  SaveTotals(&txn_, directory, totals);
}

void UsageLedger::Correct(InodeId directory, InodeId parent, const Usage& total) {
  DirectoryTotals totals = LoadTotals(txn_, directory);
  // What it has passed up stays the same, so the parent's total is as right or as wrong as before.
  totals.unpassed += total - totals.total;
  totals.total = total;
  totals.parent = CountsToward(txn_, parent, directory) ? InodeId() : parent;
  totals.has_quota = LoadQuota(txn_, directory).has_value();
  totals.in_backlog = true;
  SaveTotals(&txn_, directory, totals);
  Push(directory);
  PassAllUp();
  ++state_.generation;
  for (const InodeId above : Quotas(directory)) {
    if (const auto quota = LoadQuota(txn_, above))
      AddToQuotas({above}, QuotaAmount::Of(LoadTotals(txn_, above).total) - quota->named);
  }
}

}  // namespace cairn::master
