#include "master/requests/writer_op.h"

#include <algorithm>
#include <map>
#include <utility>

#include "common/log.h"
#include "common/peer_errors.h"
#include "master/log/commit_pipeline.h"
#include "master/log/space_guard.h"
#include "master/requests/lease_returns.h"
#include "master/requests/size_changes.h"
#include "master/runtime/scheduler.h"
#include "master/sessions/lease_broker.h"
#include "master/sessions/lease_table.h"
#include "master/sessions/session_sender.h"
#include "master/state/records.h"
#include "master/state/state_machine.h"
#include "master/store/meta_store.h"

namespace cairn::master {

Progress WriterOp::Try() {
  switch (request_.op_case()) {
    case proto::Request::kRelease:
      return Release();
    case proto::Request::kWriteBack:
      return WriteBack();
    case proto::Request::kSync:
      return Sync();
    case proto::Request::kAccessed:
      return Accessed();
    case proto::Request::kCloseOrphans: {
      for (const uint64_t inode : request_.close_orphans().inodes())
        NoteOpenRights(deps_.pipeline, Access().session, InodeId(inode), /*still_open=*/false);
      proto::LogCommand command = NewCommand();
      *command.mutable_close_orphans() = request_.close_orphans();
      return Reply(deps_.pipeline.Apply(command).reply);
    }
    default:
      return Fail(UnknownRequest());
  }
}

Progress WriterOp::Release() {
  for (const proto::ReleaseItem& item : request_.release().items()) {
    const InodeId inode(item.inode());
    const Epoch number(item.number());
    const HeldLease* held = deps_.leases.Find(inode, session);
    if (held == nullptr || held->number != number) continue;
    deps_.lease_returns.NoteOpen(session, inode, item.still_open());
    if (held->mode == LeaseMode::kWrite) {
      deps_.lease_returns.TakeBackWriteLease(inode, session, number, LeaseMode::kNone, nullptr);
    } else {
      deps_.broker.LeaseReturned(inode, session, number, LeaseMode::kNone);
    }
  }
  proto::Reply reply;
  reply.set_log_index(deps_.pipeline.log_index());
  return Reply(std::move(reply));
}

Progress WriterOp::WriteBack() {
  if (written_back_) {
    if (deps_.pipeline.durable_index() < wait_index_) return Progress::kWaiting;
    return Reply(*std::move(written_back_));
  }
  const auto& commits = request_.write_back().commits();
  // A truncation that nobody waits for any more is on its way, and the client has cut the file already: what it tells now is of the time after.
  if (std::any_of(commits.begin(), commits.end(), [&](const proto::InodeCommit& commit) {
        return deps_.size_changes.Pending(session, InodeId(commit.inode()));
      })) {
    WakeAfter(kBusyNanos);
    return Progress::kWaiting;
  }
  proto::LogCommand command = NewCommand();
  *command.mutable_write_back() = request_.write_back();
  // Holds are noted before the leases go, so that no delete slips in between.
  ApplyResult result = deps_.pipeline.Apply(command);
  // Refused as a whole, nothing of it was carried out.
  const bool refused = result.reply.status().code() != 0 && result.reply.write_back().failures().empty();
  if (!result.repeated && !refused) {
    const auto& failures = result.reply.write_back().failures();
    for (const proto::InodeCommit& commit : request_.write_back().commits()) {
      if (commit.keep() == proto::LEASE_WRITE) continue;
      const InodeId inode(commit.inode());
      const Epoch number(commit.lease());
      const bool failed =
          std::any_of(failures.begin(), failures.end(),
                      [&](const proto::CommitFailure& failure) { return failure.inode() == commit.inode(); });
      if (failed) continue;
      // With a read lease kept, its return will say whether the file is still open.
      if (commit.keep() == proto::LEASE_NONE) deps_.lease_returns.NoteOpen(session, inode, commit.still_open());
      deps_.lease_returns.TakeBackWriteLease(inode, session, number,
                                             commit.keep() == proto::LEASE_READ ? LeaseMode::kRead : LeaseMode::kNone, nullptr);
    }
  }
  if (request_.write_back().durable() && deps_.pipeline.durable_index() < deps_.pipeline.log_index()) {
    written_back_ = std::move(result.reply);
    wait_index_ = deps_.pipeline.log_index();
    deps_.pipeline.WhenDurable(wait_index_, deps_.scheduler.Waker(id));
    return Progress::kWaiting;
  }
  return Reply(std::move(result.reply));
}

Progress WriterOp::Sync() {
  if (wait_index_ == 0) {
    wait_index_ = std::max<uint64_t>(deps_.pipeline.log_index(), 1);
    if (deps_.pipeline.durable_index() < deps_.pipeline.log_index()) {
      deps_.pipeline.WhenDurable(wait_index_, deps_.scheduler.Waker(id));
      return Progress::kWaiting;
    }
  }
  proto::Reply reply;
  reply.set_log_index(wait_index_);
  return Reply(std::move(reply));
}

Progress WriterOp::Accessed() {
  if (const Status allowed = deps_.space.MutationsAllowed(); !allowed.ok()) return Fail(allowed);
  proto::LogCommand command = NewCommand();
  *command.mutable_accessed() = request_.accessed();
  ApplyResult result = deps_.pipeline.Apply(command);
  // Whoever shows these inodes to its programs is told, instead of losing a lease for it.
  std::map<SessionId, proto::MasterMessage> notices;
  for (const InodeId inode : result.effects.accessed) {
    for (const HeldLease& held : deps_.leases.Holders(inode)) {
      if (held.session == session) continue;
      const Result<proto::InodeRecord> record = LoadInode(deps_.meta, inode);
      if (!record.ok()) break;
      proto::AccessTime* file = notices[held.session].mutable_notice()->mutable_accessed()->add_files();
      file->set_inode(inode.value());
      *file->mutable_atime() = record->atime();
    }
  }
  for (auto& [other, message] : notices) deps_.to_sessions.Send(other, std::move(message));
  return Reply(std::move(result.reply));
}

}  // namespace cairn::master
