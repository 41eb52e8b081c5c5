#include "tests/sim/service/workload.h"

#include <algorithm>

namespace cairn::sim::service {

void Site::Require(const std::string& subject, const std::string& broken) const {
  if (!broken.empty() && !rolled_back) world.Fail(subject + ": " + broken);
}

bool Site::Note(const App& app, const std::string& call, const Status& status) const {
  using enum StatusCode;
  constexpr StatusCode kOrdinary[] = {kOk,       kNotFound, kAlreadyExists, kStaleHandle, kQuotaExceeded,
                                      kConflict, kTrimmed};
  if (world.tracing()) world.Trace(app.name() + ": " + call + ": " + status.ToString());
  if (status.code() == kQuotaExceeded) world.Mark("a quota refused a change");
  if (world.cases.Judge(Checked::kErrors, ExcuseIf(errors_allowed, Excuse::kFaults)) &&
      std::ranges::count(kOrdinary, status.code()) == 0)
    world.Fail("liveness: " + call + " fails for " + app.name() + ": " + status.ToString());
  return status.ok();
}

}  // namespace cairn::sim::service
