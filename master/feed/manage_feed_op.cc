#include "master/feed/manage_feed_op.h"

#include <optional>
#include <utility>

#include "common/escape.h"
#include "common/features.h"
#include "common/quantity.h"
#include "master/feed/feed_cursor.h"
#include "master/log/commit_pipeline.h"
#include "master/log/event_log.h"
#include "master/state/feed/feed_log.h"
#include "master/state/feed/feed_places.h"
#include "master/state/permissions.h"
#include "master/state/records.h"
#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

constexpr uint64_t kMinFeedBytes = uint64_t{4} << 10;
constexpr uint64_t kDefaultFeedBytes = uint64_t{64} << 20;
constexpr uint64_t kMaxTenantFeedBytes = uint64_t{256} << 20;  // no quota covers the master's disk
constexpr uint64_t kMaxFeedBytes = uint64_t{64} << 30;
constexpr uint64_t kDefaultFeedAgeSeconds = uint64_t{7} * 86400;
constexpr uint64_t kMaxFeedAgeSeconds = uint64_t{366} * 86400;

}  // namespace

FeedOp::Outcome ManageFeedOp::Run() {
  proto::FeedReply reply;
  if (call_.action() == proto::FeedRequest::LIST) {
    for (const proto::FeedRecord& feed : LiveFeeds(deps_.meta)) {
      if (CheckMayDescribe(feed.volume()).ok()) *reply.add_feeds() = Describe(feed.volume());
    }
    return std::optional(std::move(reply));
  }
  CAIRN_ASSIGN_OR_RETURN(const Target target, FindTarget());
  CAIRN_RETURN_IF_ERROR(CheckMayDescribe(target.volume));
  if (call_.action() == proto::FeedRequest::ENABLE) {
    CAIRN_RETURN_IF_ERROR(Enable(target));
  } else if (call_.action() == proto::FeedRequest::DISABLE) {
    CAIRN_RETURN_IF_ERROR(Disable(target));
  } else if (call_.action() != proto::FeedRequest::DESCRIBE) {
    return Status(StatusCode::kNotSupported, "this master does not know that request about change feeds");
  }
  *reply.add_feeds() = Describe(target.volume);
  return std::optional(std::move(reply));
}

Status ManageFeedOp::CheckMayDescribe(uint64_t volume) const {
  if (Access().session.rights.admin >= proto::ADMIN_VIEW) return Status::Ok();
  return Access().CheckVolume(RootOf(volume), Need::kRead);
}

Status ManageFeedOp::CheckMayChange(const Target& target) const {
  if (target.names.size() != (target.volume == 0 ? 0U : 1U)) {
    return {StatusCode::kInvalidArgument, "a feed covers a whole volume: name its root, " +
                                              EscapeLine(FeedVolumeName(deps_.meta, target.volume))};
  }
  if (Access().session.rights.admin >= proto::ADMIN_OPERATE) return Status::Ok();
  CAIRN_RETURN_IF_ERROR(Access().Check(RootOf(target.volume), Need::kChange));
  CAIRN_ASSIGN_OR_RETURN(const proto::InodeRecord root,
                         LoadInode(deps_.meta, InodeId(RootOf(target.volume))));
  const proto::Credentials& caller = request_.credentials();
  if (IsRoot(caller) || caller.uid() == root.uid()) return Status::Ok();
  return {StatusCode::kNotPermitted,
          "uid " + std::to_string(caller.uid()) +
              " may not change this volume's feed; that needs root, the owner of its "
              "root directory, or an administrator of level operate"};
}

