// What the callers of MasterPort have in common.
//
// Thread-safety: pure functions.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "client/layout/master_port.h"
#include "common/clock.h"
#include "common/replication/quorum.h"

namespace cairn::client {

inline constexpr int64_t kMasterRetryNanos = 300 * kNanosPerMilli;

// The pause before a chunk asks the master again. It grows with the number of the file's chunks that wait,
// which keeps their retries to a few hundred per second.
inline int64_t MasterRetryNanos(size_t waiting_chunks) {
  return kMasterRetryNanos * static_cast<int64_t>(std::clamp<size_t>(waiting_chunks / 32, 1, 8));
}

inline bool EndsLease(StatusCode code) {
  return code == StatusCode::kLeaseLost || code == StatusCode::kSessionUnknown ||
         code == StatusCode::kStaleHandle || code == StatusCode::kFenced || code == StatusCode::kNotFound;
}

inline std::vector<MemberFailure> ToFailures(const std::vector<replication::MemberProblem>& problems) {
  std::vector<MemberFailure> failures;
  failures.reserve(problems.size());
  for (const replication::MemberProblem& problem : problems)
    failures.push_back({problem.server, problem.status, problem.confirmed_seq});
  return failures;
}

}  // namespace cairn::client
