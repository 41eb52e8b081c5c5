// One client's session with the master: numbered requests and replies, recalls and renewals on one stream.
//
//   Session session(options, connector, observer, clock);
//   session.Start();                                    // first contact; kUnavailable with the reason after connect_timeout_ms
//   auto reply = session.Call(request);                 // blocks until the reply, an interruption or the time limit
//
// Exactly once. A request keeps its number until its reply has arrived. When the stream breaks the session is
// resumed, at the master that LeaderFinder picks, and every request without a reply is sent again under its
// old number; the master answers repeats from its table of results. A caller that gave up waiting leaves its
// request there: the reply still counts (it may grant a lease). What the master
// answered but has not synced yet is kept here as the commands that it sent along, and handed to its next
// incarnation: a loss of its power takes nothing away that a living client was told (master/sessions/log_tail.h).
//
// Order. Everything the master sends is handled by one thread, in order: the observer hears of a reply
// (and of the leases in it) before the caller goes on and before a recall that came after it. This is what makes
// a recall of a lease that was granted a moment ago meaningful. That thread is the session's reader.
//
// Time. All leases live lease_ms from the moment the last answered renewal was *sent*, by CLOCK_BOOTTIME;
// ValidUntilNanos is earlier by a margin of 5 %, so that the client stops using them before the master gives
// them away (lease_term.h). The session outlives such a lapse: the reply to the next Hello says which leases and locks were
// revoked meanwhile (master/sessions/courtesy.h).
//
// Thread-safety: all methods may be called from any thread, except that an observer must not call Call.
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "client/session/data_meter.h"
#include "client/session/lease_term.h"
#include "client/session/master_clock.h"
#include "client/session/recall_answers.h"
#include "client/session/session_rights.h"
#include "client/session/stream.h"
#include "common/clock.h"
#include "common/discovery/leader_finder.h"

namespace cairn::proto {
class ClientHandover;
}

namespace cairn::client {

struct SessionOptions {
  std::vector<std::string> masters;
  std::string name;
  std::string version;
  std::string host_id;
  int64_t request_timeout_ms = 30'000;
  int64_t quorum_timeout_ms = 0;  // for requests that wait for chunkservers; 0: the master's write timeout
  int64_t connect_timeout_ms = 10'000;
  bool as_administrator = false;
  std::string admin_token;
  int64_t backoff_min_ms = 50;
  int64_t backoff_max_ms = 1'000;
  int64_t standby_check_ms = 15'000;
  size_t max_outstanding = 4'096;  // requests without a reply; callers wait beyond it
  ServiceRules rules;
  bool brief_leases = false;
};

struct ResumeClaims {
  std::vector<proto::LeaseClaim> leases;
  std::vector<uint64_t> open_inodes;
};

// Called by the reader, in the order of the stream, with no lock of the session held. Must not block, nor take what a thread
// holds while it waits for an answer.
class SessionObserver {
 public:
  virtual ~SessionObserver() = default;
  // Before a session is resumed: what this client still holds.
  virtual ResumeClaims Claims(bool resuming) = 0;
  // `sent_again`: on another stream; what it says may be old (LeaseCache::ApplyReply).
  virtual void OnReply(const proto::Request& request, const proto::Reply& reply, bool sent_again) = 0;
  // After OnReply: its caller had given up, and has told his own of a failure.
  virtual void OnUnawaited(const proto::Reply& reply) {}
  virtual void OnRecall(const proto::Recall& recall) = 0;
  // The answer is queued again for a new stream. Unlike the others, this is called under the session's lock.
  virtual void OnAnswerRepeated(const proto::RecallReply&) {}
  virtual void OnReconfigured(const proto::Reconfigured& notice) = 0;
  // Each accepted greeting, before OnResumed.
  virtual void OnGreeted(const proto::HelloReply&) {}
  virtual void OnServers(const google::protobuf::RepeatedPtrField<proto::ServerAddress>& servers) = 0;
  // Before the rest of the message that brought them. `renewal`: that is the reply to one.
  virtual void OnCapabilities(const proto::Capabilities&, bool renewal) {}
  // Programs elsewhere read what is cached here.
  virtual void OnAccessed(const proto::AccessedOp&) {}
  // The session goes on. `restarted`: the master is another incarnation and knows only the leases claimed
  // (except those rejected). `lost_tail`: it also forgot mutations that it had answered (power loss): what
  // was cached may never have happened.
  virtual void OnResumed(const proto::HelloReply& reply, bool restarted, bool lost_tail) = 0;
  // The master does not know the session any more: every lease is lost, and every file lock.
  virtual void OnSessionLost() = 0;
  // The master lost changes of this client for good. Comes before any answer of the new master.
  virtual void OnCommandsLost() {}
  // Notice.stopping, which Session::SayTimesTold answers.
  virtual void OnMasterStopping() {}
  // File locks: decided, lost, or to be given back; and what to claim when the session is resumed.
  virtual void OnLockNotice(const proto::Notice&) {}
  virtual void AddLockClaims(proto::Hello*) {}
  // Called under the session's lock, repeatedly. May err towards true.
  virtual bool MayHoldLocks() { return false; }
};

struct CallOptions {
  int64_t timeout_ms = 0;  // 0: the session's request_timeout_ms
  // Run by the reader after the observer and before the caller goes on, only if the caller still
  // waits and the reply is no error. For taking what the reply grants before a recall that follows it is
  // handled. Must not block.
  std::function<void(const proto::Reply&)> on_reply;
  bool raw = false;  // give the reply to the caller also when its status is an error
};

class Session {
 public:
  Session(SessionOptions options, MasterConnector* connector, SessionObserver* observer, const Clock* clock);
  ~Session();  // Stop(false)
  Session(const Session&) = delete;
  Session& operator=(const Session&) = delete;

