// A master as another one sees it.
//
// Thread-safety: a value.
#pragma once

#include <cstdint>

#include "proto/cairn/replicated_log.pb.h"

namespace cairn::master {

struct MemberView {
  proto::LogMember record;  // up to a second old; ReplicationView::leader says who leads now
  bool alive = false;
  int64_t silent_ns = 0;  // for how long its record was seen unchanged
  uint64_t lag_batches = 0;

  // It runs and keeps its store up to date.
  bool follows() const {
    return alive &&
           (record.state() == proto::LogMember::STANDBY || record.state() == proto::LogMember::LEADER);
  }
};

}  // namespace cairn::master
