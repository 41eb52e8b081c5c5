#include "s3/wire/hash_thread.h"

#include <pthread.h>

#include <algorithm>
#include <atomic>
#include <utility>

#include "common/cpu_limit.h"
#include "common/threads.h"

namespace cairn::s3 {
namespace {

constexpr size_t kHashBatchBytes = 256 << 10;

std::atomic<unsigned> hash_threads{0};

}  // namespace

std::unique_ptr<HashThread> HashThread::TryStart(Hash hash) {
  static const unsigned most = std::min(BulkThreads(), UsableCores() - 1);
  std::unique_ptr<HashThread> made(new HashThread());
  if (++hash_threads > most) return nullptr;
  made->thread_ = StartThread([self = made.get(), hash = std::move(hash)] {
    pthread_setname_np(pthread_self(), "hash");
    for (std::string batch; self->Take(&batch); batch.clear()) hash(batch);
  });
  if (!made->thread_.joinable()) return nullptr;
  return made;
}

HashThread::~HashThread() {
  HandOver();
  {
    const MutexLock lock(mu_);
    ended_ = true;
    changed_.NotifyOne();
  }
  if (thread_.joinable()) thread_.join();
  --hash_threads;
}

void HashThread::Add(std::string_view bytes) {
  while (!bytes.empty()) {
    const std::string_view piece = bytes.substr(0, kHashBatchBytes - filling_.size());
    bytes.remove_prefix(piece.size());
    filling_.reserve(kHashBatchBytes);
    filling_ += piece;
    if (filling_.size() == kHashBatchBytes) HandOver();
  }
}

void HashThread::HandOver() {
  const MutexLock lock(mu_);
  while (!ready_.empty()) changed_.Wait(mu_);
  ready_.swap(filling_);
  changed_.NotifyOne();
}

bool HashThread::Take(std::string* batch) {
  const MutexLock lock(mu_);
  while (ready_.empty() && !ended_) changed_.Wait(mu_);
  ready_.swap(*batch);
  changed_.NotifyOne();
  return !batch->empty();
}

}  // namespace cairn::s3
