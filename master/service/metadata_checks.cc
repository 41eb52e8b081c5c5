#include "master/service/metadata_checks.h"

#include <algorithm>
#include <atomic>
#include <cstring>
#include <iterator>
#include <thread>
#include <utility>

#include "common/cpu_limit.h"
#include "common/mutex.h"
#include "master/admin/repair_metadata_op.h"
#include "master/runtime/event_queue.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/timers.h"
#include "master/servers/commander.h"
#include "master/state/fsck.h"
#include "master/state/ops/repair_ahead.h"
#include "master/state/state_machine.h"

namespace cairn::master {
namespace {

constexpr uint32_t kMaxItems = 10'000;
constexpr uint32_t kDefaultItemsPerThread = 1000;
constexpr uint32_t kCountedPerChecked = 32;  // about the same time
constexpr size_t kMaxChecks = 4;
constexpr int64_t kAbandonedNanos = 10 * kNanosPerSecond;
// Nothing that was changed since a check began leaves the disk before its snapshot.
constexpr int64_t kExpiryNanos = 300 * kNanosPerSecond;
constexpr int64_t kExpirePeriodNanos = 60 * kNanosPerSecond;
// Repairs of one answer: they may wait for recalls, and the caller for them.
constexpr size_t kRepairsPerPage = 64;

// The caller takes ranges too, so the page ends even if the system refuses further threads. A helper that starts
// after the page has ended finds no range left, and touches only `page`.
void CheckTogether(WorkerPool& pool, size_t threads, size_t ranges, const std::function<void(size_t)>& check) {
  struct Progress {
    std::atomic<size_t> next{0};
    Mutex mu;
    CondVar ended;
    size_t done CAIRN_GUARDED_BY(mu) = 0;
  };
  const auto page = std::make_shared<Progress>();
  const auto work = [page, ranges, &check] {
    for (size_t i = page->next++; i < ranges; i = page->next++) {
      check(i);
      MutexLock lock(page->mu);
      if (++page->done == ranges) page->ended.NotifyOne();
    }
  };
  for (size_t helper = 1 + pool.queued(); helper < std::min(threads, ranges); ++helper) (void)pool.Submit(work);
  work();
  MutexLock lock(page->mu);
  while (page->done < ranges) page->ended.Wait(page->mu);
}

}  // namespace

// Half of the processors stay free for clients.
MetadataChecks::MetadataChecks(const Deps& deps)
    : deps_(deps),
      threads_(std::clamp(UsableCores() / 2, 2U, 8U)),
      checkers_("fsck-range", WorkerPool::OnDemand{threads_ - 1}) {}

void MetadataChecks::Expire() {
  // Whoever checks a page holds it for long.
  if (const std::unique_lock lock(mu_, std::try_to_lock); lock.owns_lock()) {
    std::erase_if(checks_, [this](const auto& entry) { return deps_.time.now() - entry.second.used_ns > kExpiryNanos; });
    expiring_ = !checks_.empty();
    if (!expiring_) return;
  }
  deps_.timers.At(deps_.time.now() + kExpirePeriodNanos, [this] { Expire(); });
}

Status MetadataChecks::Find(const proto::FsckRequest& request, uint64_t* id, std::string* inner) {
  const bool resumes = request.resume() && request.cursor().size() > sizeof(*id);
  if (request.cursor().empty() || resumes) {
    if (checks_.size() >= kMaxChecks) {
      const auto idlest = std::ranges::min_element(checks_, {}, [](const auto& entry) { return entry.second.used_ns; });
      if (deps_.time.clock().NowNanos() - idlest->second.used_ns < kAbandonedNanos)
        return {StatusCode::kResourceExhausted, "other checks are running; one that was interrupted gives way after 10 s"};
      checks_.erase(idlest);
    }
    if (request.mode() != proto::FSCK_CHECK && request.inode() != 0 && InodeId(request.inode()) != kRootInode)
      return {StatusCode::kInvalidArgument, "only a check of everything can repair: what a part is missing may be elsewhere"};
    if (!expiring_ && !deps_.inbox.Post([this] { Expire(); })) return {StatusCode::kResourceExhausted, "too many calls wait; check again"};
    expiring_ = true;
    *id = next_++;
    Check& check = checks_[*id];
    check.reader = deps_.store.Snapshot();
    check.mode = request.mode();
    if (resumes) *inner = check.resumption.emplace(request.cursor().substr(sizeof(*id))).old_cursor();
  } else if (request.cursor().size() >= sizeof(*id)) {
    std::memcpy(id, request.cursor().data(), sizeof(*id));
    *inner = request.cursor().substr(sizeof(*id));
  }
  const auto it = checks_.find(*id);
  if (it == checks_.end())
    return {StatusCode::kInvalidArgument, "this check of the metadata has ended; start it again"};
  if (it->second.mode != request.mode())
    return {StatusCode::kInvalidArgument, "a check goes on in the mode in which it was begun"};
  it->second.used_ns = deps_.time.clock().NowNanos();
  return Status::Ok();
}

Status MetadataChecks::CheckNext(Check& check, const proto::FsckRequest& request, const std::string& inner,
                                 proto::FsckResponse* response) {
  const InodeId inode(request.inode() == 0 ? kRootInode.value() : request.inode());
  const uint32_t items = request.max_items() == 0 ? kDefaultItemsPerThread * threads_ : std::min(request.max_items(), kMaxItems);
  std::string cursor = inner;
  if (check.resumption && check.resumption->old_cursor() == inner) {
    CAIRN_ASSIGN_OR_RETURN(cursor, check.resumption->Advance(*check.reader, items * kCountedPerChecked));
    response->set_cursor(inner);
    if (cursor.empty()) return Status::Ok();
  }
  const FsckRunner run = std::bind_front(CheckTogether, std::ref(checkers_), threads_);
  CAIRN_ASSIGN_OR_RETURN(*response, CheckPage(*check.reader, inode, cursor, items, run));
  if (check.mode == proto::FSCK_CHECK) return Status::Ok();
  check.plan.Add(*response);
  if (!response->cursor().empty()) return Status::Ok();
  check.planned = true;
  check.repairs = check.plan.Take(*check.reader);
  if (check.mode == proto::FSCK_PREVIEW) check.trial = std::make_unique<MetaTxn>(std::move(check.reader));
  return Status::Ok();
}

std::vector<PlannedRepair> MetadataChecks::NextRepairs(Check& check) {
  size_t count = std::min(kRepairsPerPage, check.repairs.size() - check.next);
  // What is counted ahead must see the repairs before it, so it begins a page.
  const auto now = deps_.store.Snapshot();
  for (size_t i = 1; i < count; ++i) {
    if (NeedsCountingAhead(*now, check.repairs[check.next + i].command)) count = i;
  }
  const auto first = std::make_move_iterator(check.repairs.begin() + static_cast<int64_t>(check.next));
  check.next += count;
  return {first, first + static_cast<int64_t>(count)};
}

void MetadataChecks::Preview(Check& check, std::vector<PlannedRepair> repairs, proto::FsckResponse* response) {
  for (PlannedRepair& repair : repairs) {
    proto::LogCommand command;
    *command.mutable_repair_metadata() = std::move(repair.command);
    command.set_new_inode(UINT64_MAX - 1);
    command.set_new_epoch(UINT64_MAX - 1);
    SetOutcome(StateMachine().Apply(command, 0, check.trial.get()).reply, proto::FSCK_REPAIRABLE, &repair.problem);
    *response->add_repairs() = std::move(repair.problem);
  }
}

void MetadataChecks::GoOn(uint64_t id, bool done, const std::string& inner, proto::FsckResponse* response) {
  if (done) {
    checks_.erase(id);
    response->clear_cursor();
    return;
  }
  response->set_cursor(std::string(reinterpret_cast<const char*>(&id), sizeof(id)) + inner);
}

void MetadataChecks::Repair(const std::string& next_cursor, std::vector<PlannedRepair> repairs, const std::string& by, Answer answer) {
  proto::FsckResponse refused;
  if (MetaTxn trial(deps_.store.Snapshot()); NeedsCountingAhead(trial, repairs.front().command)) {
    const proto::Reply reply = CountAhead(&trial, &repairs.front().command);
    if (reply.status().code() != 0) {
      SetOutcome(reply, proto::FSCK_REPAIRED, &(*refused.add_repairs() = repairs.front().problem));
      repairs.erase(repairs.begin());
    }
  }
  auto shared = std::make_shared<std::vector<PlannedRepair>>(std::move(repairs));
  // Runs on the core thread, which must not wait for mu_: another check may hold it for a whole page.
  auto done = [next_cursor, answer, refused](std::vector<proto::FsckProblem> problems) {
    proto::FsckResponse response = refused;
    response.mutable_repairs()->Add(std::make_move_iterator(problems.begin()), std::make_move_iterator(problems.end()));
    response.set_cursor(next_cursor);
    answer(std::move(response));
  };
  const bool posted = deps_.inbox.Post([this, shared, by, done] {
    deps_.metadata_repairer.Start(std::move(*shared), by, done);
  });
  if (posted) return;
  proto::FsckResponse response;
  *response.mutable_status() = ToProto(Status(StatusCode::kResourceExhausted, "too many calls wait; check again"));
  answer(std::move(response));
}

void MetadataChecks::Page(const proto::FsckRequest& request, Answer answer) {
  proto::FsckResponse response;
  std::vector<PlannedRepair> repairs;
  uint64_t id = 0;
  {
    std::lock_guard lock(mu_);
    std::string inner;
    Status status = Find(request, &id, &inner);
    if (status.ok()) {
      Check& check = checks_.at(id);
      if (!check.planned) {
        status = CheckNext(check, request, inner, &response);
        const std::string next = response.cursor();
        if (status.ok()) GoOn(id, next.empty() && check.next >= check.repairs.size(), next, &response);
      } else {
        repairs = NextRepairs(check);
        if (check.mode == proto::FSCK_PREVIEW) Preview(check, std::exchange(repairs, {}), &response);
        GoOn(id, check.next >= check.repairs.size(), "", &response);
      }
    }
    if (!status.ok()) {
      checks_.erase(id);
      response.Clear();
      *response.mutable_status() = ToProto(status);
    }
  }
  if (!repairs.empty()) return Repair(response.cursor(), std::move(repairs), request.operator_(), std::move(answer));
  answer(std::move(response));
}

}  // namespace cairn::master
