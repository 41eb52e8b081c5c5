#include "master/tails/tail_connections.h"

#include <algorithm>
#include <chrono>
#include <span>
#include <thread>

namespace cairn::master {
namespace {

constexpr int64_t kTailStallMs = 200;  // in the middle of a message
constexpr int64_t kTailAbandonedNanos = 5 * kNanosPerSecond;

int64_t TailNow() { return SystemClock::Get()->NowNanos(); }

Status ConfirmsTooLate() {
  return {StatusCode::kTimeout, "it confirms too late; check its disk and the network"};
}

}  // namespace

Status TailConnections::Link::Send(const std::string& request) {
  // A late reply must not pass for that to the next request.
  if (unanswered_since_ns) CAIRN_RETURN_IF_ERROR(Receive(0).status());
  unanswered_since_ns = TailNow();
  if (!socket->Write(std::as_bytes(std::span(request)))) socket->Cancel();
  return Status::Ok();
}

Result<proto::TailReply> TailConnections::Link::Receive(int64_t deadline_ns) {
  if (!socket->AwaitInput(std::max<int64_t>(0, deadline_ns - TailNow()) / kNanosPerMilli)) {
    if (unanswered_since_ns < TailNow() - kTailAbandonedNanos) socket->Cancel();
    return ConfirmsTooLate();
  }
  proto::TailReply reply;
  if (const auto bytes = socket->Read();
      bytes && reply.ParseFromArray(bytes->data(), static_cast<int>(bytes->size()))) {
    unanswered_since_ns.reset();
    return reply;
  }
  const Status lost(StatusCode::kUnavailable, "the connection was lost");
  socket->Break(lost);
  socket->Cancel();
  return Status(lost);
}

Result<std::shared_ptr<TailConnections::Link>> TailConnections::Dial(const std::string& address) const {
  auto link = std::make_shared<Link>();
  CAIRN_ASSIGN_OR_RETURN(link->socket, net::MessageSocket::Connect(address, {.connect_timeout_ms = 1'000,
                                                                             .silence_ms = kTailStallMs,
                                                                             .security = options_.security,
                                                                             .alpn = net::kAlpnTail}));
  return link;
}

Status TailConnections::Reach(const std::string& name, const std::string& address) {
  if (name == options_.own_name) return Status::Ok();
  const bool needs_tls = options_.needs_tls();
  const MutexLock lock(mu_);
  Peer& peer = peers_[name];
  if (peer.link.ok()) {
    const net::MessageSocket& socket = *(*peer.link)->socket;
    if (peer.address == address && !socket.Closed() && (socket.tls() != nullptr || !needs_tls))
      return Status::Ok();
    peer.link = Status(StatusCode::kUnavailable, "the connection was lost");
  }
  const auto dial = [this, name, address] {
    auto link = Dial(address);
    const MutexLock dialed(mu_);
    peers_[name] = {address, std::move(link), TailNow() + kNanosPerSecond};
  };
  if (TailNow() >= peer.next_dial_ns && dialer_.TrySubmit(dial)) peer.next_dial_ns = INT64_MAX;
  return peer.link.status();
}

std::function<void()> TailConnections::Call(std::vector<std::string> names, const proto::TailRequest& request,
                                            int64_t timeout_ns, std::function<void(const Replies&)> done) {
  const auto call = std::make_shared<OpenCall>();
  call->names = std::move(names);
  call->request = request;
  call->done = std::move(done);
  const std::shared_future<void> ended = call->ended.get_future();
  const auto run = [this, call, timeout_ns] {
    Send(*call);
    call->deadline_ns = TailNow() + timeout_ns;
    if (const auto own_reply = SyncOwnTail(call)) End(*call, *own_reply);
  };
  if (!senders_.TrySubmit(run)) run();
  return [ended] { ended.wait(); };
}

void TailConnections::Send(OpenCall& call) {
  {
    const MutexLock lock(mu_);
    for (const std::string& name : call.names) {
      if (name == options_.own_name) {
        call.links.emplace_back(std::shared_ptr<Link>());
      } else {
        call.links.push_back(peers_[name].link);
      }
    }
  }
  const std::string bytes = call.request.SerializeAsString();
  for (auto& link : call.links) {
    if (!link.ok() || *link == nullptr) continue;
    if (const Status sent = (*link)->Send(bytes); !sent.ok()) link = sent;
  }
}

std::optional<Result<proto::TailReply>> TailConnections::SyncOwnTail(const std::shared_ptr<OpenCall>& call) {
  const auto watch = [this] {
    while (const auto overdue = AwaitOverdueCall()) End(*overdue, ConfirmsTooLate());
  };
  {
    const MutexLock lock(mu_);
    if (std::exchange(syncing_, true)) return Result<proto::TailReply>(ConfirmsTooLate());
    waits_for_disk_ = call;
    watched_until_ns_ = call->deadline_ns;
    if (!watching_) watching_ = watchdog_.TrySubmit(watch);
  }
  Result<proto::TailReply> reply = options_.own_witness->Accept(call->request);
  const MutexLock lock(mu_);
  syncing_ = false;
  if (std::exchange(waits_for_disk_, nullptr) == nullptr) return std::nullopt;
  return reply;
}

// It sleeps through the calls that end in time, so it wakes once per timeout and not once per piece.
std::shared_ptr<TailConnections::OpenCall> TailConnections::AwaitOverdueCall() {
  for (int64_t left_ns = 0;; std::this_thread::sleep_for(std::chrono::nanoseconds(left_ns))) {
    const MutexLock lock(mu_);
    left_ns = watched_until_ns_ - TailNow();
    if (left_ns > 0) continue;
    watching_ = waits_for_disk_ != nullptr;
    return std::exchange(waits_for_disk_, nullptr);
  }
}

void TailConnections::End(OpenCall& call, const Result<proto::TailReply>& own_reply) {
  Replies replies(call.links.size(), own_reply);
  // The last one asked is likely the last to answer, and then the others cost no wait.
  for (size_t i = replies.size(); i-- > 0;) {
    if (const auto& link = call.links[i]; !link.ok()) {
      replies[i] = link.status();
    } else if (*link != nullptr) {
      replies[i] = (*link)->Receive(call.deadline_ns);
    }
  }
  call.done(replies);
  call.ended.set_value();
}

}  // namespace cairn::master
