// The sessions of clients: which are alive, on which stream, and the grace period after a start of the
// master.
//
// A session lives `lease_ns` after the last renewal that arrived here, plus a margin for clocks that run at
// different speed: the client counts from *sending* the renewal, so it stops first. Sessions that were
// recorded before a restart are "missing" until they say Hello again; while one is missing, and at most for
// the grace period, nothing may be given away that a missing session could still hold.
//
// Thread-safety: none; owned by the master's core thread.
#pragma once

#include <cstdint>
#include <limits>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "common/ids.h"
#include "common/service_rules.h"
#include "common/status.h"
#include "master/access/rights.h"
#include "master/runtime/inode_queue.h"
#include "proto/cairn/session.pb.h"

namespace cairn::master {

class SessionChannel;

struct Session {
  SessionId id;
  std::string client_name;
  std::string client_version;
  std::string host_id;
  std::string host;        // address of its machine, as its stream says; empty: not connected yet
  int64_t renewed_ns = 0;  // when the last sign of life that counts arrived
  int64_t expires_ns = 0;
  bool missing = false;                     // recorded before this start, not heard of yet
  bool returned = false;                    // said Hello after it was missing, which is not answered yet
  bool held = false;                        // its Hello waits for those still missing: it does not expire
  bool ended = false;                       // expired or closed; its write leases are being recovered
  std::string doomed;                       // why it is not renewed any more; empty: it is
  std::shared_ptr<SessionChannel> channel;  // null while disconnected
  // The opening is not on disk yet, and the answer to Hello waits for that: nothing may overtake it.
  bool greeted = true;
  std::vector<proto::MasterMessage> after_greeting;
  std::unordered_map<uint64_t, OperationId> in_flight;  // request number -> operation
  std::map<uint64_t, OperationId> queue_successors;  // by the number of the request that each waits for
  uint64_t queue_applied = 0;                        // the queued request that succeeded last
  uint64_t servers_version = 0;                         // of the server list sent last
  uint64_t requests = 0;                                // since it connected, for people
  uint64_t kept_index = 0;                              // of the newest command that it was given to keep (sessions/log_tail.h)
  uint64_t newest_request = 0;                          // no mutation with a greater number was ever carried out
  // By number: what was refused without an entry in the log, until the client has the answer. Its repeat may still be on its way.
  std::map<uint64_t, Status> refused;
  bool unclaimed = false;  // recorded before this start: its read leases and locks are not known yet
  bool learns_masters = false;  // its client has Feature::kMasterDirectory
  std::vector<std::string> unreached_masters;  // as in its last renewal
  int64_t clock_skew_ms = 0;                   // likewise
  bool owes_times = false;                     // it has not answered Notice.stopping
  bool asks_for_credit = false;  // its client has Feature::kQuotaCredit
  bool overdrawn = false;        // it wrote more than its credit
  // See courtesy.h.
  bool may_lapse = false;
  bool takes_snapshot_leases = false;
  std::optional<int64_t> brief_until_ns;  // see Renew.brief_term_ms
  bool courtesy = false;           // it has lapsed, and ends at expires_ns
  uint64_t lapse = 0;              // as in SessionRecord
  uint64_t unconfirmed_since = 0;  // as in SessionRecord
  std::optional<int64_t> resumed_ns;
  std::optional<std::set<uint64_t>> volumes;  // see session_volumes.h; none: any
  std::optional<uint64_t> last_volume;  // see requests/volume_limits.h
  // See requests/session_access.h.
  security::Principal principal;
  Rights rights;
  bool has_admin_token = false;
  bool administrator = false;  // it asked to act as one, and may
};

class SessionRegistry {
 public:
  struct Options {
    int64_t lease_ns = 10'000'000'000;
    ServiceRules rules;
    int64_t drift_ns = 300'000'000;  // clocks: 1 % of the lease and the delay of one wake-up
  };

  explicit SessionRegistry(const Options& options) : options_(options) {}