  Status Start();
  // Ends all waits with kCancelled; with `goodbye` tells the master that the session is over.
  void Stop(bool goodbye);

  // The reply, if its status is ok, otherwise that status. kTimeout: sent, but not answered in time.
  // kUnavailable: not even sent. kMayHaveCommitted: a mutation whose session was lost. kInterrupted: see
  // InterruptScope. A request that is refused with kNoQuorum is repeated until quorum_timeout_ms have passed.
  Result<proto::Reply> Call(proto::Request request, const CallOptions& options = {});
  // Sends a request that nobody waits for: only the observer hears of the reply. It is sent again, also in a new session, until
  // there is one. With `elsewhere` another thread writes it (for callers that must not block, as the observer).
  void Post(proto::Request request, bool elsewhere);
  // The same in two steps, for work that goes on meanwhile. Every ticket is to be waited for; Wait counts the time limit
  // from Begin. Requests leave in the order of Begin.
  class Ticket;
  Result<Ticket> Begin(proto::Request request, const CallOptions& options = {});
  Result<proto::Reply> Wait(const Ticket& ticket);
  // Sent again when the stream breaks before it has arrived for certain, as long as the session lasts. It has arrived when
  // answered_renewal() is above the result.
  uint64_t SendRecallReply(proto::RecallReply reply);
  uint64_t answered_renewal() const { return answered_renewal_.load(); }

  // Whether every mutation answered up to `log_index` is on the master's disk.
  bool Durable(uint64_t log_index) const { return log_index <= durable_index(); }
  // The newest mutation answered to this session.
  uint64_t newest_index() const { return newest_index_.load(); }

  // Until when leases may be used, on the clock given.
  int64_t ValidUntilNanos() const;
  bool LeasesValid() const { return clock_->NowNanos() < ValidUntilNanos(); }
  // The same after work that may have outlasted a brief term, which it renews. The caller then checks that it still has its lease.
  bool ConfirmLeases();
  // These take no lock. Away: disconnected, a renewal is overdue, or the leases have lapsed.
  bool Connected() const { return ready_; }
  bool Away() const { return !ready_ || renewal_overdue_ || TermIsOver(); }
  // Counts Notice.fork_advancing.
  uint64_t fork_advances() const { return fork_advances_; }
  // Waits until leases may be used again (or were lost and a new session began).
  Status WaitLeasesValid(int64_t timeout_ms);

