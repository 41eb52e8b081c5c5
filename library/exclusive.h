// Holds something that serves one thread at a time. A second thread is refused rather than queued, because
// the first may wait without limit.
//
// Thread-safety: any thread.
#pragma once

#include <atomic>
#include <memory>
#include <utility>

#include "common/status.h"

namespace cairn::library {

template <typename T>
class Exclusive {
 public:
  struct GiveBack {
    std::atomic<bool>* busy;
    void operator()(T*) const { *busy = false; }
  };
  using Loan = std::unique_ptr<T, GiveBack>;

  explicit Exclusive(std::unique_ptr<T> held) : held_(std::move(held)) {}

  Result<Loan> Borrow() {
    if (busy_.exchange(true))
      return Status(StatusCode::kBusy, "another thread is using this handle; open one for each thread");
    return Loan(held_.get(), GiveBack{&busy_});
  }

 private:
  const std::unique_ptr<T> held_;
  std::atomic<bool> busy_{false};
};

}  // namespace cairn::library
