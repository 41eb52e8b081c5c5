#include "master/requests/request_subject.h"

#include "master/requests/transaction_request.h"
#include "master/state/volumes.h"

namespace cairn::master {

uint64_t PayingInode(const proto::Request& request) {
  switch (request.op_case()) {
    case proto::Request::kLookup:
      return request.lookup().parent();
    case proto::Request::kGetAttr:
      return request.get_attr().inode();
    case proto::Request::kReadDir:
      return request.read_dir().inode();
    case proto::Request::kReadLink:
      return request.read_link().inode();
    case proto::Request::kGetXattr:
      return request.get_xattr().inode();
    case proto::Request::kListXattr:
      return request.list_xattr().inode();
    case proto::Request::kStatFs:
      return request.stat_fs().inode();
    case proto::Request::kAccess:
      return request.access().inode();
    case proto::Request::kCheckWithin:
      return request.check_within().inode();
    case proto::Request::kLease:
      return request.lease().inode();
    case proto::Request::kCreate:
      return request.create().parent();
    case proto::Request::kMkdir:
      return request.mkdir().parent();
    case proto::Request::kMknod:
      return request.mknod().parent();
    case proto::Request::kSymlink:
      return request.symlink().parent();
    case proto::Request::kLink:
      return request.link().new_parent();
    case proto::Request::kUnlink:
      return request.unlink().parent();
    case proto::Request::kRmdir:
      return request.rmdir().parent();
    case proto::Request::kRename:
      return request.rename().parent();
    case proto::Request::kSetAttr:
      return request.set_attr().inode();
    case proto::Request::kSetXattr:
      return request.set_xattr().inode();
    case proto::Request::kRemoveXattr:
      return request.remove_xattr().inode();
    case proto::Request::kGetPolicy:
      return request.get_policy().inode();
    case proto::Request::kUndelete:
      return request.undelete().inode();
    case proto::Request::kTransaction:
      return TransactionSubject(request);
    case proto::Request::kUsage:
      return request.usage().inode();
    case proto::Request::kBandwidth:
      return request.bandwidth().inode();
    default:
      return 0;
  }
}

InodeId GatedInode(const MetaReader& meta, const proto::Request& request) {
  if (request.has_layout()) return InodeId(request.layout().inode());
  if (request.has_set_policy()) return InodeId(request.set_policy().inode());
  const InodeId inode(PayingInode(request));
  if (inode != kRootInode) return inode;
  const bool passes = request.has_get_attr() || request.has_access() || request.has_stat_fs() ||
                      (request.has_lookup() && VolumeByName(meta, request.lookup().name()).ok());
  return passes ? InodeId{} : inode;
}

LeaseMode LeaseAskedFor(const proto::Request& request) {
  if (request.create().want_write() || request.lease().mode() == proto::LEASE_WRITE) return LeaseMode::kWrite;
  return request.has_lease() ? LeaseMode::kRead : LeaseMode::kNone;
}

}  // namespace cairn::master
