// Client::Suspend and Resume. A stopped process cannot answer recalls, so each lease that it kept would hold
// up other clients for a lease term, and buffered writes would be lost with it.
//
// The session is paused, so that no lease is granted any more, and a worker returns those that are held. The
// worker is never interrupted: an abandoned flush would lose data.
//
// Thread-safety: one thread calls Suspend and Resume in turn.
#pragma once

#include <atomic>

#include "client/cache/lease_cache.h"
#include "client/files/lease_evictor.h"
#include "client/files/lease_lowering.h"
#include "client/files/open_file_table.h"
#include "client/io/scheduler.h"
#include "client/session/session.h"

namespace cairn::client {

class Suspender {
 public:
  Suspender(Session* session, LeaseCache* cache, ShutdownState* shutdown, OpenFileTable* files,
            LeaseLowering* lowering, LeaseEvictor* evictor, Scheduler* workers)
      : session_(session),
        cache_(cache),
        shutdown_(shutdown),
        files_(files),
        lowering_(lowering),
        evictor_(evictor),
        workers_(workers) {}

  void Suspend();
  void Resume();

 private:
  void ReturnLeases();
  bool HoldsNothing() const;

  Session* const session_;
  LeaseCache* const cache_;
  ShutdownState* const shutdown_;
  OpenFileTable* const files_;
  LeaseLowering* const lowering_;
  LeaseEvictor* const evictor_;
  Scheduler* const workers_;
  std::atomic<bool> returning_{false};  // a worker is at it
};

}  // namespace cairn::client
