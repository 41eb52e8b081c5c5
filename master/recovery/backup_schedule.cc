#include "master/recovery/backup_schedule.h"

#include <algorithm>
#include <chrono>

namespace cairn::master {

BackupSchedule::BackupSchedule(const BackupOptions& options, MetaStore* store, const Clock* clock,
                               Callbacks callbacks)
    : interval_seconds_(options.interval_seconds),
      clock_(clock),
      callbacks_(std::move(callbacks)),
      folder_(store, options.directory, options.keep),
      thread_([this] { Run(); }) {}

BackupSchedule::~BackupSchedule() {
  {
    MutexLock lock(mu_);
    stopping_ = true;
  }
  wake_.notify_all();
  thread_.join();
}

bool BackupSchedule::Pause() {
  MutexLock lock(mu_);
  if (!stopping_) wake_.wait_for(mu_, std::chrono::seconds(1));
  return !stopping_;
}

void BackupSchedule::Run() {
  constexpr int64_t kRetrySeconds = 60;
  const auto unix_seconds = [this] { return clock_->WallNanos() / kNanosPerSecond; };
  BackupState state{.interval_seconds = interval_seconds_};
  if (const auto backups = folder_.List(); !backups.empty())
    state.last_unix_seconds = backups.back().unix_seconds;
  callbacks_.changed(state);
  // A restart keeps the rhythm: a master that restarts often must not rotate its older backups away.
  const int64_t age_seconds =
      std::clamp<int64_t>(unix_seconds() - state.last_unix_seconds, 0, interval_seconds_);
  int64_t due_ns = clock_->NowNanos() + (interval_seconds_ - age_seconds) * kNanosPerSecond;
  while (Pause()) {
    if (clock_->NowNanos() < due_ns || !callbacks_.current()) continue;
    const int64_t began = unix_seconds();
    const Status status = folder_.Add(began);
    if (status.ok()) state.last_unix_seconds = began;
    state.error = status.message();
    callbacks_.changed(state);
    const int64_t wait_seconds = status.ok() ? interval_seconds_ : std::min(interval_seconds_, kRetrySeconds);
    due_ns = clock_->NowNanos() + wait_seconds * kNanosPerSecond;
  }
}

}  // namespace cairn::master
