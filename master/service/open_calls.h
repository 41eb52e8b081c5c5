// The administrators' calls that one term has accepted and not answered yet. Every answer leaves through it,
// so none leaves outside the leader's window, and none is forgotten when the term ends.
//
// Thread-safety: any thread.
#pragma once

#include <atomic>
#include <chrono>
#include <set>

#include "common/mutex.h"

namespace grpc {
class CallbackServerContext;
class ServerUnaryReactor;
class Status;
}  // namespace grpc

namespace cairn::master {

class MetadataLog;

class OpenCalls {
 public:
  explicit OpenCalls(const MetadataLog& log) : log_(log) {}

  grpc::ServerUnaryReactor* Begin(grpc::CallbackServerContext* context);
  // Once per call. The caller gets UNAVAILABLE instead if this master may no longer be the leader.
  void Finish(grpc::ServerUnaryReactor* call, const grpc::Status& status);
  // Returns when no call is open, or after `patience`.
  void AwaitNone(std::chrono::nanoseconds patience);

  void EndTerm() { ended_ = true; }
  bool term_ended() const { return ended_; }
  // Precondition: no thread works on a call any more, because this frees its request and response.
  void FailAll();

 private:
  const MetadataLog& log_;
  std::atomic<bool> ended_{false};
  Mutex mu_;
  CondVar none_;
  std::set<grpc::ServerUnaryReactor*> open_ CAIRN_GUARDED_BY(mu_);  // bounded by gRPC's limits
};

}  // namespace cairn::master
