#include "common/net/resolver.h"

#include <pthread.h>

#include <utility>

#include "common/threads.h"
#include "common/net/name_cache.h"

namespace cairn::net {

Resolver::~Resolver() {
  std::vector<std::thread> threads;
  {
    std::lock_guard lock(mu_);
    stopping_ = true;
    queue_.clear();
    threads.swap(threads_);
  }
  wake_.notify_all();
  for (std::thread& thread : threads) thread.join();
}

void Resolver::Lookup(HostPort where, Callback done) {
  {
    std::lock_guard lock(mu_);
    if (stopping_) return;
    if (queue_.size() >= idle_ && threads_.size() < kMaxThreads) {
      if (std::thread thread = StartThread([this] { Run(); }); thread.joinable()) threads_.push_back(std::move(thread));
    }
    if (!threads_.empty()) {
      queue_.emplace_back(std::move(where), std::move(done));
      wake_.notify_one();
      return;
    }
  }
  done(Status(StatusCode::kUnavailable, "cannot resolve host '" + where.host + "': the system gives no thread for it"));
}

void Resolver::Run() {
  pthread_setname_np(pthread_self(), "resolver");
  std::unique_lock lock(mu_);
  while (true) {
    ++idle_;
    wake_.wait(lock, [this] { return stopping_ || !queue_.empty(); });
    --idle_;
    if (stopping_) return;
    const auto [where, done] = std::move(queue_.front());
    queue_.pop_front();
    lock.unlock();
    auto found = ResolveCached(where, [this] {
      const std::lock_guard asking(mu_);
      return stopping_;
    });
    done(std::move(found));
    lock.lock();
  }
}

}  // namespace cairn::net
