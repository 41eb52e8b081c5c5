#include "client/relay/relay_sender.h"

#include <algorithm>
#include <optional>
#include <set>

#include "common/log.h"

namespace cairn::client {
namespace {

constexpr int64_t kRelayTickMs = 20;
// A payload is overdue after this many times what its targets take when they relay.
constexpr int64_t kOverdueFactor = 8;
constexpr int64_t kMinOverdueNanos = 250 * kNanosPerMilli;

bool EndWait(std::vector<StallDetector::Wait>& waits, ServerId target) {
  return std::erase_if(waits, [target](const auto& wait) { return wait.target == target; }) != 0;
}

}  // namespace

RelaySender::RelaySender(Ports ports)
    : ports_(std::move(ports)),
      caller_(ports_.counters, ports_.clock, ports_.servers, ports_.transport, ports_.executor) {}

RelaySender::Route RelaySender::Send(std::span<const ServerId> members, const net::SharedBytes& payload) {
  if (payload.size() < kMinBytes || members.size() < 2) return {};
  const MutexLock lock(mu_);
  Route route;
  for (const ServerId member : members) {
    if (route.members.size() > wire::kMaxRelayTargets || !Eligible(member)) continue;
    route.members.push_back(member);
    if (chooser_.silent(member)) Probe(member);
  }
  if (route.members.size() < 2 || fan_out_.FansOut(payload.size(), Now())) return {};
  const ServerId relay = chooser_.Choose(route.members, Now());
  if (!relay) return {};
  route.token = {ports_.token_prefix, ++last_number_};
  for (const ServerId member : route.members) Expect(member, route.token);
  ports_.counters.bytes_relayed += payload.size();
  Start(route.token, payload, relay, route.members);
  return route;
}

Uuid RelaySender::SendByLane(ServerId member, const net::SharedBytes& payload) {
  constexpr size_t kWorthTwoMoreRequests = 256U << 10;
  if (payload.size() < kWorthTwoMoreRequests || !ports_.transport.UsesLanes(member)) return {};
  const std::optional<ServerEntry> entry = ports_.servers.Find(member);
  if (!entry || !entry->relays) return {};
  const MutexLock lock(mu_);
  const Uuid token{ports_.token_prefix, ++last_number_};
  Expect(member, token);
  Push(member, {token}, payload);
  return token;
}

bool RelaySender::KeepUp(std::span<const ServerId> members) {
  const MutexLock lock(mu_);
  int64_t behind_bytes = 0;
  for (const ServerId member : members) behind_bytes = std::max(behind_bytes, chooser_.behind_bytes(member));
  return behind_bytes < ports_.max_behind_bytes;
}

void RelaySender::Stop() {
  const MutexLock lock(mu_);
  stopped_ = true;
  deliveries_.clear();
}

bool RelaySender::Eligible(ServerId server) {
  const std::optional<ServerEntry> entry = ports_.servers.Find(server);
  if (!entry || !entry->relays) return false;
  const auto [remote, first] = remote_.try_emplace(entry->address);
  if (first) remote->second = ports_.is_remote(*entry);
  return remote->second && chooser_.behind_bytes(server) < ports_.max_behind_bytes;
}

void RelaySender::Start(Uuid token, const net::SharedBytes& payload, ServerId relay,
                        std::vector<ServerId> members) {
  std::erase(members, relay);
  Delivery delivery{.token = token, .payload = payload, .relay = relay, .sent_ns = Now()};
  for (const ServerId target : members) delivery.waits.push_back({target});
  Keep(std::move(delivery));
  Push(relay, {token, std::move(members)}, payload);
  ArmTick();
}

RelaySender::Delivery RelaySender::Take(Uuid token) {
  Delivery delivery = std::move(deliveries_.at(token));
  deliveries_.erase(token);
  Account(delivery, -1);
  return delivery;
}

void RelaySender::Keep(Delivery delivery) {
  if (delivery.waits.empty()) return;
  Account(delivery, 1);
  const Uuid token = delivery.token;
  deliveries_.emplace(token, std::move(delivery));
}

void RelaySender::Account(const Delivery& delivery, int64_t sign) {
  const int64_t bytes = sign * static_cast<int64_t>(delivery.payload.size());
  if (!delivery.forwarded) chooser_.AddRelaying(delivery.relay, bytes);
  if (delivery.accepted_ns == 0) return;
  for (const StallDetector::Wait& wait : delivery.waits) chooser_.AddBehind(wait.target, bytes);
}

void RelaySender::SendDirectly(Uuid token, ServerId target) {
  if (!deliveries_.contains(token)) return;
  Delivery delivery = Take(token);
  if (EndWait(delivery.waits, target)) {
    ++ports_.counters.relay_fallbacks;
    Push(target, {token}, delivery.payload);
  }
  Keep(std::move(delivery));
}

// The old relay is not sent anything again: its own copy is in its connection, or failed with it.
void RelaySender::ReplaceRelay(ServerId relay) {
  std::vector<Uuid> tokens;
  for (const auto& [token, delivery] : deliveries_) {
    if (delivery.relay == relay) tokens.push_back(token);
  }
  for (const Uuid token : tokens) {
    ++ports_.counters.relay_fallbacks;
    const Delivery delivery = Take(token);
    std::vector<ServerId> targets(delivery.waits.size());
    std::ranges::transform(delivery.waits, targets.begin(), &StallDetector::Wait::target);
    if (const ServerId next = chooser_.Choose(targets, Now())) {
      Start(token, delivery.payload, next, std::move(targets));
    } else {
      for (const ServerId target : targets) Push(target, {token}, delivery.payload);
    }
  }
}

void RelaySender::Expect(ServerId server, Uuid token) {
  expected_[{server, token}] = false;
  caller_.Call(server, wire::MessageType::kExpect,
               net::SharedBytes::Own(wire::Encode(wire::ExpectRequest{token})), {}, ports_.timeout_ms,
               ReplyTo(&RelaySender::OnReceipt, server, token));
}

// A payload on a lane can overtake its kExpect, and a server without room drops it unclaimed. If the server
// has kept it, the cancellation comes after the claim and does nothing.
void RelaySender::CancelUnclaimed() {
  for (auto& [key, pushed] : expected_) {
    if (std::exchange(pushed, false)) Cancel(key.first, key.second);
  }
}

void RelaySender::Push(ServerId server, const wire::PushRequest& request, net::SharedBytes payload) {
  caller_.Call(server, wire::MessageType::kPush, net::SharedBytes::Own(wire::Encode(request)),
               std::move(payload), ports_.timeout_ms, ReplyTo(&RelaySender::OnPushed, server, request.token));
}

void RelaySender::Probe(ServerId server) {
  if (!stalls_.StartProbe(server, Now())) return;
  caller_.Call(server, wire::MessageType::kPush, net::SharedBytes::Own(wire::Encode(wire::PushRequest{})), {},
               ports_.timeout_ms, ReplyTo(&RelaySender::OnProbed, server, {}));
}

// A request can fail while its connection lives on. The chunk's later requests would then wait at the server.
void RelaySender::Cancel(ServerId server, Uuid token) {
  caller_.Call(server, wire::MessageType::kPush,
               net::SharedBytes::Own(wire::Encode(wire::PushRequest{token})), {}, ports_.timeout_ms,
               [](const Status&, std::span<const std::byte>, const net::SharedBytes&) {});
}

Transport::Callback RelaySender::ReplyTo(Handler handler, ServerId server, Uuid token) {
  return [this, alive = shared_from_this(), handler, server, token](
             Status status, std::span<const std::byte> meta, const net::SharedBytes&) {
    const MutexLock lock(mu_);
    if (stopped_) return;
    chooser_.SetSilent(server, !status.ok());
    if (status.ok()) stalls_.OnHeard(server, Now());
    (this->*handler)({server, token, std::move(status), meta});
  };
}

void RelaySender::OnPushed(const Reply& reply) {
  const Result<wire::PushReply> pushed = reply.status.ok() ? wire::DecodePushReply(reply.meta) : reply.status;
  if (!pushed.ok()) {
    Cancel(reply.server, reply.token);
    return ReplaceRelay(reply.server);
  }
  if (const auto waits = expected_.find({reply.server, reply.token}); waits != expected_.end()) {
    waits->second = true;
    ArmTick();
  }
  const auto found = deliveries_.find(reply.token);
  if (found == deliveries_.end() || found->second.relay != reply.server) return;
  Delivery delivery = Take(reply.token);
  delivery.accepted_ns = Now();
  const bool useless = !delivery.forwarded && std::ranges::all_of(delivery.waits, [&](const auto& wait) {
    return std::ranges::count(pushed->refused, wait.target) != 0;
  });
  if (useless) chooser_.Suspend(reply.server, Now());
  Keep(std::move(delivery));
  for (const ServerId target : pushed->refused) SendDirectly(reply.token, target);
}

void RelaySender::OnReceipt(const Reply& reply) {
  expected_.erase({reply.server, reply.token});
  if (reply.status.code() == StatusCode::kTimeout) Cancel(reply.server, reply.token);
  if (!deliveries_.contains(reply.token)) return;
  Delivery delivery = Take(reply.token);
  if (EndWait(delivery.waits, reply.server) && reply.status.ok()) {
    const int64_t now = Now();
    receipts_[{delivery.relay, reply.server}].Note(delivery.sent_ns, now);
    if (!std::exchange(delivery.forwarded, true)) {
      chooser_.OnRelayed(delivery.relay, now - delivery.sent_ns, now);
      // If the relay's own receipt is late too, receipts wait for the servers' disks, not for their network.
      const bool received = delivery.accepted_ns != 0 && !expected_.contains({delivery.relay, reply.token});
      const int64_t accepted_ns = received ? delivery.accepted_ns : now;
      fan_out_.OnRelayed(accepted_ns - delivery.sent_ns, now - accepted_ns);
    }
  }
  Keep(std::move(delivery));
}

void RelaySender::OnProbed(const Reply& reply) {
  if (reply.status.ok()) {
    stalls_.OnProbeAnswered(reply.server);
  } else {
    stalls_.OnProbeFailed(reply.server, Now());
  }
}

void RelaySender::ArmTick() {
  if (!ports_.rules.Hold(ServiceRule::kStalledRelayIsReplaced)) return;
  if (std::exchange(tick_armed_, true)) return;
  ports_.executor.RunAfter(kRelayTickMs, [self = shared_from_this()] { self->Tick(); });
}

void RelaySender::Tick() {
  const MutexLock lock(mu_);
  if (stopped_) return;
  tick_armed_ = false;
  CancelUnclaimed();
  const int64_t now = Now();
  std::set<ServerId> stalled_relays;
  std::vector<std::pair<Uuid, ServerId>> stalled_targets;
  for (auto& [token, delivery] : deliveries_) {
    for (StallDetector::Wait& wait : delivery.waits) {
      const int64_t progress_ns = std::min(ProgressNanos(delivery, wait.target), OverdueNanos(delivery));
      const StallDetector::Verdict verdict = stalls_.Check(wait, progress_ns, now);
      if (verdict == StallDetector::Verdict::kProbe) Probe(wait.target);
      if (verdict != StallDetector::Verdict::kStalled) continue;
      if (delivery.forwarded) {
        stalled_targets.emplace_back(token, wait.target);
        continue;
      }
      stalled_relays.insert(delivery.relay);
      chooser_.SetSilent(delivery.relay, true);
      if (now > OverdueNanos(delivery)) chooser_.OnRelayed(delivery.relay, now - delivery.sent_ns, now);
      if (delivery.accepted_ns == 0) {
        stalls_.OnGivenUp(delivery.relay, now);
      } else {
        chooser_.Suspend(delivery.relay, now);
      }
    }
  }
  for (const auto& [token, target] : stalled_targets) SendDirectly(token, target);
  for (const ServerId relay : stalled_relays) {
    CAIRN_LOG(Info, "writes relayed by {} make no progress; sending them another way",
              ports_.servers.Describe(relay));
    ReplaceRelay(relay);
  }
  if (!deliveries_.empty()) ArmTick();
}

int64_t RelaySender::ProgressNanos(const Delivery& delivery, ServerId target) {
  if (delivery.accepted_ns == 0)
    return std::max(delivery.sent_ns, caller_.ProgressNanos(delivery.relay, delivery.sent_ns));
  // Whatever may have reached the relay before this payload may be queued in front of it.
  return std::max(delivery.accepted_ns, receipts_[{delivery.relay, target}].Latest(delivery.accepted_ns));
}

// Progress after this time does not count. A relay behind a failing link could otherwise hold up healthy
// members until the writer drops them.
int64_t RelaySender::OverdueNanos(const Delivery& delivery) {
  int64_t usual_ns = 0;
  for (const StallDetector::Wait& wait : delivery.waits)
    usual_ns = std::max(usual_ns, chooser_.took_ns(wait.target));
  if (delivery.forwarded || usual_ns == 0) return INT64_MAX;
  return delivery.sent_ns + std::max(kMinOverdueNanos, kOverdueFactor * usual_ns);
}

}  // namespace cairn::client
