// What replies say about the namespace, taken into the lease cache.
#include <algorithm>

#include "client/cache/lease_cache.h"
#include "client/session/convert.h"
#include "common/requests/request_traits.h"
#include "proto/cairn/handover.pb.h"

namespace cairn::client {
namespace {

// Chunks move without a recall of read leases. Each new open of the file would begin at the old place.
void FollowMoves(const proto::LayoutResult& fresh, std::vector<ChunkPlace>* cached) {
  for (const proto::ChunkLayout& now : fresh.chunks()) {
    const auto known = std::ranges::find(*cached, ChunkId(now.chunk()), &ChunkPlace::chunk);
    if (known != cached->end() && known->sealed.seq == now.sealed().seq() && known->sealed.epoch < Epoch(now.sealed().epoch()))
      *known = FromProto(now);
  }
}

}  // namespace

void LeaseCache::ApplyReply(const proto::Request& request, const proto::Reply& reply, bool sent_again) {
  std::lock_guard lock(mu_);
  for (const proto::Lease& lease : reply.leases()) GrantLocked(lease);
  if (request.lease().for_queue()) written_directories_.insert(InodeId(request.lease().inode()));
  const auto code = static_cast<StatusCode>(reply.status().code());
  if (request.has_accessed()) {
    // Also when it was refused (an old master, a full disk): it is not told again. What the master made of the time is seen with
    // the next attributes.
    for (const proto::AccessTime& file : request.accessed().files()) {
      Node* node = HeldLocked(InodeId(file.inode()));
      if (node == nullptr || !node->accessed || !node->accessed_told || FromProto(file.atime()) < *node->accessed) continue;
      if (code == StatusCode::kOk) node->attr.atime = std::max(node->attr.atime, *node->accessed);
      node->accessed.reset();
    }
    return;
  }
  ApplyXattrLocked(request, code);
  if (code != StatusCode::kOk) {
    if (code == StatusCode::kNotFound && request.has_lookup()) {
      StoreNameLocked(request.lookup().parent(), request.lookup().name(), InodeId());
    }
    return;
  }
  // What this client itself changes at the master counts as the answer says.
  if (request.has_lease() && request.lease().truncate_to_zero()) {
    if (Node* node = HeldLocked(InodeId(request.lease().inode()))) node->written.reset();
  }
  if (request.has_set_attr()) {
    const proto::SetAttrOp& op = request.set_attr();
    Node* node = HeldLocked(InodeId(op.inode()));
    if (node != nullptr && op.has_size()) node->written.reset();
    if (node != nullptr && node->written && (op.has_mtime() || op.mtime_now())) node->written->mtime.reset();
    if (node != nullptr) node->held.reset();  // told before, or given back with the lease
  }
  // Only the results of mutations are kept for a repetition.
  // Its recall must find that it is a directory, and a queued file that it is empty.
  if (sent_again && request.queued().new_inode() != 0) StoreAttrLocked(reply.entry().attr());
  if (sent_again && reply.log_index() != 0) return DoubtLocked(request, reply);
  switch (reply.result_case()) {
    case proto::Reply::kEntry:
      ApplyEntryLocked(request, reply.entry());
      break;
    case proto::Reply::kReadDir:
      ApplyListingLocked(request.read_dir(), reply.read_dir());
      break;
    case proto::Reply::kBytes:
      if (request.has_read_link()) {
        if (Node* node = HeldLocked(InodeId(request.read_link().inode())))
          node->symlink = reply.bytes().value();
      }
      break;
    case proto::Reply::kLayout:
      if (reply.layout().has_attr()) StoreAttrLocked(reply.layout().attr());
      if (request.has_lease()) StoreLayoutLocked(request.lease().inode(), reply.layout().chunks());
      if (Node* node = HeldLocked(InodeId(request.layout().inode())); node != nullptr && node->lease.kind == LeaseKind::kRead)
        FollowMoves(reply.layout(), &node->layout);
      break;
    case proto::Reply::kRemove:
      ApplyRemoveLocked(request, reply.remove());
      break;
    default:
      break;
  }
}

void LeaseCache::ApplyXattrLocked(const proto::Request& request, StatusCode code) {
  if (request.has_get_xattr() && code == StatusCode::kNoAttribute) {
    if (Node* node = HeldLocked(InodeId(request.get_xattr().inode()))) node->absent_xattrs.Add(request.get_xattr().name());
  }
  if (code != StatusCode::kOk || !(request.has_set_xattr() || request.has_remove_xattr())) return;
  Node* node = HeldLocked(InodeId(request.has_set_xattr() ? request.set_xattr().inode() : request.remove_xattr().inode()));
  if (node == nullptr) return;
  node->absent_xattrs.Remove(request.set_xattr().name());
  // Until new attributes arrive. They are in this reply, unless it is a repeat or the master is old.
  node->doubtful = true;
}

// Forgets what the reply speaks of, so that it is asked for when it is needed.
void LeaseCache::DoubtLocked(const proto::Request& request, const proto::Reply& reply) {
  const auto forget_name = [&](uint64_t parent, const std::string& name) {
    ForgetNameLocked(parent, name);
    if (Node* node = HeldLocked(InodeId(parent)); node != nullptr && node->directory) DropListingLocked(*node->directory);
  };
  for (const RequestTarget& target : TraitsOf(request).targets) {
    // An undelete may leave the directory to the master.
    if (target.name != nullptr) forget_name(request.has_undelete() ? reply.entry().parent_attr().inode() : target.inode, *target.name);
  }
  const proto::RemoveResult& removed = reply.remove();
  for (const proto::Attr* attr : {&reply.entry().attr(), &reply.entry().parent_attr(), &reply.layout().attr(), &removed.inode_attr(),
                                  &removed.replaced_attr(), &removed.parent_attr(), &removed.new_parent_attr()}) {
    if (Node* node = HeldLocked(InodeId(attr->inode()))) node->doubtful = true;
  }
  // A doubtful size still serves a writer, but not if this very request has changed it.
  if (Node* node = HeldLocked(InodeId(request.lease().inode())); node != nullptr && (request.lease().truncate_to_zero() || request.lease().shrink_to() != 0))
    node->has_attr = false;
}

void LeaseCache::GrantCoveredLocked(const proto::Lease& lease) {
  const InodeId inode(lease.inode());
  const Node* root = nodes_.Peek(InodeId(lease.covered_by()));
  if (root == nullptr || root->recalled || root->lease.number != lease.number() || HeldLocked(inode) != nullptr) return;
  Node& node = covered_.Put(inode, Node());
  node.lease = {.kind = LeaseKind::kRead, .number = lease.number(), .tenure = next_tenure_++};
  node.cover = InodeId(lease.covered_by());
  ++covers_[node.cover];
}

void LeaseCache::GrantLocked(const proto::Lease& lease) {
  if (lease.covered_by() != 0) return GrantCoveredLocked(lease);
  LeaseKind kind = LeaseKind::kNone;
  if (lease.mode() == proto::LEASE_WRITE) kind = LeaseKind::kWrite;
  if (lease.mode() == proto::LEASE_READ) kind = LeaseKind::kRead;
  const InodeId inode(lease.inode());
  if (kind == LeaseKind::kNone || !inode) return;
  const uint64_t* returned = returned_.Peek(inode);
  const bool given_back = returned != nullptr && *returned >= lease.number();
  if (given_back && rules_.Hold(ServiceRule::kReturnedStaysReturned)) return;
  Node* held = HeldLocked(inode);
  if (held != nullptr && held->cover) {
    held = &nodes_.Put(inode, std::move(*held));
    EraseCoveredLocked(inode, std::exchange(held->cover, {}));
  }
  const bool fresh = held == nullptr;
  Node& node = fresh ? nodes_.Put(inode) : *held;
  if (fresh) node.lease.tenure = next_tenure_++;
  // A write lease covers what a read lease granted beside it would.
  if (!fresh && node.lease.kind == LeaseKind::kWrite && kind == LeaseKind::kRead &&
      lease.number() <= node.lease.number)
    return;
  // It was lowered here. A restarted master has forgotten its recall, and offers it until the answer arrives.
  if (!fresh && node.lease.kind == LeaseKind::kRead && kind == LeaseKind::kWrite && lease.number() == node.lease.number) return;
  if (lease.number() > node.lease.number) {
    node.recalled = node.recalled_whole = false;
    node.written.reset();  // the attributes that come with it are newer
    node.held.reset();
  }
  if (lease.number() >= node.lease.number)
    node.credit_bytes = lease.has_credit_bytes() ? std::optional(lease.credit_bytes()) : std::nullopt;
  node.lease.kind = kind;
  node.lease.number = std::max(node.lease.number, lease.number());
}

void LeaseCache::StoreAttrLocked(const proto::Attr& attr) {
  Node* node = HeldLocked(InodeId(attr.inode()));
  if (node == nullptr) return;
  node->attr = FromProto(attr);
  // Listings wait for no lease: an answer from before the master was told of what was written may come after it.
  if (node->written) {
    node->attr.size = node->written->size;
    node->attr.mtime = node->written->mtime.value_or(node->attr.mtime);
    node->attr.ctime = std::max(node->attr.ctime, node->written->mtime.value_or(TimeSpec{}));
  }
  if (node->held) node->held->ApplyTo(&node->attr);
  node->has_attr = true;
  node->doubtful = false;
  node->has_xattrs = attr.has_xattrs() || attr.has_acl();
  if (!node->has_xattrs) node->absent_xattrs.AddAll();
  if (!attr.has_acl()) node->absent_xattrs.Add(AbsentXattrs::kAccessAcl);
  node->parent = InodeId(attr.parent());
}

void LeaseCache::StoreLayoutLocked(uint64_t inode,
                                   const google::protobuf::RepeatedPtrField<proto::ChunkLayout>& layout) {
  Node* node = HeldLocked(InodeId(inode));
  if (node == nullptr) return;
  if (layout.empty() && node->layout_lease == node->lease.number) return;
  node->layout = FromProto(layout);
  // A reply can cross the seals with which this client lowered its write lease. Its open chunks have their old lengths.
  if (node->lease.kind != LeaseKind::kWrite) std::erase_if(node->layout, [](const ChunkPlace& place) { return place.chunk && !place.sealed.epoch; });
  node->layout_lease = node->lease.number;
}

LeaseCache::Named* LeaseCache::StoreNameLocked(uint64_t parent, const std::string& name, InodeId child) {
  if (name == "." || name == "..") return nullptr;
  Node* node = HeldLocked(InodeId(parent));
  if (node == nullptr) return nullptr;
  if (!node->directory) {
    node->directory = std::make_unique<Directory>();
    const auto contended = contended_until_ns_.find(InodeId(parent));
    if (contended != contended_until_ns_.end()) {
      node->directory->quiet_from_ns = contended->second;
      if (contended->second <= clock_->NowNanos()) {
        contended_until_ns_.erase(contended);
      } else if (const DirectoryScan* scan = interrupted_scans_.Peek(InodeId(parent))) {
        node->directory->scan = *scan;
      }
    }
  }
  const auto [it, fresh] = node->directory->names.try_emplace(name);
  if (fresh) ++names_;
  if (it->second.inode != child) it->second = {child};
  return &it->second;
}

void LeaseCache::ChangedNameLocked(uint64_t parent, const std::string& name, InodeId child) {
  StoreNameLocked(parent, name, child);
  Node* node = HeldLocked(InodeId(parent));
  if (node != nullptr && node->directory) DropListingLocked(*node->directory);
}

void LeaseCache::ForgetNameLocked(uint64_t parent, const std::string& name) {
  Node* node = HeldLocked(InodeId(parent));
  if (node == nullptr || !node->directory) return;
  names_ -= node->directory->names.erase(name);
  node->directory->complete = false;
  node->directory->known_through = 0;
}

void LeaseCache::DropListingLocked(Directory& directory) {
  names_ -= directory.listing.size();
  directory.listing.clear();
  directory.position.clear();
  directory.listing_end = false;
}

void LeaseCache::ApplyEntryLocked(const proto::Request& request, const proto::EntryResult& entry) {
  const InodeId inode(entry.attr().inode());
  StoreAttrLocked(entry.attr());
  if (entry.has_parent_attr()) StoreAttrLocked(entry.parent_attr());
  if (!entry.layout().empty()) StoreLayoutLocked(inode.value(), entry.layout());
  if (!entry.symlink_target().empty()) {
    if (Node* node = HeldLocked(inode)) node->symlink = entry.symlink_target();
  }
  if (request.has_lookup()) {
    if (Named* named = StoreNameLocked(request.lookup().parent(), request.lookup().name(), inode)) named->unused = false;
  } else if (request.has_undelete()) {
    if (!request.undelete().new_name().empty())
      ChangedNameLocked(entry.parent_attr().inode(), request.undelete().new_name(), inode);
  } else if (!request.create().staged()) {
    for (const RequestTarget& target : TraitsOf(request).targets) {
      if (target.new_name) ChangedNameLocked(target.inode, *target.name, inode);
    }
  }
  if (!request.has_mkdir()) return;
  // Made by this client a moment ago: whoever else puts something into it has to recall the lease first.
  if (Node* made = HeldLocked(inode); made != nullptr && !made->directory) {
    made->directory = std::make_unique<Directory>();
    made->directory->listing_end = made->directory->complete = true;
  }
}

void LeaseCache::ApplyRemoveLocked(const proto::Request& request, const proto::RemoveResult& result) {
  if (result.has_parent_attr()) StoreAttrLocked(result.parent_attr());
  if (result.has_new_parent_attr()) StoreAttrLocked(result.new_parent_attr());
  if (result.has_inode_attr()) StoreAttrLocked(result.inode_attr());
  if (result.has_replaced_attr()) StoreAttrLocked(result.replaced_attr());
  if (request.has_unlink()) ChangedNameLocked(request.unlink().parent(), request.unlink().name(), InodeId());
  if (request.has_rmdir()) ChangedNameLocked(request.rmdir().parent(), request.rmdir().name(), InodeId());
  if (request.has_rename()) {
    const proto::RenameOp& op = request.rename();
    const InodeId moved(result.inode_attr().inode());
    constexpr uint32_t kExchange = 2;
    constexpr uint32_t kWhiteout = 4;
    if (op.flags() & kExchange) {
      const InodeId other(result.replaced_attr().inode());
      ChangedNameLocked(op.parent(), op.name(), other);
      ChangedNameLocked(op.new_parent(), op.new_name(), moved);
      if (!other || !moved) {  // which inode is where now was not told
        ForgetNameLocked(op.parent(), op.name());
        ForgetNameLocked(op.new_parent(), op.new_name());
      }
    } else {
      ChangedNameLocked(op.parent(), op.name(), InodeId());
      ChangedNameLocked(op.new_parent(), op.new_name(), moved);
      if (op.flags() & kWhiteout) ForgetNameLocked(op.parent(), op.name());  // the reply does not name the whiteout
      // Renaming one name of a file onto another name of the same file does nothing, and the reply does not
      // say that it was so.
      if (!moved || (result.inode_attr().type() != proto::DIRECTORY && result.inode_attr().nlink() > 1)) {
        ForgetNameLocked(op.parent(), op.name());
        ForgetNameLocked(op.new_parent(), op.new_name());
      }
    }
  }
  // An inode without names left is of no use to later lookups (its data, when it is open, does not live
  // here).
  for (const proto::Attr* attr : {&result.inode_attr(), &result.replaced_attr()}) {
    if (attr->inode() == 0 || attr->nlink() != 0 || result.orphaned() || result.in_trash()) continue;
    EraseLocked(InodeId(attr->inode()));
  }
}

void LeaseCache::ApplyListingLocked(const proto::ReadDirOp& op, const proto::ReadDirResult& result) {
  for (const proto::DirEntry& entry : result.entries()) {
    const Node* child = HeldLocked(InodeId(entry.inode()));
    const bool new_attr = entry.has_attr() && child != nullptr && !child->has_attr;
    if (entry.has_attr()) StoreAttrLocked(entry.attr());
    if (!entry.layout().empty()) StoreLayoutLocked(entry.inode(), entry.layout());
    if (Named* named = StoreNameLocked(op.inode(), entry.name(), InodeId(entry.inode()))) {
      named->unused |= named->cursor == 0 || new_attr;
      named->cursor = entry.cursor();
    }
  }
  Node* node = HeldLocked(InodeId(op.inode()));
  if (node == nullptr) return;
  if (result.parent() != 0) node->parent = InodeId(result.parent());
  if (!node->directory) {
    if (!result.end() || op.cursor() != 0) return;
    node->directory = std::make_unique<Directory>();  // empty
  }
  Directory& directory = *node->directory;
  // Names that were made or removed here since a part was read are among the names: parts that follow one
  // another from the start to the end have all the others.
  if (op.cursor() == directory.known_through) {
    if (!result.entries().empty()) directory.known_through = result.entries().rbegin()->cursor();
    directory.complete = directory.complete || result.end();
  }
  const uint64_t tail = directory.listing.empty() ? 0 : directory.listing.back().cursor;
  if (op.cursor() != tail || directory.listing_end) return;  // not the continuation of what is here
  for (const proto::DirEntry& entry : result.entries()) {
    directory.listing.push_back({.name = entry.name(),
                                 .inode = InodeId(entry.inode()),
                                 .type = FromProto(entry.type()),
                                 .cursor = entry.cursor()});
    directory.position[entry.cursor()] = directory.listing.size();
  }
  names_ += result.entries_size();
  directory.listing_end = result.end();
  directory.complete = directory.complete || result.end();
}

void LeaseCache::Export(proto::ClientHandover* record) {
  std::lock_guard lock(mu_);
  const auto add = [record](InodeId inode, const Node& node) {
    proto::ClientHandover::CachedLease* cached = record->add_leases();
    proto::Lease* lease = cached->mutable_lease();
    lease->set_inode(inode.value());
    lease->set_mode(node.lease.kind == LeaseKind::kWrite ? proto::LEASE_WRITE : proto::LEASE_READ);
    lease->set_number(node.lease.number);
    lease->set_covered_by(node.cover.value());
    if (node.credit_bytes) lease->set_credit_bytes(*node.credit_bytes);
    cached->set_doubtful(node.doubtful);
    cached->set_pages(node.may_have_pages);
    if (node.directory != nullptr) cached->set_names_until_ns(node.directory->kernel_until_ns);
    if (!node.has_attr) return;
    *cached->mutable_attr() = ToProto(node.attr);
    cached->mutable_attr()->set_parent(node.parent.value());
    cached->mutable_attr()->set_has_xattrs(node.has_xattrs);
  };
  for (const auto& [inode, node] : nodes_) add(inode, node);
  for (const auto& [inode, node] : covered_) add(inode, node);
}

void LeaseCache::Import(const proto::ClientHandover& record) {
  std::lock_guard lock(mu_);
  for (const proto::ClientHandover::CachedLease& cached : record.leases()) {
    GrantLocked(cached.lease());
    StoreAttrLocked(cached.attr());
    Node* node = HeldLocked(InodeId(cached.lease().inode()));
    if (node == nullptr) continue;
    node->doubtful = cached.doubtful();
    node->may_have_pages = cached.pages();
    if (cached.names_until_ns() == 0) continue;
    node->directory = std::make_unique<Directory>();
    node->directory->kernel_until_ns = cached.names_until_ns();
  }
}

}  // namespace cairn::client
