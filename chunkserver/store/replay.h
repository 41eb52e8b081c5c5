// Applies the records behind the last checkpoint to the index, and opens the log for appending.
//
// After a process crash only the last record can be torn, and only by missing or zero trailing pages. Damage
// to a last record that really ends in a zero page can pass for a tear. An unreadable page loses only its own
// records. If it ends the log, a new segment records where, and must outlive its predecessor.
//
// Thread-safety: one thread, before the store is used.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "chunkserver/store/store_files.h"

namespace cairn::chunkserver {

struct ReplayFindings {
  std::map<ChunkId, Damage> damaged;
  bool lost_records = false;  // so far, in this replay
  uint32_t hole = 0;          // the newest segment that lacks some
  bool saved = false;         // the next start knows of it, should this one not come to its end
};

class LogReplayer {
 public:
  explicit LogReplayer(StoreFiles& files)
      : options_(files.directory.options()),
        directory_(files.directory),
        log_(files.log.get()),
        index_(files.index.get()) {}

  // Call once. The caller marks the damaged replicas. kCorrupt: the index must be rebuilt.
  Result<ReplayFindings> Replay(LastStop stop);

 private:
  Status ReplaySegment(uint32_t number, bool last, LastStop stop, LogPosition* end);
  void NoteLostRecords(uint32_t number);
  Status SaveFindings();
  Result<bool> FollowsWhatIsKnown(const Record& record, uint32_t hole);
  Status DoubtWhatWasSaidAgain(const std::vector<uint32_t>& segments);
  Result<LogPosition> SyncedMark(uint32_t number, uint32_t offset) const;
  // Where the last record begins that can be reached from `offset`; {0, 0}: there is none.
  Result<LogPosition> LastRecord(uint32_t number, uint32_t offset) const;

  const StoreOptions& options_;
  StoreDirectory& directory_;
  SegmentLog* const log_;
  Index* const index_;

  ReplayFindings findings_;
};

// Whether records may stand behind the end that this segment names for its predecessor. Without this segment,
// a rebuild of the index would believe them.
Result<bool> CutsOffPredecessor(const SegmentLog& log, uint32_t number);

}  // namespace cairn::chunkserver