Status ManageFeedOp::CheckLimits() const {
  if (call_.max_bytes() != 0 && (call_.max_bytes() < kMinFeedBytes || call_.max_bytes() > kMaxFeedBytes)) {
    return {StatusCode::kInvalidArgument,
            "a feed's size must be between " + ExactSize(kMinFeedBytes) + " and " + ExactSize(kMaxFeedBytes)};
  }
  if (call_.max_age_seconds() > kMaxFeedAgeSeconds)
    return {StatusCode::kInvalidArgument,
            "a feed keeps changes for at most " + ExactDuration(kMaxFeedAgeSeconds * kMillisPerSecond)};
  const Rights& rights = deps_.sessions.Find(session)->rights;
  const bool trusted =
      rights.admin >= proto::ADMIN_OPERATE || (Unrestricted(rights) && IsRoot(request_.credentials()));
  if (trusted || call_.max_bytes() <= kMaxTenantFeedBytes) return Status::Ok();
  return {StatusCode::kNotPermitted,
          "a feed above " + ExactSize(kMaxTenantFeedBytes) + " needs an administrator of level operate"};
}

Status ManageFeedOp::Enable(const Target& target) {
  CAIRN_RETURN_IF_ERROR(CheckMayChange(target));
  CAIRN_RETURN_IF_ERROR(CheckLimits());
  if (FeatureLevel(deps_.meta) < kLibraryFeatureLevel) {
    return {StatusCode::kNotSupported, "change feeds need feature level " +
                                           std::to_string(kLibraryFeatureLevel) +
                                           ": run `cairn feature-level raise`"};
  }
  const std::optional<proto::FeedRecord> before = FeedOf(deps_.meta, target.volume);
  proto::FeedRecord feed = before.value_or(proto::FeedRecord());
  if (!before) {
    feed.set_volume(target.volume);
    feed.set_history(Uuid::Random().low);
    feed.set_max_bytes(kDefaultFeedBytes);
    feed.set_max_age_seconds(kDefaultFeedAgeSeconds);
  }
  if (call_.max_bytes() != 0) feed.set_max_bytes(call_.max_bytes());
  if (call_.max_age_seconds() != 0) feed.set_max_age_seconds(call_.max_age_seconds());
  if (call_.has_audit()) feed.set_audit(call_.audit());
  if (before && before->SerializeAsString() == feed.SerializeAsString()) return Status::Ok();
  deps_.pipeline.Write([&](MetaTxn* txn) { SaveFeed(txn, feed); });
  AddEvent("feed.enabled", target.volume,
           "keeps up to " + ExactSize(feed.max_bytes()) + " for " +
               ExactDuration(feed.max_age_seconds() * kMillisPerSecond) +
               (feed.audit() ? ", and says who made each change" : ""));
  return Status::Ok();
}

Status ManageFeedOp::Disable(const Target& target) {
  CAIRN_RETURN_IF_ERROR(CheckMayChange(target));
  if (!FeedOf(deps_.meta, target.volume)) return Status::Ok();
  deps_.pipeline.Write([&](MetaTxn* txn) { RetireFeed(txn, target.volume); });
  AddEvent("feed.disabled", target.volume, "was disabled");
  return Status::Ok();
}

proto::FeedInfo ManageFeedOp::Describe(uint64_t volume) const {
  proto::FeedInfo info;
  info.set_volume(FeedVolumeName(deps_.meta, volume));
  if (const auto feed = FeedOf(deps_.meta, volume)) {
    *info.mutable_record() = *feed;
    info.set_oldest_cursor(CursorAfter(deps_.meta, *feed, feed->trimmed()).Text());
    info.set_newest_cursor(CursorAfter(deps_.meta, *feed, feed->last()).Text());
  }
  return info;
}

void ManageFeedOp::AddEvent(const std::string& kind, uint64_t volume, const std::string& what) {
  const Session& asking = *deps_.sessions.Find(session);
  const std::string uid = "uid " + std::to_string(request_.credentials().uid());
  deps_.events.Add(Severity::kInfo, kind,
                   "the change feed of " + EscapeLine(FeedVolumeName(deps_.meta, volume)) + " " + what,
                   {.inode = InodeId(RootOf(volume)),
                    .by = asking.principal.anonymous() ? uid : asking.rights.name + " (" + uid + ")"});
}

}  // namespace cairn::master