  // A session found in the recorded state at start.
  void AddMissing(SessionId id, std::string client_name, std::string host_id);
  // An earlier master granted terms of `lease_ns`, longer than this one's. Until they have run out, the grace period
  // may last and no session expires. Call before StartGrace.
  void InheritTerm(int64_t lease_ns, int64_t now_ns);
  int64_t inherited_until_ns() const { return inherited_until_ns_; }
  // Starts the grace period (call after all AddMissing). Without missing sessions there is none.
  void StartGrace(int64_t now_ns);
  // It lasts while sessions keep arriving, up to twelve terms. True once after it was extended.
  bool TakeGraceExtended() { return std::exchange(grace_extended_, false); }
  // Nanoseconds of grace left; 0 when new leases may be granted. Ends at once when the last missing session
  // is back or gone.
  int64_t GraceLeft(int64_t now_ns) const;
  bool InGrace(int64_t now_ns) const { return GraceLeft(now_ns) > 0; }
  // It goes on while the ends of those who did not come back are not on disk: after a loss of power they would be waited for again.
  void HoldGrace() { ++grace_holds_; }
  void ReleaseGrace() { --grace_holds_; }

  Session& Add(SessionId id, std::string client_name, std::string host_id, int64_t now_ns);
  Session* Find(SessionId id);
  Session* FindByChannel(const SessionChannel* channel);
  // Binds the session to a stream; a missing one is back, and it is renewed.
  void Attach(Session& session, std::shared_ptr<SessionChannel> channel, int64_t now_ns);
  // A missing session is back, but not bound to a stream yet.
  void MarkPresent(Session& session, int64_t now_ns);
  // Its stream broke before it was answered: what it still uses is not on record, so it is waited for like before.
  void MarkMissing(Session& session);
  void Detach(Session& session);
  void Renew(Session& session, int64_t now_ns);
  // Whatever arrived before then was looked at: nobody counts as silent for longer. Never goes back.
  void HeardUntil(int64_t ns) { heard_ns_ = ns; }
  // Sessions past their time, and at the end of the grace period those still missing. Ended ones are not
  // repeated.
  std::vector<SessionId> Expired(int64_t now_ns) const;
  // Marks as ended: not alive any more, kept until Remove.
  void End(Session& session);
  void Remove(SessionId id);

  void BeginCourtesy(Session& session, int64_t until_ns);
  void EndCourtesy(Session& session, int64_t now_ns);
  bool IsCourtesy(SessionId id) const { return courtesy_.contains(id); }
  size_t courtesy_count() const { return courtesy_.size(); }
  // Whether its requests may cost a courtesy session writes or locks. Not if it is falling silent itself or has only just returned:
  // clients that share an outage must not take from each other because one was a moment later to go or earlier to come back.
  bool MayContest(SessionId id, int64_t now_ns) const;
  // How far apart peers may reconnect after an outage.
  int64_t reconnect_ns() const { return options_.lease_ns / 2; }

  // Earliest moment at which Expired may answer something new.
  int64_t NextDeadline() const;
  size_t alive() const;
  void SetHost(Session& session, std::string host);
  size_t OfHost(const std::string& host) const;
  const std::map<SessionId, Session>& all() const { return sessions_; }
  const Options& options() const { return options_; }

 private:
  void OnArrival(int64_t now_ns);
  void EndGraceAt(int64_t end_ns);
  void SetExpiry(Session& session, int64_t when_ns);

  const Options options_;
  int64_t heard_ns_ = std::numeric_limits<int64_t>::max();
  bool grace_extended_ = false;
  int64_t grace_limit_ns_ = 0;
  int64_t grace_end_ns_ = 0;
  int64_t inherited_until_ns_ = 0;
  size_t missing_ = 0;
  size_t grace_holds_ = 0;
  std::map<SessionId, Session> sessions_;
  std::set<SessionId> courtesy_;
  std::unordered_map<std::string, size_t> of_host_;
  mutable int64_t first_expiry_ns_ = 0;  // a lower bound, which spares each Hello a look at all sessions
  std::unordered_map<const SessionChannel*, SessionId> by_channel_;
};

}  // namespace cairn::master
