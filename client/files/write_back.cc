#include "client/files/write_back.h"

#include <algorithm>
#include <chrono>
#include <mutex>
#include <utility>

#include "client/client.h"

namespace cairn::client {
namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

constexpr int kOpenFileRounds = 10;  // files that stay open are committed every so many rounds
constexpr int64_t kSealAnswersMs = 50;

}  // namespace

WriteBack::WriteBack(ShutdownState* shutdown, WrittenFileSet* written, OpenHolds* holds,
                     AccessTimeTracker* access_times, CommitSender* commits, LeaseLowering* lowering,
                     Scheduler* workers, const Clock* clock, Options options, GatherSeals gather_seals,
                     std::function<void()> after_round)
    : shutdown_(shutdown),
      written_(written),
      holds_(holds),
      access_times_(access_times),
      commits_(commits),
      lowering_(lowering),
      workers_(workers),
      clock_(clock),
      options_(options),
      gather_seals_(std::move(gather_seals)),
      after_round_(std::move(after_round)) {}

void WriteBack::Start() {
  thread_ = std::thread([this, now = clock_->NowNanos()] { Main(now); });
}

void WriteBack::Stop() {
  {
    MutexLock lock(mu_);
    stop_ = true;
    wake_.NotifyAll();
  }
  if (!thread_.joinable()) return;
  thread_.join();
  // With everything sealed the master has nothing to recover when the session ends.
  if (!shutdown_->GaveUp()) lowering_->LowerIdle(written_->Files(), LeaseKind::kNone);
  holds_->CloseHolds();
}

void WriteBack::CommitEverything() { RunRound(written_->Files(), Round::kEverything); }

void WriteBack::Main(int64_t started_ns) {
  const InterruptScope scope([this] { return shutdown_->GaveUp(); });
  int64_t access_times_due_ns = started_ns + options_.access_times_ms * kNanosPerMilli;
  auto full_round_due = steady_clock::now() + milliseconds(options_.interval_ms);
  uint64_t full_rounds = 0;
  std::vector<FilePtr> sealing;
  while (true) {
    // Seals are confirmed within milliseconds, so wake early to release those files' leases. Such a round
    // skips all other files.
    const auto until = sealing.empty()
                           ? full_round_due
                           : std::min(full_round_due, steady_clock::now() + milliseconds(kSealAnswersMs));
    if (!SleepUntil(until)) break;
    if (!commits_->Connected()) {  // a round would only keep files locked until it times out
      full_round_due = steady_clock::now() + milliseconds(options_.interval_ms);
      sealing.clear();
      after_round_();
      continue;
    }
    if (until == full_round_due) {
      full_round_due = steady_clock::now() + milliseconds(options_.interval_ms);
      sealing = RunRound(written_->Files(),
                         ++full_rounds % kOpenFileRounds == 0 ? Round::kOpenToo : Round::kClosed);
    } else {
      sealing = RunRound(sealing, Round::kClosed);
    }
    holds_->CloseHolds();
    after_round_();
    if (clock_->NowNanos() >= access_times_due_ns) {
      access_times_due_ns = clock_->NowNanos() + options_.access_times_ms * kNanosPerMilli;
      access_times_->PostAccessTimes();
    }
  }
}

bool WriteBack::SleepUntil(Deadline until) {
  MutexLock lock(mu_);
  while (!stop_) {
    if (!wake_.WaitFor(mu_, until - steady_clock::now())) break;
  }
  return !stop_;
}

std::vector<FilePtr> WriteBack::RunRound(const std::vector<FilePtr>& files, Round round) {
  const bool everything = round == Round::kEverything;
  Due due_now;
  const auto find = [&] { due_now = FindDue(files, round); };
  if (gather_seals_) {
    gather_seals_(find);
  } else {
    find();
  }
  std::vector<FilePtr>& due = due_now.commit;
  struct Taken {
    FileUse use;
    std::unique_lock<Mutex> order;
  };
  for (size_t at = 0; at < due.size(); at += options_.batch_files) {
    std::vector<CommitItem> items;
    std::vector<Taken> taken;
    for (size_t i = at; i < std::min(due.size(), at + options_.batch_files); ++i) {
      const FilePtr& file = due[i];
      // Never waits for a file here: one that is busy has its turn in the next round (or the recall commits
      // it).
      std::unique_lock<Mutex> order(file->order_mu, std::try_to_lock);
      if (!order.owns_lock() && !everything) continue;
      if (!order.owns_lock() && !LockInterruptibly(order).ok()) continue;
      auto use = EnterGate(file, steady_clock::now());
      if (!use.ok()) continue;
      CommitItem item = commits_->Take(file);
      if (item.commit.empty() && (!everything || item.commit.timed_chunks.empty())) continue;
      items.push_back(std::move(item));
      taken.push_back({*std::move(use), std::move(order)});
    }
    if (items.empty()) continue;
    if (everything) {
      commits_->Send(items);
    } else {
      commits_->SendInBackground(items);
    }
    for (CommitItem& item : items) {
      if (!item.result.ok() && !IsOver(item.result)) commits_->Restore(item);
    }
  }
  if (!due_now.give_up.empty()) {  // takes as long as a write may
    workers_->Run([this, files = std::move(due_now.give_up)]() mutable {
      std::erase_if(files, [](const FilePtr& file) {  // opened again meanwhile: whoever did is told himself
        MutexLock lock(file->mu);
        return file->handles > 0;
      });
      lowering_->LowerIdle(std::move(files), LeaseKind::kNone);
    });
  }
  if (!everything) lowering_->LowerIdle(std::move(due_now.lower), LeaseKind::kRead);
  return std::move(due_now.sealing);
}

WriteBack::Due WriteBack::FindDue(const std::vector<FilePtr>& files, Round round) {
  const bool everything = round == Round::kEverything;
  const bool open_too = round != Round::kClosed;
  const int64_t now = clock_->NowNanos();
  Due due;
  for (const FilePtr& file : files) {
    bool closed = false;
    bool written = false;
    {
      MutexLock lock(file->mu);
      closed = file->handles == 0;
      written = file->written;
      // Closed a moment ago: soon it is sealed and told to the master in one go.
      if (!everything && closed && now - file->idle_since_ns < options_.idle_lease_ms * kNanosPerMilli) {
        // That never happens to a log file that is opened for each line.
        if (open_too && written && std::exchange(file->passed_over, true)) due.commit.push_back(file);
        continue;
      }
    }
    const FileData::IdleSeals seals = file->data->SealIdle(closed ? 0 : options_.idle_chunk_ms);
    if (closed && seals.closed && !everything) {
      due.lower.push_back(file);
      continue;
    }
    if (closed && seals.failed && !everything) {
      // close has reported the failure. Keeping the data longer would take buffers from healthy files.
      MutexLock lock(file->mu);
      if (now - file->idle_since_ns > options_.write_timeout_ms * kNanosPerMilli) {
        file->idle_since_ns = now;
        due.give_up.push_back(file);
      }
    }
    if (closed) due.sealing.push_back(file);
    if (seals.to_tell || (closed && everything) || (written && (open_too || closed)))
      due.commit.push_back(file);
  }
  return due;
}

}  // namespace cairn::client
