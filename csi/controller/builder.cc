#include "csi/controller/builder.h"

#include <fmt/format.h>

#include <chrono>
#include <iostream>
#include <string>

#include "cli/copy/progress.h"
#include "cli/copy/tree.h"
#include "cli/core/context.h"
#include "cli/core/policy_text.h"
#include "cli/snapshots/tree_cloner.h"
#include "client/transactions/tree_sync.h"
#include "csi/controller/cuts.h"

namespace cairn::csi {
namespace {

constexpr std::chrono::seconds kCloneWait{3};  // well within the sidecars' timeouts

}  // namespace

Status Builder::Build(StoredItem& stored) {
  if (stored.order.given_up)
    return {
        StatusCode::kFailedPrecondition,
        stored.item.Path() + " was given up after failing for an hour: delete it, and take a new snapshot"};
  // Tells the janitor that it is still wanted.
  CAIRN_RETURN_IF_ERROR(catalog_.client().SetAttr({}, stored.item.inode, {.mtime_now = true}).status());
  std::shared_future<Status> clone;
  if (const MutexLock lock(mu_); clones_.contains(stored.item.inode)) clone = clones_[stored.item.inode];
  if (!clone.valid()) CAIRN_RETURN_IF_ERROR(Prepare(stored));
  if (stored.order.source.empty()) {
    CAIRN_RETURN_IF_ERROR(catalog_.Limit(stored));
    return catalog_.client().Mkdir({}, stored.item.inode, kData, 0777).status();
  }
  if (!clone.valid()) {
    const auto task =
        std::make_shared<std::packaged_task<Status()>>([this, stored] { return Clone(stored); });
    const MutexLock lock(mu_);
    clone = clones_[stored.item.inode] = task->get_future().share();
    (void)workers_.Submit([task] { (*task)(); });  // without a thread, the next clone tries again
  }
  if (clone.wait_for(kCloneWait) != std::future_status::ready) return Progress(stored.item);
  Forget(stored.item);
  return clone.get();
}

void Builder::Forget(const Item& item) {
  const MutexLock lock(mu_);
  clones_.erase(item.inode);
}

Status Builder::Prepare(StoredItem& stored) {
  Order& order = stored.order;
  if (!order.policy.empty()) {
    CAIRN_ASSIGN_OR_RETURN(const client::Policy policy, cli::ParsePolicy(order.policy, {}));
    CAIRN_RETURN_IF_ERROR(catalog_.client().SetPolicy({}, stored.item.inode, policy).status());
    CAIRN_ASSIGN_OR_RETURN(const client::SpaceUsage room, catalog_.client().StatFs(stored.item.inode));
    if (room.available_bytes == 0)
      return {StatusCode::kNoSpace,
              "there is no room for " + order.policy + ": check the labels, disks and quotas"};
  }
  if (order.source.empty() || order.cut_unix_seconds != 0) return Status::Ok();
  CAIRN_ASSIGN_OR_RETURN(const Item source, ParseItemId(order.source, order.source_shelf));
  CAIRN_ASSIGN_OR_RETURN(const StoredItem original, catalog_.Find(source));
  order.content = original.content;
  // Under another policy, a snapshot would copy or warm the chunks that they share.
  if (stored.item.shelf == kSnapshots) {
    CAIRN_ASSIGN_OR_RETURN(const client::PolicyPair policy, catalog_.client().GetPolicy({}, source.inode));
    CAIRN_RETURN_IF_ERROR(catalog_.client().SetPolicy({}, stored.item.inode, policy.own).status());
  }
  CAIRN_RETURN_IF_ERROR(room_.Run(stored, [&] { return TakeCut(catalog_, source.volume, stored.item); }));
  order.cut_unix_seconds = time(nullptr);
  return catalog_.Store(stored);
}

// Each attempt has a directory of its own, so one of a controller that was given up for dead spoils nothing.
Status Builder::Clone(const StoredItem& stored) {
  client::Client& client = catalog_.client();
  const Item& item = stored.item;
  CAIRN_ASSIGN_OR_RETURN(const auto earlier, client.ReadDirectory({}, item.inode, 0, 100, false));
  for (const client::DirectoryEntry& attempt : earlier) {
    if (attempt.name == kData) return Status::Ok();
    CAIRN_RETURN_IF_ERROR(catalog_.Discard(item, attempt.name));
  }
  CAIRN_ASSIGN_OR_RETURN(const Item source, ParseItemId(stored.order.source, stored.order.source_shelf));
  const std::string attempt = "unfinished-" + Uuid::Random().ToString();
  const std::string path = item.Path() + "/" + attempt;
  cli::Progress progress({.out = &std::cerr, .err = &std::cerr}, /*quiet=*/true, "cloned");
  // Checked again: it may have waited for a worker, or be a later attempt.
  Status made = room_.Run(stored, [&] {
    return cli::TreeCloner(*cli::MakeClusterTree(&client, {}),
                           {&client, {}, source.Path(CutName(item)) + "/" + kData}, path, progress)
        .Run();
  });
  if (made.ok()) made = client::SyncTree(client, {}, path);
  if (made.ok() && item.shelf == kClaims)
    made = catalog_.Limit(stored);  // last: the source may exceed its own
  if (made.ok()) made = client.Rename({}, item.inode, attempt, item.inode, kData, RENAME_NOREPLACE);
  if (made.ok()) made = client.FsyncInode(item.inode);
  // If this fails, the janitor or the next attempt cleans up.
  (void)(made.ok() ? RemoveSpentCuts(catalog_, source.volume) : catalog_.Discard(item, attempt));
  return made;
}

Status Builder::Progress(const Item& item) const {
  CAIRN_ASSIGN_OR_RETURN(const client::TreeUsage usage, catalog_.client().GetUsage({}, item.inode, {}));
  return {StatusCode::kBusy, usage.exact ? fmt::format("cloning: {} files so far", usage.files) : "cloning"};
}

}  // namespace cairn::csi
