#include "client/behind/directory_leases.h"

#include <algorithm>
#include <vector>

#include "common/features.h"

namespace cairn::client {
namespace {

// A lease costs two commits, which a lone change does not earn back.
constexpr int kChangesBeforeAsking = 3;
constexpr int64_t kIdleDirectoryNanos = kNanosPerSecond;
constexpr int64_t kWithheldNanos = 10 * kNanosPerSecond;
constexpr size_t kMostWishes = 65'536;
constexpr uint32_t kMostInodesAsked = 1 << 18;
// Beyond the write timeout, since a queued unlink may wait that long for a third client that is silent.
constexpr int64_t kRecallMarginNanos = 2 * kNanosPerSecond;
constexpr int64_t kStalledAttachNanos = 500 * kNanosPerMilli;

}  // namespace

const DirectoryLeases::Held* DirectoryLeases::Use(InodeId directory) {
  const auto found = held_.find(directory);
  if (found == held_.end() || !queue_.sound() || !ports_.session->LeasesValid()) return nullptr;
  const Overlay::Node* node = queue_.overlay().Find(directory);
  if ((node == nullptr || node->made_by == 0) && ports_.cache->Lease(directory).kind != LeaseKind::kWrite) {
    held_.erase(found);
    return nullptr;
  }
  used_ns_ = found->second.used_ns = ports_.clock->NowNanos();
  return &found->second;
}

DirectoryLeases::Wish& DirectoryLeases::WishOf(InodeId directory) {
  if (Wish* known = wishes_.Peek(directory)) return *known;
  if (wishes_.size() >= kMostWishes) wishes_.PopOldest();
  return wishes_.Put(directory);
}

void DirectoryLeases::Withhold(InodeId directory) {
  WishOf(directory) = {.withheld_until_ns = ports_.clock->NowNanos() + kWithheldNanos};
}

bool DirectoryLeases::Want(const Caller& caller, InodeId directory) {
  {
    const MutexLock lock(queue_.mu);
    const int64_t now_ns = ports_.clock->NowNanos();
    // With changes queued under an earlier lease, a new one would let them be replayed.
    if (!master_can_ || now_ns < back_until_ns_ || !queue_.sound() || held_.contains(directory) ||
        queue_.overlay().Find(directory) != nullptr || ports_.session->Away())
      return false;
    Wish& wish = WishOf(directory);
    if (now_ns < wish.withheld_until_ns) return false;
    if (now_ns - std::exchange(wish.last_ns, now_ns) > kIdleDirectoryNanos) wish.changes = 0;
    // While the queue is in use, a synchronous change would have to drain it.
    const bool busy = used_ns_ != 0 && now_ns - used_ns_ < kIdleDirectoryNanos;
    if (++wish.changes < kChangesBeforeAsking && !busy) return false;
  }
  return Ask(caller, directory, 0);
}

bool DirectoryLeases::AskOnly(const Caller& caller, InodeId directory) {
  {
    const MutexLock lock(queue_.mu);
    Withhold(directory);
  }
  return Ask(caller, directory, 0);
}

bool DirectoryLeases::ReserveInodes(const Caller& caller, InodeId directory) {
  uint32_t count = 0;
  {
    const MutexLock lock(queue_.mu);
    if (HasInodes()) return true;
    if (std::exchange(reserving_, true)) return false;
    count = std::exchange(inodes_to_ask_, std::min(4 * inodes_to_ask_, kMostInodesAsked));
  }
  const bool asked = queue_.Drain().ok() && Ask(caller, directory, count);
  const MutexLock lock(queue_.mu);
  reserving_ = false;
  return asked;
}

bool DirectoryLeases::Ask(const Caller& caller, InodeId directory, uint32_t inodes) {
  proto::Request request;
  proto::LeaseOp* op = request.mutable_lease();
  op->set_inode(directory.value());
  op->set_mode(proto::LEASE_WRITE);
  op->set_for_queue(true);
  op->set_reserve_inodes(inodes);
  // By the session's reader, so before any recall of this lease.
  const auto granted = [this, directory](const proto::Reply& reply) {
    const proto::QueueTerms& terms = reply.layout().queue();
    const MutexLock lock(queue_.mu);
    if (terms.end_inode() > end_inode_) {
      next_inode_ = terms.next_inode();
      end_inode_ = terms.end_inode();
    }
    if (queue_.overlay().Find(directory) != nullptr && !held_.contains(directory)) return;
    if (ports_.clock->NowNanos() < WishOf(directory).withheld_until_ns) return;
    held_[directory] = {terms.removals_only(), terms.chunk_bytes(), ports_.clock->NowNanos()};
  };
  {
    const MutexLock lock(queue_.mu);
    asked_.insert(directory);
  }
  const auto reply = ports_.master->CallAs(caller, std::move(request), granted);
  const MutexLock lock(queue_.mu);
  asked_.erase(asked_.find(directory));
  if (reply.code() == StatusCode::kNotSupported) back_until_ns_ = ports_.clock->NowNanos() + kWithheldNanos;
  if (!reply.ok()) Withhold(directory);
  return reply.ok();
}

void DirectoryLeases::Lower(Which which) {
  proto::Request request;
  request.mutable_credentials()->set_groups_known(true);
  const MutexLock lock(queue_.mu);
  const int64_t now_ns = ports_.clock->NowNanos();
  std::vector<std::pair<InodeId, uint64_t>> lowered;
  // By the cache, which also has leases that came too late to be used.
  for (const auto& [directory, number] : ports_.cache->WrittenDirectories()) {
    const auto held = held_.find(directory);
    const bool in_use = held != held_.end() && now_ns - held->second.used_ns < kIdleDirectoryNanos;
    if (queue_.overlay().Find(directory) != nullptr || asked_.contains(directory) ||
        (in_use && which == Which::kIdle))
      continue;
    if (held != held_.end()) held_.erase(held);
    lowered.emplace_back(directory, number);
    proto::InodeCommit* commit = request.mutable_write_back()->add_commits();
    commit->set_inode(directory.value());
    commit->set_lease(number);
    commit->set_keep(proto::LEASE_READ);
  }
  std::erase_if(held_, [&](const auto& each) CAIRN_REQUIRES(queue_.mu) {
    return now_ns - each.second.used_ns >= kIdleDirectoryNanos &&
           queue_.overlay().Find(each.first) == nullptr;
  });
  // Under the lock, so that it is ahead of a new request for one of these leases.
  if (request.has_write_back()) ports_.session->Post(std::move(request), /*elsewhere=*/true);
  // Afterwards, so that no eviction of a read lease overtakes the commit.
  for (const auto& [directory, number] : lowered) ports_.cache->Lower(directory, number);
}

void DirectoryLeases::StandBack() {
  const MutexLock lock(queue_.mu);
  back_until_ns_ = ports_.clock->NowNanos() + kWithheldNanos;
  held_.clear();
}

size_t DirectoryLeases::count() {
  const MutexLock lock(queue_.mu);
  return held_.size();
}

void DirectoryLeases::OnGreeted(const proto::HelloReply& reply) {
  const MutexLock lock(queue_.mu);
  master_can_ = Features::SharedWith(reply.features()).Has(Feature::kWriteBehind);
  grace_until_ns_ = ports_.clock->NowNanos() + reply.grace_left_ms() * kNanosPerMilli;
  if (std::exchange(session_, reply.session()) != reply.session()) next_inode_ = end_inode_ = 0;
}

// A file's recall waits only until its bytes are with the ordinary handle, which it then flushes as usual. It
// must not wait for a queued rename, since the master may have recalled the file for that very rename.
uint64_t DirectoryLeases::AwaitedBy(InodeId inode) {
  const Overlay::Node* node = queue_.overlay().Find(inode);
  if (node == nullptr) return 0;
  if (node->attr.type == FileType::kDirectory) return node->last;
  return node->file && node->file->state != QueuedFile::State::kAttached ? node->made_by : 0;
}

bool DirectoryLeases::OnRecall(const proto::RecallItem& item) {
  const InodeId inode(item.inode());
  const auto view = ports_.cache->Peek(inode);
  const MutexLock lock(queue_.mu);
  // A recall of an earlier read lease that crosses a grant ends the use of that grant too.
  const bool held = held_.erase(inode) != 0;
  if (held || (view && view->attr.type == FileType::kDirectory && !item.for_room())) Withhold(inode);
  const Overlay::Node* node = queue_.overlay().Find(inode);
  const bool being_made = node != nullptr && node->attr.type == FileType::kDirectory && node->made_by != 0;
  // After a discard, the recall may mean an earlier lease, which must end without a commit.
  const bool coming = asked_.contains(inode) && queue_.discarded() == 0;
  const bool granted = wishes_.Peek(inode) != nullptr && ports_.cache->Lease(inode).kind == LeaseKind::kWrite;
  if (being_made || coming || granted) discards_at_recall_.try_emplace(inode, queue_.discarded());
  return AwaitedBy(inode) != 0;
}

bool DirectoryLeases::Unreturned(InodeId directory) {
  const MutexLock lock(queue_.mu);
  return ports_.cache->Lease(directory).kind == LeaseKind::kWrite || discards_at_recall_.contains(directory);
}

bool DirectoryLeases::EndedWhole(InodeId inode) {
  const MutexLock lock(queue_.mu);
  const auto noted = discards_at_recall_.extract(inode);
  return !noted.empty() && noted.mapped() == queue_.discarded() && queue_.sound() && AwaitedBy(inode) == 0;
}

bool DirectoryLeases::AwaitQueued(const proto::RecallItem& item) {
  const InodeId inode(item.inode());
  if (!ports_.rules.Hold(ServiceRule::kRecallAwaitsQueue)) return true;
  const int64_t bound_ns = ports_.session->write_timeout_ms() * kNanosPerMilli + kRecallMarginNanos;
  int64_t since_ns = ports_.clock->NowNanos();
  int64_t reported_ns = since_ns;
  for (uint64_t done = 0;;) {
    const int64_t now_ns = ports_.clock->NowNanos();
    {
      const MutexLock lock(queue_.mu);
      const uint64_t awaited = AwaitedBy(inode);
      if (awaited == 0) return queue_.sound();
      // An earlier file may be waiting for a quota grant, which comes only when this lease is back.
      if (queue_.overlay().Find(inode)->file && now_ns - queue_.advanced_ns() > kStalledAttachNanos)
        return true;
      // While no master takes changes, nobody is served sooner if these are given up.
      const bool paused = ports_.session->Away() || now_ns < grace_until_ns_;
      if (const uint64_t before = std::exchange(done, queue_.Hurry(awaited)); before != done || paused)
        since_ns = now_ns;
      if (now_ns - since_ns > bound_ns || ports_.shutdown->GaveUp()) {
        queue_.Fail(
            {StatusCode::kLeaseLost, "another client needed the directory while the queue was stuck"});
        return false;
      }
    }
    if (now_ns - reported_ns < kNanosPerSecond) continue;
    reported_ns = now_ns;
    proto::RecallReply report;
    report.set_inode(item.inode());
    report.set_number(item.number());
    report.set_advancing(true);
    ports_.session->SendRecallReply(std::move(report));
  }
}

}  // namespace cairn::client
