#include "master/requests/large_commits.h"

#include <algorithm>
#include <deque>

#include "master/log/commit_pipeline.h"
#include "master/requests/size_changes.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/sessions/lease_broker.h"
#include "master/sessions/session_registry.h"
#include "master/state/chunk_queries.h"

namespace cairn::master {
namespace {

constexpr size_t kMaxBacklogBytes = 256 << 20;
constexpr size_t kBacklogEntryBytes = 1024;

// The commit to shorten next; null if the message is small enough. Each file's first chunk is not counted,
// since slices would only add work for small files.
proto::InodeCommit* CommitToSlice(proto::ClientMessage& message, int slice) {
  proto::InodeCommit* largest = nullptr;
  int most = 0;
  int64_t total = 0;
  const auto count = [&](proto::InodeCommit& commit) {
    const int chunks = std::max({commit.seals_size(), commit.durable_size(), 1}) - 1;
    total += chunks;
    if (chunks > most) largest = &commit;
    most = std::max(most, chunks);
  };
  if (message.recall_reply().done() && message.recall_reply().has_commit())
    count(*message.mutable_recall_reply()->mutable_commit());
  if (message.request().has_write_back()) {
    for (proto::InodeCommit& commit : *message.mutable_request()->mutable_write_back()->mutable_commits())
      count(commit);
  }
  return total > slice ? largest : nullptr;
}

proto::InodeCommit FirstSliceOf(const proto::InodeCommit& commit, int slice) {
  proto::InodeCommit part;
  part.set_inode(commit.inode());
  part.set_lease(commit.lease());
  part.set_keep(proto::LEASE_WRITE);
  part.set_times_follow(commit.times_follow() || commit.has_mtime());
  if (commit.has_size() || commit.has_mtime()) part.set_size(0);  // growth then leaves the mtime alone
  *part.mutable_spanning_appends() = commit.spanning_appends();
  if (commit.has_overwritten()) *part.mutable_overwritten() = commit.overwritten();
  if (commit.has_preallocated_bytes()) part.set_preallocated_bytes(commit.preallocated_bytes());
  part.mutable_seals()->Add(commit.seals().begin(),
                            commit.seals().begin() + std::min(slice, commit.seals_size()));
  part.mutable_durable()->Add(
      commit.durable().begin(),
      commit.durable().begin() + std::min(slice - part.seals_size(), commit.durable_size()));
  return part;
}

}  // namespace

class LargeCommits::Backlog final : public Operation {
 public:
  Backlog(LargeCommits& owner, std::shared_ptr<SessionChannel> channel)
      : owner_(owner), deps_(owner.deps_), channel_(std::move(channel)) {}

  void Add(proto::ClientMessage& message) {
    const size_t bytes = message.ByteSizeLong() + kBacklogEntryBytes;
    overflowed_ |= bytes_ + bytes > kMaxBacklogBytes;
    if (overflowed_)
      return channel_->Close(
          {StatusCode::kResourceExhausted, "too many messages wait behind a large write-back"});
    bytes_ += bytes;
    messages_.emplace_back(std::move(message), bytes);
  }

  const SessionChannel* channel() const { return channel_.get(); }
  bool Deferrable() const override { return true; }

  Progress Step() override {
    Session* sender = deps_.sessions.FindByChannel(channel_.get());
    if (sender == nullptr || (messages_.empty() && !overflowed_)) {
      owner_.backlogs_.erase(channel_.get());
      return Progress::kFinished;
    }
    if (messages_.empty()) return Pause();
    auto& [message, bytes] = messages_.front();
    proto::InodeCommit* commit = CommitToSlice(message, static_cast<int>(deps_.options.slice_chunks));
    if (commit != nullptr && !IsRepeat(*sender, message)) {
      // As a whole commit would, it waits for a truncation that was sent before it.
      if (deps_.size_changes.Pending(sender->id, InodeId(commit->inode())) ||
          deps_.pipeline.committed_index() < previous_index_)
        return Pause();
      if (RecordSlice(sender->id, commit)) {
        deps_.scheduler.Defer(id);
        return Progress::kWaiting;
      }
    }
    owner_.serve_(*sender, message);
    bytes_ -= bytes;
    messages_.pop_front();
    // A younger operation takes over, so that the request just served has its first step before the next
    // message.
    LargeCommits& owner = owner_;
    owner.Start(std::make_unique<Backlog>(std::move(*this)));
    return Progress::kFinished;
  }

 private:
  Progress Pause() {
    deps_.scheduler.WakeAt(deps_.time.now() + kNanosPerMilli, id);
    return Progress::kWaiting;
  }

  // Its chunks may have been opened again since.
  bool IsRepeat(const Session& sender, const proto::ClientMessage& message) const {
    const uint64_t number = message.request().number();
    return message.has_request() && (sender.in_flight.contains(number) || sender.refused.contains(number) ||
                                     StoredReply(deps_.pipeline.reader(), sender.id, number));
  }

  // False if it is refused. The commit is then refused at the same seal, and its sender told.
  bool RecordSlice(SessionId sender, proto::InodeCommit* commit) {
    proto::LogCommand command;
    command.set_session(sender.value());
    const proto::InodeCommit& part = *command.mutable_write_back()->add_commits() =
        FirstSliceOf(*commit, static_cast<int>(deps_.options.slice_chunks));
    if (!deps_.pipeline.ApplyIf(command, [](const ApplyResult& outcome) { return outcome.ok(); }))
      return false;
    previous_index_ = std::exchange(last_index_, deps_.pipeline.log_index());
    commit->mutable_seals()->DeleteSubrange(0, part.seals_size());
    commit->mutable_durable()->DeleteSubrange(0, part.durable_size());
    deps_.broker.KeepWaiting(sender);
    deps_.broker.OnFlushAdvancing(sender);
    return true;
  }

  LargeCommits& owner_;
  const Deps& deps_;
  const std::shared_ptr<SessionChannel> channel_;
  std::deque<std::pair<proto::ClientMessage, size_t>> messages_;
  size_t bytes_ = 0;
  bool overflowed_ = false;  // a message was dropped, so no later one may be served
  // Of the last two slices: a log that is full or slow must not make the batch grow.
  uint64_t last_index_ = 0;
  uint64_t previous_index_ = 0;
};

void LargeCommits::Start(std::unique_ptr<Backlog> backlog) {
  backlogs_[backlog->channel()] = backlog.get();
  deps_.scheduler.StartOperation(std::move(backlog));
}

bool LargeCommits::Take(const std::shared_ptr<SessionChannel>& channel, proto::ClientMessage& message) {
  if (message.has_renew()) return false;
  if (!backlogs_.contains(channel.get())) {
    if (CommitToSlice(message, static_cast<int>(deps_.options.slice_chunks)) == nullptr) return false;
    Start(std::make_unique<Backlog>(*this, channel));
  }
  backlogs_.at(channel.get())->Add(message);
  return true;
}

}  // namespace cairn::master
