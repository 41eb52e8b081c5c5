#include "csi/controller/catalog.h"

#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "client/objects/objects.h"
#include "common/input_text.h"
#include "proto/cairn/transactions.pb.h"

namespace cairn::csi {

// NOLINTNEXTLINE(misc-use-internal-linkage)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(Amount, bytes, inodes)
// NOLINTNEXTLINE(misc-use-internal-linkage)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(Order, name, source, source_shelf, policy, bytes, inodes,
                                                cut_unix_seconds, owner, reported, content,
                                                failed_unix_seconds, given_up)

namespace {

using Step = proto::TransactionStep;

constexpr char kOrderAttribute[] = "user.csi";
constexpr int64_t kGiveUpAfterSeconds = 3600;

Result<Order> ParseOrder(const std::string& text) {
  try {
    return nlohmann::json::parse(text).get<Order>();
  } catch (const nlohmann::json::exception& error) {
    return Status(StatusCode::kDamaged, fmt::format("{} is not valid: {}", kOrderAttribute, error.what()));
  }
}

// Durable when it returns. kConflict if the item's name leads elsewhere.
Status CommitOn(const Catalog& catalog, const Item& item, std::initializer_list<Step> steps) {
  CAIRN_ASSIGN_OR_RETURN(const InodeId root, catalog.RootOf(item.volume));
  proto::CommitTransaction commit;
  commit.set_root(root.value());
  Step& same = *commit.add_steps();
  same.set_kind(Step::REQUIRE_INODE);
  same.set_path(item.Path());
  same.set_inode(item.inode.value());
  commit.mutable_steps()->Add(steps.begin(), steps.end());
  return catalog.client().objects()->Commit({}, commit);
}

Result<Step> DiscardStep(const Catalog& catalog, const Item& item, const std::string& entry) {
  CAIRN_RETURN_IF_ERROR(catalog.Shelf(item.volume, kDeleted, /*create=*/true).status());
  Step step;
  step.set_kind(Step::RENAME);
  step.set_path(item.Path() + "/" + entry);
  step.set_argument(Item{item.volume, kDeleted, item.name + "." + Uuid::Random().ToString()}.Path());
  return step;
}

}  // namespace

Result<InodeId> Catalog::RootOf(const std::string& volume) const {
  const Result<client::Entry> top = client_.Lookup({}, kRootInode, volume);
  if (top.ok() && top->attr.volume == top->attr.inode.value()) return top->attr.inode;
  if (!top.ok() && top.code() != StatusCode::kNotFound && top.code() != StatusCode::kAccessDenied)
    return top.status();
  return Status(StatusCode::kFailedPrecondition,
                "there is no volume " + QuoteInput(volume) +
                    " that this node was granted: see `cairn volume list` and `cairn identity list`");
}

Result<InodeId> Catalog::Directory(InodeId parent, const std::string& name, bool create) const {
  Result<client::Entry> entry = client_.Lookup({}, parent, name);
  if (create && entry.code() == StatusCode::kNotFound) entry = client_.Mkdir({}, parent, name, 0700);
  if (entry.code() == StatusCode::kAlreadyExists) entry = client_.Lookup({}, parent, name);
  CAIRN_RETURN_IF_ERROR(entry.status());
  if (entry->attr.type == client::FileType::kDirectory) return entry->attr.inode;
  return Status(StatusCode::kFailedPrecondition,
                "the driver needs the name " + QuoteInput(name) + " for a directory");
}

Result<InodeId> Catalog::Shelf(const std::string& volume, const std::string& shelf, bool create) const {
  CAIRN_ASSIGN_OR_RETURN(const InodeId root, RootOf(volume));
  CAIRN_ASSIGN_OR_RETURN(const InodeId top, Directory(root, kDriverDirectory, create));
  return Directory(top, shelf, create);
}

