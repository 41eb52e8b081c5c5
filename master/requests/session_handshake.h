// Opens and resumes sessions. After a loss of power a Hello is answered only when the log's tail has been
// replayed (sessions/log_tail.h).
//
// Thread-safety: core thread only.
#pragma once

#include <memory>

#include "master/requests/claim_screen.h"
#include "master/runtime/channels.h"

namespace cairn::master {

class CommitPipeline;
class Courtesy;
class FileLocks;
class IdAllocator;
class LeaseBroker;
class LeaseClaims;
class LeaseTable;
class LogTail;
class MetaReader;
class Outbox;
class RoundClock;
class Scheduler;
class ServerRegistry;
class SessionAccess;
class SessionLifecycle;
class SessionRegistry;
class SessionSender;
class SessionVolumes;
class VolumeLimits;
struct CoreOptions;
struct TermIdentity;

class SessionHandshake {
 public:
  struct Deps {
    const CoreOptions& options;
    const TermIdentity& identity;
    const RoundClock& time;
    Scheduler& scheduler;
    Outbox& outbox;
    CommitPipeline& pipeline;
    const MetaReader& meta;
    IdAllocator& ids;
    const ServerRegistry& servers;
    SessionRegistry& sessions;
    const LeaseTable& leases;
    SessionSender& to_sessions;
    LeaseBroker& broker;
    FileLocks& file_locks;
    LogTail& tail;
    SessionLifecycle& lifecycle;
    SessionAccess& session_access;
    LeaseClaims& claims;
    Courtesy& courtesy;
    VolumeLimits& limits;
    SessionVolumes& volumes;
    Timers& timers;
  };

  explicit SessionHandshake(const Deps& deps);

  void OnHello(const std::shared_ptr<SessionChannel>& channel, const proto::Hello& hello);
  // The stream has ended; its session lives on until it expires.
  void OnClosed(const SessionChannel* channel);
  // Once no session is missing, replays the clients' unsynced commands and then answers their Hellos.
  void RunTail();

 private:
  void Answer(const std::shared_ptr<SessionChannel>& channel, const proto::Hello& hello,
              uint32_t lost_commands, const ClaimScreen::Job* screened = nullptr);

  const Deps deps_;
  ClaimScreen screen_;
};

}  // namespace cairn::master
