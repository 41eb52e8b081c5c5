#include "master/service/admin_tokens.h"

#include <grpcpp/server_context.h>

#include <algorithm>

#include "common/admin_token.h"

namespace cairn::master {
namespace {

std::string ShownToken(const grpc::ServerContextBase& call) {
  const auto shown = call.client_metadata().find(kAdminTokenMetadata);
  return shown == call.client_metadata().end() ? "" : std::string(shown->second.data(), shown->second.size());
}

}  // namespace

bool AdminTokens::SetShared(const std::string& token) {
  MutexLock lock(mu_);
  return std::exchange(shared_, token) != token;
}

bool AdminTokens::Accepts(const std::string& token) const {
  if (own_.empty() || SameSecret(token, own_)) return true;
  MutexLock lock(mu_);
  return !shared_.empty() && SameSecret(token, shared_);
}

bool AdminTokens::IsShown(const grpc::ServerContextBase& call) const {
  return !own_.empty() && Accepts(ShownToken(call));
}

grpc::Status AdminTokens::Refusal(const grpc::ServerContextBase& call) {
  const std::string token = ShownToken(call);
  return {grpc::StatusCode::UNAUTHENTICATED,
          token.empty() ? "this changes the cluster and needs the administrator's token, which is in "
                          "'admin-token' in the master's data directory"
                        : "that is not the administrator's token of this cluster"};
}

std::string AdminTokens::ToForward(const grpc::ServerContextBase& call) const {
  std::string token = ShownToken(call);
  // gRPC aborts the process if it is asked to send other bytes as metadata.
  if (!std::ranges::all_of(token, [](char c) { return c >= ' ' && c <= '~'; })) return "invalid";
  MutexLock lock(mu_);
  return !own_.empty() && !shared_.empty() && SameSecret(token, own_) ? shared_ : token;
}

}  // namespace cairn::master
