// Kubernetes repeats a call that timed out, although it may still run.
//
// Thread-safety: any thread.
#pragma once

#include <functional>
#include <set>
#include <string>

#include "common/mutex.h"
#include "common/status.h"

namespace cairn::csi {

class BusyNames {
 public:
  // kBusy if work on that name is under way.
  Status Run(const std::string& name, const std::function<Status()>& work) {
    if (const MutexLock lock(mu_); !names_.insert(name).second)
      return {StatusCode::kBusy, "an earlier call about it has not ended"};
    Status outcome = work();
    const MutexLock lock(mu_);
    names_.erase(name);
    return outcome;
  }

 private:
  Mutex mu_;
  std::set<std::string> names_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::csi
