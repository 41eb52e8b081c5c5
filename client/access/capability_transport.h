// Adds capabilities to the requests of the data path, which knows nothing of them (docs/design/security.md).
//
// A request whose capability is missing or has expired is held until the master has answered, and then sent
// with whatever the master gave: only the chunkserver refuses for good. Later changes for the same server
// wait behind a held one. Reads wait by themselves, so that one cannot stop a writer while no master runs.
//
// A request that is held for its whole timeout fails with kResourceExhausted, as on a link that takes no more
// for now: writers try again and keep the replica.
//
// Thread-safety: all methods may be called from any thread, through a shared_ptr.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <utility>

#include "client/access/capability_cache.h"
#include "client/io/executor.h"
#include "client/io/transport.h"
#include "common/clock.h"
#include "common/mutex.h"
#include "common/security/principal.h"

namespace cairn::client {

class CapabilityTransport final : public Transport, public std::enable_shared_from_this<CapabilityTransport> {
 public:
  struct Ports {
    Transport& inner;
    CapabilityCache& cache;
    Executor& executor;
    const Clock& clock;
    std::function<security::Mode()> mode;
  };

  static std::shared_ptr<CapabilityTransport> Create(Ports ports);
  explicit CapabilityTransport(Ports ports) : ports_(std::move(ports)) {}
  // Held requests fail with kCancelled, inside this call. Nothing is held or sent again afterwards.
  void Stop();

  void Call(const net::Peer& peer, wire::MessageType type, net::SharedBytes meta, net::SharedBytes data,
            int64_t deadline_ns, Callback done) override;
  Outcome CallBlocking(const net::Peer& peer, wire::MessageType type, std::span<const std::byte> meta,
                       int64_t timeout_ms, const UseReply& use) override;
  Load Outstanding(ServerId server) const override { return ports_.inner.Outstanding(server); }
  int64_t ProgressNanos(ServerId server, int64_t called_ns) const override {
    return ports_.inner.ProgressNanos(server, called_ns);
  }
  bool UsesLanes(ServerId server) const override { return ports_.inner.UsesLanes(server); }
  net::BufferPool& pool() override { return ports_.inner.pool(); }
  void BeginGather(Leaving leaving) override { ports_.inner.BeginGather(leaving); }
  void EndGather() override { ports_.inner.EndGather(); }

 private:
  struct Request {
    net::Peer peer;
    wire::MessageType type = wire::MessageType::kRead;
    net::SharedBytes meta;
    net::SharedBytes data;
    int64_t timeout_ns = 0;
    Callback done;
    uint32_t refusals = 0;
    std::optional<uint64_t> ticket;  // the master was asked since the last refusal
    int64_t not_before_ns = 0;
    std::optional<int64_t> held_ns;  // since the first time
  };
  using Requests = std::map<uint64_t, Request>;  // in the order of the calls
  // The ordered requests to one server, or all the others.
  struct Queue {
    bool ordered = false;
    uint32_t round = 0;  // see wire::Envelope
    Requests sent;
    Requests held;
  };

  // False: some needs are not covered.
  bool Fill(wire::MessageType type, wire::Envelope& envelope) const;
  void AskMaster(Request& request) const;
  // Moves a held request to the sent ones, unless it has to wait.
  bool TrySend(Queue& queue, Requests::iterator held, int64_t now_ns) CAIRN_REQUIRES(mu_);
  // Returns the callback for the reply, or null if the request is sent again.
  Callback OnReply(Queue& queue, uint64_t id, uint32_t refusals, bool expired) CAIRN_EXCLUDES(mu_);
  void SendHeld() CAIRN_EXCLUDES(mu_);
  void GiveUp(Queue& queue, Requests::iterator held) CAIRN_REQUIRES(mu_);
  void ArmTick() CAIRN_REQUIRES(mu_);

  const Ports ports_;
  Mutex mu_;
  std::map<std::pair<ServerId, bool>, Queue> queues_
      CAIRN_GUARDED_BY(mu_);  // never erased: calls refer to them
  uint64_t last_id_ CAIRN_GUARDED_BY(mu_) = 0;
  bool tick_armed_ CAIRN_GUARDED_BY(mu_) = false;
  bool stopped_ CAIRN_GUARDED_BY(mu_) = false;
};

}  // namespace cairn::client
