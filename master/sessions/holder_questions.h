// Asks the holder of a lock for a word before another session is refused. The kernel tells a mount of a
// file's last close only after that call has returned, so the holder may be about to give the lock back. It
// then does that before it answers.
//
// The question is Notice.return_locks, which clients of every release answer with a ReturnLocksOp.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <vector>

#include "common/ids.h"
#include "master/runtime/inode_queue.h"

namespace cairn::master {

class RoundClock;
class Scheduler;

class HolderQuestions {
 public:
  // What one request has asked so far.
  struct Inquiry {
    std::vector<SessionId> asked;
    int64_t deadline_ns = 0;
  };
  enum class Next : uint8_t { kAsk, kWait, kRefuse };

  HolderQuestions(const RoundClock& time, Scheduler& scheduler) : time_(time), scheduler_(scheduler) {}

  // After kAsk the caller sends the question. Except after kRefuse, `operation` is woken to try again.
  Next Consider(InodeId inode, SessionId holder, OperationId operation, Inquiry* inquiry);
  void OnAnswer(InodeId inode, SessionId holder);
  // Its stream broke, with questions or answers in it.
  void Forget(SessionId holder) { unanswered_.erase(holder); }

 private:
  struct Question {
    InodeId inode;
    OperationId operation;
    int64_t deadline_ns = 0;
  };

  const RoundClock& time_;
  Scheduler& scheduler_;
  // The oldest first. A holder that is late is asked nothing more, which bounds them.
  std::map<SessionId, std::deque<Question>> unanswered_;
};

}  // namespace cairn::master
