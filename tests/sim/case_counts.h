// How many cases each checker of the service simulator judged, and how many it excused for which reason.
// A checker that excuses too much passes whatever the code does, so long runs must reach a floor.
//
// Thread-safety: values.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace cairn::sim {

// case_counts.cc says what each requires, and gives its floor.
enum class Checked : uint8_t {
  kFileReads,
  kCopies,
  kReadOrder,
  kSizes,
  kAcknowledgements,
  kWriteQuorums,
  kSyncs,
  kRollbackList,
  kNames,
  kNameOutcomes,
  kErrors,
  kSnapshots,
  kRecords,
  kRecordOffsets,
  kRecordCommits,
  kTransactions,
  kClones,
  kContentVersions,
  kTrash,
  kLockExclusion,
  kLockDowngrades,
  kKeptLocks,
  kFeed,
  kFeedCursors,
  kMoves,
  kQueues,
  kQuota,
  kCharges,
  kTombstones,
  kRecalls,
  kAnswers,
  kCachedNames,
  kCachedLeases,
  kGrants,
  kReplicas,
  kWriters,
  kParities,
  kErasures,
  kLeaders,
  kLog,
  kHealing,
  kPolicies,
  kCounters,
  kPowerCuts,
  kTimes,
  kReadOnlyDisks,
  kLastCopies,
  kCount,
};

enum class Excuse : uint8_t {
  kNone,  // the case is judged
  kRolledBack,
  kRestored,
  kServerForgot,
  kServersForgot,
  kMasterForgot,
  kMasterMayForget,
  kLogEndLost,
  kClientLost,
  kFaults,
  kCallFailed,
  kReplacedInBuffer,
  kGrownByTruncation,
  kGrownByHole,
  kSnapshotRemoved,
  kPurgedEarly,
  kDowngradeMetFailover,
  kFeedTrimmed,
  kTooManyOpenCalls,
  kSparseFiles,
  kWriterGivenUp,
  kSlowRecovery,
  kRecoveryMetFailover,
  kEarlierExcess,
  kNoSettledLeader,
  kRequestUnderWay,
  kLeaseRecalled,
  kSeveralMasters,
  kStaleMasters,
  kEtcdRestored,
  kCopiedCells,
  kNoCells,
  kFragmentMissing,
  kHolderJustDown,
  kServerDestroyed,
  kNoAdministrator,
  kNotCounted,
  kLostWriteLeftTime,
  kNoSuitableChunk,
  kCount,
};

constexpr Excuse ExcuseIf(bool condition, Excuse excuse) { return condition ? excuse : Excuse::kNone; }

template <typename... Others>
constexpr Excuse FirstExcuse(Excuse first, Others... others) {
  ((first = first == Excuse::kNone ? others : first), ...);
  return first;
}

class CaseCounts {
 public:
  // Shares vary in a short run, so its floors are lower. Fewer seeds have none.
  static constexpr uint64_t kShortRunSeeds = 100;
  static constexpr uint64_t kLongRunSeeds = 1000;
  // Its seeds have chosen their faults and features.
  struct Run {
    uint64_t seeds = 0;
    bool all_foci = false;
  };

  // Counts one case, and returns whether it has no excuse.
  bool Judge(Checked checked, Excuse excuse = Excuse::kNone);
  CaseCounts& operator+=(const CaseCounts& other);

  // One line, for a pipe between two processes of one program.
  std::string Encode() const;
  static CaseCounts Decode(const std::string& line);

  // A line for each checker that had a case, followed by one for each of its excuses.
  std::string Report() const;
  // Empty, or how the checker misses its floor.
  std::string Shortfall(Checked checked, uint64_t seeds) const;
  std::vector<std::string> Shortfalls(const Run& run) const;

 private:
  using Row = std::array<uint64_t, static_cast<size_t>(Excuse::kCount)>;

  std::array<Row, static_cast<size_t>(Checked::kCount)> rows_{};
};

}  // namespace cairn::sim
