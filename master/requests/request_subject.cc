#include "master/requests/request_subject.h"

#include "common/requests/request_traits.h"
#include "master/requests/transaction_request.h"
#include "master/state/tenants/volumes.h"
#include "proto/cairn/compare.pb.h"
#include "proto/cairn/feed.pb.h"
#include "proto/cairn/objects.pb.h"

namespace cairn::master {
namespace {

uint64_t SubjectIfFlagged(const proto::Request& request, RequestTraits::Flag flag) {
  const RequestTraits traits = TraitsOf(request);
  if (!traits.Has(flag)) return 0;
  if (proto::ObjectRequest call; request.has_objects() && call.ParseFromString(request.objects()))
    return call.root();
  return request.has_transaction() ? TransactionSubject(request) : traits.targets.subject();
}

}  // namespace

uint64_t PayingInode(const InodeAccess& access, const proto::Request& request) {
  // Their operations check the rights only later, and a stranger must not use up a volume's limit.
  const auto if_visible = [&](uint64_t inode) { return access.Check(inode, Need::kSee).ok() ? inode : 0; };
  if (request.has_objects()) return if_visible(SubjectIfFlagged(request, RequestTraits::kMetered));
  if (proto::CompareRequest compare; request.has_compare() && compare.ParseFromString(request.compare()))
    return if_visible(compare.inode());
  if (proto::FeedRequest feed;
      request.has_feed() && feed.ParseFromString(request.feed()) && feed.path().starts_with('/')) {
    const auto volume = VolumeByName(access.meta, feed.path().substr(1, feed.path().find('/', 1) - 1));
    return volume.ok() ? if_visible(volume->id()) : 0;
  }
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
