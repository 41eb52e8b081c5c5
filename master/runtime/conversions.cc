#include "master/runtime/conversions.h"

#include <algorithm>

#include "common/peer_errors.h"

namespace cairn::master {

Status FromProto(const proto::StatusProto& status) { return DecodeStatus(status); }

proto::StatusProto ToProto(const Status& status) {
  proto::StatusProto result;
  EncodeStatus(status, &result);
  return result;
}

std::string FormatSeconds(int64_t nanos) {
  const int64_t tenths = (std::max<int64_t>(nanos, 0) + 50'000'000) / 100'000'000;
  return std::to_string(tenths / 10) + "." + std::to_string(tenths % 10) + " s";
}

}  // namespace cairn::master
