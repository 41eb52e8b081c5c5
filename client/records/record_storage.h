// What record writers and readers need of an open file. They work in steps; during a step no other client
// changes the file, or else the step's calls fail with kLeaseLost.
//
//   storage.Step(LeaseFor::kAppending, guess, [&](const RecordFileState& file) {
//     CAIRN_RETURN_IF_ERROR(storage.Submit(file.size, frames));
//     return storage.Confirm();
//   });
//
// Thread-safety: one step at a time. chunk_bytes and Pace from any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "client/records/time_marks.h"
#include "common/status.h"

namespace cairn::client {

enum class LeaseFor : bool { kReading, kAppending };

struct RecordFileState {
  // The write quorum has all of it. When appending, no earlier Submit can still take effect beyond it.
  uint64_t size = 0;
  uint64_t lease = 0;  // while it stays the same, no other client has written
  bool removed = false;
  int64_t modified_seconds = 0;  // since 1970
  int64_t now_seconds = 0;
};

class RecordStorage {
 public:
  using Work = std::function<Status(const RecordFileState&)>;

  virtual ~RecordStorage() = default;
  virtual uint64_t chunk_bytes() const = 0;
  // Waits for the volume's bandwidth limit. Call it outside steps.
  virtual Status Pace(uint64_t read_bytes, uint64_t written_bytes) = 0;
  // Also outside steps: the offset before which the file is trimmed, and a mark for trimming by age.
  virtual Result<uint64_t> FirstOffset() = 0;
  virtual Status NoteTime(const TimeMark& mark) = 0;
  // Runs `work` under the lease, and may run it again if it fails. `around`: where it will probably work.
  virtual Status Step(LeaseFor purpose, uint64_t around, const Work& work) = 0;

  // The rest is for use within a step. Read returns fewer bytes only at the end of the file.
  virtual Result<std::string> Read(uint64_t offset, size_t length) = 0;
  // Appends bytes that lie within one chunk, as one mutation. After an error nothing was sent.
  virtual Status Submit(uint64_t offset, std::string_view bytes) = 0;
  // Waits for the write quorum. After an error the bytes may or may not be stored.
  virtual Status Confirm() = 0;
  // Waits for the replicas' disks.
  virtual Status SyncChunks() = 0;
  // Waits for the master's disk too. It must be the last call of its step.
  virtual Status SyncFile() = 0;
};

// kInvalidArgument unless the file is empty or begins like a record file. Within a step.
Status CheckIsRecordFile(RecordStorage& storage);

// Where the next record would go. Within a step. kCorrupt unless the file ends with a whole frame.
struct RecordsEnd {
  uint64_t offset = 0;
  bool sealed = false;
};
Result<RecordsEnd> FindRecordsEnd(RecordStorage& storage, uint64_t size);
// The mark that the file's mtime gives for `end`. Within a step.
Result<TimeMark> TimeMarkAt(RecordStorage& storage, uint64_t end, const RecordFileState& file);
// Returns the end.
Result<uint64_t> SealRecordFile(RecordStorage& storage);

// Whether a step that failed in this way may succeed later without anybody's intervention.
bool IsPassingTrouble(const Status& status);

}  // namespace cairn::client
