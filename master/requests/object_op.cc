#include "master/requests/object_op.h"

#include "common/peer_errors.h"
#include "master/access/s3_keys.h"
#include "master/chunks/forgotten_writes.h"
#include "master/chunks/recover_op.h"
#include "master/sessions/lease_broker.h"
#include "master/sessions/session_registry.h"
#include "master/state/chunk_queries.h"
#include "master/state/queries.h"
#include "master/state/tenants/volumes.h"
#include "master/state/transactions/objects.h"

namespace cairn::master {
namespace {

constexpr size_t kMaxObjectRequestBytes = 8 << 10;

}  // namespace

Progress ObjectOp::Try() {
  if (!page_) {
    Result<proto::ObjectReply> page = Query();
    if (!page.ok()) return Fail(page.status());
    page_ = *std::move(page);
    for (int index = 0; index < page_->entries_size(); ++index) {
      const proto::Attr& attr = page_->entries(index).attr();
      if (attr.type() == proto::REGULAR &&
          (WriteLeaseOf(deps_.meta, InodeId(attr.inode())) || (call_.has_stat() && waits_.AnyDoubt())))
        unsettled_.push_back(index);
    }
  }
  Status failure;
  std::erase_if(unsettled_,
                [&](int index) { return failure.ok() && Settle(page_->mutable_entries(index), &failure); });
  if (failure.ok() && !unsettled_.empty()) return Progress::kWaiting;
  // A file that cannot be recovered is listed with its last recorded size.
  if (!failure.ok() && call_.has_stat()) return Fail(failure);
  proto::Reply reply;
  reply.set_objects(page_->SerializeAsString());
  return Reply(std::move(reply));
}

Result<proto::ObjectReply> ObjectOp::Query() {
  CAIRN_RETURN_IF_ERROR(CheckObjectsEnabled(deps_.meta));
  if (request_.objects().size() > kMaxObjectRequestBytes || !call_.ParseFromString(request_.objects()))
    return Status(StatusCode::kMalformed, "the request is too long, or cannot be decoded");
  if (call_.op_case() == proto::ObjectRequest::OP_NOT_SET) return UnknownRequest();
  const InodeAccess asking = Access();
  const S3Keys s3_keys(deps_.meta, access_);
  if (call_.has_access_key())
    return s3_keys.Reveal(call_.access_key(), asking.session.principal, asking.session.rights);
  if (call_.has_volumes()) return s3_keys.VolumesFor(asking.session.principal, asking.session.rights);
  CAIRN_RETURN_IF_ERROR(asking.Check(call_.root(), Need::kRead));
  if (call_.root() != kRootInode.value() && !VolumeById(deps_.meta, call_.root()))
    return Status(StatusCode::kNotFound, "the volume does not exist");
  if (call_.public_bucket() != 0 || call_.has_parts_directories())
    CAIRN_RETURN_IF_ERROR(CheckServesS3(asking.session.principal, asking.session.rights));
  if (call_.stat().inode() != 0) CAIRN_RETURN_IF_ERROR(asking.Check(call_.stat().inode(), Need::kRead));
  return QueryObjects(deps_.meta, call_, request_.credentials());
}

bool ObjectOp::Settle(proto::ObjectEntry* entry, Status* failure) {
  const InodeId inode(entry->attr().inode());
  if (!deps_.broker.OthersAtMost(inode, SessionId(), LeaseMode::kRead, false, id)) return false;
  // A recovery that lacks space must not keep anybody from deleting the file.
  const std::optional<uint64_t> end = deps_.recoveries.EndWithoutRoom(inode);
  if (!end && !waits_.Recovered(inode, failure)) return false;
  if (call_.has_stat() && !waits_.Decided(inode, deps_.forgotten.About(inode), failure)) return false;
  if (const auto record = InodeRecordOf(deps_.meta, inode))
    DescribeObject(inode, *record, ReaderOf(call_, request_.credentials()), entry);
  entry->mutable_attr()->set_size(std::max(entry->attr().size(), end.value_or(0)));
  return true;
}

}  // namespace cairn::master
