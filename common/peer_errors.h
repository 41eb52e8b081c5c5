// Errors as they travel between programs. Released programs tell some errors apart by their wording alone, so
// that wording is part of the protocol. It stands here, and nothing else looks at a peer's message.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "common/status.h"

namespace cairn {

// Do not change these texts.
inline constexpr char kUnknownRequestText[] = "this master does not know the request";
inline constexpr char kNoLeaderPrefix[] = "no leader: ";
inline constexpr char kNotRenewedText[] = "and was not renewed";
inline constexpr char kAdminTokenHint[] =
    "or show the administrator's token, the file 'admin-token' of the master";
inline constexpr char kEtcdRecoveryAdvice[] =
    "if etcd was lost or restored, stop all masters and run `cairn-master --data DIR --etcd ... "
    "--recover-etcd` on the one with the newest store";
inline constexpr char kOtherLogAdvice[] =
    "if this is a restored backup, stop all masters, move the other stores aside and run --recover-etcd";

Status UnknownRequest();

// For a message that came without a cause: from a released peer, in a greeting, or in a gRPC status.
ErrorDetail RecognizePeerText(StatusCode code, std::string_view message);

// The message as peers expect it.
std::string MessageForPeer(const Status& status);
// Its inverse. A code that this version does not know becomes kIoError.
Status StatusFromPeer(uint32_t code, std::string_view message, const std::optional<ErrorDetail>& detail);

// These take a proto::StatusProto. As templates they keep protobuf out of this library.
Status DecodeStatus(const auto& from) {
  if (from.code() == 0) return Status::Ok();
  const ErrorDetail detail{static_cast<Cause>(from.cause()), from.number()};
  return StatusFromPeer(from.code(), from.message(), from.has_cause() ? std::optional(detail) : std::nullopt);
}

void EncodeStatus(const Status& status, auto* to) {
  to->Clear();
  if (status.ok()) return;
  to->set_code(static_cast<uint32_t>(status.code()));
  to->set_message(MessageForPeer(status));
  to->set_cause(static_cast<uint32_t>(status.cause()));
  if (status.detail().number != 0) to->set_number(status.detail().number);
}

}  // namespace cairn
