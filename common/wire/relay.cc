#include "common/wire/relay.h"

#include <algorithm>
#include <utility>

#include "common/wire/codec.h"

namespace cairn::wire {
namespace {

constexpr size_t kRelayTokenBytes = 16;

void PutTargets(Writer& to, const std::vector<ServerId>& targets) {
  to.Put(static_cast<uint32_t>(targets.size()));
  for (const ServerId target : targets) to.Put(target.value());
}

std::vector<ServerId> GetTargets(Reader& from) {
  std::vector<ServerId> targets(from.GetCount(kMaxRelayTargets, sizeof(uint32_t)));
  for (ServerId& target : targets) {
    target = ServerId{from.Get<uint32_t>()};
    if (!target || std::ranges::count(targets, target) > 1) from.Fail("a server id is zero or repeated");
  }
  return targets;
}

Result<Uuid> DecodeRelayToken(std::span<const std::byte> bytes, std::string_view what) {
  Reader from(bytes, what);
  const Uuid token = from.GetUuid();
  if (!token) from.Fail("the token is zero");
  CAIRN_RETURN_IF_ERROR(from.Finish());
  return token;
}

}  // namespace

Bytes Encode(const PushRequest& message) {
  Writer to;
  to.PutUuid(message.token);
  PutTargets(to, message.targets);
  return to.Take();
}

Bytes Encode(const PushReply& message) {
  Writer to;
  PutTargets(to, message.refused);
  return to.Take();
}

Bytes Encode(const ExpectRequest& message) {
  Writer to;
  to.PutUuid(message.token);
  return to.Take();
}

Bytes Encode(const MutateRelayedRequest& message) {
  const Bytes mutate = Encode(message.mutate);
  Writer to(kRelayTokenBytes + mutate.size());
  to.PutUuid(message.token);
  to.PutBytes(mutate.data(), mutate.size());
  return to.Take();
}

Result<PushRequest> DecodePushRequest(std::span<const std::byte> meta) {
  Reader from(meta, "push request");
  PushRequest message{from.GetUuid(), GetTargets(from)};
  CAIRN_RETURN_IF_ERROR(from.Finish());
  return message;
}

Result<PushReply> DecodePushReply(std::span<const std::byte> meta) {
  Reader from(meta, "push reply");
  PushReply message{GetTargets(from)};
  CAIRN_RETURN_IF_ERROR(from.Finish());
  return message;
}

Result<ExpectRequest> DecodeExpectRequest(std::span<const std::byte> meta) {
  CAIRN_ASSIGN_OR_RETURN(const Uuid token, DecodeRelayToken(meta, "expect request"));
  return ExpectRequest{token};
}

Result<MutateRelayedRequest> DecodeMutateRelayedRequest(std::span<const std::byte> meta) {
  const size_t split = std::min(meta.size(), kRelayTokenBytes);
  CAIRN_ASSIGN_OR_RETURN(const Uuid token, DecodeRelayToken(meta.first(split), "relayed mutation"));
  CAIRN_ASSIGN_OR_RETURN(MutateRequest mutate, DecodeMutateRequest(meta.subspan(split)));
  if (mutate.mutation.kind != replication::MutationKind::kWrite)
    return Status(StatusCode::kMalformed, "relayed mutation: it is not a write");
  return MutateRelayedRequest{token, std::move(mutate)};
}

}  // namespace cairn::wire
