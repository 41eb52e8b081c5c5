#include "chunkserver/access/access_gate.h"

#include <string>
#include <utility>
#include <vector>

namespace cairn::chunkserver {
namespace {

using security::Role;
using wire::MessageType;

Status NotCovered(const wire::Need& need) {
  if (need.right == wire::Right::kCluster)
    return {StatusCode::kAccessDenied, "local reads need write access to all volumes"};
  const bool write = need.right == wire::Right::kWrite;
  return {StatusCode::kAccessDenied,
          std::string("the master gave this identity no access token to ") + (write ? "write" : "read") +
              " chunk " + ToString(need.chunk) +
              (write && !need.any_epoch ? " in epoch " + ToString(need.epoch) : "")};
}

// A reader can turn to another replica. A writer should keep this one, and try again.
Status CutOffRefusal(MessageType type) {
  return {
      wire::IsOrdered(type) ? StatusCode::kCapabilityExpired : StatusCode::kUnavailable,
      "this chunkserver has not heard from the master for a lease period, and cannot tell who has access"};
}

// Chunkservers know the keys, so their capabilities would prove nothing. They may only look at replicas.
Status CheckServerRequest(Role role, MessageType type) {
  if (role == Role::kChunkserver && (type == MessageType::kRead || type == MessageType::kDigests ||
                                     type == MessageType::kExtents || type == MessageType::kQuery))
    return Status::Ok();
  return {StatusCode::kAccessDenied,
          "this request is not for identities of role " + std::string(security::RoleName(role))};
}

Result<wire::Bytes> WithoutItems(MessageType type, std::span<const std::byte> meta,
                                 const std::vector<size_t>& refused) {
  if (type == MessageType::kSeal) {
    CAIRN_ASSIGN_OR_RETURN(wire::SealRequest seal, wire::DecodeSealRequest(meta));
    for (const size_t item : refused) seal.items[item].chunk = {};
    return wire::Encode(seal);
  }
  CAIRN_ASSIGN_OR_RETURN(wire::FlushRequest flush, wire::DecodeFlushRequest(meta));
  for (const size_t item : refused) flush.chunks[item] = {};
  return wire::Encode(flush);
}

}  // namespace

Result<AccessGate::Verdict> AccessGate::Check(const net::TlsPeer* peer, net::Frame& frame, int64_t now_ns) {
  if (policy_ == nullptr) return Verdict{};
  const MessageType type = wire::Bare(static_cast<MessageType>(frame.header.type));
  std::optional<wire::Envelope> envelope;
  if ((frame.header.type & wire::kCapabilityBit) != 0) {
    CAIRN_ASSIGN_OR_RETURN(envelope, wire::UnwrapCapabilities(frame.meta));
    frame.header.type = static_cast<uint8_t>(type);
    frame.meta = envelope->meta;
  }
  if (!enforced() || (peer == nullptr && policy_->ServesPlaintext(now_ns))) return Verdict{};
  CAIRN_ASSIGN_OR_RETURN(Verdict verdict, Decide(peer, envelope, frame, now_ns));
  if (verdict.refusal.code() == StatusCode::kAccessDenied) ++policy_->refusals().denied;
  if (verdict.refusal.code() == StatusCode::kCapabilityExpired) {
    ++policy_->refusals().expired;
    if (wire::IsOrdered(type)) refused_round_ = envelope ? envelope->round : 0;
  }
  return verdict;
}

Result<AccessGate::Verdict> AccessGate::Decide(const net::TlsPeer* peer,
                                               const std::optional<wire::Envelope>& envelope,
                                               net::Frame& frame, int64_t now_ns) {
  if (Status admitted = CheckPeer(peer); !admitted.ok())
    return Verdict{.refusal = std::move(admitted), .disconnect = true};
  const auto type = static_cast<MessageType>(frame.header.type);
  CAIRN_ASSIGN_OR_RETURN(const wire::Needs needs, wire::NeedsOf(type, frame.meta));
  if (wire::IsOrdered(type) && refused_round_ == (envelope ? envelope->round : 0))
    return Verdict{{StatusCode::kCapabilityExpired, "an earlier request needs a fresh chunk access token"}};
  if (needs.needs.empty()) return Verdict{};
  // Syncs and seals change no content, and close and fsync need them while no master runs. A mutation could
  // be a revoked writer's, which recovery would adopt if it has to wait for this server.
  if (!needs.continues && policy_->CutOff(now_ns)) return Verdict{CutOffRefusal(type)};
  const security::Principal& holder = peer->principal;
  if (holder.role == Role::kChunkserver || holder.role == Role::kMaster)
    return Verdict{CheckServerRequest(holder.role, type)};
  if (!envelope)
    return Verdict{
        {StatusCode::kCapabilityExpired, "security is enforced: get a chunk access token from the master"}};
  if (Status valid = CheckValid(holder, *envelope, now_ns); !valid.ok()) return Verdict{std::move(valid)};
  return Match(*envelope, needs, frame);
}

Status AccessGate::CheckPeer(const net::TlsPeer* peer) {
  if (peer == nullptr) {
    return {StatusCode::kAccessDenied,
            "this cluster enforces security and takes only TLS: get an identity with `cairn join`"};
  }
  CAIRN_RETURN_IF_ERROR(peer->refusal);
  if (const uint64_t version = policy_->version(); version != version_) {
    version_ = version;
    rules_ = policy_->rules();
    keys_.clear();
    verified_.reset();
  }
  if (peer->principal.role == Role::kMaster) return Status::Ok();
  if (rules_->keys.empty())
    return {StatusCode::kUnavailable, "this chunkserver has not got its keys from the master yet"};
  if (!rules_->revoked.contains(peer->principal.id)) return Status::Ok();
  return {StatusCode::kAccessDenied, "the identity of " + security::Describe(peer->principal) +
                                         " was revoked: get a new token and run `cairn join`"};
}

Status AccessGate::CheckValid(const security::Principal& holder, const wire::Envelope& envelope,
                              int64_t now_ns) {
  for (const wire::Capability& capability : envelope.capabilities) {
    const uint64_t generation = capability.generation;
    const auto known = rules_->keys.find(generation);
    if (known == rules_->keys.end() || now_ns >= known->second.until_ns)
      return {StatusCode::kCapabilityExpired,
              "the chunk access token has expired: get a fresh one from the master"};
    if (verified_ == capability) continue;
    auto& key = keys_.try_emplace(generation, generation, known->second.bytes).first->second;
    // Not final: a mount whose machine has joined again still holds those of its old identity.
    if (!key.Verify(holder, capability)) {
      return {StatusCode::kCapabilityExpired, "the chunk access token was not issued to " +
                                                  security::Describe(holder) + ": get one from the master"};
    }
    verified_ = capability;
  }
  return Status::Ok();
}

Result<AccessGate::Verdict> AccessGate::Match(const wire::Envelope& envelope, const wire::Needs& needs,
                                              net::Frame& frame) {
  const std::vector<wire::Capability>& shown = envelope.capabilities;
  if (!shown.empty() && shown.front().Has(wire::Right::kCluster)) return Verdict{};
  std::vector<size_t> refused;
  size_t used = 0;
  for (size_t i = 0; i < needs.needs.size(); ++i) {
    if (used < shown.size() && shown[used].Covers(needs.needs[i])) {
      ++used;
    } else {
      refused.push_back(i);
    }
  }
  if (refused.empty()) return Verdict{.volume = shown.front().volume, .bytes = needs.bytes};
  const auto type = static_cast<MessageType>(frame.header.type);
  if (used == 0 || (type != MessageType::kSeal && type != MessageType::kFlush))
    return Verdict{NotCovered(needs.needs[refused.front()])};
  CAIRN_ASSIGN_OR_RETURN(rewritten_, WithoutItems(type, frame.meta, refused));
  frame.meta = rewritten_;
  return Verdict{};
}

}  // namespace cairn::chunkserver