Result<StoredItem> Catalog::Find(Item item) const {
  const Result<InodeId> shelf = Shelf(item.volume, item.shelf);
  const Result<InodeId> inode = shelf.ok() ? Directory(*shelf, item.name, false) : shelf;
  if (inode.code() == StatusCode::kNotFound || (inode.ok() && item.inode && *inode != item.inode))
    return Status(StatusCode::kNotFound, item.Path() + " was deleted or replaced");
  CAIRN_ASSIGN_OR_RETURN(item.inode, inode);
  const Status data = client_.Lookup({}, item.inode, kData).status();
  if (data.code() != StatusCode::kNotFound) CAIRN_RETURN_IF_ERROR(data);
  StoredItem stored{.item = item, .ready = data.ok()};
  const Result<std::string> text = client_.GetXattr({}, item.inode, kOrderAttribute);
  if (text.code() != StatusCode::kNoAttribute) {
    CAIRN_RETURN_IF_ERROR(text.status());
    CAIRN_ASSIGN_OR_RETURN(stored.order, ParseOrder(*text));
  }
  CAIRN_ASSIGN_OR_RETURN(const client::TreeUsage usage,
                         client_.GetUsage({}, item.inode, {.with_quotas = true, .alone = true}));
  // With hard links there are no exact totals. A claim has its quota's, and a snapshot never changes.
  if (item.shelf == kSnapshots) stored.content = stored.order.content;
  if (!usage.quotas.empty() && usage.quotas.front().inode == item.inode) {
    stored.order.bytes = usage.quotas.front().limit_bytes;
    stored.order.inodes = usage.quotas.front().limit_inodes;
    stored.content = {usage.quotas.front().used_bytes,
                      std::max<uint64_t>(usage.quotas.front().used_inodes, 1) - 1};
  }
  if (usage.exact) stored.content = ContentOf(usage);
  return stored;
}

Result<StoredItem> Catalog::Begin(Item item, const Order& order) const {
  CAIRN_RETURN_IF_ERROR(
      Shelf(item.volume, kDeleted, /*create=*/true).status());  // while there is room for it
  CAIRN_ASSIGN_OR_RETURN(const InodeId shelf, Shelf(item.volume, item.shelf, /*create=*/true));
  CAIRN_ASSIGN_OR_RETURN(item.inode, Directory(shelf, item.name, /*create=*/true));
  StoredItem stored{item, order};
  CAIRN_RETURN_IF_ERROR(Store(stored));
  return stored;
}

Status Catalog::Store(const StoredItem& stored) const {
  return client_.SetXattr({}, stored.item.inode, kOrderAttribute, nlohmann::json(stored.order).dump(), 0);
}

Status Catalog::Limit(const StoredItem& stored) const {
  Step step;
  step.set_kind(Step::SET_QUOTA);
  step.set_path(stored.item.Path());
  step.set_offset(stored.order.bytes);
  step.set_from_offset(stored.order.inodes);
  return CommitOn(*this, stored.item, {step});
}

Status Catalog::Remove(const Item& item) const {
  const Status removed = Discard(item, "");
  return removed.code() == StatusCode::kConflict ? Status::Ok() : removed;
}

Status Catalog::Abandon(const StoredItem& stored) const {
  if (stored.order.reported) return Status::Ok();
  Step unfinished;
  unfinished.set_kind(Step::REQUIRE_ABSENT);
  unfinished.set_path(stored.item.Path() + "/" + kData);
  CAIRN_ASSIGN_OR_RETURN(const Step step, DiscardStep(*this, stored.item, ""));
  const Status removed = CommitOn(*this, stored.item, {unfinished, step});
  return removed.code() == StatusCode::kConflict ? Status::Ok() : removed;
}

Status Catalog::Fail(StoredItem stored) const {
  Order& order = stored.order;
  if (!order.reported) return Abandon(stored);
  if (order.given_up) return Status::Ok();
  if (order.failed_unix_seconds == 0) order.failed_unix_seconds = time(nullptr);
  order.given_up = time(nullptr) - order.failed_unix_seconds >= kGiveUpAfterSeconds;
  return Store(stored);
}

Status Catalog::Discard(const Item& item, const std::string& entry) const {
  CAIRN_ASSIGN_OR_RETURN(const Step step, DiscardStep(*this, item, entry));
  return CommitOn(*this, item, {step});
}

}  // namespace cairn::csi
