// Settings, rules and counters shared by the parts of the replicated log (docs/design/masters.md).
//
// Thread-safety: the options are values; the counters may be used from any thread.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "common/clock.h"
#include "common/ids.h"

namespace cairn::master {

// Tests and the simulator switch off one rule at a time to show that it is needed.
enum class LogRule : uint8_t {
  kNone,
  kAppendIsFenced,        // every write of the head compares it first
  kAmbiguousIsResent,     // after an error the same bytes are sent again; reading "absent" proves nothing
  kWindowGatesOutput,     // a leader is silent outside its window
  kWindowFromSending,     // the window counts from the sending of a write, not from its reply
  kWaitOutWindow,         // a candidate waits until the old leader's window is over
  kDriftMargin,           // and a little longer, because clocks differ
  kSilentBeforeResign,    // a leader closes its window before it resigns
  kCatchUpBeforeLeading,  // only a store that holds the whole log may lead
  kBatchesAreSplit,       // no request exceeds etcd's limits
  kOrphansAreDeleted,     // an election deletes the parts of an unfinished batch
  kLocalKeysStayLocal,    // keys of one machine are left out of the log
  kGapsAreDetected,       // a follower never skips a batch
  kChainIsChecked,        // a store that is ahead of the log or differs from it is refused
  kPeersWitnessTheLog,    // nobody leads while another master reports more than etcd holds
  kTrimOnlyDurable,       // trimming goes by what stores have synced
  kTrimIsFenced,          // a trim that is executed after its term does nothing
  kSeedingPinsTheLog,     // nothing is trimmed while a master seeds
  kAbsentAreLeftBehind,   // a dead master does not stop trimming
  kHistoryIsCompacted,    // etcd's old revisions are discarded
  kNamesAreUnique,        // a second live master with the same name is refused
  kOnlyOwnIsFounded,      // a master that belongs to one cluster founds no log of another
  kOnlyUnusedGivesWay,    // a cluster that had a file or server keeps its log against a claim
  // Synced tails (docs/design/synced-tails.md).
  kAllWitnessesConfirm,     // a majority does not commit a piece
  kNoCommitPastAGap,        // a batch goes to etcd together with the pieces before it
  kSyncBeforeConfirming,    // a witness confirms only what is on its disk
  kPiecesStayUntilLogged,   // a full tail refuses, and drops nothing that etcd may lack
  kSuccessorAppendsTail,    // whoever ends a term appends its tail to the log
  kSealBeforeReading,       // and confirms nothing from then on
  kOpenOnChangedHead,       // until the head has changed, so that its transaction can no longer succeed
  kWitnessStartsSealed,     // which also holds for a transaction of its previous process
  kOnlyWitnessesSucceed,    // a master that the head does not list ends no term
  kPiecesOfThisEpoch,       // pieces of other epochs are never appended
  kDamageIsNoEnd,           // a witness with a damaged tail yields to the others
  kOldTailsAreDetected,     // and so does one whose tail was put back to an earlier state
  kFirstPieceIsLogged,      // which shows from the start, as a list's first piece also goes to etcd
  kTearIsAnEnd,             // a witness whose last write was torn takes over
  kTearShowsOldSector,      // but only if a sector proves that the write never finished
  kIdleLogNeedsNoTail,      // an idle leader notes in the head that etcd has every answered change
  kIdleNoteBindsWhenSent,   // and answers from the tails no more once that write is under way
  kAppliedBytesAreSkipped,  // a store that is ahead of etcd does not apply those bytes again
};

struct LogRules {
  LogRule broken = LogRule::kNone;
  constexpr bool Hold(LogRule rule) const { return broken != rule; }
};

// Says, outside the store, that a master belongs to a cluster.
struct ClusterMark {
  Uuid cluster;  // nil if the file cannot be read
  std::string file;
};

class TailLinks;
class Witness;

struct ReplicationOptions {
  std::string prefix = "/cairn/";  // of all keys in etcd

