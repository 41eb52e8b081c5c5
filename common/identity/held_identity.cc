#include "common/identity/held_identity.h"

#include <algorithm>
#include <utility>

#include "common/clock.h"
#include "common/log.h"

namespace cairn::identity {
namespace {

constexpr int64_t kLongestLifeSeconds = int64_t{100} * 365 * 86'400;  // keeps nanoseconds in range
constexpr int64_t kHarmlessSkewSeconds = 86'400;

Result<HeldIdentity::Ptr> HoldAtAge(Identity identity, int64_t age_seconds) {
  CAIRN_RETURN_IF_ERROR(identity.damage);
  auto context = net::TlsContext::Create(identity.authority, identity.own);
  if (!context.ok() && identity.directory.empty()) return context.status();
  if (!context.ok()) {
    return Status(StatusCode::kAccessDenied, "the identity in " + identity.directory + " cannot be used (" +
                                                 context.status().message() + "); run `cairn join` again");
  }
  const int64_t life = std::clamp<int64_t>(
      identity.facts.expires_unix_seconds - identity.facts.issued_unix_seconds, 1, kLongestLifeSeconds);
  const int64_t age = age_seconds < -kHarmlessSkewSeconds ? life : std::clamp<int64_t>(age_seconds, 0, life);
  const Clock& clock = *SystemClock::Get();
  const int64_t left_ns = life * kNanosPerSecond / 2 - age * kNanosPerSecond;
  return std::make_shared<const HeldIdentity>(HeldIdentity{
      std::move(identity), *std::move(context), clock.NowNanos() + left_ns, clock.WallNanos() + left_ns});
}

}  // namespace

Result<HeldIdentity::Ptr> HeldIdentity::FromDisk(Identity identity) {
  const int64_t age = SystemClock::Get()->WallNanos() / kNanosPerSecond - identity.facts.issued_unix_seconds;
  return HoldAtAge(std::move(identity), age);
}

Result<HeldIdentity::Ptr> HeldIdentity::Fresh(Identity identity) { return HoldAtAge(std::move(identity), 0); }

proto::JoinRequest HeldIdentity::RenewalRequest() const {
  proto::JoinRequest request;
  request.set_renew(true);
  request.set_public_key(identity.facts.public_key);
  return request;
}

Result<HeldIdentity::Ptr> HeldIdentity::Renewed(const proto::JoinReply& reply) const {
  Identity next = identity;
  next.own.certificate = reply.certificate();
  CAIRN_ASSIGN_OR_RETURN(next.facts, security::ReadCertificate(reply.certificate()));
  // `cairn join` or `cairn machine move` may have stored newer addresses since this was loaded.
  if (const auto stored = LoadIdentity(identity.directory); stored.ok() && !stored->masters.empty())
    next.masters = stored->masters;
  if (!reply.masters().empty() && !next.masters.empty())
    next.masters.resize(1);  // the one that was joined at
  AddMasters({reply.masters().begin(), reply.masters().end()}, &next.masters);
  CAIRN_ASSIGN_OR_RETURN(Ptr held, Fresh(std::move(next)));
  // The old certificate can be renewed again at the next start.
  if (const Status saved = SaveRenewal(held->identity); !saved.ok())
    CAIRN_LOG(Debug, "the renewed certificate stays in memory: {}", saved.message());
  return held;
}

}  // namespace cairn::identity
