#include "client/locks/lock_client.h"

#include <algorithm>
#include <condition_variable>
#include <utility>

#include "client/interrupt.h"
#include "client/locks/lock_values.h"
#include "client/session/convert.h"
#include "common/log.h"

namespace cairn::client {
namespace {

using locks::Lock;
using locks::LockOutcome;
using locks::LockSpace;
using locks::LockType;
using std::chrono::milliseconds;
using std::chrono::steady_clock;

constexpr size_t kMaxDelegated = 4'096;
// From a close to the kernel's report that it was the last one, on a busy machine.
constexpr auto kLongestClose = milliseconds(100);
constexpr auto kLockPoll = milliseconds(50);

Lock ToLock(InodeId inode, const LockRequest& request) {
  return {.inode = inode,
          .space = request.flock ? LockSpace::kFlock : LockSpace::kRecord,
          .owner = {kSelf, request.owner},
          .type = request.kind == LockKind::kExclusive ? LockType::kExclusive
                  : request.kind == LockKind::kShared  ? LockType::kShared
                                                       : LockType::kUnlock,
          .start = request.start,
          .end = request.end,
          .pid = request.pid,
          .open_description = request.open_description};
}

bool SameOwnerAndFile(const Lock& a, const Lock& b) { return a.inode == b.inode && a.space == b.space && a.owner == b.owner; }

Status WouldBlock() {
  return {StatusCode::kWouldBlock, "the range is locked by another process of this mount"};
}

}  // namespace

void LockClient::Finish(Finished finished) {
  for (auto& [done, status] : finished) done(status);
}

void LockClient::Finish(Ops::iterator op, const Status& status, Finished* finished) {
  const uint64_t ticket = op->first;
  Op ended = std::move(op->second);
  ops_.erase(op);
  const bool failed = !status.ok() && !stopped_;
  const bool lost = failed && ended.takes_back;
  if (lost) {
    LoseExclusive(ended.lock);
  } else if (failed && ended.claimed_less) {
    TakeBack(ticket, &ended, status, finished);
  }
  if (ended.done) finished->emplace_back(std::move(ended.done), lost ? LostHandle() : status);
  DropIfIdle(ended.lock.inode);
}

void LockClient::DropIfIdle(InodeId inode) {
  const auto it = files_.find(inode);
  if (it != files_.end() && it->second.asking == 0 && it->second.handles_of.empty()) files_.erase(it);
}

uint64_t LockClient::Begin(InodeId inode, const LockRequest& request, LockDone done) {
  std::lock_guard lock(mu_);
  const uint64_t ticket = next_ticket_++;
  ops_.emplace(ticket, Op{.lock = ToLock(inode, request),
                          .wait = request.wait,
                          .handle = request.handle,
                          .done = std::move(done)});
  return ticket;
}

void LockClient::Run(uint64_t ticket) {
  Finished finished;
  {
    std::lock_guard lock(mu_);
    const auto op = ops_.find(ticket);
    if (op == ops_.end()) return;
    const Lock& asked = op->second.lock;
    const auto handle = static_cast<uint64_t>(op->second.handle);
    if (stopped_) {
      Finish(op, stop_status_, &finished);
    } else if (op->second.cancel) {
      Finish(op, {StatusCode::kInterrupted, "interrupted"}, &finished);
    } else if (asked.type != LockType::kUnlock && lost_handles_.contains(handle)) {
      Finish(op, LostHandle(), &finished);
    } else {
      if (asked.type != LockType::kUnlock && handle != 0) {
        // Flock belongs to the handle alone, but is remembered as well: a lost one costs the handle.
        files_[asked.inode].handles_of[asked.owner.owner].insert(handle);
      }
      if (asked.type != LockType::kUnlock && FollowsAbandoned(asked)) {
        op->second.state = State::kDeferred;
        op->second.since = steady_clock::now();
        deferred_.insert(ticket);
      } else if (!DecideHere(op, &finished)) {
        Ask(op, false);
      }
    }
  }
  Finish(std::move(finished));
}

bool LockClient::FollowsAbandoned(const Lock& lock) const {
  return std::ranges::any_of(ops_, [&lock](const auto& entry) {
    const Op& op = entry.second;
    return !op.done && (op.state == State::kAsking || op.state == State::kWaiting) && op.lock.type != LockType::kUnlock &&
           SameOwnerAndFile(op.lock, lock);
  });
}

void LockClient::RunDeferred(Finished* finished) {
  for (const uint64_t ticket : std::exchange(deferred_, {})) {
    const auto op = ops_.find(ticket);
    if (FollowsAbandoned(op->second.lock)) {
      deferred_.insert(ticket);
    } else if (!op->second.done || lost_handles_.contains(static_cast<uint64_t>(op->second.handle))) {
      Finish(op, LostHandle(), finished);
    } else if (!DecideHere(op, finished)) {
      Ask(op, true);
    }
  }
}

bool LockClient::DecideHere(Ops::iterator op, Finished* finished) {
  const Lock asked = op->second.lock;
  const auto delegated = delegated_.find(asked.inode);
  if (delegated == delegated_.end()) {
    if (asked.type != LockType::kUnlock || MayHold(asked.inode, asked.space, asked.owner.owner)) return false;
    Finish(op, Status::Ok(), finished);  // there is nothing to give back
    return true;
  }
  if (asked.type != LockType::kUnlock && !session_->LeasesValid()) {
    GiveBack(asked.inode, false);  // cut off for so long that the master may have given them to others
    return false;
  }
  delegated->second = ++uses_;
  std::vector<locks::LockDecision> nobody;  // no waits are kept here
  if (claimed_ && asked.type == LockType::kUnlock && table_.HoldsOverlapping(asked)) {
    Lock released = asked;
    released.type = LockType::kShared;
    released_while_away_.Assign(released);
  }
  const LockOutcome outcome = table_.Set(asked, &nobody);
  if (outcome == LockOutcome::kConflict && op->second.wait) {
    GiveBack(asked.inode, false);
    return false;
  }
  decided_here_.fetch_add(1, std::memory_order_relaxed);
  if (outcome == LockOutcome::kGranted) {
    Finish(op, Status::Ok(), finished);
  } else if (outcome == LockOutcome::kConflict) {
    if (!HoldBack(op)) Finish(op, WouldBlock(), finished);
  } else {
    Finish(op, {StatusCode::kNoLocks, "this mount holds too many locks"}, finished);
  }
  return true;
}

bool LockClient::HoldBack(Ops::iterator op) {
  if (op->second.refused_before || closing_.empty()) return false;
  const auto holder = table_.Conflict(op->second.lock);
  const auto file = files_.find(op->second.lock.inode);
  if (!holder || file == files_.end()) return false;
  const auto handles = file->second.handles_of.find(holder->owner.owner);
  if (handles == file->second.handles_of.end()) return false;
  const SteadyTime since = steady_clock::now() - milliseconds(hold_back_ms_);
  const bool ending = std::any_of(handles->second.begin(), handles->second.end(), [&](uint64_t handle) {
    const auto closing = closing_.find({op->second.lock.inode, handle});
    return closing != closing_.end() && closing->second >= since;
  });
  if (!ending) return false;
  op->second.state = State::kHeldBack;
  op->second.refused_before = true;
  ++held_back_;
  run_later_(hold_back_ms_, [this, ticket = op->first] {
    Finished finished;
    {
      std::lock_guard lock(mu_);
      const auto again = ops_.find(ticket);
      if (again != ops_.end() && again->second.state == State::kHeldBack) TryAgain(again, false, &finished);
    }
    Finish(std::move(finished));
  });
  return true;
}

void LockClient::TryAgain(Ops::iterator op, bool reader, Finished* finished) {
  --held_back_;
  op->second.state = State::kNew;
  if (stopped_ || !op->second.done) {
    Finish(op, stopped_ ? stop_status_ : Status(StatusCode::kInterrupted, "interrupted"), finished);
  } else if (!DecideHere(op, finished)) {
    Ask(op, reader);
  }
}

bool LockClient::MayHold(InodeId inode, LockSpace space, uint64_t owner) const {
  if (table_.Holds(inode, space, {kSelf, owner})) return true;
  const auto file = files_.find(inode);
  return file != files_.end() && file->second.asking > 0;
}

void LockClient::Ask(Ops::iterator op, bool reader) {
  proto::Request request;
  proto::LockOp* out = request.mutable_lock();
  Fill(op->second.lock, out->mutable_lock());
  out->set_wait(op->second.wait);
  out->set_ticket(op->first);
  op->second.state = State::kAsking;
  op->second.since = steady_clock::now();
  ++files_[op->second.lock.inode].asking;
  session_->Post(std::move(request), reader);
}

void LockClient::SendCancel(uint64_t ticket, Op& op, bool reader) {
  if (std::exchange(op.cancel_sent, true)) return;
  proto::Request request;
  request.mutable_cancel_lock()->set_ticket(ticket);
  session_->Post(std::move(request), reader);
}

bool LockClient::Cancel(uint64_t ticket, Cancelling how) {
  Finished finished;
  {
    std::lock_guard lock(mu_);
    const auto it = ops_.find(ticket);
    if (it == ops_.end() || (!it->second.done && it->second.state != State::kNew)) return false;
    Op& op = it->second;
    op.cancel |= op.wait || how == Cancelling::kGiveUp;
    // Also from a thread that must not block: the keeper sends it.
    if (op.state == State::kWaiting) SendCancel(ticket, op, true);
    if (how == Cancelling::kGiveUp && op.state != State::kNew) {
      finished.emplace_back(std::exchange(op.done, nullptr), Status(StatusCode::kInterrupted, "interrupted"));
    }
  }
  const bool pending = finished.empty();
  Finish(std::move(finished));
  return pending;
}

void LockClient::Granted(Ops::iterator op, Finished* finished) {
  const Lock lock = op->second.lock;
  // Again: its owner may have closed another descriptor while it waited, and nobody would know to release it.
  if (op->second.done && lock.type != LockType::kUnlock && op->second.handle != Handle::kNone)
    files_[lock.inode].handles_of[lock.owner.owner].insert(static_cast<uint64_t>(op->second.handle));
  if (op->second.done || lock.type == LockType::kUnlock) {
    table_.Assign(lock);
    Finish(op, Status::Ok(), finished);
    return;
  }
  // Nobody waits for it any more. What the owner had there before cannot be told apart from it: then the lock
  // stays until the owner closes the file. (A flock upgrade had given up the old one.) Nor may an unlock follow
  // a request that another thread of the owner has sent.
  const bool had_some = lock.space == LockSpace::kRecord ? table_.HoldsOverlapping(lock) : table_.Covers(lock);
  const bool wanted = std::ranges::any_of(ops_, [&lock](const auto& entry) {
    const Op& other = entry.second;
    return other.done && (other.state == State::kAsking || other.state == State::kWaiting) && other.lock.type != LockType::kUnlock &&
           SameOwnerAndFile(other.lock, lock) && other.lock.start <= lock.end && lock.start <= other.lock.end;
  });
  table_.Assign(lock);
  Finish(op, Status::Ok(), finished);
  if (had_some || wanted) return;
  const uint64_t ticket = next_ticket_++;
  Lock unlock = lock;
  unlock.type = LockType::kUnlock;
  Ask(ops_.emplace(ticket, Op{.lock = unlock}).first, true);
}

void LockClient::OnReply(const proto::Request& request, const proto::Reply& reply) {
  Finished finished;
  {
    std::lock_guard lock(mu_);
    const Status status = FromProto(reply.status());
    if (request.has_cancel_lock()) {
      const auto op = ops_.find(request.cancel_lock().ticket());
      if (status.ok() && op != ops_.end() && op->second.state == State::kWaiting) {
        Finish(op, {StatusCode::kInterrupted, "interrupted"}, &finished);
      }
    } else if (request.has_return_locks()) {
      const auto returned = returning_unused_.find(InodeId(request.return_locks().inode()));
      if (request.return_locks().unused() && returned != returning_unused_.end() && --returned->second == 0) returning_unused_.erase(returned);
    } else if (request.has_lock()) {
      const auto op = ops_.find(request.lock().ticket());
      if (op != ops_.end() && op->second.state == State::kAsking) {
        const InodeId inode = op->second.lock.inode;
        --files_[inode].asking;
        if (!status.ok()) {
          if (status.code() == StatusCode::kWouldBlock && op->second.lock.space == LockSpace::kFlock) {
            Lock gone = op->second.lock;  // the conversion gave it up
            gone.type = LockType::kUnlock;
            table_.Assign(gone);
          }
          const bool refused = status.code() == StatusCode::kWouldBlock && op->second.done;
          if (!refused || !HoldBack(op)) Finish(op, status, &finished);
        } else if (reply.lock().queued()) {
          op->second.state = State::kWaiting;
          op->second.cancel_sent = false;
          if (op->second.lock.space == LockSpace::kFlock) {
            Lock gone = op->second.lock;
            gone.type = LockType::kUnlock;
            table_.Assign(gone);
          }
          if (op->second.cancel) SendCancel(op->first, op->second, true);
        } else {
          Granted(op, &finished);
          if (reply.lock().delegated()) TakeDelegation(inode);
        }
      }
    }
    RunDeferred(&finished);
  }
  Finish(std::move(finished));
}

void LockClient::TakeDelegation(InodeId inode) {
  if (returning_unused_.contains(inode)) return;  // that ends this one too
  const auto file = files_.find(inode);
  bool busy = file != files_.end() && file->second.asking > 0;
  for (auto it = ops_.begin(); !busy && it != ops_.end(); ++it) {
    busy = it->second.lock.inode == inode && it->second.state == State::kWaiting;
  }
  if (busy) {
    // What the master answers to those requests would come after decisions that were made here.
    return ReturnUnused(inode);
  }
  delegated_[inode] = ++uses_;
  if (delegated_.size() <= kMaxDelegated) return;
  std::vector<std::pair<uint64_t, InodeId>> oldest;
  for (const auto& [other, used] : delegated_) oldest.emplace_back(used, other);
  const auto middle = oldest.begin() + static_cast<ptrdiff_t>(oldest.size() / 8);
  std::nth_element(oldest.begin(), middle, oldest.end());
  for (auto it = oldest.begin(); it != middle; ++it) GiveBack(it->second, true);
}

void LockClient::GiveBack(InodeId inode, bool reader) {
  if (delegated_.erase(inode) == 0) return;
  proto::Request request;
  proto::ReturnLocksOp* op = request.mutable_return_locks();
  op->set_inode(inode.value());
  for (const Lock& held : table_.HeldOn(inode)) Fill(held, op->add_locks());
  session_->Post(std::move(request), reader);
}

void LockClient::OnReturn(InodeId inode) {
  std::lock_guard lock(mu_);
  if (delegated_.contains(inode)) return GiveBack(inode, true);
  // The master waits for a word. It is about to refuse somebody, or the answer that made this client the one to decide was lost.
  if (!IsClosing(inode)) return ReturnUnused(inode);
  if (unanswered_.try_emplace(inode, Unanswered{steady_clock::now()}).first->second.count++ != 0) return;
  run_later_(kLongestClose.count() + 1, [this, inode] {
    std::lock_guard later(mu_);
    AnswerHeldBack(inode);
  });
}

bool LockClient::IsClosing(InodeId inode) const {
  const SteadyTime since = steady_clock::now() - kLongestClose;
  return std::any_of(closing_.lower_bound({inode, 0}), closing_.upper_bound({inode, UINT64_MAX}),
                     [&](const auto& closing) { return closing.second >= since; });
}

void LockClient::AnswerHeldBack(InodeId inode) {
  const auto waiting = unanswered_.find(inode);
  if (waiting == unanswered_.end() || (IsClosing(inode) && steady_clock::now() < waiting->second.since + kLongestClose)) return;
  for (int left = waiting->second.count; left > 0 && !stopped_; --left) delegated_.contains(inode) ? GiveBack(inode, true) : ReturnUnused(inode);
  unanswered_.erase(waiting);
}

void LockClient::ReturnUnused(InodeId inode) {
  ++returning_unused_[inode];
  proto::Request request;
  request.mutable_return_locks()->set_inode(inode.value());
  request.mutable_return_locks()->set_unused(true);
  session_->Post(std::move(request), true);
}

void LockClient::OnDecided(const proto::LockDecided& decided) {
  Finished finished;
  {
    std::lock_guard lock(mu_);
    const auto op = ops_.find(decided.ticket());
    if (op == ops_.end() || op->second.state != State::kWaiting) return;
    const Status status = FromProto(decided.status());
    if (status.ok()) {
      Granted(op, &finished);
    } else {
      Finish(op, status, &finished);
    }
    RunDeferred(&finished);
  }
  Finish(std::move(finished));
}

Result<std::optional<LockHolder>> LockClient::Test(InodeId inode, const LockRequest& request) {
  const Lock asked = ToLock(inode, request);
  const auto found = [](const Lock& holder) {
    return LockHolder{.kind = holder.type == LockType::kExclusive ? LockKind::kExclusive : LockKind::kShared,
                      .start = holder.start,
                      .end = holder.end,
                      .pid = holder.pid};
  };
  {
    std::lock_guard lock(mu_);
    if (delegated_.contains(inode) && session_->LeasesValid()) {
      decided_here_.fetch_add(1, std::memory_order_relaxed);
      const auto holder = table_.Conflict(asked);
      return holder ? std::optional(found(*holder)) : std::nullopt;
    }
  }
  proto::Request message;
  Fill(asked, message.mutable_test_lock()->mutable_lock());
  CAIRN_ASSIGN_OR_RETURN(const proto::Reply reply, session_->Call(std::move(message)));
  if (!reply.lock().has_holder()) return std::optional<LockHolder>();
  return std::optional(found(FromProto(reply.lock().holder())));
}

Status LockClient::Closed(InodeId inode, Handle handle, uint64_t owner) {
  struct Waiting {
    std::mutex mu;
    std::condition_variable changed;
    bool done = false;
    Status status;
  };
  auto waiting = std::make_shared<Waiting>();
  {
    std::lock_guard lock(mu_);
    const auto file = files_.find(inode);
    if (file == files_.end()) return Status::Ok();
    const bool had = file->second.handles_of.erase(owner) != 0;
    for (const auto& [other, handles] : file->second.handles_of) {
      if (handles.contains(static_cast<uint64_t>(handle)))
        closing_[{inode, static_cast<uint64_t>(handle)}] = steady_clock::now();
    }
    if (!had) return Status::Ok();
    if (!MayHold(inode, LockSpace::kRecord, owner)) {
      DropIfIdle(inode);
      return Status::Ok();
    }
  }
  const LockRequest all{.kind = LockKind::kUnlock, .owner = owner};
  const uint64_t ticket = Begin(inode, all, [waiting](const Status& status) {
    std::lock_guard lock(waiting->mu);
    waiting->done = true;
    waiting->status = status;
    waiting->changed.notify_all();
  });
  Run(ticket);
  std::unique_lock lock(waiting->mu);
  while (!waiting->done) {
    AboutToWait();
    waiting->changed.wait_for(lock, kLockPoll);
    if (waiting->done || !ThreadInterrupted()) continue;
    lock.unlock();
    Cancel(ticket, Cancelling::kGiveUp);  // it is given back all the same, when the master can be told
    lock.lock();
  }
  return waiting->status;
}

void LockClient::Released(InodeId inode, Handle handle, uint64_t flock_owner) {
  const auto number = static_cast<uint64_t>(handle);
  std::vector<std::pair<LockSpace, uint64_t>> gone;
  {
    std::lock_guard lock(mu_);
    lost_handles_.erase(number);
    const auto file = files_.find(inode);
    if (file != files_.end()) {
      auto& handles_of = file->second.handles_of;
      for (auto it = handles_of.begin(); it != handles_of.end();) {
        const auto entry = it++;
        if (entry->second.erase(number) == 0) continue;
        for (const LockSpace space : {LockSpace::kRecord, LockSpace::kFlock}) {
          if (MayHold(inode, space, entry->first)) gone.emplace_back(space, entry->first);
        }
        if (entry->second.empty()) handles_of.erase(entry);
      }
      DropIfIdle(inode);
    }
    if (flock_owner != 0 && MayHold(inode, LockSpace::kFlock, flock_owner)) {
      gone.emplace_back(LockSpace::kFlock, flock_owner);
    }
  }
  std::sort(gone.begin(), gone.end());
  gone.erase(std::unique(gone.begin(), gone.end()), gone.end());
  for (const auto& [space, owner] : gone) {
    const LockRequest all{.flock = space == LockSpace::kFlock, .kind = LockKind::kUnlock, .owner = owner};
    Run(Begin(inode, all, [](const Status&) {}));
  }
  Finished finished;
  {
    std::lock_guard lock(mu_);
    closing_.erase({inode, number});  // only now, so that no answer overtakes the unlocks
    AnswerHeldBack(inode);
    if (gone.empty()) return;
    // Those who were refused because of it are first in line.
    std::vector<uint64_t> again;
    for (const auto& [ticket, op] : ops_) {
      if (held_back_ == 0) break;
      if (op.state == State::kHeldBack && op.lock.inode == inode) again.push_back(ticket);
    }
    std::sort(again.begin(), again.end());
    for (const uint64_t ticket : again) TryAgain(ops_.find(ticket), false, &finished);
  }
  Finish(std::move(finished));
}

void LockClient::Expire() {
  const std::string outage = session_->OutageSuffix();
  Finished finished;
  {
    std::lock_guard lock(mu_);
    const SteadyTime before = steady_clock::now() - milliseconds(request_timeout_ms_);
    for (auto& [ticket, op] : ops_) {
      if ((op.state != State::kAsking && op.state != State::kDeferred) || !op.done || op.since > before) continue;
      op.cancel = true;
      // Its caller goes on as the only holder, and the master may let readers in at any moment.
      if (op.MayHaveDowngraded()) LoseExclusive(op.lock);
      finished.emplace_back(std::exchange(op.done, nullptr),
                            Status(StatusCode::kTimeout, "the master did not answer a lock request within " +
                                                             std::to_string(request_timeout_ms_) + " ms" + outage));
    }
  }
  Finish(std::move(finished));
}

void LockClient::Shutdown(const Status& status) {
  Finished finished;
  {
    std::lock_guard lock(mu_);
    stopped_ = true;
    stop_status_ = status;
    for (auto& [ticket, op] : ops_) {
      if (op.done && op.state != State::kNew) finished.emplace_back(std::exchange(op.done, nullptr), status);
    }
  }
  Finish(std::move(finished));
}

bool LockClient::MayHoldAny() const {
  const std::unique_lock lock(mu_, std::try_to_lock);
  return !lock.owns_lock() || (!stopped_ && table_.held() != 0);
}

void LockClient::Count(uint64_t* held, uint64_t* waiting) const {
  std::lock_guard lock(mu_);
  *held = table_.held();
  *waiting = static_cast<uint64_t>(std::count_if(
      ops_.begin(), ops_.end(), [](const auto& op) { return op.second.state == State::kWaiting; }));
}

}  // namespace cairn::client
