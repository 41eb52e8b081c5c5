// What the requests of a session do to the namespace and the files of a FakeMaster.
#include <algorithm>

#include "client/session/convert.h"
#include "tests/client/fake_master.h"

namespace cairn::client::testing {

void FakeMaster::Grant(SessionState& session, uint64_t inode, proto::LeaseMode mode, proto::Reply* reply) {
  Held& held = session.leases[inode];
  if (held.mode < mode) held = {mode, ++next_number_};
  proto::Lease* lease = reply->add_leases();
  lease->set_inode(inode);
  lease->set_mode(held.mode);
  lease->set_number(held.number);
}

Status FakeMaster::CheckSearch(uint64_t directory, const proto::Credentials& caller) {
  const proto::Attr& attr = inodes_[directory].attr;
  if (caller.uid() == 0) return Status::Ok();
  uint32_t bits = attr.mode() & 7;
  if (caller.uid() == attr.uid()) {
    bits = attr.mode() >> 6 & 7;
  } else if (caller.gid() == attr.gid()) {
    bits = attr.mode() >> 3 & 7;
  } else if ((attr.mode() >> 3 & 7) != (attr.mode() & 7)) {
    if (!caller.groups_known()) return Status(StatusCode::kNeedGroups, "groups decide");
    if (std::find(caller.groups().begin(), caller.groups().end(), attr.gid()) != caller.groups().end()) {
      bits = attr.mode() >> 3 & 7;
    }
  }
  return (bits & 1) != 0 ? Status::Ok() : Status(StatusCode::kAccessDenied, "no search permission");
}

Status FakeMaster::ExecuteNamespace(SessionState& session, const proto::Request& request,
                                    proto::Reply* reply) {
  switch (request.op_case()) {
    case proto::Request::kLookup: {
      const auto& op = request.lookup();
      CAIRN_RETURN_IF_ERROR(CheckSearch(op.parent(), request.credentials()));
      Grant(session, op.parent(), proto::LEASE_READ, reply);
      const auto& children = inodes_[op.parent()].children;
      const auto it = children.find(op.name());
      if (it == children.end()) return Status(StatusCode::kNotFound, op.name());
      *reply->mutable_entry()->mutable_attr() = inodes_[it->second].attr;
      Grant(session, it->second, proto::LEASE_READ, reply);
      return Status::Ok();
    }
    case proto::Request::kGetAttr: {
      const uint64_t id = request.get_attr().inode();
      if (!inodes_.contains(id)) return Status(StatusCode::kStaleHandle, "gone");
      *reply->mutable_entry()->mutable_attr() = inodes_[id].attr;
      Grant(session, id, proto::LEASE_READ, reply);
      return Status::Ok();
    }
    case proto::Request::kReadDir: {
      const auto& op = request.read_dir();
      uint64_t at = 0;
      for (const auto& [name, id] : inodes_[op.inode()].children) {
        if (++at <= op.cursor()) continue;
        if (reply->read_dir().entries_size() == static_cast<int>(op.max_entries())) break;
        proto::DirEntry* entry = reply->mutable_read_dir()->add_entries();
        entry->set_name(name);
        entry->set_inode(id);
        entry->set_type(inodes_[id].attr.type());
        entry->set_cursor(at);
        if (op.with_attrs()) {
          *entry->mutable_attr() = inodes_[id].attr;
          Grant(session, id, proto::LEASE_READ, reply);
        }
      }
      reply->mutable_read_dir()->set_end(op.cursor() + reply->read_dir().entries_size() ==
                                         inodes_[op.inode()].children.size());
      Grant(session, op.inode(), proto::LEASE_READ, reply);
      return Status::Ok();
    }
    case proto::Request::kCreate: {
      const auto& op = request.create();
      if (inodes_[op.parent()].children.contains(op.name()))
        return Status(StatusCode::kAlreadyExists, op.name());
      const uint64_t id = Add(op.parent(), op.name(), proto::REGULAR, op.mode(), request.credentials().uid(),
                              request.credentials().gid());
      *reply->mutable_entry()->mutable_attr() = inodes_[id].attr;
      *reply->mutable_entry()->mutable_parent_attr() = inodes_[op.parent()].attr;
      Grant(session, id, op.want_write() ? proto::LEASE_WRITE : proto::LEASE_READ, reply);
      return Status::Ok();
    }
    case proto::Request::kMkdir: {
      const auto& op = request.mkdir();
      const uint64_t id =
          Add(op.parent(), op.name(), proto::DIRECTORY, op.mode(), request.credentials().uid(), 0);
      *reply->mutable_entry()->mutable_attr() = inodes_[id].attr;
      *reply->mutable_entry()->mutable_parent_attr() = inodes_[op.parent()].attr;
      Grant(session, id, proto::LEASE_READ, reply);
      return Status::Ok();
    }
    case proto::Request::kUnlink: {
      const auto& op = request.unlink();
      auto& children = inodes_[op.parent()].children;
      const auto it = children.find(op.name());
      if (it == children.end()) return Status(StatusCode::kNotFound, op.name());
      Inode& inode = inodes_[it->second];
      inode.attr.set_nlink(inode.attr.nlink() - 1);
      *reply->mutable_remove()->mutable_inode_attr() = inode.attr;
      reply->mutable_remove()->set_orphaned(op.open_here());
      inode.orphan = op.open_here();
      if (inode.attr.nlink() == 0 && !op.open_here()) {
        session.leases.erase(it->second);
        inodes_.erase(it->second);
      }
      children.erase(it);
      return Status::Ok();
    }
    case proto::Request::kRename: {
      const auto& op = request.rename();
      auto& from = inodes_[op.parent()].children;
      if (!from.contains(op.name())) return Status(StatusCode::kNotFound, op.name());
      const uint64_t moved = from[op.name()];
      from.erase(op.name());
      uint64_t& to = inodes_[op.new_parent()].children[op.new_name()];
      if (to != 0) {
        Inode& replaced = inodes_[to];
        replaced.attr.set_nlink(0);
        *reply->mutable_remove()->mutable_replaced_attr() = replaced.attr;
        reply->mutable_remove()->set_orphaned(op.target_open_here());
      }
      to = moved;
      *reply->mutable_remove()->mutable_inode_attr() = inodes_[moved].attr;
      return Status::Ok();
    }
    default:
      return Status(StatusCode::kNotSupported, "");
  }
}

Status FakeMaster::ExecuteFile(SessionState& session, const proto::Request& request, proto::Reply* reply) {
  switch (request.op_case()) {
    case proto::Request::kLease: {
      const auto& op = request.lease();
      lease_requests_.push_back(op);
      if (!inodes_.contains(op.inode())) return Status(StatusCode::kStaleHandle, "gone");
      reply->mutable_layout()->set_truncated_earlier(truncated_earlier_);
      reply->mutable_layout()->set_truncated(op.truncate_to_zero());
      if (op.truncate_to_zero() && !truncated_earlier_) inodes_[op.inode()].attr.set_size(0);
      Grant(session, op.inode(), op.mode(), reply);
      *reply->mutable_layout()->mutable_attr() = inodes_[op.inode()].attr;
      return Status::Ok();
    }
    case proto::Request::kSetAttr: {
      const auto& op = request.set_attr();
      proto::Attr& attr = inodes_[op.inode()].attr;
      if (op.has_size()) attr.set_size(op.size());
      if (op.has_mode()) attr.set_mode(op.mode());
      if (op.has_mtime()) *attr.mutable_mtime() = op.mtime();
      if (op.has_atime()) *attr.mutable_atime() = op.atime();
      *reply->mutable_entry()->mutable_attr() = attr;
      return Status::Ok();
    }
    case proto::Request::kWriteBack:
      for (const proto::InodeCommit& commit : request.write_back().commits()) {
        commits_.push_back(commit);
        if (!inodes_.contains(commit.inode())) continue;
        proto::Attr& attr = inodes_[commit.inode()].attr;
        if (commit.has_size()) attr.set_size(std::max(attr.size(), commit.size()));
        attr.set_mode(attr.mode() | commit.add_mode());
        if (commit.has_atime()) *attr.mutable_atime() = commit.atime();
        if (commit.has_mtime()) *attr.mutable_mtime() = commit.mtime();
        if (commit.has_ctime()) *attr.mutable_ctime() = commit.ctime();
        if (commit.keep() == proto::LEASE_READ) session.leases[commit.inode()].mode = proto::LEASE_READ;
        if (commit.keep() == proto::LEASE_NONE) session.leases.erase(commit.inode());
      }
      reply->mutable_write_back();
      return Status::Ok();
    case proto::Request::kRelease:
      for (const proto::ReleaseItem& item : request.release().items()) {
        released_.push_back(item);
        session.leases.erase(item.inode());
      }
      return Status::Ok();
    case proto::Request::kCloseOrphans:
      for (const uint64_t inode : request.close_orphans().inodes()) {
        closed_orphans_.push_back(inode);
        if (inodes_.contains(inode) && inodes_[inode].attr.nlink() == 0) inodes_.erase(inode);
      }
      return Status::Ok();
    case proto::Request::kAccessed:
      for (const proto::AccessTime& file : request.accessed().files()) {
        accessed_.push_back(file);
        if (inodes_.contains(file.inode())) *inodes_[file.inode()].attr.mutable_atime() = file.atime();
      }
      return Status::Ok();
    case proto::Request::kSync:
    case proto::Request::kAccess:
      return Status::Ok();
    default:
      return Status(StatusCode::kIoError, "the fake master does not know this request");
  }
}

}  // namespace cairn::client::testing
