// TCP between simulated machines. Bytes arrive in order and in pieces, at the rate of the sender's link. A
// partition holds them up, and a receiver that does not read stops the sender. A paused process still
// accepts connections and bytes, as its kernel would. Each machine has one port.
//
// Thread-safety: none.
#pragma once

#include <sys/types.h>
#include <sys/uio.h>

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <span>
#include <string>
#include <vector>

#include "tests/sim/world.h"

namespace cairn::sim {

inline constexpr uint16_t kPort = 9400;
inline std::string HostOfNode(NodeId node) { return "10.0.0." + std::to_string(node); }
inline std::string AddressOf(NodeId node) { return HostOfNode(node) + ":" + std::to_string(kPort); }

class Network;

// One end of a connection. It lives as long as the network. No call blocks; errors are negative errno values.
class Connection {
 public:
  Connection(Network* network, NodeId node) : network_(*network), node_(node) {}

  NodeId node() const { return node_; }
  NodeId peer() const { return peer_->node_; }
  int error() const { return error_; }
  bool closed() const { return closed_; }
  size_t unacknowledged_bytes() const { return peer_->arriving_bytes_; }
  // POLLIN and the like.
  uint32_t Events() const;
  // `changed` is called whenever Events() may have grown.
  void Watch(std::function<void()> changed) { changed_ = std::move(changed); }

  ssize_t Write(std::span<const iovec> parts);
  // Ignores the limit on buffered bytes.
  void Send(std::string bytes);
  ssize_t Read(std::span<const iovec> parts);
  ssize_t Peek(iovec part) const;
  void ShutdownWrite();
  void ShutdownRead();
  void Close();
  // Both ends get an error, and some of what was under way is lost.
  void Reset();
  // Nothing arrives at either end until then, as when a firewall has forgotten the connection.
  void Stall(int64_t until_ms) { stalled_until_ms_ = peer_->stalled_until_ms_ = until_ms; }

 private:
  friend class Network;
  struct Segment {
    enum class Kind : uint8_t { kConnect, kAccept, kData, kEnd, kReset } kind;
    std::string bytes;
    int64_t at_ms = 0;
  };

  size_t Room() const;
  ssize_t WithoutBytes() const;
  void Transmit(Segment segment);
  void Pump();
  void Receive(Segment segment);
  void LoseSomeSent();
  void Notify() const;

  Network& network_;
  const NodeId node_;
  Connection* peer_ = nullptr;
  std::function<void()> changed_;
  std::deque<Segment> arriving_;
  size_t arriving_bytes_ = 0;
  bool pumping_ = false;
  int64_t stalled_until_ms_ = 0;
  int64_t sent_at_ms_ = -1;
  std::deque<std::string> received_;
  size_t read_offset_ = 0;  // in the first of received_
  size_t unread_bytes_ = 0;
  bool connected_ = false;
  bool read_ended_ = false;
  bool write_ended_ = false;
  bool closed_ = false;
  int error_ = 0;
};

class Network {
 public:
  using Accept = std::function<void(Connection*)>;

  explicit Network(World* world) : world_(*world), buffer_bytes_(world->Chance(300) ? 100'000 : 4 << 20) {}

  // Connections are refused while the node is down, or if `accept` is empty.
  void Listen(NodeId node, Accept accept) { machines_[node].accept = std::move(accept); }
  void SetRate(NodeId node, int64_t bytes_per_ms) { machines_[node].bytes_per_ms = bytes_per_ms; }
  Connection* Connect(NodeId from, NodeId to);
  void CloseAll(NodeId node);
  // Closes its connections, and resets some.
  void ProcessGone(NodeId node);
  // Its peers hear nothing until it is up again, or their keep-alive expires.
  void PowerGone(NodeId node);
  void ResetOne();
  // The open ones, oldest first.
  std::vector<Connection*> Between(NodeId from, NodeId to);
  // As a firewall may: only `to` is told that its connections from `from` are gone.
  void ResetOneSide(NodeId from, NodeId to);

 private:
  friend class Connection;
  struct Machine {
    Accept accept;
    int64_t bytes_per_ms = 1'000'000;
    int64_t busy_until_us = 0;
    uint64_t powerless = UINT64_MAX;  // the incarnation that ended with the power
  };

  World& world_;
  const size_t buffer_bytes_;
  std::map<NodeId, Machine> machines_;
  std::deque<Connection> connections_;
};

}  // namespace cairn::sim
