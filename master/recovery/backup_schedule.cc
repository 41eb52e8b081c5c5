#include "master/recovery/backup_schedule.h"

#include <algorithm>
#include <chrono>
#include <future>

#include "common/private_files.h"
#include "common/threads.h"

namespace cairn::master {

BackupSchedule::BackupSchedule(const BackupOptions& options, MetaStore* store, const Clock* clock,
                               Callbacks callbacks)
    : options_(options),
      clock_(clock),
      callbacks_(std::move(callbacks)),
      folder_(store, options.directory, options.keep) {
  thread_.Start([this] { Run(); });
}

Status BackupSchedule::Supervise(std::function<Status()> job, Store store) {
  constexpr int64_t kDirectorySeconds = 15;
  constexpr int64_t kLeastCopySeconds = 45;
  std::packaged_task<Status()> task(std::move(job));
  std::future<Status> done = task.get_future();
  std::thread worker = StartThread(std::move(task));
  if (!worker.joinable()) return {StatusCode::kResourceExhausted, "the system gives no thread for it"};
  const int64_t limit_seconds =
      store == Store::kUsed ? std::max(kLeastCopySeconds, options_.interval_seconds / 4) : kDirectorySeconds;
  int64_t late_ns = clock_->NowNanos() + limit_seconds * kNanosPerSecond;
  while (done.wait_for(std::chrono::milliseconds(100)) != std::future_status::ready) {
    if (store == Store::kUnused && thread_.stopping()) {
      worker.detach();
      return {StatusCode::kCancelled, "the master stops"};
    }
    if (clock_->NowNanos() < late_ns) continue;
    late_ns = INT64_MAX;
    state_.error = "it has waited over " + std::to_string(limit_seconds) + " s for " + options_.directory +
                   "; check that disk or share";
    callbacks_.changed(state_);
  }
  worker.join();
  return done.get();
}

Status BackupSchedule::BackUp(int64_t unix_seconds) {
  const auto prepare = [options = options_, folder = folder_] {
    CAIRN_RETURN_IF_ERROR(options.mounts.Check(options.directory));
    CAIRN_RETURN_IF_ERROR(folder.Prepare());
    options.mounts.Remember(options.directory);
    return Status::Ok();
  };
  CAIRN_RETURN_IF_ERROR(Supervise(prepare, Store::kUnused));
  return Supervise([&] { return folder_.Add(unix_seconds); }, Store::kUsed);
}

void BackupSchedule::Run() {
  constexpr int64_t kRetrySeconds = 60;
  const auto unix_seconds = [this] { return clock_->WallNanos() / kNanosPerSecond; };
  const int64_t interval_seconds = state_.interval_seconds = options_.interval_seconds;
  const auto newest = std::make_shared<int64_t>(0);
  const auto list = [newest, folder = folder_] {
    for (const BackupFolder::Backup& backup : folder.List()) {
      CloseToOthers(backup.path);
      *newest = backup.unix_seconds;
    }
    return Status::Ok();
  };
  if (Supervise(list, Store::kUnused).code() == StatusCode::kCancelled) return;
  state_ = {.interval_seconds = interval_seconds, .last_unix_seconds = *newest};
  callbacks_.changed(state_);
  // A restart keeps the schedule: a master that restarts often must not rotate its older backups away.
  const int64_t age_seconds =
      std::clamp<int64_t>(unix_seconds() - state_.last_unix_seconds, 0, interval_seconds);
  int64_t due_ns = clock_->NowNanos() + (interval_seconds - age_seconds) * kNanosPerSecond;
  while (thread_.Sleep(kNanosPerSecond)) {
    if (clock_->NowNanos() < due_ns || !callbacks_.current()) continue;
    const int64_t began = unix_seconds();
    const Status status = BackUp(began);
    if (status.code() == StatusCode::kCancelled) return;
    if (status.ok()) state_.last_unix_seconds = began;
    state_.error = status.message();
    callbacks_.changed(state_);
    const int64_t wait_seconds = status.ok() ? interval_seconds : std::min(interval_seconds, kRetrySeconds);
    due_ns = clock_->NowNanos() + wait_seconds * kNanosPerSecond;
  }
}

}  // namespace cairn::master
