#include "master/state/tenants/quotas.h"

#include <algorithm>
#include <string>

#include "master/state/namespace_ops.h"
#include "master/state/queries.h"
#include "master/state/tenants/usage_ledger.h"

namespace cairn::master {
namespace {

constexpr size_t kQuotasInStatus = 100;
constexpr double kFullShare = 0.99;

double ShareUsed(const proto::QuotaInfo& quota) {
  const auto share = [](uint64_t used, uint64_t limit) {
    return limit == 0 ? 0 : static_cast<double>(used) / static_cast<double>(limit);
  };
  return std::max(share(quota.used_bytes(), quota.limits().bytes()),
                  share(quota.used_inodes(), quota.limits().inodes()));
}

}  // namespace

Status SetQuota(MetaTxn* txn, InodeId directory, std::optional<uint64_t> bytes,
                std::optional<uint64_t> inodes) {
  const auto state = LoadLedgerState(*txn);
  if (!state)
    return {StatusCode::kFailedPrecondition, "quotas need feature level 4: run `cairn feature-level raise`"};
  CAIRN_RETURN_IF_ERROR(OpenDirectory(*txn, directory).status());
  const QuotaAmount before = LoadQuota(*txn, directory).value_or(QuotaRecord()).limit;
  const QuotaAmount limit{bytes.value_or(before.bytes), inodes.value_or(before.inodes)};
  if (limit == before) return Status::Ok();
  if (std::max(limit.bytes, limit.inodes) > INT64_MAX)
    return {StatusCode::kInvalidArgument, "a quota must be below 2^63"};
  if (before == QuotaAmount() && state->quotas >= kMaxQuotas) {
    return {StatusCode::kResourceExhausted,
            "the cluster has " + std::to_string(kMaxQuotas) + " quotas, its limit: remove one first"};
  }
  UsageLedger(txn).SetLimit(directory, limit);
  return Status::Ok();
}

proto::QuotaInfo QuotaOf(const MetaReader& reader, InodeId directory) {
  const auto quota = LoadQuota(reader, directory);
  const QuotaAmount used = quota ? quota->used() : QuotaAmount::Of(LoadTotals(reader, directory).total);
  proto::QuotaInfo info;
  info.set_inode(directory.value());
  info.mutable_limits()->set_bytes(quota ? quota->limit.bytes : 0);
  info.mutable_limits()->set_inodes(quota ? quota->limit.inodes : 0);
  info.set_used_bytes(used.bytes);
  info.set_used_inodes(used.inodes);
  return info;
}

proto::QuotaInfo QuotaWithPath(const MetaReader& reader, InodeId directory) {
  proto::QuotaInfo info = QuotaOf(reader, directory);
  info.set_path(PathOf(reader, directory));
  return info;
}

std::vector<InodeId> QuotasOfInode(const MetaReader& reader, InodeId inode) {
  const auto charge = LoadCharge(reader, inode);
  if (!charge) return {};
  if (!charge->named) return LoadUnlinked(reader, inode).value_or(UnlinkedCharge()).quotas;
  return QuotasOver(reader, charge->directory ? inode : charge->parent);
}

proto::UsageCount UsageCountOf(const MetaReader& reader) {
  proto::UsageCount count;
  const auto state = LoadLedgerState(reader);
  if (!state) return count;
  count.set_counting(state->counting());
  count.set_total_inodes(CountersOf(reader).inodes);
  count.set_counted_inodes(std::min(count.total_inodes(), state->counting() ? state->counted : UINT64_MAX));
  return count;
}

std::optional<proto::QuotaStatus> QuotaStatusOf(const MetaReader& reader) {
  if (!LoadLedgerState(reader)) return std::nullopt;
  std::vector<std::pair<double, InodeId>> shares;
  for (const InodeId directory : LedgerInodes(reader, kQuotaPrefix))
    shares.emplace_back(ShareUsed(QuotaOf(reader, directory)), directory);
  std::sort(shares.rbegin(), shares.rend());
  proto::QuotaStatus status;
  *status.mutable_usage() = UsageCountOf(reader);
  for (const auto& [share, directory] : shares) {
    if (status.count() < kQuotasInStatus) *status.add_fullest() = QuotaWithPath(reader, directory);
    if (share > kFullShare) status.set_full(status.full() + 1);
    status.set_count(status.count() + 1);
  }
  return status;
}

void LimitToQuotas(const MetaReader& reader, InodeId inode, proto::StatFsResult* space) {
  QuotaAmount least{UINT64_MAX, UINT64_MAX};
  for (const InodeId directory : QuotasOfInode(reader, inode)) {
    const QuotaRecord quota = LoadQuota(reader, directory).value_or(QuotaRecord());
    const QuotaAmount left = quota.left();
    if (left.bytes < least.bytes) {
      least.bytes = left.bytes;
      space->set_total_bytes(quota.limit.bytes);
      space->set_free_bytes(left.bytes);
      space->set_available_bytes(std::min(left.bytes, space->available_bytes()));
      space->clear_trash_bytes();
    }
    if (left.inodes < least.inodes) {
      least.inodes = left.inodes;
      space->set_files(quota.limit.inodes);
      space->set_files_free(left.inodes);
    }
  }
}

Status QuotaExceeded(const MetaReader& reader, InodeId directory) {
  const proto::QuotaInfo quota = QuotaWithPath(reader, directory);
  std::string numbers;
  const auto add = [&](uint64_t used, uint64_t limit, const char* unit) {
    if (limit != 0)
      numbers +=
          (numbers.empty() ? "" : " and ") + std::to_string(used) + " of " + std::to_string(limit) + unit;
  };
  add(quota.used_bytes(), quota.limits().bytes(), " bytes");
  add(quota.used_inodes(), quota.limits().inodes(), " inodes");
  return {StatusCode::kQuotaExceeded, "no room in the quota of " + quota.path() + " (" + numbers +
                                          " are used): delete files, or raise it with `cairn quota set`"};
}

}  // namespace cairn::master
