// One term of the master: owns all volatile state (components.h) and runs it in rounds.
//
//   round:  drain the inbox -> handle each message, step operations -> run timers
//           -> commit everything that was applied as one batch -> send everything that was said
//
// What exceeds the round's budget (round_budget.h) is left to the next one.
//
// Destroying a leader drops its uncommitted changes together with their output. A new one over the same log
// then starts as after a crash of the process; the owner closes the old one's streams.
//
// Thread-safety: core thread only, except inbox().
#pragma once

#include <cstdint>
#include <deque>
#include <memory>

#include "common/clock.h"
#include "master/log/metadata_log.h"
#include "master/runtime/channels.h"
#include "master/runtime/event_queue.h"
#include "master/runtime/options.h"

namespace cairn::master {

struct Components;

class Leader {
 public:
  // `log` and `clock` must outlive the leader. A log has one leader at a time.
  Leader(const CoreOptions& options, MetadataLog* log, const Clock* clock);
  ~Leader();
  Leader(const Leader&) = delete;
  Leader& operator=(const Leader&) = delete;

  // Loads what was recorded, reserves ids, starts the grace period. Call once, before anything else.
  Status Start();
  // One round; waits up to `max_wait_ns` for something to do. An error ends the term.
  Status RunOnce(int64_t max_wait_ns);
  // In place of another round, before a handover or a stop: commits what was served, and sends its answers.
  Status Finish();
  // When the next round is due although nothing comes in, on the clock given.
  int64_t NextWakeup() const;

  // With several masters: call before Start, and whenever the members may have changed.
  void SetDirectory(const proto::MasterDirectory& directory);

  EventQueue& inbox();
  // For the owner, which connects the network services to them. Components never see this.
  Components& parts() { return *parts_; }

 private:
  void BeginRound();
  void RunRound();
  void ServeEvents();
  // `step_ns`: how much further the wall clock moved than the monotonic one since the last round.
  void NoteClockStep(int64_t step_ns);
  void Handle(Event& event);
  void RunOperations();
  void RunDeferred();
  void RunGate();
  void Halt();
  void RunPeriodic();
  void RunTicks();

  const std::unique_ptr<Components> parts_;
  std::deque<Event> events_;  // taken from the inbox, and not served yet
  int64_t next_periodic_ns_ = 0;
  size_t next_tick_ = 0;       // not 0: the budget interrupted the ticks
  int64_t commit_ns_ = 0;      // of the latest round that left messages in the fair queue
  int64_t background_ns_ = 0;  // what the last round took after it had served its messages
  int64_t quiet_from_ns_ = 0;  // unless another request of a client comes
  bool halted_ = false;
};

}  // namespace cairn::master
