#include "common/peer_errors.h"

#include <charconv>

namespace cairn {
namespace {

constexpr std::string_view kBeforeStep = "operation ";

std::string StepPrefix(const ErrorDetail& detail) {
  if (detail.cause != Cause::kStepFailed) return "";
  return std::string(kBeforeStep) + std::to_string(detail.number) + " failed: ";
}

}  // namespace

Status UnknownRequest() { return {StatusCode::kNotSupported, kUnknownRequestText, {Cause::kUnknownRequest}}; }

ErrorDetail RecognizePeerText(StatusCode code, std::string_view message) {
  if (message.starts_with(kBeforeStep)) {
    ErrorDetail step{Cause::kStepFailed};
    (void)std::from_chars(message.begin() + kBeforeStep.size(), message.end(), step.number);
    if (step.number != 0 && message.starts_with(StepPrefix(step))) return step;
  }
  const auto has = [&](std::string_view words) { return message.find(words) != std::string_view::npos; };
  using enum StatusCode;
  if (code == kNotSupported && message.ends_with(kUnknownRequestText)) return {Cause::kUnknownRequest};
  if (code == kUnavailable && message.starts_with(kNoLeaderPrefix)) return {Cause::kNoLeader};
  if (code == kAccessDenied && has(kNotRenewedText)) return {Cause::kNotRenewed};
  if (code == kNotPermitted && has(kAdminTokenHint)) return {Cause::kNeedsAdminToken};
  if (code == kFailedPrecondition && has(kEtcdRecoveryAdvice)) return {Cause::kEtcdLost};
  if (code == kFailedPrecondition && has(kOtherLogAdvice)) return {Cause::kOtherLog};
  return {};
}

std::string MessageForPeer(const Status& status) { return StepPrefix(status.detail()) + status.message(); }

Status StatusFromPeer(uint32_t code, std::string_view message, const std::optional<ErrorDetail>& detail) {
  const StatusCode known = IsKnownStatusCode(code) ? static_cast<StatusCode>(code) : StatusCode::kIoError;
  ErrorDetail found = detail ? *detail : RecognizePeerText(known, message);
  if (found.cause == Cause::kS3Refusal) found = {};  // only a gateway itself makes one
  if (const std::string prefix = StepPrefix(found); message.starts_with(prefix))
    message.remove_prefix(prefix.size());
  return {known, std::string(message), found};
}

}  // namespace cairn