  // This master. `name`, `address` and `instance` are required.
  std::string name;
  std::string address;
  std::string console_url;
  std::string version;
  std::string boot_id;
  uint64_t instance = 0;  // random for each process, and kept when the store is replaced by seeding

  // Used only if this master founds the log.
  uint64_t new_log_id = 0;  // random; required
  std::string new_peer_secret;
  std::string new_admin_token;
  std::function<std::vector<ClusterMark>()> marks;  // optional

  std::function<std::string()> key_id;  // optional; of the cluster key, and empty without one

  // Optional. While it gives a reason, this master follows the log but does not campaign.
  std::function<std::string()> unfit_to_lead;

  // Blocks the calling thread between two attempts. Required.
  std::function<void(int64_t nanos)> sleep;
  // Optional. Runs `work` in another thread, and returns a function that waits for its end.
  std::function<std::function<void()>(std::function<void()> work)> run_aside;
  // Optional, and only with run_aside. Both outlive the Replicator.
  Witness* witness = nullptr;
  TailLinks* tail_links = nullptr;

  int64_t window_ns = 2 * kNanosPerSecond;
  int64_t drift_percent = 10;
  int64_t beat_ns = 250 * kNanosPerMilli;
  int64_t poll_ns = 50 * kNanosPerMilli;
  int64_t attempt_ns = kNanosPerSecond;          // the timeout of one request
  int64_t give_up_ns = 3 * kNanosPerSecond;      // a leader steps down when a write takes this long
  int64_t head_start_ns = 500 * kNanosPerMilli;  // of a preferred candidate
  int64_t report_ns = 500 * kNanosPerMilli;      // between member records, syncs and trims
  int64_t silence_ns = 3 * kNanosPerSecond;      // a master whose record is this old counts as down
  int64_t witness_ns = 20 * kNanosPerMilli;      // a piece goes to etcd if a witness takes longer
  int64_t healthy_ns = 5 * kNanosPerSecond;      // before witnesses are listed
  int64_t idle_ns = 5 * kNanosPerSecond;         // without a piece, before a successor needs no tail

  size_t part_bytes = size_t{128} << 10;
  size_t page_bytes = size_t{4} << 20;  // read and applied in one step
  uint64_t min_free_bytes = 0;          // with less on its disk, a master leaves leading to the others

  // How much of the log is kept for a master that does not hold it yet (trim_policy.h).
  int64_t keep_for_absent_ns = 60 * kNanosPerSecond;
  uint64_t keep_for_absent_bytes = uint64_t{32} << 20;
  uint64_t keep_for_second_copy_bytes = uint64_t{128} << 20;
  uint64_t keep_for_live_bytes = uint64_t{768} << 20;
  uint64_t trim_batches = 4096;  // per request
  int64_t compact_ns = 5 * kNanosPerSecond;

  LogRules rules;
};

struct ReplicationCounters {
  std::atomic<uint64_t> appends{0};
  std::atomic<uint64_t> append_bytes{0};
  std::atomic<uint64_t> append_nanos{0};
  std::atomic<uint64_t> split_batches{0};
  std::atomic<uint64_t> tail_commits{0};
  std::atomic<uint64_t> tail_nanos{0};
  std::atomic<uint64_t> tail_fallbacks{0};
  std::atomic<uint64_t> tails_appended{0};  // by a successor, and not empty
  std::atomic<uint64_t> resends{0};
  std::atomic<uint64_t> found_committed{0};  // resends whose earlier attempt had been executed
  std::atomic<uint64_t> elections_won{0};
  std::atomic<uint64_t> elections_lost{0};
  std::atomic<uint64_t> trims{0};
  std::atomic<uint64_t> compactions{0};
  std::atomic<uint64_t> failed_compactions{0};  // since the last one that worked
  std::atomic<uint64_t> etcd_requests{0};
  std::atomic<uint64_t> etcd_errors{0};
};

}  // namespace cairn::master
