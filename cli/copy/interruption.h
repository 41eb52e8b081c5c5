// When a signal ends the work of a copying thread. Each such thread holds a
// client::InterruptScope(CopyInterrupted), so this also covers its waits for the cluster.
//
// Thread-safety: concerns the calling thread only.
#pragma once

#include <chrono>
#include <optional>

#include "common/status.h"

namespace cairn::cli {

// Interrupted(), unless this thread defers it.
bool CopyInterrupted();
// The same as kInterrupted.
Status CheckInterrupted();

// Lets a step go on for `grace` after it first sees a signal. The innermost one counts.
class DeferInterrupt {
 public:
  static constexpr std::chrono::seconds kForOneRequest{5};
  static constexpr std::nullopt_t kUntilDone = std::nullopt;

  explicit DeferInterrupt(std::optional<std::chrono::seconds> grace);
  ~DeferInterrupt();
  DeferInterrupt(const DeferInterrupt&) = delete;
  DeferInterrupt& operator=(const DeferInterrupt&) = delete;

 private:
  friend bool CopyInterrupted();

  const DeferInterrupt* const outer_;
  const std::optional<std::chrono::seconds> grace_;
  mutable std::optional<std::chrono::steady_clock::time_point> seen_;
};

}  // namespace cairn::cli
