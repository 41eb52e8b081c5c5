// Gets the payload of a bulk write to several members while sending it once (common/wire/relay.h). One object
// serves all files of a client. It knows nothing of chunks, order or quorums.
//
//   const RelaySender::Route route = relay->Send(members, payload);
//   ... kMutateRelayed with route.token to each of route.members, an ordinary kMutate to the rest ...
//
// It keeps the payload until each target has it. If the relay fails, stalls or refuses a target, the payload
// goes through another member or directly, under the same token. If that fails too, the member is told to
// stop waiting, and answers its mutation with kNotFound.
//
//   no progress for 200 ms (1.6 s after false alarms)      the payload goes through another member
//   over 250 ms, and eight times as long as other relays   the same
//   the relay cannot reach one target                      that target gets the payload directly
//   the relay reaches no target                            it is passed over for 1 to 32 s
//   no relay is left                                       writes fan out
//   a payload is damaged, or dropped for lack of memory    that member gets the mutation with its bytes
//
// A member that cannot relay, or is two windows (at least 16 MiB) behind, gets a copy of its own.
//
// Thread-safety: all methods may be called from any thread, with file locks held. Own it by a shared_ptr.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "client/io/server_caller.h"
#include "client/relay/fan_out_switch.h"
#include "client/relay/relay_chooser.h"
#include "client/relay/stall_detector.h"
#include "common/mutex.h"
#include "common/net/progress_log.h"
#include "common/service_rules.h"
#include "common/wire/relay.h"

namespace cairn::client {

class RelaySender : public std::enable_shared_from_this<RelaySender> {
 public:
  // Everything referred to must live until Stop.
  struct Ports {
    DataCounters& counters;
    const Clock& clock;
    const ServerDirectory& servers;
    Transport& transport;
    Executor& executor;
    std::function<bool(const ServerEntry&)> is_remote;  // asked once per address
    uint64_t token_prefix = 0;                          // random: keeps the tokens of clients apart
    int64_t timeout_ms = 0;                             // of a request without progress
    ServiceRules rules;
    // Nothing more is relayed to a member that is this far behind. The files' windows bound the rest.
    int64_t max_behind_bytes = 16 << 20;
  };
  struct Route {
    Uuid token;
    std::vector<ServerId> members;  // empty: nothing was sent
  };

  // Below this size the extra hop costs more than the copies.
  static constexpr size_t kMinBytes = 32u << 10;

  explicit RelaySender(Ports ports);

  Route Send(std::span<const ServerId> members, const net::SharedBytes& payload);
  // For a member outside the route: sends a large payload by a lane. Returns its token, or zero if it is
  // better sent with the mutation.
  Uuid SendByLane(ServerId member, const net::SharedBytes& payload);
  int64_t max_behind_bytes() const { return ports_.max_behind_bytes; }
  // Whether no member is too far behind.
  bool KeepUp(std::span<const ServerId> members);
  // Later replies and timers do nothing.
  void Stop();

 private:
  // A payload on its way through one relay.
  struct Delivery {
    Uuid token;
    net::SharedBytes payload;
    ServerId relay;
    int64_t sent_ns = 0;
    int64_t accepted_ns = 0;  // when the relay answered; 0: not yet
    bool forwarded = false;   // some target has it
    std::vector<StallDetector::Wait> waits;
  };
  struct Reply {
    ServerId server;
    Uuid token;
    Status status;
    std::span<const std::byte> meta;
  };
  using Handler = void (RelaySender::*)(const Reply&);

  bool Eligible(ServerId server) CAIRN_REQUIRES(mu_);
  void Start(Uuid token, const net::SharedBytes& payload, ServerId relay, std::vector<ServerId> members)
      CAIRN_REQUIRES(mu_);
  // A delivery is changed between Take and Keep, which keep the chooser's byte counts right.
  Delivery Take(Uuid token) CAIRN_REQUIRES(mu_);
  void Keep(Delivery delivery) CAIRN_REQUIRES(mu_);
  void Account(const Delivery& delivery, int64_t sign) CAIRN_REQUIRES(mu_);
  void SendDirectly(Uuid token, ServerId target) CAIRN_REQUIRES(mu_);
  void ReplaceRelay(ServerId relay) CAIRN_REQUIRES(mu_);

  void Expect(ServerId server, Uuid token) CAIRN_REQUIRES(mu_);
  void CancelUnclaimed() CAIRN_REQUIRES(mu_);
  void Push(ServerId server, const wire::PushRequest& request, net::SharedBytes payload) CAIRN_REQUIRES(mu_);
  void Probe(ServerId server) CAIRN_REQUIRES(mu_);
  void Cancel(ServerId server, Uuid token) CAIRN_REQUIRES(mu_);
  Transport::Callback ReplyTo(Handler handler, ServerId server, Uuid token);
  void OnPushed(const Reply& reply) CAIRN_REQUIRES(mu_);
  void OnReceipt(const Reply& reply) CAIRN_REQUIRES(mu_);
  void OnProbed(const Reply& reply) CAIRN_REQUIRES(mu_);

  void ArmTick() CAIRN_REQUIRES(mu_);
  void Tick() CAIRN_EXCLUDES(mu_);
  int64_t ProgressNanos(const Delivery& delivery, ServerId target) CAIRN_REQUIRES(mu_);
  int64_t OverdueNanos(const Delivery& delivery) CAIRN_REQUIRES(mu_);
  int64_t Now() const { return ports_.clock.NowNanos(); }

  const Ports ports_;
  const ServerCaller caller_;

  Mutex mu_;
  RelayChooser chooser_ CAIRN_GUARDED_BY(mu_);
  FanOutSwitch fan_out_ CAIRN_GUARDED_BY(mu_);
  StallDetector stalls_ CAIRN_GUARDED_BY(mu_);
  std::map<Uuid, Delivery> deliveries_ CAIRN_GUARDED_BY(mu_);
  // By relay and target.
  std::map<std::pair<ServerId, ServerId>, net::ProgressLog> receipts_ CAIRN_GUARDED_BY(mu_);
  // Unanswered kExpect requests, and whether that server has answered a push of their payload.
  std::map<std::pair<ServerId, Uuid>, bool> expected_ CAIRN_GUARDED_BY(mu_);
  std::map<std::string, bool> remote_ CAIRN_GUARDED_BY(mu_);  // by address
  uint64_t last_number_ CAIRN_GUARDED_BY(mu_) = 0;
  bool tick_armed_ CAIRN_GUARDED_BY(mu_) = false;
  bool stopped_ CAIRN_GUARDED_BY(mu_) = false;
};

}  // namespace cairn::client
