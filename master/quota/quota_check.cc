#include "master/quota/quota_check.h"

#include <algorithm>
#include <cstdio>  // RENAME_EXCHANGE

#include "master/log/commit_pipeline.h"
#include "master/quota/credit_table.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/sessions/session_registry.h"
#include "master/state/chunk_queries.h"
#include "master/state/keys.h"
#include "master/state/queries.h"
#include "master/state/records.h"
#include "master/state/tenants/metadata_allowance.h"
#include "master/state/tenants/quotas.h"
#include "master/state/tenants/usage_ledger.h"
#include "master/state/trash.h"

namespace cairn::master {
namespace {

bool GrowsBeyond(uint64_t growth, uint64_t left) { return static_cast<int64_t>(growth) > 0 && growth > left; }

void AddGrowth(const std::vector<InodeId>& quotas, QuotaAmount amount,
               std::map<InodeId, QuotaAmount>* growth) {
  for (const InodeId quota : quotas) (*growth)[quota] = (*growth)[quota] + amount;
}

// The inode that is charged through this name. A further name of a file carries no charge.
InodeId ChargedAt(const MetaReader& meta, uint64_t directory, const std::string& name) {
  const auto dentry = LoadDentry(meta, InodeId(directory), name);
  if (!dentry) return {};
  const auto record = LoadInode(meta, InodeId(dentry->inode()));
  return record.ok() && record->parent() == directory && record->name() == name ? InodeId(dentry->inode())
                                                                                : InodeId();
}

}  // namespace

bool QuotaCheck::PlainlyFits() {
  if (!deps_.credits.any_quota()) return true;
  const Demand demand = DemandOfRequest();
  return demand.entering.empty() && Verdict(demand).ok();
}

bool QuotaCheck::Admit(Status* failure) {
  if (!deps_.credits.any_quota()) return true;
  const Demand demand = DemandOfRequest();
  if (!demand.entering.empty()) {
    for (const InodeId top : demand.entering) {
      if (settled_.insert(top).second) writers_.AddTree(top);
    }
    for (const auto& [quota, growth] : demand.growth) {
      if (GrowsBeyond(growth.bytes, 0) && deps_.credits.Uncertain({quota})) {
        deps_.scheduler.WakeAt(deps_.time.now() + kBusyNanos, operation_.id);
        return false;
      }
      if (GrowsBeyond(growth.bytes, deps_.credits.RoomIn({quota}).bytes) && settled_.insert(quota).second)
        writers_.Add(deps_.credits.WrittenBelow(quota));
    }
    if (!writers_.Done()) return false;
  }
  *failure = Verdict(demand);
  return failure->ok();
}

Status QuotaCheck::Verdict(const Demand& demand) const {
  for (const auto& [quota, growth] : demand.growth) {
    QuotaAmount left = LoadQuota(deps_.meta, quota).value_or(QuotaRecord()).left();
    if (!demand.entering.empty()) left.bytes = deps_.credits.RoomIn({quota}).bytes;
    if (GrowsBeyond(growth.bytes, left.bytes) || GrowsBeyond(growth.inodes, left.inodes))
      return deps_.credits.Refuse(quota);
  }
  return CheckMetadataFits(deps_.meta, demand.metadata_quotas, demand.metadata_bytes);
}

QuotaCheck::Demand QuotaCheck::DemandOfRequest() {
  Demand demand;
  if (request_.has_create()) AddCreation(request_.create().parent(), request_.create().name(), &demand);
  if (request_.has_mkdir()) AddCreation(request_.mkdir().parent(), request_.mkdir().name(), &demand);
  if (request_.has_mknod()) AddCreation(request_.mknod().parent(), request_.mknod().name(), &demand);
  if (request_.has_symlink()) AddCreation(request_.symlink().parent(), request_.symlink().name(), &demand);
  if (request_.has_link())
    demand.metadata_quotas = QuotasOver(deps_.meta, InodeId(request_.link().new_parent()));
  if (request_.has_set_xattr()) AddXattr(request_.set_xattr(), &demand);
  if (const InodeId file(request_.announce().inode()); file) {
    // Data is refused for this only to a file that has left empty chunks behind.
    const auto record = InodeRecordOf(deps_.meta, file);
    if (record && record->emptied_chunks() != 0 &&
        !ChunkAtIndex(deps_.meta, file, request_.announce().first()))
      demand.metadata_quotas = QuotasOfInode(deps_.meta, file);
  }
  if (request_.has_rename()) AddRename(request_.rename(), &demand);
  if (request_.has_undelete()) {
    const proto::UndeleteOp& op = request_.undelete();
    const InodeId inode(op.inode());
    if (const auto trash = TrashRecordOf(deps_.meta, inode))
      AddMove(inode, {},
              QuotasOver(deps_.meta, InodeId(op.new_parent() == 0 ? trash->parent() : op.new_parent())),
              &demand);
    if (const auto open = LoadUnlinked(deps_.meta, inode))
      AddGrowth(open->quotas, QuotaAmount() - open->charged, &demand.growth);
  }
  if (request_.has_announce() && !UsesCredit()) {
    const proto::AnnounceOp& op = request_.announce();
    const std::vector<ChunkAt> present =
        ChunksOfInode(deps_.meta, InodeId(op.inode()), op.first(), std::min(op.count(), kMaxAnnounce));
    const bool allocates =
        present.size() < op.count() || (!present.empty() && present.back().index - op.first() >= op.count());
    if (allocates) AddUncreditedWrite(InodeId(op.inode()), &demand);
  }
  if (const proto::LeaseOp& op = request_.lease();
      op.count() > 0 && !op.truncate_to_zero() && op.shrink_to() == 0)
    AddUncreditedWrite(InodeId(op.inode()), &demand);
  return demand;
}

void QuotaCheck::AddCreation(uint64_t parent, const std::string& name, Demand* demand) const {
  const std::vector<InodeId> quotas = QuotasOver(deps_.meta, InodeId(parent));
  if (quotas.empty() || LoadDentry(deps_.meta, InodeId(parent), name)) return;
  AddGrowth(quotas, {.inodes = 1}, &demand->growth);
  demand->metadata_quotas = quotas;
  AddUncreditedWrite(InodeId(parent), demand);
}

void QuotaCheck::AddXattr(const proto::SetXattrOp& op, Demand* demand) const {
  const InodeId inode(op.inode());
  const auto charge = LoadCharge(deps_.meta, inode);
  const auto old = deps_.meta.Get(Family::kXattrs, keys::Xattr(inode, op.name()));
  if (!charge || (old && old->size() >= op.value().size())) return;
  demand->metadata_quotas = QuotasOfInode(deps_.meta, inode);
  demand->metadata_bytes =
      op.name().size() + op.value().size() + (charge->named ? 0 : charge->usage[Usage::kMetadata]);
}

void QuotaCheck::AddRename(const proto::RenameOp& op, Demand* demand) {
  const std::vector<InodeId> from = QuotasOver(deps_.meta, InodeId(op.parent()));
  const std::vector<InodeId> to = QuotasOver(deps_.meta, InodeId(op.new_parent()));
  const bool whiteout = (op.flags() & RENAME_WHITEOUT) != 0;
  if (from == to && !whiteout) return;
  if (whiteout) AddGrowth(from, {.inodes = 1}, &demand->growth);
  if (whiteout) demand->metadata_quotas = from;
  AddMove(ChargedAt(deps_.meta, op.parent(), op.name()), from, to, demand);
  const InodeId target = ChargedAt(deps_.meta, op.new_parent(), op.new_name());
  if ((op.flags() & RENAME_EXCHANGE) != 0) return AddMove(target, to, from, demand);
  if (const auto replaced = LoadCharge(deps_.meta, target);
      replaced && replaced->usage[Usage::kLinked] == 0 && !op.target_open_here())
    AddMove(target, to, {}, demand);
}

void QuotaCheck::AddMove(InodeId inode, const std::vector<InodeId>& from, const std::vector<InodeId>& to,
                         Demand* demand) {
  std::optional<InodeCharge> charge = LoadCharge(deps_.meta, inode);
  if (!charge) return;
  if (charge->directory && charge->named) {
    deps_.pipeline.Write([](MetaTxn* txn) { UsageLedger(txn).PassAllUp(); });
    charge->usage = LoadTotals(deps_.meta, inode).total;
  }
  AddGrowth(from, QuotaAmount() - QuotaAmount::Of(charge->usage), &demand->growth);
  AddGrowth(to, QuotaAmount::Of(charge->usage), &demand->growth);
  if (std::ranges::any_of(to, [&](InodeId quota) { return !std::ranges::contains(from, quota); }))
    demand->entering.push_back(inode);
}

// How much it will write is not known, so it is stopped only when nothing is left.
void QuotaCheck::AddUncreditedWrite(InodeId inode, Demand* demand) const {
  if (!UsesCredit()) AddGrowth(QuotasOfInode(deps_.meta, inode), {.bytes = 1}, &demand->growth);
}

bool QuotaCheck::UsesCredit() const {
  const Session* session = deps_.sessions.Find(operation_.session);
  return session != nullptr && session->asks_for_credit && !session->overdrawn;
}

}  // namespace cairn::master
