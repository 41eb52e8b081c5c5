// Hands out inode, chunk, epoch and session ids from ranges that were reserved durably before the first use,
// so that a master that loses the tail of its log never gives an id out twice. Pure; IdReserver makes
// reservations durable.
//
// Thread-safety: none; owned by the core thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <utility>

#include "common/check.h"
#include "common/ids.h"
#include "proto/cairn/log.pb.h"
#include "proto/cairn/state.pb.h"

namespace cairn::master {

// Ids by the clock are wall nanoseconds shifted right by this.
// Files and chunks, 2 million a second: until 2116 that stays below 2^53, above which programs that hold numbers as doubles cannot tell neighbouring
// inodes apart.
inline constexpr int kObjectShift = 9;

class IdAllocator {
 public:
  struct Blocks {
    uint64_t inodes = 1 << 20;
    uint64_t chunks = 1 << 20;
    uint64_t epochs = 1 << 24;
    uint64_t sessions = 1 << 12;
  };

  IdAllocator(const proto::IdLimits& durable, const Blocks& blocks)
      : blocks_(blocks),
        inodes_{std::max<uint64_t>(durable.inodes_below(), kRootInode.value() + 1)},
        chunks_{std::max<uint64_t>(durable.chunks_below(), 1)},
        epochs_{std::max<uint64_t>(durable.epochs_below(), 1)},
        sessions_{std::max<uint64_t>(durable.sessions_below(), 1)} {}

  // Preconditions: !Exhausted().
  InodeId NextInode() { return InodeId(inodes_.Take()); }
  // Up to `most` consecutive inode numbers, as first and end. It leaves enough for the rest of the round.
  std::pair<uint64_t, uint64_t> NextInodes(uint64_t most) {
    const uint64_t first = inodes_.next;
    inodes_.next += std::min(most, (inodes_.left() - std::min(inodes_.left(), kSlack)) / 2);
    return {first, inodes_.next};
  }
  ChunkId NextChunk() { return ChunkId(chunks_.Take()); }
  Epoch NextEpoch() { return Epoch(epochs_.Take()); }
  SessionId NextSession() { return SessionId(sessions_.Take()); }
  // Below this every epoch may have been handed out.
  Epoch epochs_below() const { return Epoch(epochs_.next); }
  // Below this every chunk id may have been handed out.
  ChunkId chunks_next() const { return ChunkId(chunks_.next); }
  uint64_t chunks_reserved_below() const { return std::max(chunks_.limit, chunks_.asked); }
  // A replica has promised this epoch. One that was never given out here (what gave it out is forgotten) would fence everybody until the
  // counter gets there: after the next reservation it goes on above it. What only a broken server says does not use the numbers up.
  void Pass(Epoch promised) {
    if (promised.value() < kHighestPromise) pass_ = std::max(pass_, promised.value() + 1);
  }

  // True when a range is half used and no reservation is under way.
  bool WantsReservation() const {
    return !pending_ && (pass_ > epochs_.next || Low(inodes_, blocks_.inodes) || Low(chunks_, blocks_.chunks) ||
                         Low(epochs_, blocks_.epochs) || Low(sessions_, blocks_.sessions));
  }
  // True when so little is left that the next round of work might not be served.
  bool Exhausted() const {
    return inodes_.left() < kSlack || chunks_.left() < kSlack || epochs_.left() < kSlack ||
           sessions_.left() < 64;
  }
  proto::ReserveIdsCmd Reserve() {
    pending_ = true;
    proto::ReserveIdsCmd command;
    command.set_inodes_below(inodes_.Extend(blocks_.inodes));
    command.set_chunks_below(chunks_.Extend(blocks_.chunks));
    command.set_epochs_below(epochs_.Extend(blocks_.epochs, pass_));
    command.set_sessions_below(sessions_.Extend(blocks_.sessions));
    return command;
  }
  // The reservation is on disk.
  void Reserved() {
    pending_ = false;
    for (Range* range : {&inodes_, &chunks_, &epochs_, &sessions_}) range->limit = range->asked;
    if (pass_ < epochs_.limit) epochs_.next = std::max(epochs_.next, pass_);
  }
  bool pending() const { return pending_; }

 private:
  static constexpr uint64_t kSlack = 1 << 16;
  static constexpr uint64_t kHighestPromise = 1ull << 62;

  struct Range {
    explicit Range(uint64_t first) : next(first), limit(first), asked(first) {}
    uint64_t next;
    uint64_t limit;  // usable below
    uint64_t asked;  // reservation under way up to here
    uint64_t left() const { return limit - next; }
    uint64_t Extend(uint64_t block, uint64_t from = 0) {
      asked = std::max(next, from) + block;
      return asked;
    }
    uint64_t Take() {
      CAIRN_CHECK(next < limit, "ids were handed out beyond the durable reservation");
      return next++;
    }
  };
  static bool Low(const Range& range, uint64_t block) { return range.left() < block / 2; }

  Blocks blocks_;
  Range inodes_;
  Range chunks_;
  Range epochs_;
  Range sessions_;
  uint64_t pass_ = 0;  // epochs below it are not given out any more
  bool pending_ = false;
};

}  // namespace cairn::master
