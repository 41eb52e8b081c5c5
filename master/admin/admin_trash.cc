#include "master/admin/admin_trash.h"

#include <memory>
#include <utility>
#include <vector>

#include "common/escape.h"
#include "master/log/commit_pipeline.h"
#include "master/log/event_log.h"
#include "master/quota/quota_check.h"
#include "master/runtime/conversions.h"
#include "master/runtime/operation.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/sessions/lease_broker.h"
#include "master/sessions/lease_table.h"
#include "master/sessions/session_registry.h"
#include "master/state/trash.h"

namespace cairn::master {
namespace {

constexpr uint32_t kTrashPageEntries = 100;

Status FillTrashPage(const MetaReader& meta, uint64_t after, proto::TrashResponse* response) {
  proto::TrashListOp op;
  op.set_after(after);
  op.set_max_entries(kTrashPageEntries);
  const proto::Credentials root;
  CAIRN_ASSIGN_OR_RETURN(const proto::TrashListResult page, ListTrash(meta, op, root));
  for (const proto::TrashEntry& entry : page.entries()) {
    proto::TrashItem* item = response->add_entries();
    item->set_inode(entry.inode());
    item->set_path(EncodeName(entry.path()));
    item->set_type(entry.type());
    item->set_size(entry.size());
    item->set_deleted_by(entry.deleted_by());
    item->set_deleted_unix_seconds(entry.deleted().seconds());
    item->set_expires_unix_seconds(entry.expires().seconds());
  }
  response->set_next(page.end() ? 0 : page.next());
  return Status::Ok();
}

class AdminTrashOp final : public Operation {
 public:
  AdminTrashOp(const TrashAdmin::Deps& deps, proto::TrashRequest request, TrashAdmin::Done done)
      : deps_(deps),
        request_(std::move(request)),
        done_(std::move(done)),
        quota_(deps.quota, *this, restore_) {
    restore_.mutable_undelete()->set_inode(request_.inode());
  }

  std::string WaitReason() const override { return "a change of the trash waits for recalls"; }

  Progress Step() override {
    const InodeId inode(request_.inode());
    const auto record = TrashRecordOf(deps_.meta, inode);
    if (!record)
      return Finish(ToProto(
          Status(StatusCode::kNotFound, "nothing with number " + ToString(inode) + " is in the trash")));
    const bool restores = request_.action() == proto::TRASH_RESTORE;
    proto::LogCommand command;
    command.mutable_credentials()->set_groups_known(true);
    if (restores) {
      *command.mutable_undelete() = restore_.undelete();
    } else {
      command.mutable_trash_purge()->add_inodes(inode.value());
    }
    const ApplyResult preview = deps_.pipeline.Preview(command);
    if (!preview.ok()) return Finish(preview.reply.status());
    std::vector<InodeId> touched = preview.effects.inodes;
    touched.insert(touched.end(), preview.effects.directories.begin(), preview.effects.directories.end());
    if (!Unimpeded(touched)) return Progress::kWaiting;
    if (Status failure; restores && !quota_.Admit(&failure))
      return failure.ok() ? Progress::kWaiting : Finish(ToProto(failure));

    const ApplyResult result = deps_.pipeline.Apply(command);
    for (const InodeId one : touched) deps_.scheduler.WakeInode(one);
    if (!result.ok()) return Finish(result.reply.status());
    const std::string outcome =
        EncodeName(record->path()) + (restores ? " was restored" : " was purged") + " from the trash";
    deps_.events.Add(Severity::kInfo, restores ? "trash.restored" : "trash.emptied", outcome,
                     {.inode = inode, .by = request_.operator_()});
    // No session could bring this command back after a power cut, so none may build on it before the sync.
    deps_.pipeline.SyncRound();
    return Finish({}, outcome);
  }

 private:
  bool Unimpeded(const std::vector<InodeId>& touched) {
    if (deps_.sessions.InGrace(deps_.time.now())) {
      deps_.scheduler.WaitForGrace(id);
      return false;
    }
    bool free = true;
    for (const InodeId inode : touched) {
      if (deps_.scheduler.inodes().LockedByOther(inode, id) ||
          !deps_.broker.OthersAtMost(inode, SessionId{}, LeaseMode::kNone, false, id))
        free = false;
    }
    if (free) return true;
    // At all of them, or a busy reader would have one lease again when the other comes back.
    for (const InodeId inode : touched) deps_.scheduler.inodes().Wait(inode, id);
    return false;
  }

  Progress Finish(const proto::StatusProto& status, const std::string& outcome = "") {
    proto::TrashResponse response;
    *response.mutable_status() = status;
    response.set_outcome(outcome);
    deps_.pipeline.WhenDurable(deps_.pipeline.log_index(), [done = done_, response] { done(response); });
    return Progress::kFinished;
  }

  const TrashAdmin::Deps& deps_;
  const proto::TrashRequest request_;
  const TrashAdmin::Done done_;
  proto::Request restore_;
  QuotaCheck quota_;
};

}  // namespace

void TrashAdmin::Answer(const proto::TrashRequest& request, Done done) {
  if (request.action() == proto::TRASH_RESTORE || request.action() == proto::TRASH_PURGE) {
    deps_.scheduler.StartOperation(std::make_unique<AdminTrashOp>(deps_, request, std::move(done)));
    return;
  }
  proto::TrashResponse response;
  const Status status =
      request.action() == proto::TRASH_LIST
          ? FillTrashPage(deps_.meta, request.after(), &response)
          : Status(StatusCode::kInvalidArgument, "the trash can be listed, restored from or purged");
  *response.mutable_status() = ToProto(status);
  done(std::move(response));
}

}  // namespace cairn::master
