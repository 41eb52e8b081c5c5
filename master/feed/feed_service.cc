#include "master/feed/feed_service.h"

#include <utility>

#include "master/feed/manage_feed_op.h"
#include "master/feed/watch_ops.h"
#include "master/log/commit_pipeline.h"
#include "master/runtime/scheduler.h"
#include "master/state/feed/feed_log.h"

namespace cairn::master {
namespace {

// Bounds the steps and log syncs that a watcher of a busy volume causes.
constexpr int64_t kFeedGatherNanos = 5 * kNanosPerMilli;
constexpr size_t kFeedTrimEntries = 256;
constexpr int64_t kFeedTrimPauseNanos = 5 * kNanosPerMilli;

}  // namespace

std::unique_ptr<Operation> FeedService::MakeOperation(SessionId session, proto::Request request) {
  FeedCall call{deps_, session, std::move(request), {}};
  if (!call.request.ParseFromString(call.envelope.feed())) call.request.Clear();
  switch (call.request.action()) {
    case proto::FeedRequest::READ:
      return std::make_unique<ReadFeedOp>(std::move(call), *this);
    case proto::FeedRequest::FLUSH:
      return std::make_unique<FlushFeedOp>(std::move(call));
    default:
      return std::make_unique<ManageFeedOp>(std::move(call));
  }
}

void FeedService::AwaitEntries(uint64_t volume, uint64_t last, OperationId operation) {
  watchers_.try_emplace(volume, Watchers{last, {}}).first->second.operations.insert(operation);
}

void FeedService::OnRound() {
  if (watchers_.empty() || wake_scheduled_ || seen_index_ == deps_.pipeline.log_index()) return;
  wake_scheduled_ = true;
  deps_.timers.At(deps_.time.now() + kFeedGatherNanos, [this] { WakeWatchers(); });
}

void FeedService::WakeWatchers() {
  wake_scheduled_ = false;
  seen_index_ = deps_.pipeline.log_index();
  std::erase_if(watchers_, [&](const auto& waiting) {
    const auto feed = FeedOf(deps_.meta, waiting.first);
    if (feed && feed->last() == waiting.second.last) return false;
    for (const OperationId operation : waiting.second.operations) deps_.scheduler.Wake(operation);
    return true;
  });
}

void FeedService::Tick() {
  if (deps_.time.now() < next_tick_ns_) return;
  next_tick_ns_ = deps_.time.now() + kNanosPerSecond;
  // Forgets the operations that have timed out. The others register again.
  for (const auto& [volume, waiting] : std::exchange(watchers_, {})) {
    for (const OperationId operation : waiting.operations) deps_.scheduler.Wake(operation);
  }
  if (!trimming_) Trim();
}

void FeedService::Trim() {
  deps_.pipeline.Write(
      [&](MetaTxn* txn) { trimming_ = TrimFeeds(txn, deps_.time.TimeNow().seconds(), kFeedTrimEntries); });
  if (trimming_) deps_.timers.At(deps_.time.now() + kFeedTrimPauseNanos, [this] { Trim(); });
}

}  // namespace cairn::master
