#include "common/net/server_link.h"

#include <sys/epoll.h>

#include <algorithm>
#include <cstring>
#include <utility>

#include "common/backoff.h"
#include "common/net/lanes.h"
#include "common/net/tls_connect.h"
#include "common/wire/compression.h"

namespace cairn::net {
namespace {

// A request is overdue and nothing at all arrived for this long: the peer is taken for dead.
constexpr int64_t kSilenceNanos = 5 * kNanosPerSecond;
// Acknowledgements cause no event, so they are polled while requests are outstanding.
constexpr int64_t kLinkTickNanos = 20 * kNanosPerMilli;
// A tick that is this late means that the process was stopped.
constexpr int64_t kStoppedNanos = 500 * kNanosPerMilli;

// Requests are numbered from 1.
uint64_t HelloId(const DataClientOptions& options) { return options.compression != nullptr ? wire::kCompressionOfferId : 0; }

}  // namespace

// Waits for a TCP connect.
class ServerLink::Connecting final : public FdHandler {
 public:
  Connecting(EventLoop* loop, Socket socket, std::weak_ptr<ServerLink> link, uint64_t attempt)
      : loop_(loop), socket_(std::move(socket)), link_(std::move(link)), attempt_(attempt) {}

  static std::shared_ptr<Connecting> Start(EventLoop* loop, Socket socket, std::weak_ptr<ServerLink> link,
                                           uint64_t attempt) {
    auto self = std::make_shared<Connecting>(loop, std::move(socket), std::move(link), attempt);
    self->watch_ = loop->Watch(self->socket_.fd(), EPOLLOUT, self);
    return self;
  }
  void Stop() { loop_->Unwatch(watch_); }
  Socket TakeSocket() {
    Stop();
    return std::move(socket_);
  }
  void OnEvents(uint32_t) override {
    if (const auto link = link_.lock()) link->OnConnected(attempt_, ConnectError(socket_));
  }

