#include "master/requests/rollbacks_op.h"

#include <string>

#include "master/log/commit_pipeline.h"
#include "master/repair/power_cut_watch.h"
#include "master/sessions/inode_access.h"
#include "master/state/chunks/rollback_list.h"
#include "master/state/queries.h"
#include "master/state/records.h"

namespace cairn::master {

Progress RollbacksRequestOp::Try() { return request_.rollbacks().told().empty() ? List() : MarkTold(); }

bool RollbacksRequestOp::MayHearOf(InodeId inode) const {
  const auto record = InodeRecordOf(deps_.meta, inode);
  return Access().Check(inode.value(), record && IsDirectory(*record) ? Need::kRead : Need::kOpen).ok();
}

Progress RollbacksRequestOp::List() {
  const InodeId top(request_.rollbacks().inode());
  const RollbackPage page = RolledBackFiles(deps_.meta, top, InodeId(request_.rollbacks().after()));
  proto::Reply reply;
  proto::RollbacksResult& result = *reply.mutable_rollbacks();
  for (const auto& [inode, record] : page.files) {
    if (record.rollback().told() || !MayHearOf(inode)) continue;
    if (result.files().empty()) {
      result.set_first_path(PathOf(deps_.meta, inode));
      result.set_first_is_directory(IsDirectory(record));
    }
    result.add_files(inode.value());
  }
  result.set_next(page.next.value());
  const auto record = InodeRecordOf(deps_.meta, top);
  result.set_searching(record && IsDirectory(*record) && deps_.power_cuts.Searching());
  return Reply(std::move(reply));
}

Progress RollbacksRequestOp::MarkTold() {
  const auto& told = request_.rollbacks().told();
  if (std::cmp_greater(told.size(), kRollbacksPage))
    return Fail(
        {StatusCode::kInvalidArgument, "at most " + std::to_string(kRollbacksPage) + " files at once"});
  proto::LogCommand command;
  for (const uint64_t inode : told) {
    if (MayHearOf(InodeId(inode))) command.mutable_mark_rollbacks()->add_inodes(inode);
  }
  return Reply(command.has_mark_rollbacks() ? deps_.pipeline.Apply(command).reply : proto::Reply());
}

}  // namespace cairn::master
