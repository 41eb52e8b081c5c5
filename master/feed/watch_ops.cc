#include "master/feed/watch_ops.h"

#include <algorithm>
#include <utility>

#include "master/feed/feed_cursor.h"
#include "master/feed/feed_view.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/sessions/lease_broker.h"

namespace cairn::master {
namespace {

// Short, because an open request keeps the master from forgetting the session's later results.
constexpr int64_t kMaxFeedPollMs = 500;
constexpr size_t kFeedFlushLeases = 512;
constexpr int64_t kFeedFlushWaitNanos = 2 * kNanosPerSecond;
constexpr int64_t kFeedFlushPollNanos = 5 * kNanosPerMilli;

}  // namespace

ReadFeedOp::ReadFeedOp(FeedCall call, FeedService& service)
    : FeedOp(std::move(call)),
      service_(service),
      deadline_ns_(deps_.time.now() + std::min<int64_t>(call_.wait_ms(), kMaxFeedPollMs) * kNanosPerMilli),
      since_(call_.since()) {}

FeedOp::Outcome ReadFeedOp::Run() {
  CAIRN_ASSIGN_OR_RETURN(const proto::FeedRecord feed, FindWatchedFeed());
  FeedView view(call_.path(), request_.credentials());
  if (call_.as_recorded()) view.ShowRenamesAsRecorded();
  if (!rules().Hold(ServiceRule::kFeedGapIsTold) && !FindFeedCursor(deps_.meta, feed, since_).ok())
    since_ = "oldest";
  CAIRN_ASSIGN_OR_RETURN(proto::FeedReply page, view.ReadPage(deps_.meta, feed, since_));
  if (!page.changes().empty() || page.more() || deps_.time.now() >= deadline_ns_) {
    page.set_silent_sessions(deps_.sessions.courtesy_count() > 0);
    return std::optional(std::move(page));
  }
  since_ = page.cursor();
  service_.AwaitEntries(feed.volume(), feed.last(), id);
  if (!std::exchange(timer_set_, true)) deps_.scheduler.WakeAt(deadline_ns_, id);
  return std::optional<proto::FeedReply>();
}

FeedOp::Outcome FlushFeedOp::Run() {
  CAIRN_ASSIGN_OR_RETURN(const proto::FeedRecord feed, FindWatchedFeed());
  if (!reply_) {
    reply_ = RecallPage(feed.volume());
    deadline_ns_ = deps_.time.now() + kFeedFlushWaitNanos;
  }
  while (!awaited_.empty() && deps_.time.now() < deadline_ns_) {
    const auto held = WriteLeaseOf(deps_.meta, awaited_.back().inode);
    if (held && held->lease == awaited_.back().lease) {
      WakeAfter(kFeedFlushPollNanos);
      return std::optional<proto::FeedReply>();
    }
    awaited_.pop_back();
  }
  reply_->set_newest_cursor(CursorAfter(deps_.meta, feed, feed.last()).Text());
  return reply_;
}

proto::FeedReply FlushFeedOp::RecallPage(uint64_t volume) {
  const FeedView view(call_.path(), request_.credentials());
  const auto seen = [&](const FeedPlace& place) { return view.Sees(place.path, place.guards); };
  FeedPlaces places(deps_.meta);
  const std::vector<WriteLease> leases =
      AllWriteLeases(deps_.meta, InodeId(call_.after_inode()), kFeedFlushLeases);
  for (const WriteLease& lease : leases) {
    const Session* holder = deps_.sessions.Find(lease.session);
    if (call_.silent_only() && (holder == nullptr || !holder->courtesy)) continue;
    const auto file = places.Record(lease.inode);
    if (!file || file->volume() != volume || std::ranges::none_of(places.OfInode(lease.inode, *file), seen))
      continue;
    deps_.broker.SendRecalls(deps_.leases.RecallOthers(lease.inode, SessionId(), LeaseMode::kRead,
                                                       /*deleting=*/false, deps_.time.now()));
    if (!call_.silent_only()) awaited_.push_back(lease);
  }
  proto::FeedReply reply;
  reply.set_more(leases.size() == kFeedFlushLeases);
  if (reply.more()) reply.set_after_inode(leases.back().inode.value());
  return reply;
}

}  // namespace cairn::master
