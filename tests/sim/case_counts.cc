#include "tests/sim/case_counts.h"

#include <fmt/format.h>

#include <algorithm>
#include <numeric>
#include <sstream>
#include <utility>

namespace cairn::sim {
namespace {

constexpr uint64_t kShortRunSlackPercent = 15;

struct CheckerTraits {
  const char* claim = "";
  // Below the share that long runs show, by more than it varies. A commit that lowers it says why.
  uint64_t floor_percent = 0;
  bool rare = false;  // only a long run of all foci is sure to meet it
};

CheckerTraits TraitsOf(Checked checked) {
  using enum Checked;
  // clang-format off
  switch (checked) {
    case kFileReads:        return {"reads show acknowledged writes", 90};
    case kCopies:           return {"copies show what their sources held", 85};
    case kReadOrder:        return {"reads never go back", 80};
    case kSizes:            return {"files keep their sizes", 80};
    case kAcknowledgements: return {"no lost or overlapping write is acknowledged", 90};
    case kWriteQuorums:     return {"an acknowledged write has a quorum", 40};
    case kSyncs:            return {"a sync covers all earlier changes", 90};
    case kRollbackList:     return {"a file that lost its last write is listed", 80};
    case kNames:            return {"lookups show acknowledged changes", 90};
    case kNameOutcomes:     return {"a change of a name has one outcome", 95};
    case kErrors:           return {"calls fail only as on a local disk", 2, true};
    case kSnapshots:        return {"snapshots never change", 95};
    case kRecords:          return {"acknowledged records are read", 75};
    case kRecordOffsets:    return {"a record keeps its offset and outcome", 75};
    case kRecordCommits:    return {"a consumer commits a record once", 40, true};
    case kTransactions:     return {"a transaction that was read stays committed", 90};
    case kClones:           return {"clones and trashed files keep their bytes", 70};
    case kContentVersions:  return {"an overwrite changes the content's version", 90};
    case kTrash:            return {"files stay in the trash", 90};
    case kLockExclusion:    return {"locks exclude each other", 90};
    case kLockDowngrades:   return {"a failed downgrade keeps readers out", 70, true};
    case kKeptLocks:        return {"programs keep their locks", 55};
    case kFeed:             return {"the feed shows acknowledged changes", 75};
    case kFeedCursors:      return {"cursors of the feed stay valid", 45};
    case kQueues:           return {"a prefix of a mount's changes survives", 60};
    case kMoves:            return {"moves are linearizable", 75};
    case kQuota:            return {"usage stays within its quota", 25};
    case kCharges:          return {"a chunk is charged in full", 25};
    case kTombstones:       return {"a delete has its tombstones", 85};
    case kRecalls:          return {"recalls end", 100};
    case kAnswers:          return {"changes are committed before their answers", 100};
    case kCachedNames:      return {"cached names are the master's", 25};
    case kCachedLeases:     return {"nobody caches against a writer", 80};
    case kGrants:           return {"grants agree with the disks", 30};
    case kReplicas:         return {"equal stamps mean equal bytes", 100};
    case kWriters:          return {"an epoch has one writer", 35};
    case kParities:         return {"parities are right before replicas go", 95};
    case kErasures:         return {"fragments are in reach when replicas go", 40};
    case kLeaders:          return {"only the newest leader sends output", 100};
    case kLog:              return {"no committed batch changes or is lost", 95};
    case kHealing:          return {"every chunk heals", 95};
    case kPolicies:         return {"policies are met, and surplus copies go", 25};
    case kCounters:         return {"the master's counters match its chunks", 95};
    case kPowerCuts:        return {"a power cut keeps renames and lists its losses", 60, true};
    case kTimes:            return {"times change with the content", 50, true};
    case kReadOnlyDisks:    return {"read-only disks give what was acknowledged", 50, true};
    case kLastCopies:       return {"a chunk recovers from its last copies", 50, true};
    case kCount:            break;
  }
  // clang-format on
  return {};
}

const char* TextOf(Excuse excuse) {
  using enum Excuse;
  // clang-format off
  switch (excuse) {
    case kRolledBack:           return "a restore rolled these files back";
    case kRestored:             return "the metadata was restored";
    case kServerForgot:         return "a server lost unsynced writes, and the cluster has not healed";
    case kServersForgot:        return "two servers lost unsynced writes";
    case kMasterForgot:         return "the master lost the end of its log";
    case kMasterMayForget:      return "the master may lose power in this run";
    case kLogEndLost:           return "the master lost the end of its log together with a client";
    case kClientLost:           return "some client lost its session";
    case kFaults:               return "faults are injected";
    case kCallFailed:           return "a call failed";
    case kReplacedInBuffer:     return "a later change may have replaced it";
    case kGrownByTruncation:    return "growth by a truncation is buffered";
    case kGrownByHole:          return "a copy ended in a hole, and a client was lost before its writer's sync";
    case kSnapshotRemoved:      return "the snapshot was removed meanwhile";
    case kPurgedEarly:          return "the trash was purged for space";
    case kDowngradeMetFailover: return "a downgrade outlived its master";
    case kFeedTrimmed:          return "the feed is trimmed";
    case kTooManyOpenCalls:     return "too many outcomes are unknown to make another call";
    case kSparseFiles:          return "files have holes, which repair may fill";
    case kWriterGivenUp:        return "a new master gave up on a writer";
    case kSlowRecovery:         return "a file's recovery took over 2 s";
    case kRecoveryMetFailover:  return "a file's recovery met a failover";
    case kEarlierExcess:        return "the limit is raised by an excess that was excused";
    case kNoSettledLeader:      return "no leader knows its sessions";
    case kRequestUnderWay:      return "a request is under way";
    case kLeaseRecalled:        return "the lease is being recalled";
    case kSeveralMasters:       return "several masters send output long after deciding it";
    case kStaleMasters:         return "rolled-back masters run";
    case kEtcdRestored:         return "etcd was restored";
    case kCopiedCells:          return "the bytes may be a copy of another writer's";
    case kNoCells:              return "the bytes do not name their writer";
    case kFragmentMissing:      return "a fragment is missing or damaged";
    case kHolderJustDown:       return "a holder went down after the decision";
    case kServerDestroyed:      return "a destroyed server cannot erase it";
    case kNoAdministrator:      return "no administrator acts in this run";
    case kNotCounted:           return "the master is still counting";
    case kLostWriteLeftTime:    return "a lost write may have left its time";
    case kNoSuitableChunk:      return "the drill found no suitable chunk";
    case kNone:
    case kCount:                break;
  }
  // clang-format on
  return "";
}

uint64_t CasesIn(const auto& row) { return std::reduce(row.begin(), row.end()); }

double PercentOf(uint64_t part, uint64_t whole) {
  return 100.0 * static_cast<double>(part) / static_cast<double>(whole);
}

}  // namespace

bool CaseCounts::Judge(Checked checked, Excuse excuse) {
  ++rows_[static_cast<size_t>(checked)][static_cast<size_t>(excuse)];
  return excuse == Excuse::kNone;
}

CaseCounts& CaseCounts::operator+=(const CaseCounts& other) {
  for (size_t i = 0; i < rows_.size(); ++i) {
    for (size_t j = 0; j < rows_[i].size(); ++j) rows_[i][j] += other.rows_[i][j];
  }
  return *this;
}

std::string CaseCounts::Encode() const {
  std::string line;
  for (const Row& row : rows_) {
    for (const uint64_t count : row) line += std::to_string(count) + " ";
  }
  return line;
}

CaseCounts CaseCounts::Decode(const std::string& line) {
  CaseCounts counts;
  std::istringstream in(line);
  for (Row& row : counts.rows_) {
    for (uint64_t& count : row) in >> count;
  }
  return counts;
}

std::string CaseCounts::Report() const {
  std::string text = "     cases  judged  floor\n";
  for (size_t i = 0; i < rows_.size(); ++i) {
    const Row& row = rows_[i];
    const uint64_t cases = CasesIn(row);
    if (cases == 0) continue;
    const CheckerTraits traits = TraitsOf(static_cast<Checked>(i));
    text += fmt::format("{:10} {:6.1f}% {:5}%  {}\n", cases, PercentOf(row.front(), cases),
                        traits.floor_percent, traits.claim);
    for (size_t j = 1; j < row.size(); ++j) {
      if (row[j] == 0) continue;
      text += fmt::format("{:29}{:5.1f}% excused: {}\n", "", PercentOf(row[j], cases),
                          TextOf(static_cast<Excuse>(j)));
    }
  }
  return text;
}

std::string CaseCounts::Shortfall(Checked checked, uint64_t seeds) const {
  const Row& row = rows_[static_cast<size_t>(checked)];
  const CheckerTraits traits = TraitsOf(checked);
  const uint64_t cases = CasesIn(row);
  if (row.front() == 0) return fmt::format("\"{}\" judged nothing in {} cases", traits.claim, cases);
  const uint64_t slack = seeds < kLongRunSeeds ? std::min(kShortRunSlackPercent, traits.floor_percent) : 0;
  if (row.front() * 100 >= cases * (traits.floor_percent - slack)) return {};
  return fmt::format("\"{}\" judged {:.1f}% of {} cases, below its floor of {}%", traits.claim,
                     PercentOf(row.front(), cases), cases, traits.floor_percent - slack);
}

std::vector<std::string> CaseCounts::Shortfalls(const Run& run) const {
  std::vector<std::string> shortfalls;
  for (size_t i = 0; i < rows_.size() && run.seeds >= kShortRunSeeds; ++i) {
    const auto checked = static_cast<Checked>(i);
    if (TraitsOf(checked).rare && (!run.all_foci || run.seeds < kLongRunSeeds)) continue;
    if (std::string shortfall = Shortfall(checked, run.seeds); !shortfall.empty())
      shortfalls.push_back(std::move(shortfall));
  }
  return shortfalls;
}

}  // namespace cairn::sim