 private:
  EventLoop* const loop_;
  Socket socket_;
  const std::weak_ptr<ServerLink> link_;
  const uint64_t attempt_;
  EventLoop::WatchId watch_ = 0;
};

ServerLink::ServerLink(EventLoop* loop, const DataClientOptions& options, Peer peer,
                       std::shared_ptr<Resolver> resolver, std::shared_ptr<BufferPool> pool, ByteCount moved)
    : loop_(loop),
      options_(options),
      peer_(std::move(peer)),
      resolver_(std::move(resolver)),
      pool_(std::move(pool)),
      moved_(std::move(moved)) {}

ServerLink::~ServerLink() = default;

std::shared_ptr<ServerLink> ServerLink::Beside(EventLoop* loop) const {
  DataClientOptions options = options_;
  options.name = options.name.substr(0, 200) + kLaneNameSuffix;
  auto link = std::make_shared<ServerLink>(loop, options, Peer{peer_.server, reached_at()}, resolver_, pool_, moved_);
  link->shared_ = shared_;
  return link;
}

Status ServerLink::Name(const Status& why) const {
  return why.WithContext((peer_.server ? ToString(peer_.server) : "chunkserver") + " at " + peer_.address);
}

DataClient::Load ServerLink::load() const {
  return {.requests = shared_->outstanding_requests.load(),
          .bytes = shared_->outstanding_bytes.load(),
          .smoothed_rtt_ns = shared_->smoothed_rtt_ns.load(),
          .connected = ready_.load()};
}

std::string ServerLink::reached_at() const {
  std::lock_guard lock(mu_);
  return reached_at_;
}

void ServerLink::FailSoon(DataClient::Callback done, Status why) {
  loop_->Defer([done = std::move(done), why = std::move(why)] { done(why, {}, {}); });
}

void ServerLink::Call(wire::MessageType type, SharedBytes meta, SharedBytes data, Timing timing,
                      DataClient::Callback done) {
  const size_t bytes = meta.size() + data.size();
  if (meta.size() > wire::kMaxMetaBytes || data.size() > wire::kMaxDataBytes) {
    return FailSoon(std::move(done),
                    Name(Status(StatusCode::kInvalidArgument, "the request is too large for a frame")));
  }
  // What was given up after its deadline may still be queued: it counts as well.
  const size_t queued = connection_ ? connection_->queued_bytes() : 0;
  if (requests_.size() >= options_.max_outstanding_requests ||
      std::max(shared_->outstanding_bytes.load(), queued) + bytes > options_.max_outstanding_bytes) {
    return FailSoon(std::move(done), Name(Status(StatusCode::kResourceExhausted,
                                                 std::to_string(requests_.size()) + " requests with " +
                                                     std::to_string(shared_->outstanding_bytes.load()) +
                                                     " bytes are outstanding already")));
  }
  if (state_ == State::kIdle && Now() < backoff_until_ns_) {
    return FailSoon(std::move(done), last_error_);
  }
  const uint64_t id = next_id_++;
  Request& request = requests_[id];
  const int64_t deadline_ns = timing.called_ns + timing.timeout_ns;
  request = {type, std::move(meta), std::move(data), bytes, timing, deadline_ns, 0, std::move(done)};
  shared_->outstanding_requests.fetch_add(1);
  shared_->outstanding_bytes.fetch_add(bytes);
  deadlines_.emplace(deadline_ns, id);
  ArmTick();
  if (state_ == State::kReady && connection_->tls() == nullptr && options_.NeedsTls()) state_ = State::kDraining;
  if (state_ == State::kReady || (state_ == State::kDraining && DrainNeeds(type))) {
    SendRequest(id, request);
    return;
  }
  waiting_.push_back(id);
  if (state_ == State::kIdle) StartConnecting();
  ReconnectIfDrained();  // or at the next tick
}

// Relayed writes that were sent already are answered only after a later push.
bool ServerLink::DrainNeeds(wire::MessageType type) const {
  return wire::Bare(type) == wire::MessageType::kPush && std::ranges::any_of(requests_, [](const auto& entry) {
           const wire::MessageType waits = wire::Bare(entry.second.type);
           return entry.second.sent_ns != 0 &&
                  (waits == wire::MessageType::kExpect || waits == wire::MessageType::kMutateRelayed);
         });
}

// Not sooner: requests on the new connection would overtake those on the old one.
void ServerLink::ReconnectIfDrained() {
  const auto sent = [](const auto& entry) { return entry.second.sent_ns != 0; };
  if (state_ != State::kDraining || std::ranges::any_of(requests_, sent)) return;
  Disconnected();
  StartConnecting();
}

void ServerLink::SendRequest(uint64_t id, Request& request) {
  request.sent_ns = Now();
  const size_t bytes =
      connection_->Send(static_cast<uint8_t>(request.type), id, std::move(request.meta), std::move(request.data));
  meter_.OnQueued(bytes, request.timing.called_ns);
  request.meta = {};
  request.data = {};
}

void ServerLink::StartConnecting() {
  state_ = State::kConnecting;
  const uint64_t attempt = ++attempt_;
  Result<HostPort> where = ParseHostPort(peer_.address);
  if (!where.ok()) {
    loop_->Defer([self = shared_from_this(), attempt, why = where.status()] {
      if (self->attempt_ == attempt) self->AttemptFailed(why);
    });
    return;
  }
  SocketAddress numeric;
  if (ParseNumeric(*where, &numeric)) return TryAddresses({numeric});
  // However long it takes: who gives up and asks again gets the answer no sooner. Requests have deadlines of their own.
  resolver_->Lookup(*where, [loop = loop_, weak = weak_from_this(),
                             attempt](const Result<std::vector<SocketAddress>>& found) {
    loop->Post([weak, attempt, found] {
      const auto self = weak.lock();
      if (!self || self->attempt_ != attempt || self->state_ != State::kConnecting) return;
      if (!found.ok()) return self->AttemptFailed(found.status());
      self->TryAddresses(*found);
    });
  });
}

void ServerLink::TryAddresses(std::vector<SocketAddress> addresses) {
  addresses_ = std::move(addresses);
  next_address_ = 0;
  connect_until_ns_ = Now() + options_.connect_timeout_ms * kNanosPerMilli;
  TryNextAddress();
}

void ServerLink::TryNextAddress() {
  Status error;
  while (next_address_ < addresses_.size()) {
    const int64_t until_ns = ShareOfTime(Now(), connect_until_ns_, addresses_.size() - next_address_);
    Result<Socket> socket = StartConnect(addresses_[next_address_++], options_.socket_buffer_bytes);
    if (socket.ok()) {
      connecting_ = Connecting::Start(loop_, *std::move(socket), weak_from_this(), attempt_);
      connect_timer_ = loop_->AddTimer(until_ns, [weak = weak_from_this()] {
        const auto self = weak.lock();
        if (!self) return;
        self->connect_timer_ = 0;
        self->AddressFailed(
            Status(StatusCode::kUnavailable,
                   "no connection within " + std::to_string(self->options_.connect_timeout_ms) + " ms"));
      });
      return;
    }
    error = socket.status();
  }
  loop_->Defer([self = shared_from_this(), attempt = attempt_, error] {
    if (self->attempt_ == attempt) {
      self->AttemptFailed(Status(StatusCode::kUnavailable, "cannot connect: " + error.message()));
    }
  });
}

// Nobody answers there: the next one has its turn.
void ServerLink::AddressFailed(Status why) {
  if (next_address_ == addresses_.size()) return AttemptFailed(std::move(why));
  Disconnected();
  state_ = State::kConnecting;
  TryNextAddress();
}

void ServerLink::OnConnected(uint64_t attempt, int error) {
  if (attempt != attempt_ || !connecting_) return;
  Socket socket = connecting_->TakeSocket();
  connecting_.reset();
  if (error != 0) {
    return AddressFailed(
        Status(StatusCode::kUnavailable, std::string("cannot connect: ") + std::strerror(error)));
  }
  if (options_.NeedsTls()) return ShakeHands(std::move(socket));
  Greet(MakeTcpStream(std::move(socket)));
}

void ServerLink::ShakeHands(Socket socket) {
  const TlsDial dial{.context = options_.security->context(), .role = security::Role::kChunkserver};
  if (!dial.context) {
    return AttemptFailed(
        Status(StatusCode::kAccessDenied, "the cluster requires an identity and there is none; run `cairn join`"));
  }
  auto done = [weak = weak_from_this(), attempt = attempt_](Result<std::unique_ptr<Stream>> stream) {
    const auto self = weak.lock();
    if (!self || self->attempt_ != attempt) return;
    if (!stream.ok()) return self->AddressFailed(stream.status());
    self->Greet(*std::move(stream));
  };
  DialTls(loop_, std::move(socket), dial, std::move(done), options_.connect_timeout_ms);
}

void ServerLink::Greet(std::unique_ptr<Stream> stream) {
  state_ = State::kHello;
  connection_ = FrameConnection::Start(loop_, std::move(stream), peer_.address, {}, pool_.get(), shared_from_this());
  wire::HelloRequest hello;
  hello.cluster = options_.cluster;
  hello.expected_server = peer_.server;
  hello.kind = options_.kind;
  hello.name = options_.name;
  connection_->Send(static_cast<uint8_t>(wire::MessageType::kHello), HelloId(options_),
                    SharedBytes::Own(wire::Encode(hello)), {});
}

void ServerLink::OnHelloReply(const Frame& frame) {
  Result<wire::HelloReply> reply = wire::DecodeHelloReply(frame.meta);
  if (!reply.ok()) return AttemptFailed(reply.status());
  if (reply->status.code() == StatusCode::kAccessDenied && options_.security != nullptr) {
    options_.security->Refused();
    // Renewal cures that, so callers wait as they do for an outage.
    if (reply->status.cause() == Cause::kNotRenewed) return AttemptFailed({StatusCode::kUnavailable, reply->status.message()});
  }
  if (!reply->status.ok()) return AttemptFailed(reply->status);
  if (options_.cluster && reply->cluster != options_.cluster) {
    return AttemptFailed(Status(
        StatusCode::kWrongCluster,
        "it belongs to cluster " + reply->cluster.ToString() + ", not to " + options_.cluster.ToString()));
  }
  if (peer_.server && reply->server != peer_.server) {
    return AttemptFailed(Status(StatusCode::kWrongCluster,
                                "it is " + ToString(reply->server) + ", not " + ToString(peer_.server)));
  }
  {
    std::lock_guard lock(mu_);
    reached_at_ = addresses_[next_address_ - 1].ToString();
  }
  state_ = State::kReady;
  ready_ = true;
  backoff_ms_ = 0;
  backoff_until_ns_ = 0;
  loop_->CancelTimer(connect_timer_);
  connect_timer_ = 0;
  std::vector<uint64_t> waiting;
  waiting.swap(waiting_);
  for (uint64_t id : waiting) {
    const auto found = requests_.find(id);
    if (found != requests_.end()) SendRequest(id, found->second);
  }
}

void ServerLink::OnFrame(FrameConnection& connection, Frame frame) {
  if (&connection != connection_.get()) return;
  const auto type = static_cast<wire::MessageType>(frame.header.type & ~wire::kReplyBit);
  const bool is_reply = (frame.header.type & wire::kReplyBit) != 0;
  if (state_ == State::kHello) {
    const bool compresses = options_.compression != nullptr && frame.header.request_id == wire::kCompressionAcceptId;
    if (!is_reply || type != wire::MessageType::kHello || (!compresses && frame.header.request_id != HelloId(options_))) {
      return AttemptFailed(Status(StatusCode::kMalformed, "the peer did not answer the greeting"));
    }
    if (compresses) connection.EnableCompression(options_.compression);
    return OnHelloReply(frame);
  }
  const int64_t now = Now();
  NoteReplyBytes(frame.header.request_id, now);
  const auto found = requests_.find(frame.header.request_id);
  if (found == requests_.end() && is_reply) return;  // its deadline has passed
  if (!is_reply || found->second.sent_ns == 0 || wire::Bare(found->second.type) != type) {
    return Reset(Name(Status(StatusCode::kMalformed, "the peer sent a reply to what was not asked")));
  }
  const int64_t took = now - found->second.sent_ns;
  const int64_t before = shared_->smoothed_rtt_ns.load();
  shared_->smoothed_rtt_ns = before == 0 ? took : before + (took - before) / 8;
  moved_->fetch_add(found->second.bytes + frame.data.size(), std::memory_order_relaxed);
  Complete(frame.header.request_id, Status::Ok(), frame.meta, std::move(frame.data));
}

void ServerLink::OnClosed(FrameConnection& connection, const Status& why) {
  if (&connection != connection_.get()) return;
  if (state_ == State::kHello) return AddressFailed(why);
  // Not a failed attempt: the next call may connect at once.
  Disconnected();
  FailAll(Name(why));
}

void ServerLink::AttemptFailed(Status why) {
  if (state_ != State::kConnecting && state_ != State::kHello) return;
  backoff_ms_ = Backoff{options_.backoff_min_ms, options_.backoff_max_ms}.Next(backoff_ms_);
  backoff_until_ns_ = Now() + backoff_ms_ * kNanosPerMilli;
  last_error_ = Name(why);
  Disconnected();
  FailAll(last_error_);
}

void ServerLink::Disconnected() {
  state_ = State::kIdle;
  ready_ = false;
  meter_ = {};
  ++attempt_;
  loop_->CancelTimer(connect_timer_);
  connect_timer_ = 0;
  if (connecting_) connecting_->Stop();
  connecting_.reset();
  const std::shared_ptr<FrameConnection> connection = std::move(connection_);
  connection_.reset();
  if (connection) connection->Close(Status(StatusCode::kCancelled, "no longer used"));
}

void ServerLink::Reset(const Status& why) {
  const auto self = shared_from_this();
  Disconnected();
  FailAll(why);
}

void ServerLink::Complete(uint64_t id, const Status& status, std::span<const std::byte> meta,
                          SharedBytes data) {
  const auto found = requests_.find(id);
  if (found == requests_.end()) return;
  Request request = std::move(found->second);
  requests_.erase(found);
  deadlines_.erase({request.deadline_ns, id});
  shared_->outstanding_requests.fetch_sub(1);
  shared_->outstanding_bytes.fetch_sub(request.bytes);
  request.done(status, meta, std::move(data));
}

void ServerLink::FailAll(const Status& why) {
  // Only what is outstanding now: a callback may call again.
  std::vector<uint64_t> ids;
  ids.reserve(requests_.size());
  for (const auto& [id, request] : requests_) ids.push_back(id);
  waiting_.clear();
  for (uint64_t id : ids) Complete(id, why, {}, {});
}

void ServerLink::ArmTick() {
  if (tick_due_ns_ != 0 || requests_.empty()) return;
  tick_due_ns_ = Now() + kLinkTickNanos;
  loop_->AddTimer(tick_due_ns_, [weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->OnTick();
  });
}

void ServerLink::OnTick() {
  const int64_t now = Now();
  if (now - std::exchange(tick_due_ns_, 0) >= kStoppedNanos) resumed_ns_ = now;
  if (Connected()) SampleProgress(now);
  ExpireRequests(now);
  ReconnectIfDrained();
  ArmTick();
}

void ServerLink::SampleProgress(int64_t now) {
  if (const auto called_ns = meter_.Sample(connection_->UnackedBytes())) shared_->progress.Note(*called_ns, now);
  const int64_t received_ns = connection_->last_received_ns();
  if (std::exchange(sampled_received_ns_, received_ns) != received_ns) {
    if (const auto id = connection_->arriving_id()) NoteReplyBytes(*id, now);
  }
  if (requests_.empty()) return;
}

void ServerLink::NoteReplyBytes(uint64_t id, int64_t now) {
  // The reply to a request that was given up still has to pass before those to later ones.
  const auto next = requests_.lower_bound(id);
  if (next != requests_.end()) shared_->progress.Note(next->second.timing.called_ns, now);
}

void ServerLink::ExpireRequests(int64_t now) {
  bool silent = false;
  while (!deadlines_.empty() && deadlines_.begin()->first <= now) {
    const uint64_t id = deadlines_.begin()->second;
    Request& request = requests_.at(id);
    const int64_t progress_ns = std::max({request.sent_ns, resumed_ns_, shared_->progress.Latest(request.timing.called_ns)});
    if (now - progress_ns < request.timing.timeout_ns) {
      deadlines_.erase(deadlines_.begin());
      request.deadline_ns = progress_ns + request.timing.timeout_ns;
      deadlines_.emplace(request.deadline_ns, id);
      continue;
    }
    std::string why = "no answer in time";
    if (request.sent_ns == 0) {
      why = "not connected in time";
    } else {
      const int64_t quiet_since =
          std::max(progress_ns, connection_ ? connection_->last_received_ns() : 0);
      silent |= now - quiet_since >= kSilenceNanos;
      why += " (" + std::to_string((now - request.sent_ns) / kNanosPerMilli) + " ms)";
    }
    Complete(id, Name(Status(StatusCode::kTimeout, why)), {}, {});
  }
  if (silent && Connected()) {
    Reset(Name(Status(StatusCode::kTimeout,
                      "nothing was heard for " + std::to_string(kSilenceNanos / kNanosPerSecond) + " s")));
  }
}

}  // namespace cairn::net
