#include "client/feed/feed_client.h"

#include <algorithm>
#include <chrono>
#include <optional>
#include <string>
#include <utility>

#include "client/interrupt.h"
#include "client/session/convert.h"
#include "common/snapshot_inodes.h"
#include "proto/cairn/feed.pb.h"

namespace cairn::client {
namespace {

constexpr int64_t kFeedPollMs = 500;
constexpr int kFeedSessionAttempts = 3;
constexpr std::chrono::seconds kSilentWritersInterval{2};

Result<proto::FeedReply> SendFeedRequest(MasterCalls& master, const Caller& caller,
                                         const proto::FeedRequest& request) {
  proto::Request envelope;
  envelope.set_feed(request.SerializeAsString());
  Result<proto::Reply> answer = master.CallAs(caller, envelope);
  for (int attempt = 1; attempt < kFeedSessionAttempts; ++attempt) {
    if (answer.code() != StatusCode::kSessionUnknown && answer.code() != StatusCode::kMayHaveCommitted) break;
    answer = master.CallAs(caller, envelope);  // every action is idempotent
  }
  if (answer.status().cause() == Cause::kUnknownRequest) {
    return Status(StatusCode::kNotSupported,
                  "this master has no change feeds: upgrade it, then run `cairn feature-level raise`");
  }
  if (!answer.ok())
    return request.path().empty() ? answer.status() : answer.status().WithContext(request.path());
  proto::FeedReply reply;
  if (reply.ParseFromString(answer->feed())) return reply;
  return Status(StatusCode::kMalformed, "the master's reply about the change feed cannot be decoded");
}

enum class MissingFeedPath : uint8_t { kRefuse, kAccept };

// Resolves symbolic links, as far as the path exists.
Result<std::string> CanonicalFeedPath(Client& client, const Caller& caller, std::string_view path,
                                      MissingFeedPath missing, bool follow_last = true) {
  std::string tail;
  while (true) {
    const auto steps = ResolveSteps(client, caller, std::string(path), follow_last || !tail.empty());
    if (steps.ok()) {
      if (IsSnapshotInode(steps->back().entry.attr.inode))
        return Status(StatusCode::kInvalidArgument, steps->back().path + ": snapshots have no change feed");
      return steps->size() == 1 && !tail.empty() ? tail : steps->back().path + tail;
    }
    const bool absent = steps.code() == StatusCode::kNotFound || steps.code() == StatusCode::kNotDirectory;
    if (!absent || missing == MissingFeedPath::kRefuse || path.empty()) return steps.status();
    const std::string name(path.substr(path.rfind('/') + 1));
    if (name == "..") return steps.status();
    if (!name.empty() && name != ".") tail.insert(0, "/" + name);
    path.remove_suffix(std::min(path.size(), name.size() + 1));
  }
}

FeedStatus FeedStatusOf(const proto::FeedInfo& info) {
  const proto::FeedRecord& record = info.record();
  return {.volume = info.volume(),
          .enabled = info.has_record(),
          .limits = {record.max_bytes(), record.max_age_seconds(), record.audit()},
          .changes = record.last() - record.trimmed(),
          .bytes = record.bytes(),
          .oldest_cursor = info.oldest_cursor(),
          .newest_cursor = info.newest_cursor()};
}

Result<FeedStatus> ManageFeed(Client& client, MasterCalls& master, const Caller& caller,
                              std::string_view path, proto::FeedRequest::Action action,
                              const FeedLimits& limits = {}) {
  proto::FeedRequest request;
  CAIRN_ASSIGN_OR_RETURN(*request.mutable_path(),
                         CanonicalFeedPath(client, caller, path, MissingFeedPath::kRefuse));
  request.set_action(action);
  request.set_max_bytes(limits.max_bytes);
  request.set_max_age_seconds(limits.max_age_seconds);
  if (limits.audit) request.set_audit(*limits.audit);
  CAIRN_ASSIGN_OR_RETURN(const proto::FeedReply reply, SendFeedRequest(master, caller, request));
  if (reply.feeds().empty()) return Status(StatusCode::kMalformed, "the master's reply describes no feed");
  if (limits.audit == true && !reply.feeds(0).record().audit())
    return Status(StatusCode::kNotSupported,
                  "the feed is on, but this master cannot record who makes changes: upgrade it");
  return FeedStatusOf(reply.feeds(0));
}

Actor ActorOfFeed(const proto::FeedActor& actor) {
  return {actor.identity(), actor.address(), actor.client(),
          actor.has_uid() ? std::optional(actor.uid()) : std::nullopt};
}

Change ChangeOfFeed(const proto::FeedChange& change) {
  return {.kind = static_cast<ChangeKind>(change.kind()),
          .path = change.path(),
          .old_path = change.old_path(),
          .inode = InodeId(change.inode()),
          .type = FromProto(change.type()),
          .size = change.size(),
          .mode = change.mode(),
          .uid = change.uid(),
          .gid = change.gid(),
          .time = FromProto(change.time()),
          .rescan = change.rescan(),
          .cursor = change.cursor(),
          .actor = change.has_actor() ? std::optional(ActorOfFeed(change.actor())) : std::nullopt};
}

class FeedWatcher final : public Watcher {
 public:
  FeedWatcher(MasterCalls& master, Caller caller, std::string path, bool as_recorded)
      : master_(master), caller_(std::move(caller)), path_(std::move(path)), as_recorded_(as_recorded) {}

  Status Start(std::string_view since) {
    cursor_ = since;
    CAIRN_RETURN_IF_ERROR(Fetch(0));
    return since.empty() ? Status::Ok() : Flush(Writers::kAll);
  }

