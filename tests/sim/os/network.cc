#include "tests/sim/os/network.h"

#include <poll.h>

#include <algorithm>
#include <cerrno>
#include <utility>
#include <vector>

namespace cairn::sim {
namespace {

constexpr size_t kSegmentBytes = 60'000;
constexpr int64_t kRetransmitMs = 200;
constexpr int64_t kKeepAliveMs = 30'000;

}  // namespace

size_t Connection::Room() const {
  const size_t limit = network_.buffer_bytes_;
  return limit - std::min(limit, peer_->arriving_bytes_ + peer_->unread_bytes_);
}

uint32_t Connection::Events() const {
  if (error_ != 0) return POLLIN | POLLOUT | POLLERR | POLLHUP | POLLRDHUP;
  uint32_t events = received_.empty() ? 0 : POLLIN;
  if (read_ended_) events |= POLLIN | POLLRDHUP | (write_ended_ ? POLLHUP : 0);
  if (write_ended_ || (connected_ && Room() > 0)) events |= POLLOUT;
  return events;
}

void Connection::Notify() const {
  if (changed_ && !closed_) changed_();
}

ssize_t Connection::Write(std::span<const iovec> parts) {
  if (error_ != 0 || write_ended_) return -EPIPE;
  size_t wanted = 0;
  for (const iovec& part : parts) wanted += part.iov_len;
  const size_t total = connected_ ? std::min(wanted, Room()) : 0;
  size_t left = total;
  std::string segment;
  for (const iovec& part : parts) {
    for (size_t at = 0; at < part.iov_len && left > 0;) {
      if (segment.empty()) segment.reserve(std::min(left, kSegmentBytes));
      const size_t bytes = std::min({part.iov_len - at, left, kSegmentBytes - segment.size()});
      segment.append(static_cast<const char*>(part.iov_base) + at, bytes);
      at += bytes;
      left -= bytes;
      if (left == 0 || segment.size() == kSegmentBytes) Send(std::exchange(segment, {}));
    }
  }
  return total == 0 ? -EAGAIN : static_cast<ssize_t>(total);
}

void Connection::Send(std::string bytes) {
  if (!write_ended_) Transmit({Segment::Kind::kData, std::move(bytes)});
}

ssize_t Connection::WithoutBytes() const {
  if (error_ != 0) return -error_;
  return read_ended_ ? 0 : -EAGAIN;
}

ssize_t Connection::Peek(iovec part) const {
  if (received_.empty()) return WithoutBytes();
  return static_cast<ssize_t>(
      received_.front().copy(static_cast<char*>(part.iov_base), part.iov_len, read_offset_));
}

ssize_t Connection::Read(std::span<const iovec> parts) {
  if (received_.empty()) return WithoutBytes();
  size_t total = 0;
  for (const iovec& part : parts) {
    for (size_t at = 0; at < part.iov_len && !received_.empty();) {
      const size_t bytes = Peek({static_cast<char*>(part.iov_base) + at, part.iov_len - at});
      at += bytes;
      total += bytes;
      read_offset_ = (read_offset_ + bytes) % received_.front().size();
      if (read_offset_ == 0) received_.pop_front();
    }
  }
  const bool was_full = peer_->Room() == 0;
  unread_bytes_ -= total;
  if (was_full) peer_->Notify();
  return static_cast<ssize_t>(total);
}

void Connection::ShutdownWrite() {
  if (!std::exchange(write_ended_, true)) Transmit({Segment::Kind::kEnd});
  Notify();
}

void Connection::ShutdownRead() {
  read_ended_ = true;
  Notify();
}

void Connection::Close() {
  if (std::exchange(closed_, true)) return;
  if (!received_.empty()) Transmit({Segment::Kind::kReset});
  received_.clear();
  ShutdownWrite();
}

void Connection::LoseSomeSent() {
  for (auto& sent = peer_->arriving_; !sent.empty() && network_.world_.Chance(500); sent.pop_back())
    peer_->arriving_bytes_ -= sent.back().bytes.size();
}

void Connection::Reset() {
  for (Connection* end : {this, peer_}) {
    end->LoseSomeSent();
    end->Transmit({Segment::Kind::kReset});
  }
}

void Connection::Transmit(Segment segment) {
  World& world = network_.world_;
  Network::Machine& machine = network_.machines_[node_];
  machine.busy_until_us = std::max(machine.busy_until_us, world.now() * 1000) +
                          std::ssize(segment.bytes) * 1000 / machine.bytes_per_ms;
  segment.at_ms = machine.busy_until_us / 1000 + 1;
  if (std::exchange(sent_at_ms_, world.now()) != world.now()) {  // a burst shares one fate
    segment.at_ms += world.NetworkDelay() - 1;
    if (world.Chance(world.faults.loss_permille)) segment.at_ms += kRetransmitMs;
  }
  if (!std::exchange(peer_->pumping_, true)) world.At(segment.at_ms, [to = peer_] { to->Pump(); });
  peer_->arriving_bytes_ += segment.bytes.size();
  peer_->arriving_.push_back(std::move(segment));
}

void Connection::Pump() {
  World& world = network_.world_;
  const bool powerless = network_.machines_[node_].powerless == world.Incarnation(node_);
  const bool held_up = powerless || world.IsCut(peer(), node_) || world.now() < stalled_until_ms_;
  if (powerless && peer_->closed_) arriving_.clear();
  while (!held_up && !arriving_.empty() && arriving_.front().at_ms <= world.now()) {
    Segment segment = std::move(arriving_.front());
    arriving_.pop_front();
    arriving_bytes_ -= segment.bytes.size();
    Receive(std::move(segment));
  }
  if (!held_up) Notify();
  pumping_ = !arriving_.empty();
  if (pumping_) world.At(held_up ? world.now() + 25 : arriving_.front().at_ms, [this] { Pump(); });
}

void Connection::Receive(Segment segment) {
  using enum Segment::Kind;
  if (error_ != 0) return;
  const Network::Accept& accept = network_.machines_[node_].accept;
  if (segment.kind == kReset) {
    error_ = connected_ ? ECONNRESET : ECONNREFUSED;
  } else if (segment.kind == kEnd) {
    read_ended_ = true;
  } else if (closed_ || (segment.kind == kConnect && !(accept && network_.world_.IsUp(node_)))) {
    error_ = ECONNRESET;
    closed_ = true;
    Transmit({kReset});
  } else if (segment.kind == kData) {
    unread_bytes_ += segment.bytes.size();
    received_.push_back(std::move(segment.bytes));
  } else {
    connected_ = true;
    if (segment.kind == kAccept) return;
    Transmit({kAccept});
    accept(this);
  }
}

Connection* Network::Connect(NodeId from, NodeId to) {
  Connection* near = &connections_.emplace_back(this, from);
  Connection* far = &connections_.emplace_back(this, to);
  near->peer_ = far;
  far->peer_ = near;
  near->Transmit({Connection::Segment::Kind::kConnect});
  return near;
}

void Network::CloseAll(NodeId node) {
  for (Connection& end : connections_) {
    if (end.node_ == node) end.Close();
  }
}

void Network::ProcessGone(NodeId node) {
  for (Connection& end : connections_) {
    if (end.node_ != node || end.closed_) continue;
    if (world_.Chance(500)) end.Reset();
    end.Close();
  }
}

void Network::PowerGone(NodeId node) {
  machines_[node].powerless = world_.Incarnation(node);
  for (Connection& end : connections_) {
    if (end.node_ != node || end.closed_) continue;
    end.LoseSomeSent();
    end.closed_ = end.write_ended_ = true;
    world_.At(world_.now() + kKeepAliveMs, [&end] { end.Transmit({Connection::Segment::Kind::kReset}); });
  }
}

void Network::ResetOneSide(NodeId from, NodeId to) {
  world_.CountFault("one side of a connection was reset");
  for (Connection* end : Between(from, to)) end->Transmit({Connection::Segment::Kind::kReset});
}

std::vector<Connection*> Network::Between(NodeId from, NodeId to) {
  std::vector<Connection*> open;
  for (Connection& end : connections_) {
    if (end.connected_ && !end.closed_ && end.node() == from && end.peer() == to) open.push_back(&end);
  }
  return open;
}

void Network::ResetOne() {
  std::vector<Connection*> alive;
  for (Connection& end : connections_) {
    if (end.connected_ && !end.closed_) alive.push_back(&end);
  }
  if (alive.empty()) return;
  world_.CountFault("connection reset");
  alive[world_.Random(alive.size())]->Reset();
}

}  // namespace cairn::sim
