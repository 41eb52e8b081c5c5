#include "master/service/login_codes.h"

#include <algorithm>

#include "common/admin_token.h"

namespace cairn::master {

Status LoginCodes::Issue(const proto::AdminCaller& caller, bool with_token,
                         proto::ConsoleLoginResponse* response) {
  CAIRN_ASSIGN_OR_RETURN(*response->mutable_code(), RandomHex(kLoginCodeDigits / 2));
  response->set_valid_seconds(kValidSeconds);
  const MutexLock lock(mu_);
  if (entries_.size() >= kMaxCodes) entries_.pop_front();
  entries_.push_back(
      {response->code(), clock_.NowNanos() + kValidSeconds * kNanosPerSecond, caller, with_token});
  return Status::Ok();
}

Status LoginCodes::Redeem(const std::string& code, proto::ConsoleLoginResponse* response) {
  const MutexLock lock(mu_);
  const auto found =
      std::ranges::find_if(entries_, [&code](const Entry& entry) { return SameSecret(entry.code, code); });
  if (found == entries_.end() || found->ends_ns <= clock_.NowNanos())
    return {StatusCode::kAccessDenied,
            "that code is unknown, used or expired; run `cairn console login` again"};
  *response->mutable_caller() = found->caller;
  response->set_with_token(found->with_token);
  entries_.erase(found);
  return Status::Ok();
}

}  // namespace cairn::master
