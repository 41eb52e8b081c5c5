// Bringing the index up to date with the segments after any stop.
//
// After a crash of the process everything appended is still there, except half of the record that was being
// appended: the file ends in it, or zeros follow that were written ahead. After a loss of power the last
// segment may hold anything behind its last sync: records are believed as far as heads and payloads match
// their checksums. Every record names a position that was synced before it; what is damaged below such a
// position is damage and not a torn tail, and is never cut off.
#include <algorithm>
#include <limits>

#include "chunkserver/store/replay.h"
#include "common/log.h"

namespace cairn::chunkserver {
namespace {

constexpr uint64_t kReplayMemoryBytes = 32ull << 20;
// Replayed records are synced before the store is used.
constexpr LogPosition kEverything{std::numeric_limits<uint32_t>::max(), std::numeric_limits<uint32_t>::max()};

}  // namespace

void LogReplayer::NoteLostRecords(uint32_t number) {
  directory_.NoteLostWrites();
  findings_.lost_records = true;
  findings_.hole = number;
}

Result<LogPosition> LogReplayer::SyncedMark(uint32_t number, uint32_t offset) const {
  CAIRN_ASSIGN_OR_RETURN(const auto file, log_->File(number));
  CAIRN_ASSIGN_OR_RETURN(const uint64_t size, file->Size());
  SegmentScanner scanner(file, offset, size);
  LogPosition mark;
  do {
    while (const auto item = scanner.Next()) mark = std::max(mark, item->record.synced);
  } while (!scanner.bad().ok() && scanner.SkipToNextRecord());
  return mark;
}

Result<LogPosition> LogReplayer::LastRecord(uint32_t number, uint32_t offset) const {
  CAIRN_ASSIGN_OR_RETURN(const auto file, log_->File(number));
  CAIRN_ASSIGN_OR_RETURN(const uint64_t size, file->Size());
  SegmentScanner scanner(file, offset, size);
  LogPosition last;
  while (const auto item = scanner.Next()) last = item->begin;
  return last;
}

// Where the segment ended when the next one was begun; {0, 0} when that is not known.
static Result<LogPosition> EndNamedBySuccessor(const SegmentLog& log, uint32_t number) {
  const auto file = log.File(number + 1);
  if (file.code() == StatusCode::kUnavailable) return file.status();
  if (!file.ok()) return LogPosition{};
  const auto size = (*file)->Size();
  if (!size.ok()) return LogPosition{};
  const auto header = SegmentScanner(*file, 0, *size).Next();
  return header && header->record.synced.segment == number ? header->record.synced : LogPosition{};
}

Result<bool> CutsOffPredecessor(const SegmentLog& log, uint32_t number) {
  if (!log.Exists(number - 1)) return false;
  CAIRN_ASSIGN_OR_RETURN(const LogPosition end, EndNamedBySuccessor(log, number - 1));
  if (end.segment == 0) return false;
  const auto file = log.File(end.segment);
  if (file.code() == StatusCode::kCorrupt) return false;  // missing
  CAIRN_RETURN_IF_ERROR(file.status());
  CAIRN_ASSIGN_OR_RETURN(const uint64_t size, (*file)->Size());
  SegmentScanner scanner(*file, end.offset, size);
  return scanner.Next().has_value() || !scanner.bad().ok();
}

Result<ReplayFindings> LogReplayer::Replay(LastStop stop) {
  const LogPosition from = index_->checkpoint();
  const std::vector<uint32_t> segments = log_->Segments();
  const bool rebuild = from == LogPosition{} && !segments.empty();
  if (rebuild)
    CAIRN_LOG(Info, "{}: reading {} segments from the beginning", options_.directory, segments.size());
  LogPosition end;
  std::set<uint32_t> expected = directory_.saved_state().segments;
  expected.insert(segments.begin(), segments.end());
  if (from.segment != 0) {  // reclaim removes only segments before the checkpoint
    expected.insert(from.segment);
    for (const uint32_t number : segments) {
      if (number > from.segment) expected.insert(number - 1);
    }
  }
  for (const uint32_t number : expected) {
    if (number < from.segment) continue;
    if (log_->Exists(number)) {
      CAIRN_RETURN_IF_ERROR(ReplaySegment(number, number == segments.back(), stop, &end));
      continue;
    }
    CAIRN_LOG(Error, "{}: segment {} is missing, and may have held changes that the index does not know", options_.directory, number);
    NoteLostRecords(number);
  }
  const bool writable = !directory_.health().read_only();
  if (writable && findings_.lost_records) CAIRN_RETURN_IF_ERROR(directory_.SetAmnesic());  // before the end is cut off: another start would find nothing
  if (writable && end.segment != 0 && end.offset == 0) {
    // Not even the header of the last segment reached the disk: nothing can be in it. The next segment that is begun, in
    // StartAppending, makes that durable with its own name.
    CAIRN_RETURN_IF_ERROR(log_->Remove(end.segment));
    end = {};
  }
  const SegmentUses indexed = index_->segments().All();
  const uint32_t newest = indexed.empty() ? 0 : indexed.rbegin()->first;
  CAIRN_RETURN_IF_ERROR(log_->StartAppending(end, std::max({newest, from.segment, findings_.hole})));
  if (rebuild && findings_.lost_records) CAIRN_RETURN_IF_ERROR(DoubtWhatWasSaidAgain(std::vector(expected.begin(), expected.end())));
  return findings_;
}

// Whether no record of the chunk is missing between what the index knows and this one. Says no too often when the index is built
// from segments of which compaction removed some: asked only after records were lost, and of chunks that are as old as that.
Result<bool> LogReplayer::FollowsWhatIsKnown(const Record& record, uint32_t hole) {
  if (record.first_segment > hole) return true;
  const bool replaces_all = record.type == RecordType::kMap || (record.type == RecordType::kErase && record.quarantine_until == 0);
  if (replaces_all || record.ordinal == 0 || record.type == RecordType::kEpochFloor) return true;
  CAIRN_ASSIGN_OR_RETURN(const auto entry, index_->Find(record.chunk));
  return record.ordinal == OrdinalAfter(entry ? entry->ordinal : 0);
}

// Before a segment is removed, what only its records said is said again behind them: blocks that live, what was dropped. Where that was the last
// record of a chunk, no later one shows that it is missing, and the replica would have its newest stamp, with zeros or old bytes in the place of
// what was moved. Only an index that was built anew depends on these records, so this is asked rarely, and then of every chunk from
// which a segment is gone.
Status LogReplayer::DoubtWhatWasSaidAgain(const std::vector<uint32_t>& segments) {
  const auto behind = std::upper_bound(segments.begin(), segments.end(), findings_.hole);
  return index_->ForEach(ChunkId{}, [&](ChunkId chunk, const ChunkEntry& entry) {
    if (entry.last_begin.segment > findings_.hole) return true;  // its ordinals have told
    const auto first = std::lower_bound(segments.begin(), behind, entry.first_segment);
    const bool all_there = behind - first == static_cast<std::ptrdiff_t>(findings_.hole) - entry.first_segment + 1;
    if (!all_there) findings_.damaged[chunk] = Damage::kMissed;
    return true;
  });
}

// A checkpoint takes the next start past what was found. It has to begin anew then, and find it again.
Status LogReplayer::SaveFindings() {
  if (findings_.saved || (findings_.damaged.empty() && !findings_.lost_records)) return Status::Ok();
  findings_.saved = true;
  return directory_.UpdateState([&](DiskState* state) {
    state->amnesic = state->amnesic || findings_.lost_records;
    state->rebuild_index = true;
  });
}

Status LogReplayer::ReplaySegment(uint32_t number, bool last, LastStop stop, LogPosition* end) {
  const LogPosition from = index_->checkpoint();
  const uint32_t begin = number == from.segment ? from.offset : 0;
  CAIRN_ASSIGN_OR_RETURN(const auto file, log_->File(number));
  CAIRN_ASSIGN_OR_RETURN(const uint64_t size, file->Size());
  if (size < begin) {
    CAIRN_LOG(
        Error,
        "{}: {} was truncated to {} bytes, {} were on disk at the last checkpoint: its chunks must be copied "
        "from other replicas",
        options_.directory, file->path(), size, begin);
    if (stop != LastStop::kClean) NoteLostRecords(number);  // what came after the checkpoint is gone too
    *end = {};
    return Status::Ok();
  }
  // Below the mark everything was synced. All segments but the last are synced whole; after a mere crash of
  // the process so is, in effect, everything.
  LogPosition mark = kEverything;
  if (last && stop == LastStop::kPowerLoss) {
    CAIRN_ASSIGN_OR_RETURN(mark, SyncedMark(number, begin));
    mark = std::max(mark, from);
  }
  // The process may have been killed while it appended this one.
  LogPosition half_written;
  if (last && stop == LastStop::kProcessCrash) {
    CAIRN_ASSIGN_OR_RETURN(half_written, LastRecord(number, begin));
  }
  // Zeros may stand behind the last record, but also where records were lost.
  LogPosition known_end = mark == kEverything ? from : mark;
  if (!last) {
    CAIRN_ASSIGN_OR_RETURN(known_end, EndNamedBySuccessor(*log_, number));
  }
  SegmentScanner scanner(file, begin, size);
  *end = {number, begin};
  for (;;) {
    auto item = scanner.Next();
    // What stands behind the end that the successor names was unreadable at an earlier start, and the log went on without it.
    if (item && !last && known_end.segment == number && item->begin >= known_end) break;
    if (!item) {
      if (scanner.bad().ok() && LogPosition{number, scanner.offset()} < known_end) {
        NoteLostRecords(number);
        CAIRN_LOG(Error, "{}: the records of {} end at offset {}, there were more up to {}",
                  options_.directory, file->path(), scanner.offset(), known_end.offset);
      }
      if (scanner.bad().ok()) break;
      const uint32_t bad_at = scanner.offset();
      const Status why = scanner.bad();
      const bool below_mark = LogPosition{number, bad_at} < mark;
      if (!below_mark || !scanner.SkipToNextRecord()) {
        // A process that is killed leaves half a record, but no wrong byte and no sector that cannot be read.
        if (!last || stop == LastStop::kClean || (stop == LastStop::kProcessCrash && (!scanner.EndsInHalfRecord() || scanner.met_unreadable()))) {
          NoteLostRecords(number);
          CAIRN_LOG(Error, "{}: {} is damaged from offset {} on: {}", options_.directory, file->path(),
                    bad_at, why.message());
        } else if (bad_at < size) {
          CAIRN_LOG(Warning, "{}: {} ends in {} bytes that are no whole record, truncated at {}: {}",
                    options_.directory, file->path(), size - bad_at, bad_at, why.message());
        }
        break;
      }
      NoteLostRecords(number);  // of which chunks shows only where others of them follow
      CAIRN_LOG(Error, "{}: {} is damaged between offsets {} and {}: {}", options_.directory, file->path(),
                bad_at, scanner.offset(), why.message());
      continue;
    }
    options_.opening_advanced();
    const Record& record = item->record;
    if (record.type == RecordType::kSegmentHeader) {
      if (record.disk != directory_.identity().disk) {
        return {StatusCode::kWrongCluster, file->path() + " belongs to disk " + record.disk.ToString() +
                                               ", not to " + directory_.identity().disk.ToString() +
                                               ": it was copied here; move it away"};
      }
      *end = item->end;
      continue;
    }
    uint64_t bad_block = 0;
    const bool doubtful = (last && stop == LastStop::kPowerLoss) || item->begin == half_written;
    if (doubtful && options_.rules.Hold(StoreRule::kTornTailIsCut) && !scanner.PayloadMatches(record, &bad_block)) {
      if (item->begin == half_written && scanner.IsTorn(record, bad_block)) {
        CAIRN_LOG(Warning, "{}: {} is truncated at {}: the process ended while it wrote the record there",
                  options_.directory, file->path(), item->begin.offset);
        break;
      }
      if (item->begin >= mark) {
        CAIRN_LOG(Warning,
                  "{}: {} is truncated at {}: the data of the record there did not reach the disk before the "
                  "loss of power",
                  options_.directory, file->path(), item->begin.offset);
        break;
      }
      CAIRN_LOG(Error, "{}: block {} of chunk {} is damaged in {}", options_.directory, bad_block,
                ToString(record.chunk), file->path());
      findings_.damaged.emplace(record.chunk, Damage::kBlocks);
    }
    if (findings_.lost_records) {
      CAIRN_ASSIGN_OR_RETURN(const bool follows, FollowsWhatIsKnown(record, findings_.hole));
      if (!follows) findings_.damaged[record.chunk] = Damage::kMissed;
    }
    if (record.type == RecordType::kMap) {  // a sync that repaired it, or compaction of what was whole
      const auto before = findings_.damaged.find(record.chunk);
      if (before != findings_.damaged.end() && before->second == Damage::kMissed) findings_.damaged.erase(before);
    }
    CAIRN_RETURN_IF_ERROR(index_->Apply(record, {item->begin, item->end, kEverything, {}}));
    *end = item->end;
    if (!last && index_->memory_bytes() > kReplayMemoryBytes && !directory_.health().read_only()) {
      CAIRN_RETURN_IF_ERROR(SaveFindings());
      CAIRN_RETURN_IF_ERROR(index_->Freeze(item->end));
      CAIRN_RETURN_IF_ERROR(index_->FinishCheckpoint());
    }
  }
  return Status::Ok();
}

}  // namespace cairn::chunkserver
