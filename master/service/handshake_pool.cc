#include "master/service/handshake_pool.h"

#include <poll.h>

#include <algorithm>
#include <thread>

#include "common/cpu_limit.h"

namespace cairn::master {
namespace {

constexpr size_t kHandshakesPerThread = 32;
constexpr int64_t kHandshakePlaceNanos = 250 * kNanosPerMilli;  // then a slow peer no longer keeps others out

bool PeerHasLeft(const net::Socket& socket) {
  pollfd asked{.fd = socket.fd(), .events = POLLRDHUP, .revents = 0};
  return poll(&asked, 1, 0) > 0;
}

}  // namespace

HandshakePool::HandshakePool(net::EventLoop* home) : home_(home) {
  while (threads_.size() < std::clamp(UsableCores() / 2, 1U, 16U))
    threads_.emplace_back("handshake", home->clock());
}

void HandshakePool::Accept(net::Socket socket, net::TlsAccept accept, Done done) {
  while (!waiting_.empty() && PeerHasLeft(waiting_.front()->socket)) waiting_.pop_front();
  waiting_.push_back(std::make_shared<Job>(Job{std::move(socket), std::move(accept), std::move(done)}));
  StartWaiting();
}

void HandshakePool::StartWaiting() {
  for (; !waiting_.empty() && running_.size() < kHandshakesPerThread * threads_.size(); waiting_.pop_back()) {
    if (!PeerHasLeft(waiting_.back()->socket)) Start(waiting_.back());
  }
}

void HandshakePool::Start(const std::shared_ptr<Job>& job) {
  const uint64_t number = ++started_;
  running_.insert(number);
  net::EventLoop* loop = threads_[number % threads_.size()].loop();
  const auto ended = [this, job, number](Result<std::unique_ptr<net::Stream>> accepted) {
    if (accepted.ok()) job->stream = *std::move(accepted);
    home_->Post([this, job, number] {
      if (const Done done = std::exchange(job->done, nullptr); job->stream != nullptr)
        done(std::move(job->stream));
      Release(number);
    });
  };
  loop->Post([this, loop, job, number, ended] {
    net::AcceptTls(loop, std::move(job->socket), job->accept, ended);
    loop->AddTimer(loop->clock()->NowNanos() + kHandshakePlaceNanos,
                   [this, number] { home_->Post([this, number] { Release(number); }); });
  });
}

void HandshakePool::Release(uint64_t number) {
  if (running_.erase(number) != 0) StartWaiting();
}

}  // namespace cairn::master
