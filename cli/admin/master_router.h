// Decides which master gets an administrator's call, and whether a failed call is made again.
//
// The first master that answers a probe tells whether there are several. If so, each call goes to the leader,
// is cancelled when another master takes over, and is repeated there unless it may have changed something.
//
// Thread-safety: one thread at a time, except for CallCanceller.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "common/discovery/master_probe.h"
#include "common/mutex.h"
#include "common/status.h"
#include "proto/cairn/types.pb.h"

namespace cairn::cli {

// Lets another thread break off a blocking call.
class CallCanceller {
 public:
  // `cancel` runs at once if Cancel came first. Null: the call has returned.
  void Set(std::function<void()> cancel);
  void Cancel();
  bool cancelled();

 private:
  Mutex mu_;
  std::function<void()> cancel_ CAIRN_GUARDED_BY(mu_);
  bool cancelled_ CAIRN_GUARDED_BY(mu_) = false;
};

class MasterRouter {
 public:
  struct Outcome {
    Status status;
    bool repeatable = true;  // false: it may have changed something
  };
  using Call = std::function<Outcome(const std::string& address, CallCanceller& canceller)>;

  MasterRouter(std::vector<std::string> addresses, discovery::Prober prober)
      : addresses_(std::move(addresses)), prober_(std::move(prober)) {}

  // Waits up to `wait_ms` for a leader. A single master is not waited for.
  Outcome OnLeader(const Call& call, int64_t wait_ms);
  // The first master that answers, whatever its role.
  Outcome OnAny(const Call& call);
  // As far as the calls so far have shown.
  bool several() const { return directory_.log_id() != 0; }

 private:
  // Moves the first master that answers a probe to the front, and learns of the others from it.
  void Contact();
  bool ContactWithin(int64_t timeout_ms);
  Outcome InTurn(const Call& call);

  std::vector<std::string> addresses_;
  const discovery::Prober prober_;
  proto::MasterDirectory directory_;
  bool contacted_ = false;
};

}  // namespace cairn::cli
