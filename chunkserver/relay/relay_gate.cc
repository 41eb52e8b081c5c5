#include "chunkserver/relay/relay_gate.h"

#include <algorithm>
#include <string>

#include "common/net/compressor.h"
#include "common/wire/relay.h"

namespace cairn::chunkserver {
namespace {

using wire::MessageType;

template <typename Batch>
Result<bool> NameBatchChunks(const Result<Batch>& batch, RelayGate::Request& request) {
  if (!batch.ok()) return batch.status();
  for (const auto& item : batch->items) request.chunks.push_back(item.chunk);
  return true;
}

// Fills in the chunks and the token. False: requests of this type need no order.
Result<bool> NameChunks(const net::Frame& frame, RelayGate::Request& request) {
  switch (static_cast<MessageType>(frame.header.type)) {
    case MessageType::kMutateRelayed: {
      CAIRN_ASSIGN_OR_RETURN(const auto relayed, wire::DecodeMutateRelayedRequest(frame.meta));
      request.token = relayed.token;
      request.chunks.push_back(relayed.mutate.mutation.chunk);
      return true;
    }
    case MessageType::kMutate: {
      CAIRN_ASSIGN_OR_RETURN(const auto mutate, wire::DecodeMutateRequest(frame.meta));
      request.chunks.push_back(mutate.mutation.chunk);
      return true;
    }
    case MessageType::kMutateStaged: {
      CAIRN_ASSIGN_OR_RETURN(const auto staged, wire::DecodeMutateStagedRequest(frame.meta));
      request.chunks.push_back(staged.mutate.mutation.chunk);
      return true;
    }
    case MessageType::kFlush: {
      CAIRN_ASSIGN_OR_RETURN(auto flush, wire::DecodeFlushRequest(frame.meta));
      request.chunks = std::move(flush.chunks);
      return true;
    }
    case MessageType::kSeal:
      return NameBatchChunks(wire::DecodeSealRequest(frame.meta), request);
    case MessageType::kBegin:
      return NameBatchChunks(wire::DecodeBeginRequest(frame.meta), request);
    default:
      return false;
  }
}

}  // namespace

Result<bool> RelayGate::Take(const net::Frame& frame) {
  const auto type = static_cast<MessageType>(frame.header.type);
  if (type == MessageType::kPush || type == MessageType::kExpect) {
    CAIRN_RETURN_IF_ERROR(type == MessageType::kPush ? Push(frame) : Expect(frame));
    return true;
  }
  if (type != MessageType::kMutateRelayed && waiting_.empty() && ready_.empty()) return false;
  return Order(frame);
}

std::optional<RelayGate::Request> RelayGate::Next() {
  if (ready_.empty()) return std::nullopt;
  Request request = std::move(ready_.front());
  ready_.pop_front();
  return request;
}

void RelayGate::Expire() {
  if (claims_.empty()) return;
  ports_.post([self = shared_from_this()] { self->GiveUp(self->ports_.clock->NowNanos() - kClaimNanos); });
}

void RelayGate::Close() {
  for (const auto& [token, claim] : claims_) ports_.inbox->Unclaim(token);
  claims_.clear();
  waiting_.clear();
  ready_.clear();
}

// A client's tokens are a random number and a counter, so their sum is as good.
Uuid RelayGate::Owned(Uuid token) const {
  return token && ports_.owner != 0 ? Uuid{ports_.owner, token.high + token.low} : token;
}

Status RelayGate::Push(const net::Frame& frame) {
  CAIRN_ASSIGN_OR_RETURN(wire::PushRequest request, wire::DecodePushRequest(frame.meta));
  request.token = Owned(request.token);
  if (frame.data.size() > wire::kMaxTransferBytes) {
    return {StatusCode::kMalformed, "a relayed payload of " + std::to_string(frame.data.size()) +
                                        " bytes is larger than the " +
                                        std::to_string(wire::kMaxTransferBytes) + " allowed"};
  }
  wire::PushReply reply;
  const net::SharedBytes onward = net::WithCompressedForm(frame.data, frame.compressed);
  for (const ServerId target : request.targets) {
    if (ports_.forwarder == nullptr || !ports_.forwarder->Forward(target, request.token, onward))
      reply.refused.push_back(target);
  }
  if (request.token) ports_.inbox->Put(request.token, frame.data, ports_.clock->NowNanos());
  ports_.reply(frame.header, wire::Encode(reply));
  return Status::Ok();
}

Status RelayGate::Expect(const net::Frame& frame) {
  CAIRN_ASSIGN_OR_RETURN(const wire::ExpectRequest request, wire::DecodeExpectRequest(frame.meta));
  const Uuid token = Owned(request.token);
  auto receiver = [self = shared_from_this(), token](net::SharedBytes payload) {
    self->ports_.post([self, token, payload = std::move(payload)] { self->OnPayload(token, payload); });
  };
  if (claims_.size() < kMaxWaiting && !claims_.contains(token) &&
      ports_.inbox->Claim(token, std::move(receiver))) {
    claims_[token] = {frame.header, ports_.clock->NowNanos()};
  } else {
    ports_.reply(frame.header, {});
  }
  return Status::Ok();
}

Result<bool> RelayGate::Order(const net::Frame& frame) {
  Request request{.header = frame.header, .data = frame.data};
  CAIRN_ASSIGN_OR_RETURN(const bool ordered, NameChunks(frame, request));
  if (!ordered) return false;
  request.token = Owned(request.token);
  request.meta.assign(frame.meta.begin(), frame.meta.end());
  Enqueue(std::move(request));
  if (waiting_.size() > kMaxWaiting || waiting_bytes_ > kMaxWaitingBytes) GiveUp(INT64_MAX);
  return true;
}

void RelayGate::OnPayload(Uuid token, net::SharedBytes payload) {
  const auto claim = claims_.find(token);
  if (claim == claims_.end() || !claim->second.payload.empty()) return;
  ports_.inbox->Unclaim(token);  // it may have been given up and claimed again since the payload was posted
  ports_.reply(claim->second.expect, {});
  if (payload.empty()) {
    claims_.erase(claim);
  } else {
    claim->second.payload = std::move(payload);
  }
  Requeue();
}

bool RelayGate::Blocked(const Request& request) const {
  if (request.chunks.empty()) return !waiting_.empty();
  const auto claim = claims_.find(request.token);
  if (claim != claims_.end() && claim->second.payload.empty()) return true;
  return std::ranges::any_of(request.chunks,
                             [this](ChunkId chunk) { return waiting_chunks_.contains(chunk); });
}

void RelayGate::Enqueue(Request request) {
  if (Blocked(request)) {
    waiting_chunks_.insert(request.chunks.begin(), request.chunks.end());
    waiting_bytes_ += request.meta.size() + request.data.size();
    waiting_.push_back(std::move(request));
    return;
  }
  if (request.token) {
    const auto claim = claims_.extract(request.token);
    if (!claim) {
      const ChunkId chunk = request.chunks.front();
      const Status missing(StatusCode::kNotFound,
                           "the relayed payload for chunk " + ToString(chunk) + " did not arrive");
      return ports_.reply(request.header, wire::Encode(wire::MutateReply{missing, {.chunk = chunk}}));
    }
    request.data = std::move(claim.mapped().payload);
  }
  ready_.push_back(std::move(request));
}

void RelayGate::Requeue() {
  waiting_chunks_.clear();
  waiting_bytes_ = 0;
  for (Request& request : std::exchange(waiting_, {})) Enqueue(std::move(request));
}

void RelayGate::GiveUp(int64_t claimed_until_ns) {
  std::erase_if(claims_, [&](const auto& entry) {
    const auto& [token, claim] = entry;
    if (claim.since_ns > claimed_until_ns) return false;
    ports_.inbox->Unclaim(token);
    if (claim.payload.empty()) ports_.reply(claim.expect, {});
    return true;
  });
  Requeue();
}

}  // namespace cairn::chunkserver
