// The progress of a background job and its time left, from how fast the work left shrinks. The speed is that
// of about the last third of the job so far, so a job of days does not follow every burst of its clients.
//
// Thread-safety: none.
#pragma once

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <utility>

#include "common/clock.h"
#include "proto/cairn/admin.pb.h"

namespace cairn::master {

class JobMeter {
 public:
  // Call periodically. With nothing left the job is over. `done` steadies the speed if `left` is an estimate.
  void Update(int64_t now_ns, uint64_t left, uint64_t done = 0) {
    total_ = left == 0 ? 0 : std::max(total_, left);
    latest_ = {now_ns, left, done};
    if (left == 0 || older_.left == 0 || (left > older_.left && done == older_.done)) {
      began_ns_ = now_ns;
      older_ = newer_ = latest_;
    } else if (now_ns - newer_.at_ns >= std::max(kLeastWindowNanos, (now_ns - began_ns_) / 4)) {
      older_ = std::exchange(newer_, latest_);
    }
  }

  double per_second() const {
    if (latest_.at_ns == older_.at_ns) return 0;
    const double shrunk = static_cast<double>(older_.left) - static_cast<double>(latest_.left);
    return std::max(shrunk, 0.9 * static_cast<double>(latest_.done - older_.done)) * 1e9 /
           static_cast<double>(latest_.at_ns - older_.at_ns);
  }
  // 0: not known.
  uint64_t seconds_left() const {
    return per_second() == 0
               ? 0
               : static_cast<uint64_t>(std::ceil(static_cast<double>(latest_.left) / per_second()));
  }

  // Lists the job, unless it is over.
  void AddTo(const char* kind, proto::StatusResponse* status, const char* unit = "chunks") const {
    if (latest_.left == 0) return;
    proto::JobProgress* job = status->add_jobs();
    job->set_kind(kind);
    job->set_unit(unit);
    job->set_done(total_ - latest_.left);
    job->set_total(total_);
    job->set_seconds_left(seconds_left());
  }

 private:
  static constexpr int64_t kLeastWindowNanos = 5 * kNanosPerSecond;
  struct Sample {
    int64_t at_ns = 0;
    uint64_t left = 0;
    uint64_t done = 0;
  };

  uint64_t total_ = 0;
  int64_t began_ns_ = 0;  // when the work last grew
  Sample older_;
  Sample newer_;
  Sample latest_;
};

}  // namespace cairn::master
