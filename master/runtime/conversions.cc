#include "master/runtime/conversions.h"

#include <algorithm>

namespace cairn::master {

Status FromProto(const proto::StatusProto& status) {
  if (status.code() == 0) return Status::Ok();
  const auto code =
      IsKnownStatusCode(status.code()) ? static_cast<StatusCode>(status.code()) : StatusCode::kIoError;
  return Status(code, status.message());
}

proto::StatusProto ToProto(const Status& status) {
  proto::StatusProto result;
  result.set_code(static_cast<uint32_t>(status.code()));
  if (!status.ok()) result.set_message(status.message());
  return result;
}

std::string FormatSeconds(int64_t nanos) {
  const int64_t tenths = (std::max<int64_t>(nanos, 0) + 50'000'000) / 100'000'000;
  return std::to_string(tenths / 10) + "." + std::to_string(tenths % 10) + " s";
}

}  // namespace cairn::master
