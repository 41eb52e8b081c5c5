// The connection of a DataClient to one chunkserver: connects on demand, says Hello, numbers the requests,
// matches the replies, and fails requests that make no progress.
//
//   idle --Call--> connecting (name, TCP, TLS, Hello) --> ready --lost--> idle
//                       \--failed--> backoff (calls fail at once) --time--> idle
//   ready in plaintext --security is enforced--> draining (calls wait) --all answered--> connecting
//
// Thread-safety: everything on the loop's thread, except load(), ProgressNanos(), reached_at() and Beside().
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "common/net/data_client.h"
#include "common/net/event_loop.h"
#include "common/net/frame_connection.h"
#include "common/net/progress_log.h"
#include "common/net/resolver.h"
#include "common/net/send_meter.h"

namespace cairn::net {

class ServerLink final : public FrameConnection::Owner, public std::enable_shared_from_this<ServerLink> {
 public:
  // Of answered requests and their replies.
  using ByteCount = std::shared_ptr<std::atomic<uint64_t>>;

  ServerLink(EventLoop* loop, const DataClientOptions& options, Peer peer, std::shared_ptr<Resolver> resolver,
             std::shared_ptr<BufferPool> pool, ByteCount moved);
  ~ServerLink() override;

  // One more link to where the server greeted last. The two share their load, their limits and their progress: a request on one may
  // wait for a payload on the other.
  std::shared_ptr<ServerLink> Beside(EventLoop* loop) const;
  bool IsBeside(const ServerLink& other) const { return shared_ == other.shared_ && peer_.address == other.reached_at(); }
  bool idle() const { return requests_.empty(); }

  struct Timing {
    int64_t called_ns = 0;
    int64_t timeout_ns = 0;  // without progress
  };
  void Call(wire::MessageType type, SharedBytes meta, SharedBytes data, Timing timing,
            DataClient::Callback done);
  // Everything outstanding fails; the link can be used again.
  void Reset(const Status& why);

  const Peer& peer() const { return peer_; }
  DataClient::Load load() const;
  int64_t ProgressNanos(int64_t called_ns) const { return shared_->progress.Latest(called_ns); }
  // The numeric address at which the server greeted last; empty: it never did.
  std::string reached_at() const;

  void OnFrame(FrameConnection& connection, Frame frame) override;
  void OnClosed(FrameConnection& connection, const Status& why) override;

 private:
  enum class State : uint8_t { kIdle, kConnecting, kHello, kReady, kDraining };
  class Connecting;

  struct Request {
    wire::MessageType type;
    SharedBytes meta;  // until sent
    SharedBytes data;
    size_t bytes = 0;
    Timing timing;
    int64_t deadline_ns = 0;  // when its progress is looked at next
    int64_t sent_ns = 0;  // 0: waits for the connection
    DataClient::Callback done;
  };

  void StartConnecting();
  void TryAddresses(std::vector<SocketAddress> addresses);
  void TryNextAddress();
  void AddressFailed(Status why);
  void OnConnected(uint64_t attempt, int error);
  void ShakeHands(Socket socket);
  void Greet(std::unique_ptr<Stream> stream);
  bool DrainNeeds(wire::MessageType type) const;
  void ReconnectIfDrained();
  void OnHelloReply(const Frame& frame);
  void AttemptFailed(Status why);
  void Disconnected();  // back to idle without touching requests
  void SendRequest(uint64_t id, Request& request);
  void Complete(uint64_t id, const Status& status, std::span<const std::byte> meta, SharedBytes data);
  void FailAll(const Status& why);
  void FailSoon(DataClient::Callback done, Status why);
  void ArmTick();
  void OnTick();
  void SampleProgress(int64_t now);
  void NoteReplyBytes(uint64_t id, int64_t now);
  void ExpireRequests(int64_t now);
  Status Name(const Status& why) const;  // with server and address
  bool Connected() const { return state_ == State::kReady || state_ == State::kDraining; }
  int64_t Now() const { return loop_->clock()->NowNanos(); }

  EventLoop* const loop_;
  const DataClientOptions options_;
  const Peer peer_;
  const std::shared_ptr<Resolver> resolver_;
  const std::shared_ptr<BufferPool> pool_;
  const ByteCount moved_;

  State state_ = State::kIdle;
  uint64_t attempt_ = 0;  // answers to earlier attempts are ignored
  std::vector<SocketAddress> addresses_;
  size_t next_address_ = 0;
  std::shared_ptr<Connecting> connecting_;
  std::shared_ptr<FrameConnection> connection_;
  int64_t connect_until_ns_ = 0;
  EventLoop::TimerId connect_timer_ = 0;  // of the address that is tried
  int64_t backoff_ms_ = 0;
  int64_t backoff_until_ns_ = 0;
  Status last_error_;

  uint64_t next_id_ = 1;
  std::map<uint64_t, Request> requests_;
  std::vector<uint64_t> waiting_;  // not sent yet, in order
  std::set<std::pair<int64_t, uint64_t>> deadlines_;
  int64_t tick_due_ns_ = 0;  // 0: not armed
  int64_t resumed_ns_ = 0;   // when this process last continued after a stop
  int64_t sampled_received_ns_ = 0;
  SendMeter meter_;

  struct Shared {
    ProgressLog progress;
    std::atomic<size_t> outstanding_requests{0};
    std::atomic<size_t> outstanding_bytes{0};
    std::atomic<int64_t> smoothed_rtt_ns{0};
  };
  std::shared_ptr<Shared> shared_ = std::make_shared<Shared>();
  std::atomic<bool> ready_{false};
  mutable std::mutex mu_;
  std::string reached_at_;  // guarded by mu_
};

}  // namespace cairn::net
