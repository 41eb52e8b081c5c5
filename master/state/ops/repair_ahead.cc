#include "master/state/ops/repair_ahead.h"

#include <algorithm>
#include <array>

#include "master/state/fsck.h"
#include "master/state/ops/repair.h"
#include "master/state/queries.h"
#include "master/state/records.h"
#include "master/state/state_machine.h"
#include "master/state/tenants/usage_ledger.h"
#include "master/state/trash.h"

namespace cairn::master {
namespace {

constexpr size_t kMostRowsInARound = 1000;

// The order of RepairMetadataCmd.deltas. The inode's generation follows them.
enum Tally : uint8_t {
  kTallyLinks,
  kTallySize,
  kTallySpace,
  kTallyUnlinkedBytes,
  kTallyUnlinkedInodes,
  kTallyUsage
};
constexpr int kTallies = int{kTallyUsage} + int{Usage::kFieldCount};
using Tallies = std::array<uint64_t, kTallies>;

InodeId InodeToRepair(const proto::RepairMetadataCmd& op) {
  return InodeId(keys::NumberAt(FsckKey(op.record()), 0));
}

proto::InodeRecord RecordOrEmpty(const MetaReader& reader, InodeId inode) {
  return InodeRecordOf(reader, inode).value_or(proto::InodeRecord());
}

Tallies TalliesOf(const MetaReader& reader, InodeId inode) {
  const proto::InodeRecord record = RecordOrEmpty(reader, inode);
  const auto quota = LoadQuota(reader, inode);
  const QuotaAmount unlinked = quota ? quota->unlinked : QuotaAmount();
  Tallies tallies = {record.nlink(), record.size(), record.allocated_bytes(), unlinked.bytes,
                     unlinked.inodes};
  std::ranges::copy(LoadTotals(reader, inode).total.values, tallies.begin() + kTallyUsage);
  return tallies;
}

void StoreUsageTallies(MetaTxn* txn, InodeId directory, const Tallies& tallies) {
  Usage total;
  std::copy(tallies.begin() + kTallyUsage, tallies.end(), total.values.begin());
  if (const auto charge = LoadCharge(*txn, directory); charge && charge->named)
    UsageLedger(txn).Correct(directory, charge->parent, total);
  if (auto quota = LoadQuota(*txn, directory)) {
    quota->unlinked = {.bytes = tallies[kTallyUnlinkedBytes], .inodes = tallies[kTallyUnlinkedInodes]};
    SaveQuota(txn, directory, *quota);
  }
}

}  // namespace

bool RepairAddsUp(std::string_view kind) {
  return kind == "wrong-nlink" || kind == "wrong-entry-count" || kind == "wrong-allocation" ||
         kind == "wrong-usage" || kind == "chunk-beyond-size";
}

bool NeedsCountingAhead(const MetaReader& reader, const proto::RepairMetadataCmd& op) {
  if (!RepairAddsUp(op.kind()) || FsckFamily(op.record()) != Family::kInodes) return false;
  const std::string prefix(FsckKey(op.record()));
  size_t rows = 0;
  for (const Family family : {Family::kDentries, Family::kInodeChunks, Family::kLinks}) {
    for (auto it = reader.Scan(family, prefix, keys::After(prefix)); it->Valid(); it->Next()) {
      if (++rows > kMostRowsInARound) return true;
    }
  }
  return LoadQuota(reader, InodeToRepair(op)).has_value();  // its check reads the holds of all sessions
}

proto::Reply CountAhead(MetaTxn* trial, proto::RepairMetadataCmd* op) {
  const InodeId inode = InodeToRepair(*op);
  const Tallies before = TalliesOf(*trial, inode);
  const uint64_t generation = RecordOrEmpty(*trial, inode).generation();
  op->set_repairs(LoadCounters(*trial).repairs());
  proto::LogCommand command;
  *command.mutable_repair_metadata() = *op;
  const ApplyResult result = StateMachine().Apply(command, 0, trial);
  const Tallies after = TalliesOf(*trial, inode);
  for (int i = 0; i < kTallies; ++i) op->add_deltas(static_cast<int64_t>(after[i] - before[i]));
  op->add_deltas(static_cast<int64_t>(generation));
  return result.reply;
}

Result<std::string> RepairByDifferences(Context& c, const proto::RepairMetadataCmd& op) {
  if (op.deltas_size() != kTallies + 1 || FsckFamily(op.record()) != Family::kInodes)
    return Status(StatusCode::kInvalidArgument, "these are not the differences of an inode");
  const InodeId inode = InodeToRepair(op);
  CAIRN_ASSIGN_OR_RETURN(proto::InodeRecord record, LoadInode(c.txn(), inode));
  // Writers set a file's size, and a truncation its space, whatever they were before.
  const bool changed =
      !IsDirectory(record) && record.generation() != static_cast<uint64_t>(op.deltas(kTallies));
  if (changed || LoadCounters(c.txn()).repairs() != op.repairs())
    return NotRepairable("it changed while it was counted; repair again when nobody writes to it");
  Tallies tallies = TalliesOf(c.txn(), inode);
  for (int i = 0; i < kTallies; ++i) tallies[i] += static_cast<uint64_t>(op.deltas(i));
  if (op.kind() == "wrong-usage") {
    StoreUsageTallies(&c.txn(), inode, tallies);
    return std::string("its usage was counted again from its entries");
  }
  record.set_nlink(static_cast<uint32_t>(tallies[kTallyLinks]));
  record.set_size(tallies[kTallySize]);
  record.set_allocated_bytes(tallies[kTallySpace]);
  if (op.kind() == "chunk-beyond-size") record.clear_content_tag();
  c.Touch(&record);
  SaveInode(&c.txn(), inode, record);
  c.effects().inodes.push_back(inode);
  if (IsDirectory(record)) c.effects().directories.push_back(inode);
  if (record.nlink() == 0 && op.kind() == "wrong-allocation") CountTrashAnew(c, inode, record);
  return "it was counted again: " + std::to_string(record.nlink()) + " links, size " +
         std::to_string(record.size()) + ", " + std::to_string(record.allocated_bytes()) + " bytes of space";
}

}  // namespace cairn::master
