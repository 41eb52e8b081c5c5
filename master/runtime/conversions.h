// Conversions of statuses and durations that every part of the master uses in its replies.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <string>

#include "common/status.h"
#include "proto/cairn/types.pb.h"

namespace cairn::master {

Status FromProto(const proto::StatusProto& status);
proto::StatusProto ToProto(const Status& status);

// "12.3 s"
std::string FormatSeconds(int64_t nanos);

}  // namespace cairn::master