  Result<std::optional<Change>> Next(int64_t timeout_ms) override {
    const auto began = std::chrono::steady_clock::now();
    for (bool fetched = false; Drained(); fetched = true) {
      const int64_t waited_ms = (std::chrono::steady_clock::now() - began) / std::chrono::milliseconds(1);
      const int64_t left_ms = timeout_ms < 0 ? kFeedPollMs : timeout_ms - waited_ms;
      if (fetched && (timeout_ms == 0 ? !page_.more() : left_ms <= 0)) return std::optional<Change>();
      if (ThreadInterrupted()) return Status(StatusCode::kInterrupted, "interrupted");
      // Nobody else may ever ask for the files that a dead client wrote last.
      if (page_.silent_sessions() && std::chrono::steady_clock::now() >= next_flush_)
        CAIRN_RETURN_IF_ERROR(Flush(Writers::kSilent));
      CAIRN_RETURN_IF_ERROR(Fetch(std::clamp<int64_t>(left_ms, 0, kFeedPollMs)));
    }
    Change change = ChangeOfFeed(page_.changes(delivered_++));
    cursor_ = Drained() ? page_.cursor() : change.cursor;
    return std::optional(std::move(change));
  }

  std::string cursor() const override { return cursor_; }
  bool caught_up() const override { return cursor_ >= newest_at_start_; }

 private:
  enum class Writers : uint8_t { kAll, kSilent };

  bool Drained() const { return delivered_ == page_.changes_size(); }

  proto::FeedRequest NewRequest(proto::FeedRequest::Action action) const {
    proto::FeedRequest request;
    request.set_action(action);
    request.set_path(path_);
    request.set_since(cursor_);
    request.set_as_recorded(as_recorded_);
    return request;
  }

  Status Fetch(int64_t wait_ms) {
    proto::FeedRequest request = NewRequest(proto::FeedRequest::READ);
    request.set_wait_ms(static_cast<uint32_t>(wait_ms));
    CAIRN_ASSIGN_OR_RETURN(page_, SendFeedRequest(master_, caller_, request));
    delivered_ = 0;
    cursor_ = Drained() ? page_.cursor() : page_.start_cursor();
    return Status::Ok();
  }

  Status Flush(Writers writers) {
    proto::FeedRequest request = NewRequest(proto::FeedRequest::FLUSH);
    request.set_silent_only(writers == Writers::kSilent);
    for (bool more = true; more;) {
      CAIRN_ASSIGN_OR_RETURN(const proto::FeedReply reply, SendFeedRequest(master_, caller_, request));
      request.set_after_inode(reply.after_inode());
      more = reply.more();
      if (writers == Writers::kAll) newest_at_start_ = reply.newest_cursor();
    }
    next_flush_ = std::chrono::steady_clock::now() + kSilentWritersInterval;
    return Status::Ok();
  }

  MasterCalls& master_;
  const Caller caller_;
  const std::string path_;
  const bool as_recorded_;
  std::string cursor_;
  std::string newest_at_start_;
  proto::FeedReply page_;
  int delivered_ = 0;  // of the page's changes
  std::chrono::steady_clock::time_point next_flush_;
};

}  // namespace

Result<std::unique_ptr<Watcher>> FeedClient::Begin(const Caller& caller, std::string_view path,
                                                   std::string_view since, Purpose purpose) {
  // What follows a cursor may be the removal of the path.
  const MissingFeedPath missing = since.empty() ? MissingFeedPath::kRefuse : MissingFeedPath::kAccept;
  CAIRN_ASSIGN_OR_RETURN(std::string canonical,
                         CanonicalFeedPath(client_, caller, path, missing, purpose == Purpose::kWatch));
  const std::string top = canonical.substr(0, canonical.find('/', 1));
  auto watcher =
      std::make_unique<FeedWatcher>(master_, caller, std::move(canonical), purpose == Purpose::kSearch);
  const Status started = watcher->Start(since.substr(0, kMaxCursorBytes + 1));  // enough to be refused
  if (started.ok()) return std::unique_ptr<Watcher>(std::move(watcher));
  // The master takes a mistyped or hidden volume for a name in the root volume, and its refusal would
  // mislead.
  if (started.code() == StatusCode::kCursorExpired || started.code() == StatusCode::kFailedPrecondition)
    CAIRN_RETURN_IF_ERROR(ResolvePath(client_, caller, top, /*follow_last=*/true).status());
  return started;
}

Result<FeedStatus> FeedClient::Enable(const Caller& caller, std::string_view volume,
                                      const FeedLimits& limits) {
  return ManageFeed(client_, master_, caller, volume, proto::FeedRequest::ENABLE, limits);
}

Status FeedClient::Disable(const Caller& caller, std::string_view volume) {
  return ManageFeed(client_, master_, caller, volume, proto::FeedRequest::DISABLE).status();
}

Result<FeedStatus> FeedClient::Describe(const Caller& caller, std::string_view path) {
  return ManageFeed(client_, master_, caller, path, proto::FeedRequest::DESCRIBE);
}

Result<std::vector<FeedStatus>> FeedClient::List(const Caller& caller) {
  proto::FeedRequest request;
  request.set_action(proto::FeedRequest::LIST);
  CAIRN_ASSIGN_OR_RETURN(const proto::FeedReply reply, SendFeedRequest(master_, caller, request));
  std::vector<FeedStatus> feeds;
  for (const proto::FeedInfo& info : reply.feeds()) feeds.push_back(FeedStatusOf(info));
  std::ranges::sort(feeds, {}, &FeedStatus::volume);
  return feeds;
}

}  // namespace cairn::client