  // While paused, Begin blocks for every request that is not needed to return a lease.
  void SetPaused(bool paused);
  bool AllAnswered() const;

  // True once after the master lost changes of this session for good: what is synced next must say so.
  bool TakeLostCommands() { return lost_commands_.exchange(0) != 0; }

  uint64_t requests() const { return requests_.load(std::memory_order_relaxed); }
  uint64_t durable_index() const { return durable_index_.load(); }
  int64_t write_timeout_ms() const { return write_timeout_ms_.load(std::memory_order_relaxed); }
  const SessionRights& rights() const { return rights_; }
  DataMeter& meter() { return meter_; }
  // For the times of files.
  const Clock* master_clock() const { return &master_clock_; }
  void SayTimesTold();
  bool bandwidth_limits() const { return bandwidth_limits_.load(std::memory_order_relaxed); }
  bool takes_modes() const { return takes_modes_.load(std::memory_order_relaxed); }
  std::string cluster_id() const;
  std::string State() const;  // "connected", or what it is waiting for
  std::string leader() const;  // its address; empty while disconnected
  proto::MasterDirectory directory() const { return finder_.directory(); }
  // "; " and why there is no connection, to be added to a timeout's message. Empty while connected.
  std::string OutageSuffix() const;
  // Breaks the present stream, as a failing network would; the session resumes by itself.
  void BreakStream();

  // For a handover. Freeze fails unless everything is answered and durable; after it nothing is sent until Thaw.
  bool Freeze(proto::ClientHandover* record);
  void Thaw();
  // Before Start, which then returns at once.
  void Inherit(const proto::ClientHandover& record);

 private:
  // A request without a delivered reply. Guarded by mu_, except that `message` never changes once it was
  // queued.
  struct Pending {
    std::shared_ptr<proto::ClientMessage> message;
    std::function<void(const proto::Reply&)> on_reply;
    std::condition_variable done_cv;
    bool raw = false;
    bool written = false;    // at least once, on some stream
    bool sent_again = false;
    bool abandoned = false;  // the caller gave up
    bool applying = false;   // the reader is at it
    bool done = false;
    Status failure;
    proto::Reply reply;
  };
  struct Outgoing {
    std::shared_ptr<const proto::ClientMessage> message;
    std::shared_ptr<Pending> call;  // null for anything but a request
  };
  using SteadyTime = std::chrono::steady_clock::time_point;

  void ReaderMain();
  void KeeperMain();
  // One life of one stream. Ok when the next attempt should follow without backoff.
  Status RunStream(const std::string& address);
  Status Handshake(const std::shared_ptr<MasterStream>& stream, const std::string& address,
                   bool* established);
  void Established(const std::shared_ptr<MasterStream>& stream, const proto::HelloReply& reply,
                   int64_t sent_ns);
  void HandleMessage(proto::MasterMessage& message);
  // Takes over the commands that are not on the master's disk yet, and forgets those that are.
  void Keep(proto::MasterMessage& message);
  void HandleReply(proto::Reply& reply);
  void HandleRenewed(const proto::RenewReply& reply, int64_t wall_ns);
  void FailForLostSession();
  // With mu_ held. The keeper cannot give up a dead stream while it is itself blocked in writing to it.
  void CancelBlockedWrite();
  void SetRenewalInterval(int64_t wanted_ms);
  void EnqueueRenew(SteadyTime now);
  bool TermIsOver() const { return clock_->NowNanos() >= term_.valid_until_ns(); }
  bool BriefTermIsDue() const;
  // A client without brief terms would not be waiting now, so this time counts against no time limit.
  bool OnlyBriefTermIsOver() const { return options_.brief_leases && !LeasesValid() && !TermIsOver(); }
  // With several masters, waits through a failover until a leader confirms that the session is over.
  void SayGoodbye(std::unique_lock<std::mutex>& lock);
  void EnqueueGoodbye();
  bool RepeatsGoodbye() const;
  // For the reader, without mu_, when another stream could do nothing for a goodbye.
  bool StopIfLeaving();
  std::string OutageSuffixLocked() const;
  // A change that took effect after its caller's locks had gone could undo the work of their next holder.
  bool OutlastsInterruption(const Pending& call) const;
  Result<proto::Reply> Await(std::unique_lock<std::mutex>& lock, const std::shared_ptr<Pending>& call,
                             SteadyTime deadline);
  // Writes what is queued, unless another thread is doing so. Called with the lock held; releases it while
  // writing.
  void Drain(std::unique_lock<std::mutex>& lock);

