#include "master/access/join_tokens.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "common/admin_token.h"
#include "common/identity/machine.h"
#include "common/identity/token.h"
#include "common/quantity.h"
#include "master/access/access_records.h"
#include "master/access/identities.h"
#include "master/access/invite_advice.h"
#include "master/access/seal.h"
#include "master/log/batch_writer.h"
#include "master/log/event_log.h"
#include "master/runtime/round_clock.h"
#include "master/state/records.h"
#include "master/state/tenants/volumes.h"

namespace cairn::master {
namespace {

constexpr size_t kJoinTokenIdDigits = 12;
constexpr uint64_t kDefaultJoinTokenSeconds = 3600;
constexpr uint64_t kMaxJoinTokenSeconds = uint64_t{365} * 24 * 3600;

Status JoinRefused(const std::string& why) {
  return {StatusCode::kAccessDenied, why + ": get a new one with `cairn token create`"};
}

}  // namespace

int64_t JoinTokens::NowSeconds() const { return deps_.time.wall() / kNanosPerSecond; }

bool JoinTokens::IsUsable(const proto::TokenRecord& token) const {
  return token.uses_left() > 0 && NowSeconds() < token.expires_unix_seconds();
}

std::vector<proto::TokenRecord> JoinTokens::Usable() const {
  std::vector<proto::TokenRecord> tokens = AllJoinTokens(deps_.writer.reader());
  std::erase_if(tokens, [this](const proto::TokenRecord& token) { return !IsUsable(token); });
  std::ranges::stable_sort(tokens, {}, &proto::TokenRecord::expires_unix_seconds);
  return tokens;
}

Status JoinTokens::CheckRoom(size_t count) const {
  if (Usable().size() + count <= kMaxJoinTokens) return Status::Ok();
  return {StatusCode::kResourceExhausted, fmt::format("{} tokens are unused, which is the limit: revoke "
                                                      "some, and make one for many machines with --uses",
                                                      kMaxJoinTokens)};
}

// Spent tokens stay while there is room, so that a refusal can give the reason.
void JoinTokens::MakeRoom() {
  std::vector<proto::TokenRecord> tokens = AllJoinTokens(deps_.writer.reader());
  if (tokens.size() < kMaxJoinTokens) return;
  std::erase_if(tokens, [this](const proto::TokenRecord& token) { return IsUsable(token); });
  const auto oldest = std::ranges::min_element(tokens, {}, &proto::TokenRecord::expires_unix_seconds);
  if (oldest != tokens.end()) Drop(oldest->id());
}

void JoinTokens::Drop(const std::string& id) { deps_.writer.Delete(Family::kMeta, JoinTokenKey(id)); }

void JoinTokens::Store(const std::string& secret, proto::TokenRecord* token) {
  if (!Find(secret)) MakeRoom();
  token->set_secret_hash(HashOfSecret(secret));
  token->set_id(token->secret_hash().substr(0, kJoinTokenIdDigits));
  deps_.writer.Put(Family::kMeta, JoinTokenKey(token->id()), token->SerializeAsString());
}

std::optional<proto::TokenRecord> JoinTokens::Find(const std::string& secret) const {
  const std::string hash = HashOfSecret(secret);
  auto token = Load<proto::TokenRecord>(deps_.writer.reader(), Family::kMeta,
                                        JoinTokenKey(hash.substr(0, kJoinTokenIdDigits)));
  if (token && !SameSecret(token->secret_hash(), hash)) token.reset();
  return token;
}

void JoinTokens::Spend(proto::TokenRecord token) {
  token.set_uses_left(token.uses_left() - 1);
  deps_.writer.Put(Family::kMeta, JoinTokenKey(token.id()), token.SerializeAsString());
}

std::string JoinTokens::PutForRole(proto::TokenRecord token, const std::string& secret) {
  token.set_expires_unix_seconds(NowSeconds() + static_cast<int64_t>(kDefaultJoinTokenSeconds));
  Store(secret, &token);
  return token.id();
}

Result<proto::TokenRecord> JoinTokens::FindForMachine(const std::string& secret) const {
  const auto refuse = [](const std::string& why) {
    return Status(StatusCode::kAccessDenied,
                  "the token " + why + ": get a new one with `cairn machine invite`");
  };
  auto token = Find(secret);
  if (!token) return refuse("is unknown or was revoked");
  if (!token->has_machine()) return refuse("is for `cairn join`");
  if (NowSeconds() >= token->expires_unix_seconds())
    return MachineTokenRefused(deps_.writer.reader(), "has expired", token->machine());
  return *std::move(token);
}

Result<proto::TokenRecord> JoinTokens::Create(proto::TokenRecord token, const proto::SecurityRequest& request,
                                              const std::string& secret) {
  const uint64_t seconds =
      request.lifetime_seconds() == 0 ? kDefaultJoinTokenSeconds : request.lifetime_seconds();
  if (seconds > kMaxJoinTokenSeconds)
    return Status(StatusCode::kInvalidArgument, "--expires is at most 365 days");
  if (request.uses() > kMaxIdentities)
    return Status(StatusCode::kInvalidArgument, fmt::format("--uses is at most {}", kMaxIdentities));
  if (!request.name().empty()) CAIRN_RETURN_IF_ERROR(deps_.identities.CheckNewName(request.name()));
  CAIRN_RETURN_IF_ERROR(CheckRoom(1));
  token.set_name(request.name());
  token.set_expires_unix_seconds(NowSeconds() + static_cast<int64_t>(seconds));
  token.set_uses_left(std::max(request.uses(), 1U));
  token.set_created_by(request.operator_());
  if (request.dry_run()) return token;
  Store(secret, &token);
  const std::string role =
      token.has_machine()
          ? fmt::format("machine: {}", fmt::join(identity::MachineRoleNames(token.machine().roles()), ","))
          : request.access().role();
  deps_.events.Add(Severity::kInfo, "token.created",
                   fmt::format("token {} was created (role {}, uses {}, expires in {})", token.id(), role,
                               token.uses_left(), ExactDuration(seconds * kMillisPerSecond)),
                   {.by = request.operator_()});
  return token;
}

Result<std::string> JoinTokens::Revoke(const std::string& name, const std::string& by) {
  const auto whole = identity::DecodeToken(name);
  const std::string id = whole.ok() ? HashOfSecret(whole->secret()).substr(0, kJoinTokenIdDigits) : name;
  std::vector<std::string> ids;
  for (const proto::TokenRecord& token : AllJoinTokens(deps_.writer.reader())) {
    if (name.empty() || (token.id() != id && token.name() != name)) continue;
    Drop(token.id());
    ids.push_back(token.id());
  }
  // The name is not quoted, because it may be a whole token.
  if (ids.empty())
    return Status(StatusCode::kNotFound, "no token has this id or name: see `cairn token list`");
  const std::string outcome = fmt::format("token {} is revoked", fmt::join(ids, ", "));
  deps_.events.Add(Severity::kInfo, "token.revoked", outcome, {.by = by});
  return outcome + "; identities that joined with it stay";
}

Result<proto::IdentityRecord> JoinTokens::Redeem(const Applicant& applicant) {
  const MetaReader& meta = deps_.writer.reader();
  const auto token = Find(applicant.secret);
  if (!token) return JoinRefused("the token is unknown or was revoked");
  if (token->has_machine()) return Status(StatusCode::kAccessDenied, identity::kMachineTokenAdvice);
  if (NowSeconds() >= token->expires_unix_seconds()) return JoinRefused("the token has expired");
  for (proto::IdentityRecord& known : AllIdentities(meta)) {
    if (known.token() != token->id() || known.public_key() != applicant.public_key) continue;
    if (IsRevoked(known)) return JoinRefused("the identity from this token was revoked");
    return std::move(known);
  }
  if (token->uses_left() == 0) return JoinRefused("the token was used already");
  const auto& volumes = token->grant().volumes();
  const auto removed = [&](const auto& entry) { return entry.first != 0 && !VolumeById(meta, entry.first); };
  if (!volumes.empty() && std::all_of(volumes.begin(), volumes.end(), removed))
    return JoinRefused("every volume that the token grants was removed");
  proto::IdentityRecord identity;
  identity.set_name(token->name().empty() ? applicant.host_name : token->name());
  // A machine chooses its own host name, and must not receive the grants that are meant for another one.
  if (token->name().empty() && std::ranges::count(Usable(), identity.name(), &proto::TokenRecord::name) != 0)
    identity.clear_name();
  *identity.mutable_grant() = token->grant();
  identity.set_public_key(applicant.public_key);
  identity.set_token(token->id());
  identity.set_joined_from(applicant.address);
  CAIRN_ASSIGN_OR_RETURN(identity, deps_.identities.Add(identity));
  Spend(*token);
  return identity;
}

}  // namespace cairn::master
