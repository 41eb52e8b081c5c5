// What a gateway's transactions add to their steps: attributes and content tags.

#include "common/object_names.h"
#include "master/state/ops/ops.h"
#include "master/state/queries.h"
#include "master/state/records.h"
#include "master/state/transactions/objects.h"

namespace cairn::master {
namespace {

constexpr int kMaxAttributesOfStep = 1024;
constexpr size_t kMaxContentTagBytes = 128;

}  // namespace

Status ApplyObjectAttributes(Context& c, InodeId inode, const proto::TransactionStep& step) {
  if (step.attributes_size() > kMaxAttributesOfStep)
    return {StatusCode::kArgumentTooBig, "too many attributes"};
  for (const proto::ObjectAttribute& attribute : step.attributes()) {
    const auto named = [&](auto op) {
      op.set_inode(inode.value());
      op.set_name(kObjectXattrPrefix + attribute.name());
      return op;
    };
    proto::SetXattrOp set = named(proto::SetXattrOp());
    set.set_value(attribute.value());
    Status applied =
        attribute.has_value() ? ApplySetXattr(c, set) : ApplyRemoveXattr(c, named(proto::RemoveXattrOp()));
    if (!applied.ok() && applied.code() != StatusCode::kNoAttribute) return applied;
  }
  return Status::Ok();
}

Status TagObject(Context& c, const proto::TransactionStep& step) {
  if (step.content_tag().size() > kMaxContentTagBytes)
    return {StatusCode::kArgumentTooBig, "the content tag is too long"};
  const InodeId inode(step.inode());
  CAIRN_ASSIGN_OR_RETURN(proto::InodeRecord record, LoadInode(c.txn(), inode));
  // A preview comes before the writer's last commit.
  if (!WriteLeaseOf(c.txn(), inode) && record.size() != step.offset())
    return {StatusCode::kLeaseLost, "a part of the staged content was lost; try again"};
  record.set_content_tag(step.content_tag());
  SaveInode(&c.txn(), inode, record);
  return ApplyObjectAttributes(c, inode, step);
}

}  // namespace cairn::master
