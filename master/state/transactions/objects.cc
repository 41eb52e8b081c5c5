#include "master/state/transactions/objects.h"

#include "common/escape.h"
#include "common/object_names.h"
#include "master/state/keys.h"
#include "master/state/permissions.h"
#include "master/state/queries.h"
#include "master/state/records.h"
#include "master/state/tenants/volumes.h"
#include "master/state/transactions/object_lister.h"
#include "master/state/transactions/path_walker.h"
#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

constexpr size_t kObjectAttributeBudgetBytes = 256 << 10;
constexpr size_t kChildrenPerPage = 1000;

Result<proto::ObjectReply> StatObjectAt(const MetaReader& reader, const proto::ObjectRequest& request,
                                        const proto::Credentials& caller) {
  proto::ObjectReply reply;
  PathWalker walker(reader, caller, InodeId(request.root()), PathWalker::Links::kNeverFollow);
  const Result<WalkedPath> found = walker.Walk(request.path(), PathWalker::Last::kItself);
  reply.set_directory(walker.last_directory().value());
  reply.set_directory_depth(walker.last_directory_depth());
  reply.set_blocked(found.code() == StatusCode::kNotDirectory || found.code() == StatusCode::kCrossDevice);
  if (reply.blocked() || found.code() == StatusCode::kNotFound) return reply;
  CAIRN_RETURN_IF_ERROR(found.status());
  if (!found->inode) return reply;
  DescribeObject(found->inode, found->record, caller, reply.add_entries());
  AddObjectAttributes(reader, reply.mutable_entries(0));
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

Result<proto::ObjectReply> QueryObjects(const MetaReader& reader, const proto::ObjectRequest& request,
                                        const proto::Credentials& caller) {
  if (const InodeId inode(request.stat().inode()); inode) {
    CAIRN_ASSIGN_OR_RETURN(const proto::InodeRecord record, LoadInode(reader, inode));
    proto::ObjectReply reply;
    DescribeObject(inode, record, caller, reply.add_entries());
    return reply;
  }
  if (request.has_stat()) return StatObjectAt(reader, request, caller);
  PathWalker walker(reader, caller, InodeId(request.root()), PathWalker::Links::kNeverFollow);
  const Result<WalkedPath> top = walker.Walk(request.path() + "/.", PathWalker::Last::kItself);
  if (top.code() == StatusCode::kNotDirectory || top.code() == StatusCode::kCrossDevice)
    return Status(StatusCode::kNotFound, "the volume has no such directory");
  CAIRN_RETURN_IF_ERROR(top.status());
  CAIRN_RETURN_IF_ERROR(CheckMode(top->record, caller, kMayRead));
  if (request.has_list()) return ListObjectsBelow(reader, top->inode, request.list(), caller);
  return ChildrenOf(reader, top->inode, request.children(), caller);
}

bool IsObjectTransaction(const std::string& serialized) {
  proto::TransactionCmd command;
  return command.ParseFromString(serialized) && command.commit().objects();
}

}  // namespace cairn::master
