// Keeps the totals of every directory in step with the inode records (docs/design/quotas.md).
//
// A change is added at once to the directory that holds the inode, and to the quotas above it. The directory
// then joins a backlog, from which PassUp carries its changes to the other ancestors. The cost of an
// operation therefore does not depend on the depth of the tree.
//
// Thread-safety: as the transaction. Use one object at a time: its destructor stores the ledger's state.
#pragma once

#include <optional>
#include <string_view>
#include <vector>

#include "master/state/tenants/usage_records.h"

namespace cairn::master {

class UsageLedger {
 public:
  // Begins to keep totals, if the feature level allows it. Existing inodes are left to Count.
  static void Start(MetaTxn* txn);

  explicit UsageLedger(MetaTxn* txn);
  ~UsageLedger();
  UsageLedger(const UsageLedger&) = delete;
  UsageLedger& operator=(const UsageLedger&) = delete;

  // Call before the inode's record is replaced by `record`, or deleted (nullopt).
  void OnInodeWrite(InodeId inode, std::optional<std::string_view> record);
  // Call after a session's hold on the inode was added or removed.
  void OnHoldsChanged(InodeId inode);

  // Each does a fraction of a millisecond of work, and says whether more is left.
  bool Count();
  bool PassUp();
  // Afterwards every total is exact.
  void PassAllUp();

  // These need a ledger that was started. A limit of zeros removes the quota.
  void SetLimit(InodeId directory, QuotaAmount limit);
  // Replaces a directory's place and total, and derives the usage of its quotas again.
  void Correct(InodeId directory, InodeId parent, const Usage& total);

 private:
  void ChangeFile(InodeId file, const InodeCharge& before, const std::optional<InodeCharge>& after);
  void ChangeDirectory(InodeId directory, const InodeCharge& before, const InodeCharge& after);
  void ChargeUnlinked(InodeId file, QuotaAmount amount);
  void Move(InodeId directory, InodeId parent, bool empty);
  void Add(InodeId directory, const Usage& change);
  // Leaves the quotas out.
  void AddToTotal(InodeId directory, const Usage& change);
  void AddToQuotas(const std::vector<InodeId>& quotas, QuotaAmount change);
  void Push(InodeId directory);
  // As QuotasOver, and remembers the way.
  std::vector<InodeId> Quotas(InodeId directory);

  MetaTxn& txn_;
  const std::optional<LedgerState> stored_;
  LedgerState state_;
};

// The quotas that limit a directory, the nearest first.
std::vector<InodeId> QuotasOver(const MetaReader& reader, InodeId directory);
// Whether the totals of `directory` are part of those of `top`.
bool CountsToward(const MetaReader& reader, InodeId directory, InodeId top);

}  // namespace cairn::master
