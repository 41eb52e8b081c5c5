#include "master/requests/request_subject.h"

#include "common/requests/request_traits.h"
#include "master/requests/transaction_request.h"
#include "master/state/volumes.h"

namespace cairn::master {
namespace {

uint64_t SubjectIfFlagged(const proto::Request& request, RequestTraits::Flag flag) {
  const RequestTraits traits = TraitsOf(request);
  if (!traits.Has(flag)) return 0;
  return request.has_transaction() ? TransactionSubject(request) : traits.targets.subject();
}

}  // namespace

uint64_t PayingInode(const proto::Request& request) {
  return SubjectIfFlagged(request, RequestTraits::kMetered);
}

InodeId GatedInode(const MetaReader& meta, const proto::Request& request) {
  const InodeId inode(SubjectIfFlagged(request, RequestTraits::kGated));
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
