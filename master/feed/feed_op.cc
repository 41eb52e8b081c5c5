#include "master/feed/feed_op.h"

#include <string>
#include <utility>

#include "common/escape.h"
#include "master/feed/feed_cursor.h"
#include "master/log/commit_pipeline.h"
#include "master/runtime/scheduler.h"
#include "master/state/feed/feed_log.h"
#include "master/state/feed/feed_places.h"
#include "master/state/permissions.h"
#include "master/state/queries.h"
#include "master/state/records.h"
#include "master/state/tenants/volumes.h"

namespace cairn::master {

FeedOp::FeedOp(FeedCall call)
    : RequestOp(call.deps.base, call.session, std::move(call.envelope)),
      deps_(call.deps),
      call_(std::move(call.request)) {}

Progress FeedOp::Try() {
  CommitPipeline& pipeline = deps_.pipeline;
  if (!held_reply_) {
    const Outcome outcome = Run();
    if (!outcome.ok()) return Fail(outcome.status());
    if (!outcome->has_value()) return Progress::kWaiting;
    held_reply_.emplace().set_feed((*outcome)->SerializeAsString());
    held_until_index_ = pipeline.has_uncommitted() ? pipeline.NextIndex() : pipeline.committed_index();
    if (!rules().Hold(ServiceRule::kFeedIsDurable)) held_until_index_ = 0;
    if (pipeline.durable_index() < held_until_index_)
      pipeline.WhenDurable(held_until_index_, deps_.scheduler.Waker(id));
  }
  return pipeline.durable_index() < held_until_index_ ? Progress::kWaiting : Reply(*std::move(held_reply_));
}

Result<FeedOp::Target> FeedOp::FindTarget() const {
  std::string_view rest = call_.path();
  if (rest.size() > kMaxFeedPathBytes) return Status(StatusCode::kNameTooLong, "path longer than 4096 bytes");
  if (!rest.starts_with('/')) return Status(StatusCode::kInvalidArgument, "the path must begin with /");
  Target target;
  if (rest == "/") return target;
  while (!rest.empty()) {
    rest.remove_prefix(1);
    const std::string_view name = target.names.emplace_back(rest.substr(0, rest.find('/')));
    CAIRN_RETURN_IF_ERROR(CheckName(name));
    rest.remove_prefix(name.size());
  }
  // A volume that the caller has no right to looks like a name that does not exist.
  const auto volume = VolumeByName(deps_.meta, target.names.front());
  if (volume.ok() && Access().CheckVolume(volume->id(), Need::kSee).ok()) target.volume = volume->id();
  return target;
}

Result<proto::FeedRecord> FeedOp::FindWatchedFeed() const {
  if (!request_.credentials().groups_known()) return NeedGroups();
  CAIRN_ASSIGN_OR_RETURN(const Target target, FindTarget());
  CAIRN_RETURN_IF_ERROR(Access().CheckVolume(RootOf(target.volume), Need::kRead));
  CAIRN_RETURN_IF_ERROR(CheckMayList(target));
  if (auto feed = FeedOf(deps_.meta, target.volume)) return *std::move(feed);
  const std::string advice =
      "run `cairn feed enable " + EscapeLine(FeedVolumeName(deps_.meta, target.volume)) + "`";
  if (FeedCursor::Parse(call_.since()).ok()) return CursorExpired("the volume's feed is disabled; " + advice);
  return Status(StatusCode::kFailedPrecondition, "the volume has no change feed: " + advice);
}

Status FeedOp::CheckMayList(const Target& target) const {
  InodeId at = kRootInode;
  for (size_t depth = 0;; ++depth) {
    CAIRN_ASSIGN_OR_RETURN(const proto::InodeRecord record, LoadInode(deps_.meta, at));
    if (!IsDirectory(record) || (depth > 0 && record.volume() != target.volume)) return Status::Ok();
    CAIRN_RETURN_IF_ERROR(CheckMode(record, request_.credentials(), kMayExecute));
    if (depth == target.names.size()) return CheckMode(record, request_.credentials(), kMayRead);
    const auto dentry = LoadDentry(deps_.meta, at, target.names[depth]);
    if (!dentry) return Status::Ok();
    at = InodeId(dentry->inode());
  }
}

}  // namespace cairn::master
