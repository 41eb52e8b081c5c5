// The production RelaySender and three servers' gates, inboxes and forwarders, on simulated links and in
// simulated time. A writer streams mutations of one chunk and counts each as done at two confirmations. A
// server fails the test if it gets them out of order or with the wrong bytes.
//
// Node 0 is the client; the others are servers 1 to 3. The writer never resends, so a test must stay within
// the limits of the gates.
//
// Thread-safety: none.
#pragma once

#include <array>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <vector>

#include "chunkserver/relay/relay_gate.h"
#include "client/relay/relay_sender.h"
#include "common/net/buffer_pool.h"

namespace cairn::relay_test {

class RelayNetwork final : public client::Transport, public client::Executor {
 public:
  struct Node {
    int64_t mbit = 10'000;           // in each direction
    int64_t out_mbit = 10'000;       // a further limit on what it sends
    int64_t delay_ms = 0;            // in a queue that others have filled
    std::set<uint32_t> unreachable;  // what it sends there vanishes
    uint64_t sent_bytes = 0;
    uint64_t applied = 0;
  };
  struct Result {
    double link_share = 0;  // of the client's link, as confirmed bytes
    double sent_per_byte = 0;
    int64_t longest_pause_ms = 0;
  };

  RelayNetwork();
  ~RelayNetwork() override;

  Node& node(uint32_t id) { return hosts_.at(id); }
  client::ServerDirectory& directory() { return directory_; }
  const client::DataCounters& counters() const { return counters_; }
  void Freeze(uint32_t id, int64_t ms);
  void Kill(uint32_t id);
  // Nothing leaves the node for so long.
  void CutLink(uint32_t id, int64_t ms);
  // Writes `count` mutations, eight at a time, cycling through `sizes`, and waits for the laggards. Call
  // once.
  Result Stream(uint64_t count, std::vector<size_t> sizes);

  void Call(const net::Peer& peer, wire::MessageType type, net::SharedBytes meta, net::SharedBytes data,
            int64_t deadline_ns, Callback done) override;
  Outcome CallBlocking(const net::Peer&, wire::MessageType, std::span<const std::byte>, int64_t,
                       const UseReply&) override {
    return Outcome::kNotTried;
  }
  Load Outstanding(ServerId) const override { return {}; }
  int64_t ProgressNanos(ServerId server, int64_t called_ns) const override;
  net::BufferPool& pool() override { return pool_; }
  void Run(Work work) override { RunAfter(0, std::move(work)); }
  void RunAfter(int64_t delay_ms, Work work) override;

 private:
  static constexpr uint32_t kNodes = 4;
  struct Transfer {
    int64_t called_ns = 0;
    int64_t start_ns = 0;
    int64_t end_ns = 0;
  };
  struct Host : Node {
    int64_t out_free_ns = 0;
    int64_t in_free_ns = 0;
    bool frozen = false;
    bool dead = false;
    std::vector<Work> on_thaw;
    std::vector<Transfer> from_client;
    std::map<uint64_t, Callback> unanswered;
    chunkserver::PayloadInbox inbox;
    std::unique_ptr<chunkserver::Forwarder> forwarder;
    std::array<std::shared_ptr<chunkserver::RelayGate>, kNodes> gates;  // by peer
  };

  void Connect(uint32_t from, uint32_t to);
  void RunOn(uint32_t id, int64_t at_ns, Work work);
  void Request(uint32_t from, uint32_t to, wire::MessageType type, net::SharedBytes meta,
               net::SharedBytes data, Callback done);
  void Reply(uint32_t from, uint32_t to, uint64_t request, wire::Bytes meta);
  void Drain(uint32_t id);
  void Apply(uint32_t id, const net::Frame& frame);
  void Write(uint64_t seq, size_t bytes, const Work& done);
  int64_t Now() const { return clock_.NowNanos(); }

  ManualClock clock_;
  net::BufferPool pool_{0};
  client::DataCounters counters_;
  client::ServerDirectory directory_;
  const wire::Bytes source_ = wire::Bytes(wire::kMaxTransferBytes);  // mutation n starts at byte n
  std::array<Host, kNodes> hosts_;
  std::multimap<int64_t, Work> events_;
  uint64_t requests_ = 0;
  std::shared_ptr<client::RelaySender> sender_;
};

}  // namespace cairn::relay_test
