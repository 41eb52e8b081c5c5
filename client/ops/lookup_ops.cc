#include "client/ops/lookup_ops.h"

#include <algorithm>
#include <utility>

#include "client/session/convert.h"
#include "common/escape.h"

namespace cairn::client {
namespace {

constexpr size_t kNameBytes = 255;
constexpr uint32_t kListingPrefetch = 1'024;
constexpr uint32_t kListingMax = 4'096;  // the master's bound

}  // namespace

Status CheckName(const std::string& name) {
  if (name.size() > kNameBytes) {
    return Status(StatusCode::kNameTooLong, name.substr(0, 32) + "...: longer than 255 bytes");
  }
  return Status::Ok();
}

LookupOps::LookupOps(Session* session, LeaseCache* cache, MasterCalls* master, AttributeReader* attributes)
    : session_(session), cache_(cache), master_(master), attributes_(attributes) {}

Result<Entry> LookupOps::Lookup(const Caller& caller, InodeId parent, const std::string& name) {
  CAIRN_RETURN_IF_ERROR(CheckName(name));
  const Verdict verdict =
      name == "." || name == ".." ? Verdict::kAskMaster : CheckCached(parent, caller, kMayExecute);
  if (verdict == Verdict::kDenied)
    return Status(StatusCode::kAccessDenied, "no permission to search the directory");
  if (verdict == Verdict::kAllowed) {
    auto known = CachedName(parent, name);
    if (!known && FetchAhead(caller, parent, name)) known = CachedName(parent, name);
    if (known) return *std::move(known);
  }
  proto::Request request;
  proto::LookupOp* op = request.mutable_lookup();
  op->set_parent(parent.value());
  op->set_name(name);
  op->set_want_lease(true);
  op->set_want_layout(true);
  CAIRN_ASSIGN_OR_RETURN(const proto::Reply reply, master_->CallAs(caller, std::move(request)));
  const InodeId inode(reply.entry().attr().inode());
  // Without a lease the answer may have been given before the file was recovered: its size is asked for by
  // itself then.
  Entry entry = attributes_->EntryAfter(caller, inode, reply.entry().attr(), AttributeReader::kNotSure);
  entry.entry_valid_ns = attributes_->ExposeName(parent, name, inode);
  return entry;
}

Result<std::string> LookupOps::ReadLink(const Caller& caller, InodeId inode) {
  if (auto target = cache_->SymlinkTarget(inode)) return *std::move(target);
  proto::Request request;
  request.mutable_read_link()->set_inode(inode.value());
  CAIRN_ASSIGN_OR_RETURN(proto::Reply reply, master_->CallAs(caller, std::move(request)));
  return std::move(*reply.mutable_bytes()->mutable_value());
}

Result<InodeId> LookupOps::ParentOf(const Caller& caller, InodeId directory) {
  if (const InodeId cached = cache_->ParentOf(directory)) return cached;
  proto::Request request;
  request.mutable_get_attr()->set_inode(directory.value());
  request.mutable_get_attr()->set_want_lease(true);
  CAIRN_ASSIGN_OR_RETURN(const proto::Reply reply, master_->CallAs(caller, std::move(request)));
  if (reply.entry().attr().type() != proto::DIRECTORY) {
    return Status(StatusCode::kNotDirectory, "inode " + ToString(directory) + " is not a directory");
  }
  const InodeId parent(reply.entry().attr().parent());
  return parent ? parent : directory;
}

Status LookupOps::CheckWithin(InodeId inode, InodeId directory) {
  proto::Request request;
  request.mutable_check_within()->set_inode(inode.value());
  request.mutable_check_within()->set_directory(directory.value());
  return master_->CallAs(Caller(), std::move(request)).status();
}

Result<std::string> LookupOps::ShownPath(InodeId inode) {
  proto::Request request;
  request.mutable_check_within()->set_inode(inode.value());
  request.mutable_check_within()->set_directory(inode.value());
  request.mutable_check_within()->set_want_path(true);
  CAIRN_ASSIGN_OR_RETURN(const proto::Reply reply, master_->CallAs(Caller(), std::move(request)));
  if (!reply.has_bytes()) return Status(StatusCode::kNotSupported, "this master cannot look up paths");
  return DecodeName(reply.bytes().value());
}

Result<std::vector<DirectoryEntry>> LookupOps::ReadDirectory(const Caller& caller, InodeId inode,
                                                             uint64_t cursor, size_t max,
                                                             bool with_attributes) {
  // The kernel lists for whoever has the directory open, and looked at the mode then.
  const bool opened = caller.from_kernel || caller.pid != 0;
  const Verdict verdict = opened ? Verdict::kAllowed : CheckCached(inode, caller, kMayRead);
  if (verdict == Verdict::kDenied) {
    return Status(StatusCode::kAccessDenied, "no permission to read the directory");
  }
  if (verdict == Verdict::kAllowed) {
    if (auto page = cache_->List(inode, cursor, max)) {
      if (with_attributes) {
        for (DirectoryEntry& entry : page->entries) {
          if (!cache_->Find(entry.inode)) continue;
          Entry named = attributes_->NamedEntry(inode, entry.name, entry.inode, nullptr);
          if (named.attr.inode == entry.inode) entry.entry = named;
        }
      }
      return std::move(page->entries);
    }
  }
  proto::Request request;
  proto::ReadDirOp* op = request.mutable_read_dir();
  op->set_inode(inode.value());
  op->set_cursor(cursor);
  // Prefetch only if the extra entries can be cached.
  const bool keeps = cursor == 0 || cache_->Lease(inode).kind != LeaseKind::kNone;
  const auto wanted = static_cast<uint32_t>(std::min<size_t>(std::max<size_t>(max, 1), kListingMax));
  op->set_max_entries(keeps ? std::max(wanted, kListingPrefetch) : wanted);
  op->set_with_attrs(with_attributes);
  op->set_want_lease(true);
  op->set_want_layout(with_attributes);
  op->set_opened(opened);
  CAIRN_ASSIGN_OR_RETURN(const proto::Reply reply, master_->CallAs(caller, std::move(request)));
  std::vector<DirectoryEntry> entries = FromReply(inode, reply.read_dir(), with_attributes);
  if (entries.size() > max) entries.resize(max);
  return entries;
}

Verdict LookupOps::CheckCached(InodeId inode, const Caller& caller, uint32_t mask) {
  const auto view = cache_->Find(inode);
  if (!view) return Verdict::kAskMaster;
  return session_->rights().Check(view->attr, caller, mask);
}

std::optional<Result<Entry>> LookupOps::CachedName(InodeId parent, const std::string& name) {
  InodeId child;
  switch (cache_->FindName(parent, name, &child)) {
    case LeaseCache::Name::kAbsent:
      return Status(StatusCode::kNotFound, name + ": no such file or directory");
    case LeaseCache::Name::kPresent:
      if (cache_->Find(child)) {
        Entry entry = attributes_->NamedEntry(parent, name, child, nullptr);
        if (entry.attr.inode == child) return entry;  // otherwise its lease went away just now
      }
      return std::nullopt;
    case LeaseCache::Name::kUnknown:
      return std::nullopt;
  }
  return std::nullopt;
}

bool LookupOps::FetchAhead(const Caller& caller, InodeId directory, const std::string& name) {
  if (CheckCached(directory, caller, kMayRead) != Verdict::kAllowed) return false;
  const auto ahead = cache_->BeginAhead(directory, name);
  if (!ahead) return false;
  proto::Request request;
  proto::ReadDirOp* op = request.mutable_read_dir();
  op->set_inode(directory.value());
  op->set_cursor(ahead->cursor);
  op->set_max_entries(ahead->max_entries);
  op->set_with_attrs(true);
  op->set_want_lease(true);
  op->set_want_layout(true);
  const auto reply = master_->CallAs(caller, std::move(request));
  const auto fetched = static_cast<uint32_t>(reply.ok() ? reply->read_dir().entries_size() : 0);
  const uint64_t next =
      fetched == 0 || reply->read_dir().end() ? 0 : reply->read_dir().entries().rbegin()->cursor();
  cache_->EndAhead(directory, ahead->max_entries - std::min(fetched, ahead->max_entries), next);
  return reply.ok();  // otherwise the name is asked for as usual, and tells what is wrong
}

std::vector<DirectoryEntry> LookupOps::FromReply(InodeId directory, const proto::ReadDirResult& result,
                                                 bool with_attributes) {
  std::vector<DirectoryEntry> entries;
  entries.reserve(result.entries_size());
  for (const proto::DirEntry& item : result.entries()) {
    DirectoryEntry& entry = entries.emplace_back();
    entry.name = item.name();
    entry.inode = InodeId(item.inode());
    entry.type = FromProto(item.type());
    entry.cursor = item.cursor();
    if (!with_attributes) continue;
    // Without a lease a regular file may be growing at another client: its attributes here are not to be
    // trusted.
    const bool trusted = item.has_attr() && entry.type != FileType::kRegular;
    if (!trusted && !cache_->Find(entry.inode)) continue;
    Entry named =
        attributes_->NamedEntry(directory, entry.name, entry.inode, item.has_attr() ? &item.attr() : nullptr);
    if (named.attr.inode == entry.inode) entry.entry = named;
  }
  return entries;
}

}  // namespace cairn::client
