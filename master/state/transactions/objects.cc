#include "master/state/transactions/objects.h"

#include <algorithm>

#include "common/escape.h"
#include "common/object_names.h"
#include "master/state/keys.h"
#include "master/state/permissions.h"
#include "master/state/queries.h"
#include "master/state/records.h"
#include "master/state/tenants/usage_records.h"
#include "master/state/tenants/volumes.h"
#include "master/state/transactions/object_lister.h"
#include "master/state/transactions/parts_directories.h"
#include "master/state/transactions/path_walker.h"
#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

constexpr size_t kObjectAttributeBudgetBytes = 256 << 10;
constexpr size_t kChildrenPerPage = 1000;

// Credentials that match no file's owner or group.
const proto::Credentials& Stranger() {
  static const proto::Credentials kStranger = [] {
    proto::Credentials stranger;
    stranger.set_uid(UINT32_MAX);
    stranger.set_gid(UINT32_MAX);
    stranger.set_groups_known(true);
    return stranger;
  }();
  return kStranger;
}

Result<WalkedPath> WalkToObject(PathWalker& walker, const proto::ObjectRequest& request,
                                const std::string& path) {
  const InodeId bucket(request.public_bucket());
  if (bucket) walker.SearchBelow(bucket, &Stranger());
  Result<WalkedPath> found = walker.Walk(path, PathWalker::Last::kItself);
  if (!bucket || walker.passed_boundary() || (found.ok() && found->inode == bucket)) return found;
  return Status(StatusCode::kAccessDenied, "the public bucket is gone");
}

uint32_t RuledDepth(const MetaReader& reader, InodeId directory, uint32_t depth) {
  for (; depth > 0 && !HasOwnRules(reader, directory); --depth)
    directory = InodeId(InodeRecordOf(reader, directory).value_or(proto::InodeRecord()).parent());
  return depth;
}

// The rename of a directory gives every file below it a new path.
int64_t NamedSince(const MetaReader& reader, std::string_view path) {
  int64_t since = 0;
  InodeId at = kRootInode;
  while (!path.empty()) {
    const std::string_view name = path.substr(0, path.find('/'));
    path.remove_prefix(std::min(path.size(), name.size() + 1));
    if (name.empty()) continue;
    const auto dentry = LoadDentry(reader, at, name);
    if (!dentry) break;
    since = std::max(since, dentry->named_seconds());
    at = InodeId(dentry->inode());
  }
  return since;
}

Result<proto::ObjectReply> StatObjectAt(const MetaReader& reader, const proto::ObjectRequest& request,
                                        const proto::Credentials& caller) {
  proto::ObjectReply reply;
  PathWalker walker(reader, caller, InodeId(request.root()), PathWalker::Links::kNeverFollow);
  const Result<WalkedPath> found = WalkToObject(walker, request, request.path());
  reply.set_directory(walker.last_directory().value());
  reply.set_directory_depth(walker.last_directory_depth());
  if (request.stat().with_rules())
    reply.set_ruled_depth(RuledDepth(reader, walker.last_directory(), walker.last_directory_depth()));
  reply.set_blocked(found.code() == StatusCode::kNotDirectory || found.code() == StatusCode::kCrossDevice);
  if (reply.blocked() || found.code() == StatusCode::kNotFound) return reply;
  CAIRN_RETURN_IF_ERROR(found.status());
  if (!found->inode) return reply;
  DescribeObject(found->inode, found->record,
                 found->inode.value() == request.public_bucket() ? caller : ReaderOf(request, caller),
                 reply.add_entries());
  AddObjectAttributes(reader, reply.mutable_entries(0));
  reply.mutable_entries(0)->set_named_seconds(NamedSince(reader, request.path()));
  return reply;
}

proto::ObjectReply ChildrenOf(const MetaReader& reader, InodeId directory, const proto::ListChildren& op,
                              const proto::Credentials& caller) {
  proto::ObjectReply reply;
  const std::string prefix = keys::Inode(directory);
  size_t seen = 0;
  size_t bytes = 0;
  for (auto it = reader.Scan(Family::kDentries, prefix + op.from(), keys::After(prefix)); it->Valid();
       it->Next()) {
    const std::string name(it->key().substr(prefix.size()));
    if (++seen > kChildrenPerPage || bytes > kObjectAttributeBudgetBytes) {
      reply.set_next(name);
      break;
    }
    const InodeId inode(ParseDentry(it->value()).inode());
    const auto record = InodeRecordOf(reader, inode);
    if (!record || !(IsRegular(*record) || IsDirectory(*record)) || IsVolumeRoot(inode, *record) ||
        !IsUtf8(name))
      continue;
    proto::ObjectEntry* entry = reply.add_entries();
    entry->set_name(name);
    DescribeObject(inode, *record, caller, entry);
    if (op.with_attributes()) bytes += AddObjectAttributes(reader, entry);
  }
  return reply;
}

}  // namespace

