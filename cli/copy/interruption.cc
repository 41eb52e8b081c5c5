#include "cli/copy/interruption.h"

#include <utility>

#include "cli/core/context.h"

namespace cairn::cli {
namespace {

thread_local const DeferInterrupt* deferral = nullptr;

}  // namespace

DeferInterrupt::DeferInterrupt(std::optional<std::chrono::seconds> grace)
    : outer_(std::exchange(deferral, this)), grace_(grace) {}

DeferInterrupt::~DeferInterrupt() { deferral = outer_; }

bool CopyInterrupted() {
  if (!Interrupted()) return false;
  if (deferral == nullptr) return true;
  if (!deferral->grace_) return false;
  const auto now = std::chrono::steady_clock::now();
  if (!deferral->seen_) deferral->seen_ = now;
  return now - *deferral->seen_ >= *deferral->grace_;
}

Status CheckInterrupted() {
  return CopyInterrupted() ? Status(StatusCode::kInterrupted, "interrupted") : Status::Ok();
}

}  // namespace cairn::cli
