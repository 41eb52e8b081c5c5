#include "client/files/suspender.h"

#include <chrono>
#include <thread>

#include "client/client.h"
#include "client/interrupt.h"

namespace cairn::client {
namespace {

constexpr std::chrono::milliseconds kSuspendPoll{10};
constexpr int64_t kResumeWaitMs = 3'000;

}  // namespace

// Several rounds may be needed, because requests that were under way still bring leases.
void Suspender::Suspend() {
  session_->SetPaused(true);
  do {
    if (session_->Connected() && !returning_.exchange(true)) workers_->Run([this] { ReturnLeases(); });
    std::this_thread::sleep_for(kSuspendPoll);
  } while ((returning_ || !HoldsNothing()) && !ThreadInterrupted());
}

void Suspender::Resume() {
  // The session may have expired, and the outcome of a change sent on its old stream would be unknown. If the
  // master is away, the calls themselves report that.
  (void)session_->WaitLeasesValid(kResumeWaitMs);
  session_->SetPaused(false);
}

void Suspender::ReturnLeases() {
  const InterruptScope scope([this] { return shutdown_->GaveUp(); });
  evictor_->ReleaseReadLeases();  // first, because the flush may take a while
  lowering_->LowerIdle(files_->All(), LeaseKind::kNone, /*only_if_idle=*/false);
  returning_ = false;
}

bool Suspender::HoldsNothing() const { return session_->AllAnswered() && cache_->leases() == 0; }

}  // namespace cairn::client
