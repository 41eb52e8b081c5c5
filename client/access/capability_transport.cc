#include "client/access/capability_transport.h"

#include <algorithm>
#include <iterator>

#include "common/backoff.h"

namespace cairn::client {
namespace {

constexpr int64_t kHeldTickMs = 20;
constexpr size_t kMaxHeldPerQueue = 1 << 16;  // their bytes are those of the writers' bounded buffers

// A second refusal means that the server lacks the key or the master, and each try sends the data again.
int64_t RefusalPauseNanos(uint32_t refusals) {
  return refusals <= 1 ? 0 : Backoff{40 * kNanosPerMilli, 640 * kNanosPerMilli}.After(refusals - 2);
}

}  // namespace

std::shared_ptr<CapabilityTransport> CapabilityTransport::Create(Ports ports) {
  auto transport = std::make_shared<CapabilityTransport>(std::move(ports));
  transport->ports_.cache.SetListener([weak = transport->weak_from_this()] {
    if (const auto self = weak.lock()) self->SendHeld();
  });
  return transport;
}

void CapabilityTransport::Stop() {
  Requests held;
  {
    const MutexLock lock(mu_);
    stopped_ = true;
    for (auto& [key, queue] : queues_) held.merge(queue.held);
  }
  for (auto& [id, request] : held) request.done({StatusCode::kCancelled, "the client is closed"}, {}, {});
}

void CapabilityTransport::Call(const net::Peer& peer, wire::MessageType type, net::SharedBytes meta,
                               net::SharedBytes data, int64_t deadline_ns, Callback done) {
  // While switching, requests go bare but are kept: enforcement may begin before they leave.
  if (ports_.mode() == security::Mode::kOpen || !wire::TakesCapabilities(type))
    return ports_.inner.Call(peer, type, std::move(meta), std::move(data), deadline_ns, std::move(done));
  const int64_t now_ns = ports_.clock.NowNanos();
  const bool ordered = wire::IsOrdered(type);
  const MutexLock lock(mu_);
  Queue& queue = queues_[{peer.server, ordered}];
  queue.ordered = ordered;
  const bool first = !ordered || queue.held.empty();
  const auto held = queue.held.emplace_hint(
      queue.held.end(), ++last_id_,
      Request{peer, type, std::move(meta), std::move(data), deadline_ns - now_ns, std::move(done)});
  if (first && TrySend(queue, held, now_ns)) return;
  if (queue.held.size() > kMaxHeldPerQueue) return GiveUp(queue, held);
  held->second.held_ns = now_ns;
  // Ask now rather than when its turn comes, so that one answer serves the whole queue.
  if (wire::Envelope envelope{.meta = held->second.meta.bytes}; !first && !Fill(type, envelope))
    AskMaster(held->second);
  ArmTick();
}

Transport::Outcome CapabilityTransport::CallBlocking(const net::Peer& peer, wire::MessageType type,
                                                     std::span<const std::byte> meta, int64_t timeout_ms,
                                                     const UseReply& use) {
  if (ports_.mode() != security::Mode::kEnforced)
    return ports_.inner.CallBlocking(peer, type, meta, timeout_ms, use);
  wire::Envelope envelope{.meta = meta};
  if (!Fill(type, envelope)) return Outcome::kNotTried;
  bool expired = false;
  const Outcome outcome =
      ports_.inner.CallBlocking(peer, wire::WithCapabilities(type), wire::Encode(envelope), timeout_ms,
                                [&](std::span<const std::byte> reply, std::span<const std::byte> data) {
                                  expired = wire::SaysCapabilityExpired(reply);
                                  if (!expired) use(reply, data);
                                });
  return expired ? Outcome::kNotTried : outcome;
}

bool CapabilityTransport::Fill(wire::MessageType type, wire::Envelope& envelope) const {
  if (const auto all = ports_.cache.cluster_wide()) {
    envelope.capabilities = {*all};
    return true;
  }
  const Result<wire::Needs> needs = wire::NeedsOf(type, envelope.meta);
  if (!needs.ok()) return true;  // the server says what is wrong with it
  envelope.capabilities = ports_.cache.Find(needs->needs);
  return envelope.capabilities.size() == needs->needs.size();
}

void CapabilityTransport::AskMaster(Request& request) const {
  const Result<wire::Needs> needs = wire::NeedsOf(request.type, request.meta.bytes);
  request.ticket = needs.ok() ? ports_.cache.Want(needs->needs) : 0;
}

bool CapabilityTransport::TrySend(Queue& queue, Requests::iterator held, int64_t now_ns) {
  Request& request = held->second;
  if (now_ns < request.not_before_ns || (request.ticket && !ports_.cache.Answered(*request.ticket)))
    return false;
  wire::MessageType type = request.type;
  net::SharedBytes meta = request.meta;
  if (ports_.mode() == security::Mode::kEnforced) {
    wire::Envelope envelope{.round = queue.round, .meta = request.meta.bytes};
    if (!Fill(type, envelope) && !request.ticket && !stopped_) {
      AskMaster(request);
      return false;
    }
    type = wire::WithCapabilities(type);
    meta = net::SharedBytes::Own(wire::Encode(envelope));
  }
  ports_.inner.Call(request.peer, type, std::move(meta), request.data, now_ns + request.timeout_ns,
                    [self = shared_from_this(), &queue, id = held->first, refusals = request.refusals](
                        Status status, std::span<const std::byte> reply, net::SharedBytes data) {
                      const bool expired = status.ok() && wire::SaysCapabilityExpired(reply);
                      if (const Callback done = self->OnReply(queue, id, refusals, expired))
                        done(std::move(status), reply, std::move(data));
                    });
  queue.sent.insert(queue.held.extract(held));
  return true;
}

Transport::Callback CapabilityTransport::OnReply(Queue& queue, uint64_t id, uint32_t refusals, bool expired) {
  Requests::node_type finished;  // its buffers are released without the lock
  const MutexLock lock(mu_);
  auto sent = queue.sent.find(id);
  if (sent == queue.sent.end() || sent->second.refusals != refusals) return nullptr;
  if (!expired || stopped_) {
    finished = queue.sent.extract(sent);
    return std::move(finished.mapped().done);
  }
  // The server refuses the rest of this round too, so those replies need not be awaited.
  ++queue.round;
  const int64_t now_ns = ports_.clock.NowNanos();
  for (const auto end = queue.ordered ? queue.sent.end() : std::next(sent); sent != end;) {
    Request& request = queue.held.insert(queue.sent.extract(sent++)).position->second;
    request.not_before_ns = now_ns + RefusalPauseNanos(++request.refusals);
    request.held_ns = request.held_ns.value_or(now_ns);
    AskMaster(request);
  }
  ArmTick();
  return nullptr;
}

void CapabilityTransport::SendHeld() {
  const MutexLock lock(mu_);
  if (stopped_) return;
  const int64_t now_ns = ports_.clock.NowNanos();
  for (auto& [key, queue] : queues_) {
    bool broken = false;  // a change was given up: the later ones must not arrive without it
    for (auto next = queue.held.begin(); next != queue.held.end();) {
      const auto held = next++;
      if (broken || now_ns - held->second.held_ns.value_or(now_ns) >= held->second.timeout_ns) {
        GiveUp(queue, held);
        broken = queue.ordered;
      } else if (!TrySend(queue, held, now_ns) && queue.ordered) {
        break;
      }
    }
    if (!queue.held.empty()) ArmTick();
  }
}

void CapabilityTransport::GiveUp(Queue& queue, Requests::iterator held) {
  ports_.executor.Run([request = std::move(queue.held.extract(held).mapped())] {
    request.done({StatusCode::kResourceExhausted,
                  ToString(request.peer.server) +
                      " needs a fresh chunk access token, but it or this client does not reach the master"},
                 {}, {});
  });
}

void CapabilityTransport::ArmTick() {
  if (std::exchange(tick_armed_, true)) return;
  ports_.executor.RunAfter(kHeldTickMs, [this, alive = shared_from_this()] {
    {
      const MutexLock lock(mu_);
      tick_armed_ = false;
    }
    SendHeld();
  });
}

}  // namespace cairn::client
