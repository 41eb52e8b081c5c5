#include "master/admin/admin_quotas.h"

#include <algorithm>
#include <string>
#include <utility>

#include "master/admin/admin_browse.h"
#include "master/log/commit_pipeline.h"
#include "master/log/event_log.h"
#include "master/quota/credit_table.h"
#include "master/runtime/conversions.h"
#include "master/state/queries.h"
#include "master/state/tenants/quotas.h"
#include "master/state/tenants/usage_records.h"

namespace cairn::master {
namespace {

std::string QuotaLimitsText(const proto::Quota& limits) {
  const auto text = [](uint64_t limit) { return limit == 0 ? "unlimited" : std::to_string(limit); };
  return text(limits.bytes()) + " bytes and " + text(limits.inodes()) + " inodes";
}

}  // namespace

void QuotaAdmin::Answer(const proto::QuotasRequest& request,
                        std::function<void(proto::QuotasResponse)> done) {
  proto::QuotasResponse response;
  *response.mutable_count() = UsageCountOf(deps_.meta);
  if (request.action() == proto::QuotasRequest::LIST) {
    for (const InodeId directory : LedgerInodes(deps_.meta, kQuotaPrefix))
      *response.add_quotas() = QuotaWithPath(deps_.meta, directory);
    std::sort(response.mutable_quotas()->begin(), response.mutable_quotas()->end(),
              [](const proto::QuotaInfo& a, const proto::QuotaInfo& b) { return a.path() < b.path(); });
    return done(std::move(response));
  }
  Result<proto::QuotaInfo> changed = Change(request);
  if (!changed.ok()) {
    *response.mutable_status() = ToProto(changed.status());
    return done(std::move(response));
  }
  *response.add_quotas() = *std::move(changed);
  deps_.pipeline.WhenDurable(deps_.pipeline.log_index(),
                             [done = std::move(done), response] { done(response); });
}

Result<proto::QuotaInfo> QuotaAdmin::Change(const proto::QuotasRequest& request) {
  InodeId directory(request.inode());
  if (!directory) {
    CAIRN_ASSIGN_OR_RETURN(directory, InodeAtPath(deps_.meta, request.path()));
  }
  std::optional<uint64_t> bytes;
  std::optional<uint64_t> inodes;
  const bool remove = request.action() == proto::QuotasRequest::REMOVE;
  if (remove) {
    if (!LoadQuota(deps_.meta, directory))
      return Status(StatusCode::kNotFound, "it has no quota of its own: see `cairn quota list`");
    bytes = inodes = 0;
  } else if (request.action() == proto::QuotasRequest::SET) {
    if (request.has_bytes()) bytes = request.bytes();
    if (request.has_inodes()) inodes = request.inodes();
  }
  if (!bytes && !inodes)
    return Status(StatusCode::kInvalidArgument, "give a limit on bytes, on inodes, or both");
  const proto::Quota before = QuotaOf(deps_.meta, directory).limits();
  Status status;
  deps_.pipeline.Write([&](MetaTxn* txn) { status = SetQuota(txn, directory, bytes, inodes); });
  CAIRN_RETURN_IF_ERROR(status);
  if (deps_.pipeline.has_uncommitted()) deps_.pipeline.NextIndex();
  deps_.credits.Review();
  proto::QuotaInfo quota = QuotaWithPath(deps_.meta, directory);
  deps_.events.Add(Severity::kInfo, remove ? "quota.removed" : "quota.set",
                   "the quota of " + quota.path() + " is " + QuotaLimitsText(quota.limits()) + "; it was " +
                       QuotaLimitsText(before),
                   {.inode = directory, .by = request.operator_()});
  return quota;
}

}  // namespace cairn::master
