// Compares a chunkserver's replicas with the records, range by range, in place of a full report
// (docs/design/placement.md).
//
//   master: "after chunk A through B, without C, I expect digest D"      the next 256 chunks on record
//   server: "it matches, and here is C"   or   "here is all that I have in that range"
//
// This class only narrows down what has to be looked at; its owner judges the replicas. Each server has one
// range in flight, and all of them together take a fifth of the core thread's time at most.
//
// The ranges leave no gaps, and the last has no upper bound. A chunk is left out of the digest and listed by
// itself if it is open, damaged or being deleted, or if the server is not known to have its seal. Chunks
// created since the registration are skipped. A server that refuses a range, as with a hung disk, is asked
// again every second, and delays neither the status nor the list of losses.
//
// Repair and moves wait about a second for a comparison, and then trust the records for the rest. If a chunk
// seems to have no copy left, every server that is still being compared is asked about it at once. A replica
// that seems missing or old is queried again before repair, since the chunk may have changed.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "master/repair/range_reader.h"
#include "master/runtime/options.h"
#include "master/servers/commander.h"

namespace cairn::metrics {
class Counter;
}  // namespace cairn::metrics

namespace cairn::master {

class MetaReader;
class RoundClock;
class Timers;

class RangeComparison {
 public:
  static constexpr size_t kRangeChunks = 256;
  // More than a range has, so that a listing that was cut short can never match.
  static constexpr uint32_t kMaxListed = 2 * kRangeChunks;

  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    Timers& timers;
    const MetaReader& meta;
    Commander& commander;
    const MetaStore& store;
  };
  struct Hooks {
    // It is known to differ from its record, so it must be listed in any case.
    std::function<bool(ServerId, ChunkId)> suspect;
    std::function<void(ServerId, const replication::ReplicaInfo&)> listed;
    // On record for the server, but neither listed nor covered by a matching digest.
    std::function<void(ServerId, ChunkId)> absent;
    // Too many questions to the server are unanswered to take another range.
    std::function<bool(ServerId)> congested;
    // Called once: the comparison is complete, or takes too long to be waited for.
    std::function<void(ServerId)> usable;
    // The id that the next new chunk gets.
    std::function<ChunkId()> next_chunk;
  };

  RangeComparison(const Deps& deps, Hooks hooks);

  void Start(ServerId server);
  void Stop(ServerId server);
  // Resumes comparisons that had to wait.
  void Tick();

  bool Running(ServerId server) const { return passes_.contains(server); }
  // About how many replicas a running comparison has covered.
  uint64_t Compared(ServerId server) const { return passes_.at(server).ranges * kRangeChunks; }
  // A server is in use although its comparison is not complete, and that comparison advances.
  bool InBackground() const;

  // Calls `ask` once for each server whose comparison has not reached the chunk. False if too many chunks
  // were taken out of turn already.
  bool TakeOutOfTurn(ChunkId chunk, const std::function<void(ServerId)>& ask);

 private:
  struct Pass {
    uint64_t number = 0;  // tells its answers from those of an earlier registration
    int64_t started_ns = 0;
    ChunkId first_new;  // this chunk and later ones were created after the start
    ChunkId cursor;     // compared up to and including it
    std::set<ChunkId> out_of_turn;
    bool usable = false;
    bool failing = false;
    std::optional<int64_t> resume_ns;
    uint64_t ranges = 0;
    uint64_t listed = 0;

    // The range in flight.
    ChunkId through;
    std::vector<ChunkId> recorded;
    std::vector<ChunkId> excluded;
    std::optional<CommandOutcome> answer;
  };

  void Schedule(ServerId server);
  void Work();
  void Step(ServerId server, Pass& pass);
  void ReadRange(ServerId server, Pass& pass);
  void SendRange(ServerId server, Pass& pass, const RangeReader::Range& range);
  void TakeRange(ServerId server, Pass& pass, const CommandOutcome& answer);

  const Deps deps_;
  const Hooks hooks_;
  metrics::Counter* const matching_;  // these three are null without a registry
  metrics::Counter* const differing_;
  metrics::Counter* const listed_;
  std::map<ServerId, Pass> passes_;
  std::deque<ServerId> ready_;  // each at most once
  uint64_t last_pass_ = 0;
  int64_t spent_ns_ = 0;  // since the last pause
  bool armed_ = false;    // a timer will call Work
  RangeReader reader_{{deps_.time, deps_.timers, deps_.meta, deps_.store}, deps_.options.comparison_threads};
};

}  // namespace cairn::master