Status CheckObjectsEnabled(const MetaReader& reader) {
  if (FeatureLevel(reader) >= kObjectFeatureLevel) return Status::Ok();
  return {StatusCode::kNotSupported, "S3 needs feature level " + std::to_string(kObjectFeatureLevel) +
                                         ": run `cairn feature-level raise`"};
}

void DescribeObject(InodeId inode, const proto::InodeRecord& record, const proto::Credentials& caller,
                    proto::ObjectEntry* entry) {
  *entry->mutable_attr() = ToAttr(inode, record);
  entry->set_readable(CheckMode(record, caller, kMayRead).ok());
  *entry->mutable_history() = record.history();
  entry->set_written_seconds(record.written_seconds());
  entry->set_content_tag(entry->readable() ? record.content_tag() : "");
}

size_t AddObjectAttributes(const MetaReader& reader, proto::ObjectEntry* entry) {
  if (!entry->readable() || !entry->attr().has_xattrs()) return 0;
  const std::string prefix = keys::Xattr(InodeId(entry->attr().inode()), kObjectXattrPrefix);
  size_t bytes = 0;
  for (auto it = reader.Scan(Family::kXattrs, prefix, keys::After(prefix));
       it->Valid() && bytes < kObjectAttributeBudgetBytes; it->Next()) {
    const std::string name(it->key().substr(prefix.size()));
    bytes += it->key().size() + it->value().size();
    if (IsUtf8(name)) (*entry->mutable_attributes())[name] = it->value();
  }
  return bytes;
}

bool HasDirectoryMark(const MetaReader& reader, InodeId inode, const proto::InodeRecord& record,
                      std::string_view mark) {
  return IsDirectory(record) && record.xattrs() > 0 &&
         reader.Get(Family::kXattrs,
                    keys::Xattr(inode, std::string(kObjectXattrPrefix) + kDirectoryAttribute)) == mark;
}

bool IsUnclaimedFolder(const MetaReader& reader, InodeId inode, const proto::InodeRecord& record) {
  return !record.claimed() && record.xattrs() == 1 &&
         HasDirectoryMark(reader, inode, record, kImplicitDirectory);
}

bool HasOwnRules(const MetaReader& reader, InodeId directory) {
  return OwnPolicy(reader, directory) || LoadQuota(reader, directory);
}

const proto::Credentials& ReaderOf(const proto::ObjectRequest& request, const proto::Credentials& caller) {
  // NOLINTNEXTLINE(bugprone-return-const-ref-from-parameter): both belong to the request
  return request.public_bucket() == 0 ? caller : Stranger();
}

Result<proto::ObjectReply> QueryObjects(const MetaReader& reader, const proto::ObjectRequest& request,
                                        const proto::Credentials& caller) {
  if (const InodeId inode(request.stat().inode()); inode) {
    CAIRN_ASSIGN_OR_RETURN(const proto::InodeRecord record, LoadInode(reader, inode));
    proto::ObjectReply reply;
    DescribeObject(inode, record, caller, reply.add_entries());
    return reply;
  }
  if (request.has_parts_directories())
    return ListPartsDirectories(reader, InodeId(request.root()), request.parts_directories());
  if (request.has_stat()) return StatObjectAt(reader, request, caller);
  PathWalker walker(reader, caller, InodeId(request.root()), PathWalker::Links::kNeverFollow);
  const Result<WalkedPath> top = WalkToObject(walker, request, request.path() + "/.");
  if (top.code() == StatusCode::kNotDirectory || top.code() == StatusCode::kCrossDevice)
    return Status(StatusCode::kNotFound, "the volume has no such directory");
  CAIRN_RETURN_IF_ERROR(top.status());
  CAIRN_RETURN_IF_ERROR(CheckMode(top->record, caller, kMayRead));
  if (request.has_list())
    return ListObjectsBelow(reader, top->inode, request.list(), ReaderOf(request, caller));
  return ChildrenOf(reader, top->inode, request.children(), ReaderOf(request, caller));
}

bool IsObjectTransaction(const std::string& serialized) {
  proto::TransactionCmd command;
  return command.ParseFromString(serialized) && command.commit().objects();
}

}  // namespace cairn::master
