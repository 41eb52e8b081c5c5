// Serves the messages of relayed writes (common/wire/relay.h) for one connection, and keeps that connection's
// requests in order per chunk.
//
// A relayed mutation waits here for its payload. Later mutations, begins, flushes and seals of the same chunk
// wait behind it; other chunks and reads pass.
//
//   if (!*gate->Take(frame)) Handle(frame);
//   while (auto request = gate->Next()) Handle(request->frame());
//
// The gate cannot stop reading when it is full, because the payload may be further down the same connection.
// It gives up instead: waiting mutations are answered with kNotFound, and the client sends them again.
//
// Thread-safety: use on the connection's loop, through a shared_ptr.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <unordered_set>
#include <utility>
#include <vector>

#include "chunkserver/relay/forwarder.h"
#include "chunkserver/relay/payload_inbox.h"
#include "common/net/frame_connection.h"

namespace cairn::chunkserver {

class RelayGate : public std::enable_shared_from_this<RelayGate> {
 public:
  struct Ports {
    const Clock* clock = nullptr;
    PayloadInbox* inbox = nullptr;
    Forwarder* forwarder = nullptr;  // null: every target is refused
    std::function<void(const wire::FrameHeader& request, wire::Bytes meta)> reply;
    // Called from any thread. Runs the task later on the connection's loop, and then drains Next().
    std::function<void(std::function<void()>)> post;
    // The client's identity. It becomes part of each token, so that nobody else can claim or replace its
    // payloads. 0 for plaintext, and for a relay, whose tokens contain the identity already.
    uint64_t owner = 0;
  };
  struct Request {
    wire::FrameHeader header;
    wire::Bytes meta;
    net::SharedBytes data;        // of a relayed mutation: its payload
    std::vector<ChunkId> chunks;  // empty: all
    Uuid token;                   // of a relayed mutation

    net::Frame frame() const { return {header, meta, data}; }
  };

  static constexpr size_t kMaxWaiting = 4096;  // claims, and requests
  static constexpr size_t kMaxWaitingBytes = 32u << 20;
  static constexpr int64_t kClaimNanos = 30 * kNanosPerSecond;

  explicit RelayGate(Ports ports) : ports_(std::move(ports)) {}

  // False: the caller handles the frame now. Errors are kMalformed.
  Result<bool> Take(const net::Frame& frame);
  // A request whose turn has come. The caller stops reading while it leaves any here.
  std::optional<Request> Next();
  // Gives up claims older than kClaimNanos.
  void Expire();
  void Close();

 private:
  struct Claim {
    wire::FrameHeader expect;
    int64_t since_ns = 0;
    net::SharedBytes payload;  // empty: not here yet
  };

  Uuid Owned(Uuid token) const;
  Status Push(const net::Frame& frame);
  Status Expect(const net::Frame& frame);
  Result<bool> Order(const net::Frame& frame);
  void OnPayload(Uuid token, net::SharedBytes payload);
  bool Blocked(const Request& request) const;
  void Enqueue(Request request);
  void Requeue();
  void GiveUp(int64_t claimed_until_ns);

  const Ports ports_;
  std::map<Uuid, Claim> claims_;
  std::deque<Request> waiting_;
  std::unordered_set<ChunkId> waiting_chunks_;
  size_t waiting_bytes_ = 0;
  std::deque<Request> ready_;
};

}  // namespace cairn::chunkserver
