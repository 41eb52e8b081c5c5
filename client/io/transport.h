// The data path's requests to chunkservers. Every method has the contract of its namesake in net::DataClient.
// NetTransport forwards to one; tests have their own network.
//
// Thread-safety: all methods may be called from any thread.
#pragma once

#include <cstdint>
#include <functional>
#include <span>

#include "common/net/data_client.h"

namespace cairn::client {

class Transport {
 public:
  using Callback = net::DataClient::Callback;
  using Leaving = net::DataClient::Gather::Leaving;
  using Load = net::DataClient::Load;
  using Outcome = net::DataClient::Outcome;
  using UseReply = std::function<void(std::span<const std::byte> meta, std::span<const std::byte> data)>;

  virtual ~Transport() = default;
  // Called with locks held. `done` runs exactly once, never inside the call, and does not block. Requests to
  // one server arrive in the order of the calls, except pushed payloads and large reads of sealed chunks,
  // whose callbacks may run side by side.
  virtual void Call(const net::Peer& peer, wire::MessageType type, net::SharedBytes meta,
                    net::SharedBytes data, int64_t deadline_ns, Callback done) = 0;
  // Called without locks. May always answer kNotTried.
  virtual Outcome CallBlocking(const net::Peer& peer, wire::MessageType type, std::span<const std::byte> meta,
                               int64_t timeout_ms, const UseReply& use) = 0;
  virtual Load Outstanding(ServerId server) const = 0;
  // A transport that delivers whole messages has no progress to report.
  virtual int64_t ProgressNanos(ServerId server, int64_t called_ns) const { return 0; }
  virtual bool UsesLanes(ServerId server) const { return false; }
  virtual net::BufferPool& pool() = 0;

  // Batches the calls that this thread makes in its scope, in which it never waits.
  class Gather {
   public:
    explicit Gather(Transport* transport, Leaving leaving = Leaving::kAtTheEnd) : transport_(transport) {
      transport_->BeginGather(leaving);
    }
    ~Gather() { transport_->EndGather(); }
    Gather(const Gather&) = delete;
    Gather& operator=(const Gather&) = delete;

   private:
    Transport* const transport_;
  };

  // For Gather and decorators. Batching only saves wake-ups, so a transport may ignore it.
  virtual void BeginGather(Leaving leaving) {}
  virtual void EndGather() {}
};

class NetTransport final : public Transport {
 public:
  explicit NetTransport(net::DataClient* client) : client_(client) {}

  void Call(const net::Peer& peer, wire::MessageType type, net::SharedBytes meta, net::SharedBytes data,
            int64_t deadline_ns, Callback done) override;
  Outcome CallBlocking(const net::Peer& peer, wire::MessageType type, std::span<const std::byte> meta,
                       int64_t timeout_ms, const UseReply& use) override {
    return client_->CallBlocking(peer, type, meta, timeout_ms, use);
  }
  Load Outstanding(ServerId server) const override { return client_->Outstanding(server); }
  int64_t ProgressNanos(ServerId server, int64_t called_ns) const override {
    return client_->ProgressNanos(server, called_ns);
  }
  bool UsesLanes(ServerId server) const override { return client_->UsesLanes(server); }
  net::BufferPool& pool() override { return client_->pool(); }

 private:
  void BeginGather(Leaving leaving) override;
  void EndGather() override;

  net::DataClient* const client_;
};

}  // namespace cairn::client
