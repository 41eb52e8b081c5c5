#include "master/state/streams/staging_checks.h"

#include <algorithm>
#include <set>
#include <string_view>

#include "common/escape.h"
#include "master/state/acl.h"
#include "master/state/queries.h"
#include "master/state/records.h"
#include "master/state/state_machine.h"
#include "master/state/streams/origins.h"
#include "master/state/tenants/metadata_allowance.h"
#include "master/state/tenants/quotas.h"
#include "master/state/tenants/usage_ledger.h"
#include "master/state/tenants/volumes.h"
#include "master/state/xattrs.h"

namespace cairn::master {
namespace {

constexpr size_t kMaxImageXattrListBytes = 65536;
constexpr int kEntriesCheckedAtOnce = 256;

std::string QuotedEntry(const std::string& name) {
  return "'" + EncodeName(name.substr(0, kMaxNameBytes)) + "'";
}

Status BadTree(const std::string& problem) {
  return {StatusCode::kInvalidArgument,
          "the stream does not describe a valid tree: " + problem + "; send it again"};
}

// These three return the problem, or "".
std::string ImageAttributeProblem(const proto::InodeImage& image) {
  if (image.type() < proto::REGULAR || image.type() > proto::BLOCK_DEVICE) return "has an unknown type";
  if (image.mode() > 07777) return "has an invalid mode";
  if (image.size() > kMaxFileBytes) return "is too large";
  for (const proto::Time* time : {&image.atime(), &image.mtime(), &image.ctime(), &image.btime()}) {
    if (time->nanos() >= 1'000'000'000) return "has an invalid time";
  }
  // Every later change moves the ctime forward.
  if (image.ctime().seconds() > INT64_MAX / 2) return "has an invalid time";
  const std::string& target = image.symlink_target();
  if (target.empty() == (image.type() == proto::SYMLINK) || target.size() > kMaxSymlinkBytes ||
      target.find('\0') != std::string::npos)
    return "has an invalid link target";
  for (const std::string* acl : {&image.access_acl(), &image.default_acl()}) {
    if (!acl->empty() && (IsEmptyAcl(*acl) || !CheckAcl(*acl).ok())) return "has an invalid ACL";
  }
  if (!image.default_acl().empty() && image.type() != proto::DIRECTORY)
    return "has a default ACL but is no directory";
  return "";
}

std::string ImageNameProblem(const proto::InodeImage& image) {
  const bool root = image.key() == std::string(kImageKeyBytes, '\0');
  if (root) return image.names().empty() ? "" : "is the root, which has no name";
  if (image.names().empty()) return "has no name";
  if (image.names_size() > (image.type() == proto::DIRECTORY ? 1 : static_cast<int>(kMaxLinks)))
    return "has too many names";
  for (const proto::ImageName& name : image.names()) {
    if (name.parent().size() != kImageKeyBytes || !CheckName(name.name()).ok()) return "has an invalid name";
  }
  return "";
}

std::string ImageXattrProblem(const proto::InodeImage& image) {
  std::set<std::string_view> seen;
  size_t list_bytes = 0;
  for (const proto::ImageXattr& xattr : image.xattrs()) {
    const std::string& name = xattr.name();
    const bool known =
        name.starts_with("user.") || name.starts_with("trusted.") || name.starts_with("security.");
    if (!known || name.size() > kMaxXattrNameBytes || name.find('\0') != std::string::npos ||
        xattr.value().size() > kMaxXattrValueBytes || !seen.insert(name).second)
      return "has an invalid attribute " + QuotedEntry(name);
    list_bytes += name.size() + 1;
  }
  return list_bytes > kMaxImageXattrListBytes ? "has too many attributes" : "";
}

Status ClaimName(MetaTxn* txn, const WantedTree& tree, uint64_t volume, InodeId directory,
                 const std::string& name) {
  const auto parent = tree.Find(directory);
  if (!parent || !IsDirectory(parent->record))
    return BadTree("the directory of " + QuotedEntry(name) + " is missing");
  const auto present = LoadDentry(*txn, directory, name);
  if (present && directory == kRootInode && VolumeById(*txn, present->inode())) {
    return {StatusCode::kAlreadyExists, "the snapshot has an entry " + QuotedEntry(name) +
                                            ", which is now the name of a volume: remove that volume, or "
                                            "copy what you need with `cairn clone`"};
  }
  // A staged inode that keeps the name claims it itself.
  const std::string claim = StagingKey(volume, StagingTable::kNames, keys::Dentry(directory, name));
  if (txn->Get(Family::kMeta, claim) || (present && !tree.IsStaged(InodeId(present->inode()))))
    return BadTree("a directory has two entries " + QuotedEntry(name));
  txn->Put(Family::kMeta, claim, "");
  return Status::Ok();
}

// Marks the way, so that all walks together visit each directory once.
Status CheckLeadsToRoot(MetaTxn* txn, const WantedTree& tree, uint64_t volume, InodeId directory) {
  std::set<std::string> way;
  for (InodeId at = directory; at != tree.root();) {
    const std::string mark = StagingKey(volume, StagingTable::kRooted, keys::Inode(at));
    if (txn->Get(Family::kMeta, mark)) break;
    const auto wanted = tree.Find(at);
    if (!wanted || wanted->names.empty()) return BadTree("a directory is missing");
    const auto& [parent, name] = *wanted->names.begin();
    if (!way.insert(mark).second) return BadTree("directory " + QuotedEntry(name) + " is inside itself");
    if (way.size() > static_cast<size_t>(kMaxDepth))
      return BadTree("it has more than " + std::to_string(kMaxDepth) + " levels");
    at = parent;
  }
  for (const std::string& mark : way) txn->Put(Family::kMeta, mark, "");
  return Status::Ok();
}

// A staged entry that stays is found by its own check.
Result<bool> CheckEntriesAreStaged(const MetaReader& live, const WantedTree& tree, InodeId directory,
                                   std::string* cursor) {
  int left = kEntriesCheckedAtOnce;
  for (auto it = live.Scan(Family::kDentries, keys::Dentry(directory, *cursor),
                           keys::After(keys::Inode(directory)));
       it->Valid(); it->Next()) {
    *cursor = it->key().substr(8);
    if (left-- == 0) return false;
    const auto entry = LoadDentry(live, directory, *cursor);
    if (entry && !tree.IsStaged(InodeId(entry->inode())))
      return BadTree("it removes " + PathOf(live, directory) + " but not its entry " + QuotedEntry(*cursor));
  }
  return true;
}

}  // namespace

Status BadImage(const proto::InodeImage& image, const std::string& problem) {
  return BadTree((image.names().empty() ? "an inode" : QuotedEntry(image.names(0).name())) + " " + problem);
}

Status CheckReceivedImage(const proto::InodeImage& image) {
  if (image.key().size() != kImageKeyBytes) return BadImage(image, "has an invalid key");
  if (image.removed())
    return image.key() == std::string(kImageKeyBytes, '\0') ? BadTree("it removes the root") : Status::Ok();
  for (const auto check : {&ImageAttributeProblem, &ImageNameProblem, &ImageXattrProblem}) {
    if (const std::string problem = check(image); !problem.empty()) return BadImage(image, problem);
  }
  return Status::Ok();
}

Result<bool> CheckStagedInode(MetaTxn* txn, const WantedTree& tree, InodeId inode,
                              proto::StagingRecord* staging) {
  if (inode == tree.root()) return true;
  const auto wanted = tree.Find(inode);
  if (const auto live = InodeRecordOf(*txn, inode); live && live->nlink() > 0) {
    if (!wanted && IsDirectory(*live)) {
      CAIRN_ASSIGN_OR_RETURN(const bool done,
                             CheckEntriesAreStaged(*txn, tree, inode, staging->mutable_inner_cursor()));
      if (!done) return false;
    }
    staging->set_added_inodes(staging->added_inodes() - 1);
    staging->set_added_metadata_bytes(
        staging->added_metadata_bytes() -
        static_cast<int64_t>(live->xattr_bytes() +
                             (IsDirectory(*live) ? 1 : live->nlink()) * kMetadataRowBytes));
    staging->set_added_bytes(staging->added_bytes() - static_cast<int64_t>(live->allocated_bytes()));
  }
  if (!wanted) return true;
  staging->set_added_inodes(staging->added_inodes() + 1);
  for (const auto& [directory, name] : wanted->names)
    CAIRN_RETURN_IF_ERROR(ClaimName(txn, tree, staging->volume(), directory, name));
  if (IsDirectory(wanted->record) && staging->has_received())
    CAIRN_RETURN_IF_ERROR(CheckLeadsToRoot(txn, tree, staging->volume(), inode));
  if (!IsRegular(wanted->record)) return true;
  proto::InodeRecord content;
  if (wanted->content.reader != nullptr) {
    CAIRN_ASSIGN_OR_RETURN(content, LoadInode(*wanted->content.reader, wanted->content.inode));
  }
  const auto staged = LoadStagedInode(*txn, staging->volume(), inode);
  if (staged && (content.size() != wanted->record.size() || !staged->clone_cursor().empty()))
    return BadImage(staged->image(),
                    "lacks the content for its size of " + std::to_string(wanted->record.size()) + " bytes");
  staging->set_added_bytes(staging->added_bytes() + static_cast<int64_t>(content.allocated_bytes()));
  return true;
}

Status CheckStagedUsage(const MetaReader& live, InodeId root, const proto::StagingRecord& staging) {
  for (const InodeId directory : QuotasOver(live, root)) {
    const QuotaAmount left = LoadQuota(live, directory).value_or(QuotaRecord()).left();
    if (std::cmp_greater(staging.added_bytes(), left.bytes) ||
        std::cmp_greater(staging.added_inodes(), left.inodes)) {
      return QuotaExceeded(live, directory)
          .WithContext("the snapshot adds " + std::to_string(std::max<int64_t>(0, staging.added_bytes())) +
                       " bytes and " + std::to_string(std::max<int64_t>(0, staging.added_inodes())) +
                       " inodes");
    }
  }
  const int64_t added = staging.added_metadata_bytes() + static_cast<int64_t>(staging.metadata_bytes());
  return added <= 0 ? Status::Ok()
                    : CheckMetadataFits(live, QuotasOver(live, root), static_cast<uint64_t>(added));
}

Status CheckReceivedSoFar(const MetaReader& live, InodeId root, const proto::StagingRecord& staging) {
  for (const InodeId directory : QuotasOver(live, root)) {
    const QuotaRecord quota = LoadQuota(live, directory).value_or(QuotaRecord());
    // The stream may also list every present inode as removed.
    if (staging.metadata_bytes() > MetadataAllowance(live, quota) ||
        (quota.limit.bytes != 0 && std::cmp_greater(staging.written_bytes(), quota.limit.bytes)) ||
        (quota.limit.inodes != 0 &&
         staging.inodes() > quota.limit.inodes + std::max(quota.limit.inodes, quota.named.inodes)))
      return QuotaExceeded(live, directory).WithContext("the stream is larger than the whole quota");
  }
  return Status::Ok();
}

}  // namespace cairn::master
