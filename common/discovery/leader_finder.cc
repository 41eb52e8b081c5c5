#include "common/discovery/leader_finder.h"

#include <pthread.h>

#include <algorithm>
#include <chrono>
#include <map>
#include <utility>

#include "common/backoff.h"
#include "common/clock.h"
#include "common/net/address.h"
#include "common/net/name_cache.h"
#include "common/threads.h"

namespace cairn::discovery {
namespace {

constexpr size_t kMaxLearnedAddresses = 32;
constexpr size_t kMaxAddressBytes = 300;
constexpr size_t kMaxReasonBytes = 1024;
constexpr int64_t kReportNanos = 250 * kNanosPerMilli;
// How long one of several configured addresses may be silent before the others are asked.
constexpr int64_t kFirstContactNanos = 250 * kNanosPerMilli;
// A search that outlasts any failover slows down, since every peer of the cluster takes part in it.
constexpr int64_t kFastSearchNanos = 10 * kNanosPerSecond;
constexpr int64_t kFastProbeNanos = 50 * kNanosPerMilli;
constexpr int64_t kSlowProbeNanos = 500 * kNanosPerMilli;
// A probe may cost a TLS handshake, so a master that is slow to answer gets this many times as long to rest,
// up to kSlowProbeNanos. Otherwise the probes of many peers keep it from serving any.
constexpr int64_t kRestPerAnswerTime = 10;
constexpr int kFailedProbesToReport = 3;
constexpr int kRechecksPerCheck = 5;

int64_t Now() { return SystemClock::Get()->NowNanos(); }

// Short, so that the end of a partition is noticed soon. Every fourth probe allows for a congested link.
int64_t ProbeTimeoutMs(uint64_t number) { return number % 4 == 3 ? 3'000 : 1'000; }

template <typename Addresses>
bool Lists(const Addresses& addresses, const std::string& address) {
  return std::find(addresses.begin(), addresses.end(), address) != addresses.end();
}

Status CheckEpoch(const proto::MasterDirectory& known, const proto::MasterDirectory& offered) {
  if (offered.log_id() != known.log_id() || offered.epoch() >= known.epoch()) return Status::Ok();
  return {StatusCode::kUnavailable, "it leads in epoch " + std::to_string(offered.epoch()) +
                                        ", but was replaced by the leader of epoch " +
                                        std::to_string(known.epoch())};
}

}  // namespace

LeaderFinder::LeaderFinder(FinderOptions options)
    : options_(std::move(options)),
      heard_ns_(Now()),
      cluster_id_(options_.cluster_id),
      directory_(options_.remembered),
      several_(options_.prober && options_.remembered.log_id() != 0) {
  MutexLock lock(mu_);
  for (const std::string& address : options_.addresses) masters_.emplace_back().address = address;
  for (const std::string& address : directory_.addresses()) Learn(address);
}

LeaderFinder::~LeaderFinder() {
  Stop();
  for (Master& master : masters_) {
    if (master.thread.joinable()) master.thread.join();
  }
}

void LeaderFinder::Stop() {
  MutexLock lock(mu_);
  stopped_ = true;
  changed_.NotifyAll();
}

void LeaderFinder::LearnFurtherAddresses() {
  if (!options_.further_addresses || Now() < further_due_ns_) return;
  if (std::exchange(further_due_ns_, Now() + kNanosPerSecond) == 0) return;
  const std::vector<std::string> addresses = options_.further_addresses();
  MutexLock lock(mu_);
  for (const std::string& address : addresses) Learn(address);
}

Result<std::string> LeaderFinder::Next() {
  LearnFurtherAddresses();
  MutexLock lock(mu_);
  const int64_t report_ns = Now() + kReportNanos;
  while (!stopped_) {
    StartProbers();
    Master* master = Candidate();
    const int64_t now_ns = Now();
    const int64_t due_ns = master == nullptr ? report_ns : master->retry_ns;
    if (now_ns < due_ns) {
      changed_.WaitFor(mu_, std::chrono::nanoseconds(due_ns - now_ns));
      continue;
    }
    if (master == nullptr) return NoLeader();
    attempt_ = {
        .master = master, .began_ns = now_ns, .term = master->leads.value_or(proto::MasterDirectory())};
    for (Master& each : masters_) each.leads.reset();
    Heard();
    changed_.NotifyAll();
    return master->address;
  }
  return Status(StatusCode::kCancelled, "shutting down");
}

LeaderFinder::Master* LeaderFinder::Candidate() {
  Master* best = nullptr;
  for (Master& master : masters_) {
    // One for which the system gave no thread is tried without a probe.
    if (master.forgotten || (several_ && master.probing && !master.leads)) continue;
    if (best == nullptr || master.retry_ns < best->retry_ns) best = &master;
  }
  return best;
}

Status LeaderFinder::NoLeader() const {
  std::map<std::string, std::string> by_reason;
  for (const Master& master : masters_) {
    if (master.forgotten) continue;
    if (master.refuses) return {StatusCode::kAccessDenied, "master " + master.address + ": " + master.reason};
    std::string& addresses = by_reason[master.reason];
    addresses.append(addresses.empty() ? "" : ", ").append(master.address);
  }
  std::string reasons;
  for (const auto& [reason, addresses] : by_reason)
    reasons.append(reasons.empty() ? "" : "; ").append(addresses).append(": ").append(reason);
  return {StatusCode::kUnavailable, "no leading master can be reached (" + reasons + ")"};
}

void LeaderFinder::Connected(std::function<void()> leave) {
  MutexLock lock(mu_);
  attempt_.leave = std::move(leave);
  if (attempt_.superseded) attempt_.leave();
}

Status LeaderFinder::Check(const proto::MasterDirectory& directory) const {
  MutexLock lock(mu_);
  return CheckEpoch(directory_, directory);
}

void LeaderFinder::Remember(const std::string& cluster_id, const proto::MasterDirectory& directory) {
  MutexLock lock(mu_);
  cluster_id_ = cluster_id;
  directory_ = directory;
  several_ = options_.prober && directory.log_id() != 0;
  for (const std::string& address : directory_.addresses()) Learn(address);
}

Status LeaderFinder::Accept(const std::string& cluster_id, const proto::MasterDirectory& directory) {
  MutexLock lock(mu_);
  CAIRN_RETURN_IF_ERROR(CheckEpoch(directory_, directory));
  Heard();
  cluster_id_ = cluster_id;
  directory_ = attempt_.term = directory;
  attempt_.accepted = true;
  several_ = options_.prober && directory.log_id() != 0;
  const std::string& own = attempt_.master->address;
  if (!Lists(options_.addresses, own) && !Lists(directory_.addresses(), own)) directory_.add_addresses(own);
  for (Master& master : masters_) {
    master.forgotten = !Lists(options_.addresses, master.address);
    master.reason = "no answer yet";
    master.refuses = false;
    master.failed_probes = 0;
    master.retry_ns = attempt_.began_ns;
    master.backoff_ms = 0;
  }
  attempt_.master->forgotten = false;
  for (const std::string& address : directory_.addresses()) Learn(address);
  for (const Master& master : masters_) net::PrefetchAddress(master.address);
  StartProbers();
  changed_.NotifyAll();
  return Status::Ok();
}

void LeaderFinder::Heard() { heard_ns_.store(Now(), std::memory_order_relaxed); }

void LeaderFinder::Ended(Outcome outcome) {
  MutexLock lock(mu_);
  const Attempt ended = std::exchange(attempt_, {});
  Master& master = *ended.master;
  if (outcome == Outcome::kServed) {
    further_due_ns_ = 0;
    master.backoff_ms = 0;
    master.retry_ns =
        options_.pause_after_loss_ms == 0 ? 0 : Now() + options_.pause_after_loss_ms * kNanosPerMilli;
  } else {
    master.backoff_ms = Backoff{options_.backoff_min_ms, options_.backoff_max_ms}.Next(master.backoff_ms);
    master.retry_ns = ended.began_ns + master.backoff_ms * kNanosPerMilli;
    master.probe_owed = !several_ && ended.leave != nullptr;
  }
  changed_.NotifyAll();
}

bool LeaderFinder::ShouldLeave() const {
  MutexLock lock(mu_);
  return stopped_ || attempt_.superseded;
}

proto::MasterDirectory LeaderFinder::directory() const {
  MutexLock lock(mu_);
  return directory_;
}

std::vector<std::string> LeaderFinder::Unreached() const {
  MutexLock lock(mu_);
  std::vector<std::string> addresses;
  for (const Master& master : masters_) {
    if (master.failed_probes == kFailedProbesToReport && NextCheck(master, 0) != INT64_MAX)
      addresses.push_back(master.address);
  }
  return addresses;
}

void LeaderFinder::Learn(const std::string& address) {
  const auto known = std::ranges::find(masters_, address, &Master::address);
  if (known != masters_.end()) {
    known->forgotten = false;
  } else if (masters_.size() < options_.addresses.size() + kMaxLearnedAddresses &&
             address.size() <= kMaxAddressBytes && net::ParseHostPort(address).ok()) {
    masters_.emplace_back().address = address;
  }
}

void LeaderFinder::StartProbers() {
  if (stopped_) return;
  for (Master& master : masters_) {
    if (master.probing) continue;
    if (master.thread.joinable()) master.thread.join();
    if (master.forgotten || !options_.prober || !(several_ || masters_.size() > 1 || master.probe_owed))
      continue;
    master.thread = StartThread([this, &master] { RunProber(&master); });
    master.probing = master.thread.joinable();
  }
  masters_.remove_if([](const Master& master) { return master.forgotten && !master.probing; });
}

int64_t LeaderFinder::SearchStart() const {
  const int64_t heard_ns = heard_ns_.load(std::memory_order_relaxed);
  if (attempt_.master == nullptr) return several_ ? heard_ns : INT64_MAX;
  if (attempt_.term.log_id() != 0)
    return heard_ns + (options_.silence_ms + extra_silence_ms_) * kNanosPerMilli;
  return !attempt_.accepted && masters_.size() > 1 ? heard_ns + kFirstContactNanos : INT64_MAX;
}

int64_t LeaderFinder::NextCheck(const Master& master, int64_t probed_ns) const {
  if (options_.check_ms == 0 || !several_ || !attempt_.accepted || attempt_.master == &master ||
      !Lists(directory_.addresses(), master.address))
    return INT64_MAX;
  const int64_t pause_ns =
      options_.check_ms * kNanosPerMilli / (master.failed_probes == 0 ? 1 : kRechecksPerCheck);
  return std::max(probed_ns, attempt_.began_ns) + pause_ns;
}

void LeaderFinder::RunProber(Master* master) {
  pthread_setname_np(pthread_self(), "probe");
  int64_t probed_ns = 0;  // the interval counts from here
  for (uint64_t number = 0; AwaitTurn(*master, probed_ns); ++number) {
    probed_ns = Now();
    const auto probe =
        options_.prober(master->address, ProbeTimeoutMs(number), [this] { return stopped_.load(); });
    if (const int64_t took_ns = Now() - probed_ns; probe.ok())
      probed_ns += took_ns + std::min(kRestPerAnswerTime * took_ns, kSlowProbeNanos);
    MutexLock lock(mu_);
    master->failed_probes = probe.ok() ? 0 : std::min(master->failed_probes + 1, kFailedProbesToReport);
    TakeProbe(*master, probe);
    changed_.NotifyAll();
  }
}

bool LeaderFinder::AwaitTurn(Master& master, int64_t probed_ns) {
  MutexLock lock(mu_);
  while (!stopped_ && !master.forgotten) {
    if (std::exchange(master.probe_owed, false)) return true;
    const int64_t start_ns = SearchStart();
    if (start_ns == INT64_MAX) {
      changed_.Wait(mu_);
      continue;
    }
    const int64_t now_ns = Now();
    const bool fast = several_ && now_ns - start_ns < kFastSearchNanos;
    const int64_t search_ns = std::max(start_ns, probed_ns + (fast ? kFastProbeNanos : kSlowProbeNanos));
    const int64_t due_ns = std::min(search_ns, NextCheck(master, probed_ns));
    if (now_ns >= due_ns) return true;
    changed_.WaitFor(mu_, std::chrono::nanoseconds(due_ns - now_ns));
  }
  master.probing = false;
  return false;
}

void LeaderFinder::TakeProbe(Master& master, const Result<proto::MasterProbe>& probe) {
  if (stopped_ || master.forgotten || (attempt_.accepted && Now() < SearchStart())) return;
  master.leads.reset();
  master.refuses = probe.code() == StatusCode::kAccessDenied;
  if (!probe.ok()) {
    master.reason = probe.status().message();
    return;
  }
  if (!cluster_id_.empty() && !probe->cluster_id().empty() && probe->cluster_id() != cluster_id_) {
    master.reason = "it serves another cluster";
    return;
  }
  const proto::MasterDirectory& directory = probe->directory();
  if (directory.log_id() != 0) {
    several_ = true;
    if (cluster_id_.empty()) cluster_id_ = probe->cluster_id();
    Learn(probe->leader_address());
    for (const std::string& address : directory.addresses()) Learn(address);
    StartProbers();
  }
  if (!probe->leads()) {
    master.reason = probe->reason().empty() ? "it is a standby" : probe->reason().substr(0, kMaxReasonBytes);
  } else if (const Status current = CheckEpoch(directory_, directory); !current.ok()) {
    master.reason = current.message();
  } else if (attempt_.master == nullptr) {
    master.leads = directory;
  } else if (Supersedes(master, directory)) {
    master.leads = directory;
    if (!std::exchange(attempt_.superseded, true) && attempt_.leave) attempt_.leave();
  }
}

bool LeaderFinder::Supersedes(const Master& leader, const proto::MasterDirectory& term) const {
  if (term.log_id() == attempt_.term.log_id()) return term.epoch() > attempt_.term.epoch();
  // Epochs of different logs cannot be compared, so a master that answers is not left for one.
  return Now() >= SearchStart() && (attempt_.accepted || &leader != attempt_.master);
}

}  // namespace cairn::discovery
