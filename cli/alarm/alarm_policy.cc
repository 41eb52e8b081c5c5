#include "cli/alarm/alarm_policy.h"

#include <algorithm>

#include "cli/admin/status_check.h"

namespace cairn::cli {

Trouble TroubleOf(const Result<proto::StatusResponse>& status) {
  if (!status.ok()) return {Trouble::kUnreachable};
  const CheckState state = CheckStateOf(status);
  Trouble trouble{state == CheckState::kCritical  ? Trouble::kCritical
                  : status->health() != "healthy" ? Trouble::kDegraded
                  : state == CheckState::kWarning ? Trouble::kWarning
                                                  : Trouble::kOk};
  if (trouble.level == Trouble::kOk) return trouble;
  const auto failed = [](const proto::DiskStatus& disk) {
    return disk.state() == "failed" || disk.state() == "missing" || disk.state() == "hung" ||
           disk.state() == "read-only";
  };
  for (const proto::ServerStatus& server : status->servers())
    trouble.faults +=
        server.state() != "up" ? 1 : static_cast<int>(std::ranges::count_if(server.disks(), failed));
  return trouble;
}

std::optional<AlarmEvent> AlarmPolicy::Observe(int64_t now_seconds, Trouble seen) {
  now_ = now_seconds;
  if (seen != seen_) seen_since_ = now_;
  seen_ = seen;
  const bool worse = seen.level > told_.level || seen.faults > told_.faults;
  worse_since_ = worse ? std::optional(worse_since_.value_or(now_)) : std::nullopt;
  const std::optional<AlarmEvent> due = now_ >= retry_at_ ? Due() : std::nullopt;
  if (due) {
    retry_at_ = now_ + retry_seconds_;
    retry_seconds_ = std::min(2 * retry_seconds_, kMostCalmSeconds);
  }
  return due;
}

std::optional<AlarmEvent> AlarmPolicy::Due() const {
  if (worse_since_) {
    if (now_ - *worse_since_ >= kConfirmSeconds) return AlarmEvent::kWorse;
  } else if (seen_ != told_ && now_ - seen_since_ >= calm_seconds_) {
    return AlarmEvent::kBetter;
  } else if (seen_.level >= Trouble::kDegraded && now_ - told_at_ >= kReminderSeconds) {
    return AlarmEvent::kReminder;
  }
  return std::nullopt;
}

void AlarmPolicy::Delivered(AlarmEvent event) {
  told_at_ = retry_at_ = now_;
  retry_seconds_ = kRetrySeconds;
  if (event == AlarmEvent::kBetter) {
    told_ = seen_;
    improved_at_ = now_;
  } else if (event == AlarmEvent::kWorse) {
    told_ = {std::max(told_.level, seen_.level), std::max(told_.faults, seen_.faults)};
    worse_since_.reset();
    if (!improved_at_) return;
    const bool relapse = now_ - *improved_at_ < kMostCalmSeconds;
    calm_seconds_ = relapse ? std::min(2 * calm_seconds_, kMostCalmSeconds) : kLeastCalmSeconds;
    improved_at_.reset();
  }
}

}  // namespace cairn::cli
