// How client and master treat each request of a session. The table is in request_traits.cc, which does not
// compile unless every member of Request.op has a row.
//
// Thread-safety: pure functions and values.
#pragma once

#include <cstdint>
#include <string>

namespace cairn::proto {
class Request;
}

namespace cairn {

// An inode that a request names, or a name in that directory which it changes.
struct RequestTarget {
  uint64_t inode = 0;
  const std::string* name = nullptr;  // points into the request
  bool new_name = false;              // the name is created, not removed or replaced
};

// None, one or two, in the order in which they are checked.
class RequestTargets {
 public:
  RequestTargets() = default;
  RequestTargets(RequestTarget first) : targets_{first, {}}, size_(1) {}
  RequestTargets(RequestTarget first, RequestTarget second) : targets_{first, second}, size_(2) {}

  const RequestTarget* begin() const { return targets_; }
  const RequestTarget* end() const { return targets_ + size_; }
  bool empty() const { return size_ == 0; }
  // The inode that tells the request's volume; 0 without targets.
  uint64_t subject() const { return targets_[0].inode; }

 private:
  RequestTarget targets_[2];
  uint8_t size_ = 0;
};

// The defaults describe a request of a later version, which is refused.
struct RequestTraits {
  // The master's operation for it (master/requests/request_factory.cc).
  enum class Handler : uint8_t {
    kUnknown,
    kInline,  // answered on arrival, without an operation
    kReadOp,
    kMutationOp,
    kLeaseOp,
    kWriterOp,
    kLockOp,
    kCreditOp,
    kUsageOp,
    kTransactionOp,
    kSnapshotOp,
    kFeedOp,
    kCompareOp,
    kObjectOp,
    kTroubleOp,
    kRollbacksOp,
  };
  // What the client does with an unanswered request when its session is lost.
  enum class SessionLoss : uint8_t {
    kInDoubt,    // fails with kMayHaveCommitted if it was sent
    kResend,     // it changes nothing that outlives a session
    kLeaseLost,  // fails: it relies on a lease of that session
  };
  // What a restricted session needs on every target (Need in master/sessions/inode_access.h).
  enum class Right : uint8_t {
    kOwnRule,  // in master/requests/request_needs.cc; refused if there is none
    kSee,
    kRead,
    kChange,
    kOpen,
    kWriteData,
    kNoRight,  // the row says why that is safe
  };
  // What happens in snapshots and read-only volumes.
  enum class ReadOnly : uint8_t {
    kRefused,  // if any target is in one
    kRefusedInSnapshots,
    kHandlerDecides,  // only the handler knows what it changes
    kAllowed,
  };
  enum Flag : uint16_t {
    kStored = 1 << 0,  // its result is stored, so that a repeat is not applied again
    kGated = 1 << 1,   // waits while the subject's volume is closed
    // Also waits for the volume's rate limit. Not for locks, whose order matters, or for what a client needs
    // in order to write back.
    kMetered = kGated | 1 << 2,
    kCreatesInode = 1 << 3,
    kFreesSpace = 1 << 4,      // allowed although the master's disk is nearly full
    kDirtiesSubject = 1 << 5,  // a later fsync of the subject must cover it
    // Sent from inside a file's gate, or to end a lease. Never answered with a lease.
    kReturnsLease = 1 << 6,
    // Also, the session never repeats it: the write pipeline does, with the state that it has by then.
    kPipelined = kReturnsLease | 1 << 7,
    kSparedByLease = 1 << 8,  // a client with a valid lease may not need to send it
  };

  bool Has(Flag flag) const { return (flags & flag) == flag; }

  Handler handler = Handler::kUnknown;
  SessionLoss session_loss = SessionLoss::kInDoubt;
  Right right = Right::kOwnRule;
  ReadOnly read_only = ReadOnly::kRefused;
  RequestTargets targets;
  int flags = 0;
};

// The names in the result are valid until `request` changes.
RequestTraits TraitsOf(const proto::Request& request);

}  // namespace cairn
