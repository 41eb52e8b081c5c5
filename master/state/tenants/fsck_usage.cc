#include "master/state/tenants/fsck_usage.h"

#include <algorithm>
#include <optional>

#include "master/state/fsck_checker.h"
#include "master/state/tenants/usage_ledger.h"

namespace cairn::master {
namespace {

// The directory's own charge with those of its entries. Nullopt if other repairs have to come first.
std::optional<InodeCharge> ChargeWithEntries(const MetaReader& reader, InodeId directory) {
  std::optional<InodeCharge> sum = LoadCharge(reader, directory);
  if (!sum || !sum->named) return std::nullopt;
  uint64_t missing = sum->usage[Usage::kEntries];
  const std::string prefix = keys::Inode(directory);
  for (auto it = reader.Scan(Family::kDentries, prefix, keys::After(prefix)); it->Valid();
       it->Next(), --missing) {
    const InodeId inode(ParseStored<proto::DentryRecord>(it->value()).inode());
    const auto record = reader.Get(Family::kInodes, keys::Inode(inode));
    if (!record) return std::nullopt;
    const InodeCharge charge = ChargeOf(inode, *record);
    if (charge.parent != directory) continue;
    const bool linked = charge.usage[Usage::kLinked] != 0;
    if (linked && ParseStored<proto::InodeRecord>(*record).name() != it->key().substr(prefix.size()))
      continue;
    sum->usage += charge.directory ? LoadTotals(reader, inode).passed() : charge.usage;
  }
  return missing == 0 ? sum : std::nullopt;
}

QuotaAmount NamedBelow(const MetaReader& reader, const LedgerState& state, InodeId top) {
  Usage usage = LoadTotals(reader, top).total;
  std::set<InodeId> seen = {top};
  for (uint64_t position = 0; position < state.backlog; ++position) {
    const InodeId directory = BacklogAt(reader, position);
    if (seen.insert(directory).second && CountsToward(reader, directory, top))
      usage += LoadTotals(reader, directory).unpassed;
  }
  return QuotaAmount::Of(usage);
}

// Only files that are open are charged, and those are few beside what the trash may hold.
QuotaAmount UnlinkedBelow(const MetaReader& reader, InodeId top) {
  QuotaAmount amount;
  InodeId previous;
  for (auto it = reader.Scan(Family::kHolds, "", ""); it->Valid(); it->Next()) {
    const InodeId file(keys::NumberAt(it->key(), 0));
    if (std::exchange(previous, file) == file) continue;
    if (const auto charge = LoadUnlinked(reader, file); charge && std::ranges::contains(charge->quotas, top))
      amount = amount + charge->charged;
  }
  return amount;
}

std::string AmountText(QuotaAmount amount) {
  return std::to_string(amount.bytes) + " bytes in " + std::to_string(amount.inodes) + " inodes";
}

}  // namespace

std::string UsageProblem(const MetaReader& reader, InodeId directory) {
  const auto state = LoadLedgerState(reader);
  if (!state || state->counting()) return "";
  const auto expected = ChargeWithEntries(reader, directory);
  if (!expected) return "";
  const DirectoryTotals totals = LoadTotals(reader, directory);
  if (QuotaAmount::Of(totals.total) != QuotaAmount::Of(expected->usage)) {
    return "its totals say " + AmountText(QuotaAmount::Of(totals.total)) + ", its entries add up to " +
           AmountText(QuotaAmount::Of(expected->usage));
  }
  if (totals.total != expected->usage)
    return "its totals of sizes, names or permissions differ from its entries";
  if (totals.parent != expected->parent ||
      (!totals.unpassed.empty() && (!totals.in_backlog || state->backlog == 0)))
    return "its totals do not reach its parent";
  const auto quota = LoadQuota(reader, directory);
  if (totals.has_quota != quota.has_value()) return "its totals disagree on whether it has a quota";
  if (!quota) return "";
  const QuotaAmount used = NamedBelow(reader, *state, directory) + UnlinkedBelow(reader, directory);
  if (quota->named + quota->unlinked == used) return "";
  return "its quota counts " + AmountText(quota->used()) + ", there are " + AmountText(used);
}

void RecountUsage(MetaTxn* txn, InodeId directory) {
  if (const auto expected = ChargeWithEntries(*txn, directory))
    UsageLedger(txn).Correct(directory, expected->parent, expected->usage);
  if (auto quota = LoadQuota(*txn, directory)) {
    quota->unlinked = UnlinkedBelow(*txn, directory);
    SaveQuota(txn, directory, *quota);
  }
}

}  // namespace cairn::master
