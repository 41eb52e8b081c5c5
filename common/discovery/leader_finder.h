// Chooses the master that a mount or chunkserver connects to, and breaks that connection once another leads.
//
//   Next -> connect -> Connected -> greeting -> Accept -> Heard, Heard, ... -> Ended -> Next -> ...
//
// With a single master, the addresses are tried in turn. Once a greeting or a probe shows that there are
// several, all known addresses are probed while there is no connection or it is silent, and Next returns only
// a master that says it leads. Each address has its own thread, so a frozen master or a slow name lookup
// delays no other probe, and an owner that is blocked in a send is still freed.
//
// Probing starts after 1 s of silence (1.5 s for a chunkserver), every 50 ms, and slows to 0.5 s after 10 s.
// A probe also waits ten times as long as the last one took, up to 0.5 s, so that TLS handshakes do not swamp
// a busy master. A single master with one address is probed only after a greeting has failed. A lower epoch
// is refused before the greeting's status is read, so a replaced leader cannot end a session.
//
// Thread-safety: one thread makes the calls shown above; the other methods may be called from any thread.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <list>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "common/discovery/master_probe.h"
#include "common/mutex.h"

namespace cairn::discovery {

using AddressSource = std::function<std::vector<std::string>()>;

struct FinderOptions {
  std::vector<std::string> addresses;  // as configured; never forgotten
  std::string cluster_id;              // empty: not known yet
  proto::MasterDirectory remembered;   // directory() of an earlier run
  int64_t backoff_min_ms = 50;         // between failed attempts at one address
  int64_t backoff_max_ms = 1'000;
  int64_t pause_after_loss_ms = 0;  // before an address that served is tried again
  int64_t silence_ms = 1'000;       // the owner must hear from a healthy leader more often than this
  Prober prober = ProbeMaster;      // null: never probe
  int64_t check_ms = 0;             // how often standbys are probed while the leader serves; 0: never
  // Addresses that became known in another way. Asked every second while no master serves, without a lock.
  AddressSource further_addresses;
};

class LeaderFinder {
 public:
  enum class Outcome : uint8_t { kServed, kFailed };

  explicit LeaderFinder(FinderOptions options);
  ~LeaderFinder();

  // In place of the options' `cluster_id` and `remembered`, before the first attempt.
  void Remember(const std::string& cluster_id, const proto::MasterDirectory& directory);
  LeaderFinder(const LeaderFinder&) = delete;
  LeaderFinder& operator=(const LeaderFinder&) = delete;

  // Waits for an address to try. While no master leads, it returns kUnavailable with each master's reason a
  // few times a second, or kAccessDenied if one refuses this identity. kCancelled after Stop.
  Result<std::string> Next();
  // `leave` breaks the connection. It may be called from any thread until Ended, and must not block or call
  // the finder.
  void Connected(std::function<void()> leave);
  // kUnavailable if `directory` comes from a leader that has been replaced.
  Status Check(const proto::MasterDirectory& directory) const;
  // Checks and adopts the directory of a successful greeting, or one that was sent later.
  Status Accept(const std::string& cluster_id, const proto::MasterDirectory& directory);
  // A message has arrived. Takes no lock.
  void Heard();
  // Adds to silence_ms from now on. Takes no lock.
  void AllowLongerSilence(int64_t extra_ms) { extra_silence_ms_ = extra_ms; }
  void Ended(Outcome outcome);

  // True if the present attempt is pointless: another master leads, or Stop was called.
  bool ShouldLeave() const;
  void Stop();
  // The directory last accepted. For a single master at an address that was learned, it holds that address.
  proto::MasterDirectory directory() const;
  // The standbys that this machine could not follow after a failover. Needs check_ms.
  std::vector<std::string> Unreached() const;

 private:
  struct Master {
    std::string address;
    bool forgotten = false;
    std::optional<proto::MasterDirectory> leads;  // as it said in the present search
    std::string reason = "no answer yet";         // why it does not
    bool refuses = false;                         // its last probe was denied to this identity
    int64_t retry_ns = 0;
    int64_t backoff_ms = 0;
    int failed_probes = 0;    // in a row
    bool probe_owed = false;  // it refused a connection, so it may be a standby
    bool probing = false;     // its thread is running
    std::thread thread;
  };
  struct Attempt {
    Master* master = nullptr;  // null between attempts
    int64_t began_ns = 0;
    proto::MasterDirectory term;  // of that master, as far as it is known
    std::function<void()> leave;
    bool accepted = false;
    bool superseded = false;
  };

  void LearnFurtherAddresses() CAIRN_EXCLUDES(mu_);
  void Learn(const std::string& address) CAIRN_REQUIRES(mu_);
  void StartProbers() CAIRN_REQUIRES(mu_);
  Master* Candidate() CAIRN_REQUIRES(mu_);
  Status NoLeader() const CAIRN_REQUIRES(mu_);
  // From when on the masters are to be probed; INT64_MAX: never.
  int64_t SearchStart() const CAIRN_REQUIRES(mu_);
  int64_t NextCheck(const Master& master, int64_t probed_ns) const CAIRN_REQUIRES(mu_);
  void RunProber(Master* master);
  // Waits until `master` is to be probed again. False: its thread is to end.
  bool AwaitTurn(Master& master, int64_t probed_ns);
  void TakeProbe(Master& master, const Result<proto::MasterProbe>& probe) CAIRN_REQUIRES(mu_);
  bool Supersedes(const Master& leader, const proto::MasterDirectory& term) const CAIRN_REQUIRES(mu_);

  const FinderOptions options_;
  std::atomic<int64_t> heard_ns_{0};
  std::atomic<int64_t> extra_silence_ms_{0};
  std::atomic<bool> stopped_{false};  // changes under mu_
  int64_t further_due_ns_ = 0;        // of the thread that calls Next; 0: the search has just begun

  mutable Mutex mu_;
  CondVar changed_;
  std::list<Master> masters_ CAIRN_GUARDED_BY(mu_);
  std::string cluster_id_ CAIRN_GUARDED_BY(mu_);
  proto::MasterDirectory directory_ CAIRN_GUARDED_BY(mu_);
  bool several_ CAIRN_GUARDED_BY(mu_) = false;
  Attempt attempt_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::discovery
