// Decides who may change the cluster: whoever shows the token that this master started with, or the one that
// the masters share through etcd.
//
// Thread-safety: any thread.
#pragma once

#include <string>
#include <utility>

#include "common/mutex.h"

namespace grpc {
class ServerContextBase;
class Status;
}  // namespace grpc

namespace cairn::master {

class AdminTokens {
 public:
  // If `own` is empty, nobody has to show a token.
  explicit AdminTokens(std::string own = "") : own_(std::move(own)) {}

  // False if that was the shared token already.
  bool SetShared(const std::string& token);
  bool Accepts(const std::string& token) const;
  // Whether there is a token, and the call carries it.
  bool IsShown(const grpc::ServerContextBase& call) const;
  // UNAUTHENTICATED, for a call that should have carried it.
  static grpc::Status Refusal(const grpc::ServerContextBase& call);
  // The token with which the call is forwarded to the leader; empty if it has none.
  std::string ToForward(const grpc::ServerContextBase& call) const;

 private:
  const std::string own_;
  mutable Mutex mu_;
  std::string shared_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::master