  // Constant after construction.
  const SessionOptions options_;
  MasterConnector* const connector_;
  SessionObserver* const observer_;
  const Clock* const clock_;

  discovery::LeaderFinder finder_;
  LeaseTerm term_;  // guarded by mu_, but for valid_until_ns()
  std::atomic<uint64_t> fork_advances_{0};
  std::atomic<uint64_t> requests_{0};
  std::atomic<uint64_t> durable_index_{0};
  std::atomic<int64_t> write_timeout_ms_{10'000};
  SessionRights rights_;
  DataMeter meter_;
  MasterClock master_clock_{clock_, options_.rules};
  std::atomic<bool> bandwidth_limits_{false};
  std::atomic<bool> takes_modes_{false};
  std::atomic<uint64_t> newest_index_{0};  // of the mutations answered

  std::atomic<uint32_t> lost_commands_{0};
  std::atomic<uint64_t> answered_renewal_{0};
  std::atomic<bool> renewal_overdue_{false};
  mutable std::atomic<bool> leases_used_{false};  // since the last renewal

  // Owned by the reader:
  proto::MasterMessage incoming_;
  std::deque<proto::KeptCommand> kept_;  // in order of the master's log, oldest first
  size_t kept_bytes_ = 0;
  uint64_t lapse_ = 0;      // HelloReply.lapse
  bool may_lapse_ = false;  // the last master had courtesy sessions

  mutable std::mutex mu_;
  std::condition_variable changed_;  // stream state, validity, stopping
  std::condition_variable keeper_wake_;
  // Guarded by mu_:
  std::shared_ptr<MasterStream> stream_;  // being set up or in use
  std::atomic<bool> ready_{false};        // hello was answered: requests may be written. May be read without mu_
  SteadyTime stream_since_{};             // when it was opened
  bool writing_ = false;
  SteadyTime write_began_{};
  SteadyTime recall_advanced_{};  // Notice.recall_advancing came last
  std::deque<Outgoing> queue_;  // bounded by max_outstanding plus recalls under way
  std::map<uint64_t, std::shared_ptr<Pending>> pending_;
  RecallAnswers<std::shared_ptr<const proto::ClientMessage>> answers_;
  int refusals_ = 0;  // of this identity, since the last stream that worked
  Status refused_;    // not ok: calls fail with it instead of waiting
  uint64_t next_number_ = 1;
  SteadyTime oldest_renewal_{};           // of those not answered
  SteadyTime next_renewal_{};
  bool renew_now_ = false;
  bool times_told_ = false;    // for the next renewal
  int64_t clock_skew_ms_ = 0;  // at the last renewal's answer
  bool paused_ = false;
  bool several_masters_ = false;
  uint64_t session_ = 0;
  uint64_t incarnation_ = 0;
  int64_t lease_ms_ = 10'000;
  int64_t renewal_ms_ = 2'000;  // between renewals
  std::string address_;         // of stream_
  std::string cluster_id_;
  Status last_error_;
  bool final_error_ = false;  // trying again cannot help (first contact only)
  bool leaving_ = false;      // every stream ends with a goodbye
  bool stopping_ = false;

  std::thread reader_;
  std::thread keeper_;
};

class Session::Ticket {
 public:
  uint64_t number() const { return call_->message->request().number(); }

 private:
  friend class Session;
  std::shared_ptr<Pending> call_;
  SteadyTime deadline_;
  int64_t timeout_ms_ = 0;
};

}  // namespace cairn::client
