#include "fuse/deferred_answers.h"

#include <pthread.h>

#include <utility>

#include "fuse/file_system.h"

namespace cairn::fuse {

struct DeferredAnswers::Answer {
  fuse_req_t req;
  RequestsInProgress::Scope progress;
  Reply reply;
};

bool DeferredAnswers::Defer(fuse_req_t req, RequestScope& scope, const std::function<void(client::Confirmed)>& hand_over, Reply reply) {
  {
    const std::lock_guard lock(mu_);
    if (open_ >= kMost) return false;
    ++open_;
  }
  // Until End: the client calls once.
  auto* const answer = new Answer{req, scope.HandOn(), std::move(reply)};
  hand_over([this, answer](client::Remainder remainder) {
    if (!remainder && answer->reply(Status::Ok(), /*may_wait=*/false)) return End(answer);
    threads_.Run([this, answer, remainder = std::move(remainder)] {
      Status status;
      if (remainder) {
        const RequestScope continued(answer->req, std::move(answer->progress));
        status = remainder();
      }
      answer->reply(status, /*may_wait=*/true);
      End(answer);
    });
  });
  ++held_;
  return true;
}

void DeferredAnswers::Send(client::Sender sender) {
  if (held_.load() == 0 || held_.exchange(0) == 0) return;
  // libfuse cancels its threads while they are at the device, and the client cannot be unwound.
  int state = 0;
  pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &state);
  client_.SendHeld(sender);
  pthread_setcancelstate(state, &state);
}

void DeferredAnswers::End(Answer* answer) {
  delete answer;
  const std::lock_guard lock(mu_);
  if (--open_ == 0) none_open_.notify_all();
}

void DeferredAnswers::Finish() {
  Send();
  std::unique_lock lock(mu_);
  none_open_.wait(lock, [this] { return open_ == 0; });
}

}  // namespace cairn::fuse
