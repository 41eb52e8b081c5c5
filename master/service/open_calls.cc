#include "master/service/open_calls.h"

#include <grpcpp/grpcpp.h>

#include "master/log/metadata_log.h"

namespace cairn::master {
namespace {

grpc::Status EndedDuringCall() {
  return {grpc::StatusCode::UNAVAILABLE,
          "the master stopped serving during this call; a change may or may not have been made"};
}

}  // namespace

grpc::ServerUnaryReactor* OpenCalls::Begin(grpc::CallbackServerContext* context) {
  grpc::ServerUnaryReactor* call = context->DefaultReactor();
  MutexLock lock(mu_);
  open_.insert(call);
  return call;
}

void OpenCalls::Finish(grpc::ServerUnaryReactor* call, const grpc::Status& status) {
  // In this order: the log may lead again in a later term.
  const bool leads = log_.leads() && !ended_;
  {
    MutexLock lock(mu_);
    open_.erase(call);
    if (open_.empty()) none_.NotifyAll();
  }
  call->Finish(leads || status.error_code() == grpc::StatusCode::UNAVAILABLE ? status : EndedDuringCall());
}

void OpenCalls::AwaitNone(std::chrono::nanoseconds patience) {
  const auto deadline = std::chrono::steady_clock::now() + patience;
  MutexLock lock(mu_);
  while (!open_.empty() && none_.WaitFor(mu_, deadline - std::chrono::steady_clock::now())) {
  }
}

void OpenCalls::FailAll() {
  std::set<grpc::ServerUnaryReactor*> open;
  {
    MutexLock lock(mu_);
    open.swap(open_);
  }
  // NOLINTNEXTLINE(bugprone-nondeterministic-pointer-iteration-order): the calls are independent
  for (grpc::ServerUnaryReactor* call : open) call->Finish(EndedDuringCall());
}

}  // namespace cairn::master
