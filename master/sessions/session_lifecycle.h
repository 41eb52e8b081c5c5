// Ends sessions that leave, expire or ignore a recall, or lets them lapse (courtesy.h). Frees what they held,
// and tracks the grace period in which the sessions of an earlier term may come back.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "master/sessions/session_registry.h"

namespace cairn::master {

class CommitPipeline;
class Courtesy;
class EventLog;
class FileLocks;
class LeaseTable;
class LogTail;
class MetaReader;
class Outbox;
class RoundClock;
class Scheduler;
class Timers;
struct CoreOptions;

enum class SessionEnd : uint8_t {
  kGoodbye,  // by its client
  kLost,     // not renewed, or a recall was not answered
};

class SessionLifecycle {
 public:
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    Scheduler& scheduler;
    Outbox& outbox;
    CommitPipeline& pipeline;
    const MetaReader& meta;
    EventLog& events;
    SessionRegistry& sessions;
    LeaseTable& leases;
    FileLocks& file_locks;
    const LogTail& tail;
    Courtesy& courtesy;
    Timers& timers;
  };

  explicit SessionLifecycle(const Deps& deps) : deps_(deps) {}

  // Loads the sessions on record and starts the grace period for them.
  void Start();
  // The grace period has run out, and LookAtGrace has not noticed yet.
  bool GraceJustEnded() const;
  // After the grace period: completes the log's tail and wakes the operations that waited.
  void LookAtGrace();

  void EndSession(Session& session, SessionEnd end, const std::string& reason);
  void EndExpiredSessions();
  // A session with a brief term lapses soon, unless its client comes back.
  void OnStreamClosed(Session& session);
  // Closes its stream and abandons its requests.
  void Disconnect(Session& session, const Status& why);
  // Ends the session, without a lapse, as soon as its client has stopped using its leases.
  void Evict(Session& session, const std::string& reason);
  // Ends the oldest courtesy session of `host`, or of any host if that is empty.
  void EndOldestCourtesy(const std::string& host);
  // For a session that broke a rule. It keeps its leases until its last renewal expires.
  void StopRenewing(Session& session, const std::string& reason);
  // Stop renewing the sessions that have not answered a recall of a lease, or of delegated locks, in time.
  void ExpireLeaseRecalls(int64_t heard_ns);
  void ExpireLockRecalls();

 private:
  // The log holds the longest lease term that a client may be using, since the next master may be configured
  // with a shorter one.
  void InheritTerm();
  void RecordOwnTerm();
  // Takes the session off the record. Returns the call that acts on the effects.
  std::function<void()> Close(SessionId id, bool evicted);
  bool MayLapse(const Session& session) const;
  void Lapse(Session& session, const std::string& reason);

  const Deps deps_;
  bool in_grace_ = false;
  bool longer_term_recorded_ = false;
};

}  // namespace cairn::master
