// The base of the operations that answer one request of a session.
//
// Thread-safety: core thread only.
#pragma once

#include <optional>
#include <utility>

#include "common/service_rules.h"
#include "master/requests/queue_rules.h"
#include "master/requests/wait_limit.h"
#include "master/runtime/operation.h"
#include "master/sessions/inode_access.h"
#include "proto/cairn/log.pb.h"
#include "proto/cairn/session.pb.h"

namespace cairn::master {

class MetadataLog;
class RequestMetrics;
class RoundClock;
class Scheduler;
class SessionAccess;
class SessionRegistry;
class SessionSender;
class SessionVolumes;
class VolumeGate;
struct CoreOptions;

class RequestOp : public Operation {
 public:
  struct Deps {
    const CoreOptions& options;
    const MetadataLog& log;
    const RoundClock& time;
    RequestMetrics& metrics;
    Scheduler& scheduler;
    SessionRegistry& sessions;
    const SessionAccess& access;
    SessionSender& to_sessions;
    VolumeGate& gate;
    SessionVolumes& volumes;
    QueueRules& queues;
  };

  RequestOp(const Deps& deps, SessionId asking, proto::Request request);
  Progress Step() override;
  void OnSessionEnded() override { ended_ = true; }

 protected:
  // One evaluation from the start. The session is alive.
  virtual Progress Try() = 0;
  // The session is gone: give up what was begun.
  virtual void Abandon() {}
  // False: carrying it out after it was refused would do no harm.
  virtual bool Changes() const { return true; }

  // Only within Try.
  InodeAccess Access() const;
  // True if a missing session may hold something on the inode; the operation is woken when that may have changed.
  bool WaitsForGrace(InodeId inode);
  Progress Reply(proto::Reply reply);
  Progress Fail(const Status& status);
  proto::LogCommand NewCommand() const;
  void WakeAfter(int64_t nanos);
  ServiceRules rules() const;
  const QueueRules& queues() const { return deps_.queues; }

  const proto::Request request_;
  WaitLimit wait_limit_;

 private:
  const Deps& deps_;
  bool ended_ = false;
  QueueRules::Wait queue_wait_;
  bool stepped_ = false;
  std::optional<uint64_t> read_mark_;  // see SessionSender
  int64_t taken_up_ns_ = 0;  // 0: not yet
};

}  // namespace cairn::master
