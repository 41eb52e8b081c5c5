#include "chunkserver/disks/group_flusher.h"

#include <pthread.h>

#include <chrono>
#include <utility>

#include "common/clock.h"

namespace cairn::chunkserver {
namespace {

int64_t FlusherNowMs() { return SystemClock::Get()->NowNanos() / kNanosPerMilli; }

}  // namespace

GroupFlusher::GroupFlusher(ChunkStore* store) : store_(store) {
  thread_ = std::thread([this] { Run(); });
}

GroupFlusher::~GroupFlusher() {
  {
    std::lock_guard lock(mu_);
    stopping_ = true;
  }
  wake_.notify_all();
  thread_.join();
}

void GroupFlusher::Flush(Callback done) {
  {
    std::lock_guard lock(mu_);
    waiting_.push_back(std::move(done));
  }
  wake_.notify_one();
}

void GroupFlusher::SetInterval(int64_t interval_ms) {
  std::lock_guard lock(mu_);
  lag_ = SyncLag(interval_ms);
  wake_.notify_one();
}

uint64_t GroupFlusher::LagMs() {
  std::lock_guard lock(mu_);
  return lag_.LagMs(FlusherNowMs());
}

void GroupFlusher::Run() {
  pthread_setname_np(pthread_self(), "flush");
  std::unique_lock lock(mu_);
  const auto called = [this] { return stopping_ || !waiting_.empty(); };
  for (int64_t began_ms = FlusherNowMs();;) {
    wake_.wait(lock, [&] { return called() || lag_.interval_ms() != 0; });
    wake_.wait_for(lock, std::chrono::milliseconds(began_ms + lag_.interval_ms() - FlusherNowMs()), called);
    if (stopping_ && waiting_.empty()) return;
    const bool asked = !waiting_.empty();
    began_ms = FlusherNowMs();
    std::vector<Callback> group;
    group.swap(waiting_);
    lock.unlock();
    const Status status = store_->Flush();
    for (const Callback& done : group) done(status);
    group.clear();
    lock.lock();
    lag_.OnSynced(began_ms, FlusherNowMs());
    if (!asked || !waiting_.empty()) continue;
    lock.unlock();
    store_->PrepareFlushes();
    lock.lock();
  }
}

}  // namespace cairn::chunkserver
