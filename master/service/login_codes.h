// One-time codes that carry an administrator's identity from the command line to a browser. The leader keeps
// them in memory, and every master's console redeems them there.
//
// Thread-safety: any thread.
#pragma once

#include <deque>
#include <string>

#include "common/clock.h"
#include "common/mutex.h"
#include "common/status.h"
#include "proto/cairn/admin.pb.h"

namespace cairn::master {

class LoginCodes {
 public:
  static constexpr uint32_t kValidSeconds = 300;
  static constexpr size_t kMaxCodes = 64;  // the oldest ends

  explicit LoginCodes(const Clock& clock) : clock_(clock) {}

  Status Issue(const proto::AdminCaller& caller, bool with_token, proto::ConsoleLoginResponse* response);
  // kAccessDenied: unknown, used or expired.
  Status Redeem(const std::string& code, proto::ConsoleLoginResponse* response);

 private:
  struct Entry {
    std::string code;
    int64_t ends_ns = 0;
    proto::AdminCaller caller;
    bool with_token = false;
  };

  const Clock& clock_;
  Mutex mu_;
  std::deque<Entry> entries_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::master
