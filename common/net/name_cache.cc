#include "common/net/name_cache.h"

#include <pthread.h>

#include <atomic>
#include <csignal>
#include <deque>
#include <map>
#include <memory>

#include "common/clock.h"
#include "common/mutex.h"
#include "common/threads.h"

namespace cairn::net {
namespace {

class NameCache {
 public:
  using Addresses = Result<std::vector<SocketAddress>>;

  // Never destroyed: a lookup cannot be cancelled, and must not delay the exit.
  static NameCache& Get() {
    static NameCache* cache = [] {
      pthread_atfork(nullptr, nullptr, [] { cache = new NameCache; });
      return new NameCache;
    }();
    return *cache;
  }

  Addresses Find(const HostPort& where, const std::function<bool()>& give_up) {
    in_use_ = true;
    if (SocketAddress numeric; ParseNumeric(where, &numeric)) return std::vector{numeric};
    std::shared_ptr<Entry> entry;
    uint64_t answers = 0;
    {
      const MutexLock lock(mu_);

      entry = EntryOf(where);
      answers = entry->answers;
      Ask(entry);
    }
    do {
      const MutexLock lock(mu_);
      if (entry->answers == answers && !Overdue(*entry)) answered_.WaitFor(mu_, kPoll);
      if (entry->answers != answers || Overdue(*entry) || threads_ == 0) return entry->addresses;
    } while (!give_up || !give_up());
    return Status(StatusCode::kUnavailable,
                  "cannot resolve host '" + where.host + "': no answer from the name service");
  }

  void Prefetch(const HostPort& where) {
    if (SocketAddress numeric; !in_use_ || ParseNumeric(where, &numeric)) return;
    const MutexLock lock(mu_);
    if (const auto entry = EntryOf(where); !entry->addresses.ok()) Ask(entry);
  }

  std::vector<std::string> Unresolved() {
    std::vector<std::string> hosts;
    const MutexLock lock(mu_);
    for (const auto& [key, entry] : entries_) {
      if (!entry->addresses.ok() || entry->unanswered_ns == 0) continue;
      if (Now() - entry->unanswered_ns < kTroubleNanos) continue;
      if (!entry->asking && Now() - entry->asked_ns > kInUseNanos) continue;
      if (hosts.empty() || hosts.back() != key.first) hosts.push_back(key.first);
    }
    return hosts;
  }

  void Forget(const std::string& host) {
    const MutexLock lock(mu_);
    std::erase_if(entries_, [&](const auto& each) { return each.first.first == host; });
  }

 private:
  static constexpr size_t kMaxThreads = 16;
  static constexpr size_t kMaxNames = 16'384;
  static constexpr std::chrono::milliseconds kPoll{20};
  static constexpr int64_t kPatienceNanos = 100 * kNanosPerMilli;
  static constexpr int64_t kTroubleNanos = 10 * kNanosPerSecond;
  static constexpr int64_t kInUseNanos = 60 * kNanosPerSecond;

  // Guarded by mu_, except for `where`.
  struct Entry {
    HostPort where;
    Addresses addresses = Status(StatusCode::kUnavailable, "the system gives no thread to resolve a name");
    uint64_t answers = 0;
    bool asking = false;
    int64_t asked_ns = 0;
    int64_t unanswered_ns = 0;  // of the first question since the last good answer
  };

  static int64_t Now() { return SystemClock::Get()->NowNanos(); }
  static bool Overdue(const Entry& entry) {
    return entry.addresses.ok() && Now() - entry.asked_ns >= kPatienceNanos;
  }

  std::shared_ptr<Entry> EntryOf(const HostPort& where) CAIRN_REQUIRES(mu_) {
    if (entries_.size() >= kMaxNames) entries_.erase(entries_.begin());
    auto& entry = entries_[{where.host, where.port}];
    if (!entry) entry = std::make_shared<Entry>(Entry{.where = where});
    return entry;
  }

  void Ask(const std::shared_ptr<Entry>& entry) CAIRN_REQUIRES(mu_) {
    if (!std::exchange(entry->asking, true)) {
      entry->asked_ns = Now();
      if (entry->unanswered_ns == 0) entry->unanswered_ns = entry->asked_ns;
      queue_.insert(entry->addresses.ok() ? queue_.end() : queue_.begin(), entry);
    }
    if (queue_.empty() || threads_ >= kMaxThreads) return;
    if (std::thread thread = StartThread([this] { Work(); }); thread.joinable()) {
      ++threads_;
      thread.detach();
    }
  }

  void Work() {
    sigset_t all;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, nullptr);
    pthread_setname_np(pthread_self(), "names");
    const MutexLock lock(mu_);
    while (!queue_.empty()) {
      const std::shared_ptr<Entry> entry = std::move(queue_.front());
      queue_.pop_front();
      mu_.unlock();
      Addresses found = Resolve(entry->where);
      mu_.lock();
      if (found.ok()) entry->unanswered_ns = 0;
      if (found.ok() || !entry->addresses.ok()) entry->addresses = std::move(found);
      entry->asking = false;
      ++entry->answers;
      answered_.NotifyAll();
    }
    --threads_;
  }

  Mutex mu_;
  CondVar answered_;
  std::map<std::pair<std::string, uint16_t>, std::shared_ptr<Entry>> entries_ CAIRN_GUARDED_BY(mu_);
  std::deque<std::shared_ptr<Entry>> queue_ CAIRN_GUARDED_BY(mu_);
  size_t threads_ CAIRN_GUARDED_BY(mu_) = 0;
  std::atomic<bool> in_use_{false};
};

}  // namespace

Result<std::vector<SocketAddress>> ResolveCached(const HostPort& where,
                                                 const std::function<bool()>& give_up) {
  return NameCache::Get().Find(where, give_up);
}

void PrefetchAddress(const std::string& address) {
  if (const auto where = ParseHostPort(address); where.ok()) NameCache::Get().Prefetch(*where);
}

std::vector<std::string> UnresolvedHosts() { return NameCache::Get().Unresolved(); }

void ForgetHost(const std::string& host) { NameCache::Get().Forget(host); }

}  // namespace cairn::net
