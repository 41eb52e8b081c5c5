// One thing that the master has under way and that may have to wait: for recalls, for chunkservers, for
// durability.
//
// The scheduler calls Step when the operation starts and again whenever something it waits for may have changed.
// Step looks at the state from the beginning, registers what it waits for, and returns kFinished once it has
// answered. Nothing blocks.
//
// Thread-safety: none; operations live on the core thread.
#pragma once

#include <cstdint>
#include <string>

#include "common/clock.h"
#include "common/ids.h"
#include "common/status.h"
#include "master/runtime/inode_queue.h"

namespace cairn::master {

enum class Progress : uint8_t { kWaiting, kFinished };

// After which it looks again, where nothing tells that it could go on.
inline constexpr int64_t kBusyNanos = 200 * kNanosPerMilli;

class Operation {
 public:
  virtual ~Operation() = default;
  virtual Progress Step() = 0;
  // The session that asked has ended: nobody waits for the answer. An operation that only serves this session
  // finishes; one that must be brought to an end in the cluster (tombstones, configurations) goes on.
  virtual void OnSessionEnded() {}
  // What it waits for, for the messages of those who wait for it in turn. Empty: nothing to tell.
  virtual std::string WaitReason() const { return {}; }
  // It asks for a write lease, and can wait for the present writer to finish a turn.
  virtual bool TakesTurns() const { return false; }
  // Messages may be served between its waking and its step.
  virtual bool Deferrable() const { return false; }

  OperationId id = 0;
  SessionId session;  // zero: the master's own
};

}  // namespace cairn::master
