// A chunk on A, B and C that is being reconfigured, and what its members answer.
#pragma once

#include <gtest/gtest.h>

#include "common/replication/recovery.h"
#include "tests/replication/helpers.h"

namespace cairn::replication::recovery_test {

inline constexpr ServerId kA{1}, kB{2}, kC{3}, kD{4};
using Phase = Reconfiguration::Phase;
inline const Status kDown(StatusCode::kUnavailable, "connection refused");

inline ReconfigureInput Input(ReconfigurePurpose purpose = ReconfigurePurpose::kVanishedWriter) {
  ReconfigureInput input;
  input.chunk = kChunk;
  input.old = Config(5, {1, 2, 3}, 2, S(4, 2));
  input.open = true;
  input.epoch = Epoch{7};
  input.members = input.old.members;
  input.write_quorum = 2;
  input.purpose = purpose;
  return input;
}

// The actions of one kind; others are not expected.
template <typename T>
std::vector<T> Take(Reconfiguration& r) {
  std::vector<T> found;
  for (const ReconfigureAction& action : r.TakeActions()) {
    const T* each = std::get_if<T>(&action);
    EXPECT_NE(each, nullptr) << "another action, index " << action.index();
    if (each != nullptr) found.push_back(*each);
  }
  return found;
}

inline void Fenced(Reconfiguration& r, ServerId server, ReplicaInfo info) {
  info.promised = r.input().epoch;
  r.OnFenceReply(server, Status::Ok(), info);
}
inline void Begun(Reconfiguration& r, ServerId server) {
  r.OnBeginReply(server, Status::Ok(), At({r.input().epoch, r.base().seq}));
}

}  // namespace cairn::replication::recovery_test
