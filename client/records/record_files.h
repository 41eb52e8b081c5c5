// Record files: many producers append whole records, and readers follow from an offset
// (docs/programming/records.md).
//
//   auto writer = client->records()->OpenWriter(caller, "/queue", {});
//   const Appended appended = (*writer)->Append(batch);
//   auto reader = client->records()->OpenReader(caller, "/queue", /*offset=*/0);
//   auto record = (*reader)->Next(/*timeout_ms=*/1000);
//
// Paths are absolute within the cluster. Writers and readers must not outlive the client.
//
// Thread-safety: RecordFiles and RecordWriter are thread-safe. A RecordReader serves one thread at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "client/types.h"

namespace cairn::client {

inline constexpr size_t kMaxRecordBytes = size_t{1} << 20;
inline constexpr size_t kMaxBatchRecords = 65'536;
inline constexpr size_t kMaxBatchBytes = size_t{64} << 20;

// In place of an offset: the oldest record that is left, and the next one to be appended. Far from the
// negative error numbers that a program may pass by mistake.
inline constexpr uint64_t kRecordsStart = 0x8000'0000'0000'0001;
inline constexpr uint64_t kRecordsEnd = 0x8000'0000'0000'0002;
// For OpenConsumer: it is not created.
inline constexpr uint64_t kExistingConsumer = 0x8000'0000'0000'0003;

struct RecordWriterOptions {
  bool create = true;    // the file, if it is missing
  uint32_t mode = 0666;  // of a new file; Caller.umask is applied
  bool sync = false;     // Append also waits for the disks, as fdatasync does
  // How long after a first failure Append still begins another attempt.
  int64_t retry_ms = 60'000;
};

struct [[nodiscard]] Appended {
  // kMayHaveCommitted: some of the records that follow those in `offsets` may be stored too, whole and in
  // order. After any other error none of them is.
  Status status;
  // Of the leading records of the batch that are stored; of all if the status is ok.
  std::vector<uint64_t> offsets;
};

class RecordWriter {
 public:
  virtual ~RecordWriter() = default;
  // Stores the records once and in order, and returns when the write quorum has them. Other producers'
  // records may come in between. A record or batch past a limit gives kArgumentTooBig and stores nothing.
  // The writer stays usable after an error.
  virtual Appended Append(std::span<const std::string_view> records) = 0;
  // kMaxRecordBytes, or less in a file with small chunks.
  virtual size_t max_record_bytes() const = 0;
};

struct Record {
  uint64_t offset = 0;
  uint64_t next_offset = 0;  // a reader that starts there continues after this record
  std::string bytes;
  uint64_t producer = 0;  // random, one for each RecordWriter
  uint64_t sequence = 0;  // grows with each record of a producer
};

class RecordReader {
 public:
  virtual ~RecordReader() = default;
  // The next record; nullopt if there is none within timeout_ms (negative: no limit). With 0, nullopt means
  // that every record acknowledged before this call was delivered. kCorrupt for damage, kStaleHandle if the
  // file was truncated, or removed or replaced and read to its end. After an error the call may be repeated,
  // and nothing is skipped. kTrimmed if the next record is gone. kSealed instead of waiting at the end of a
  // sealed file.
  virtual Result<std::optional<Record>> Next(int64_t timeout_ms) = 0;
  // Continues after all that Next has returned.
  virtual uint64_t offset() const = 0;
  // Equal for two readers at one offset only if the same records lie before it.
  virtual std::string mark() const = 0;
  // Whether Next has returned all records from before the reader was opened.
  virtual bool caught_up() const = 0;
};

struct ConsumerState {
  std::string name;
  uint64_t offset = 0;
  uint64_t lag_bytes = 0;
};

struct QueueState {
  uint64_t start = 0;
  uint64_t end = 0;
  bool sealed = false;
  std::vector<ConsumerState> consumers;  // by name
};

// A record goes if any of these applies to it.
struct TrimOptions {
  std::optional<uint64_t> before;  // a record boundary
  std::optional<uint64_t> older_than_seconds;
  std::optional<uint64_t> keep_bytes;
  bool consumed = false;  // there are consumers, and all have committed it
  bool force = false;     // otherwise what a consumer has not committed stays
};

struct Trimmed {
  uint64_t start = 0;
  uint64_t bytes = 0;   // by which the start has moved
  std::string held_by;  // the consumer that kept it from moving further
};

// To commit, pass `inode` and the reader's first and present offset in a TransactionStep::Kind::kAdvance.
struct Consumer {
  InodeId inode;
  std::unique_ptr<RecordReader> reader;
};

class RecordFiles {
 public:
  virtual ~RecordFiles() = default;
  // Needs permission to read and write. kInvalidArgument unless the file is empty or a record file.
  virtual Result<std::unique_ptr<RecordWriter>> OpenWriter(const Caller& caller, std::string_view path,
                                                           const RecordWriterOptions& options) = 0;
  // kInvalidArgument unless the file is empty or a record file, and `offset` is a record boundary.
  virtual Result<std::unique_ptr<RecordReader>> OpenReader(const Caller& caller, std::string_view path,
                                                           uint64_t offset) = 0;

  virtual Result<QueueState> Describe(const Caller& caller, const std::string& path) = 0;
  // Frees old records. The offsets of the others stay.
  virtual Result<Trimmed> Trim(const Caller& caller, const std::string& path, const TrimOptions& options) = 0;
  // Durably ends the file: writers get kSealed. Returns the end. May be repeated.
  virtual Result<uint64_t> Seal(const Caller& caller, const std::string& path) = 0;
  // Reads from the committed offset. A consumer that does not exist is created at `first`.
  virtual Result<Consumer> OpenConsumer(const Caller& caller, const std::string& path,
                                        const std::string& name, uint64_t first) = 0;
  // Creates or moves a consumer, and returns its offset.
  virtual Result<uint64_t> SetConsumer(const Caller& caller, const std::string& path, const std::string& name,
                                       uint64_t offset) = 0;
  virtual Status RemoveConsumer(const Caller& caller, const std::string& path, const std::string& name) = 0;
};

}  // namespace cairn::client
