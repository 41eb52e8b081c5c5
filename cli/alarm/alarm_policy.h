// When the administrator hears of a cluster's health: soon when it gets worse, and only after it has held
// when it gets better, so that a flapping server causes no flood.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <optional>

#include "common/status.h"
#include "proto/cairn/admin.pb.h"

namespace cairn::cli {

struct Trouble {
  enum Level : uint8_t { kOk, kWarning, kDegraded, kCritical, kUnreachable };
  Level level = kOk;
  int faults = 0;  // servers that are down, and failed disks of the others

  bool operator==(const Trouble&) const = default;
};

Trouble TroubleOf(const Result<proto::StatusResponse>& status);

enum class AlarmEvent : uint8_t { kWorse, kBetter, kReminder };

class AlarmPolicy {
 public:
  static constexpr int64_t kConfirmSeconds = 10;  // longer than a failover
  static constexpr int64_t kLeastCalmSeconds = 300;
  static constexpr int64_t kMostCalmSeconds = 3600;
  static constexpr int64_t kReminderSeconds = 86'400;
  static constexpr int64_t kRetrySeconds = 60;

  // What is due now. It stays due, at growing intervals, until Delivered is called.
  std::optional<AlarmEvent> Observe(int64_t now_seconds, Trouble seen);
  void Delivered(AlarmEvent event);

 private:
  std::optional<AlarmEvent> Due() const;

  int64_t now_ = 0;
  Trouble seen_;
  int64_t seen_since_ = 0;
  std::optional<int64_t> worse_since_;
  Trouble told_;  // the worst since the last improvement that was told
  int64_t told_at_ = 0;
  std::optional<int64_t> improved_at_;
  int64_t calm_seconds_ = kLeastCalmSeconds;
  int64_t retry_at_ = 0;
  int64_t retry_seconds_ = kRetrySeconds;
};

}  // namespace cairn::cli
