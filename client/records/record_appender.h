// The RecordWriter. Calls queue up, and one calling thread at a time sends a group: the records at the front
// of the queue, as one mutation.
//
// Only one group is ever unconfirmed. If its outcome is unknown, the next step compares it with the file and
// sends its records again only if they are not there. So the file gets neither duplicates nor holes.
//
// Thread-safety: any thread.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "client/records/record_files.h"
#include "client/records/record_storage.h"
#include "common/mutex.h"
#include "common/service_rules.h"

namespace cairn::client {

class RecordAppender final : public RecordWriter {
 public:
  // `path` is for messages.
  RecordAppender(std::unique_ptr<RecordStorage> storage, std::string path, uint64_t producer,
                 const RecordWriterOptions& options, ServiceRules rules = {});
  // Checks that records can follow what the file holds. Call it first.
  Status Start();

  Appended Append(std::span<const std::string_view> records) override;
  size_t max_record_bytes() const override;

 private:
  // One Append. Guarded by mu_.
  struct Batch {
    std::span<const std::string_view> records;
    std::vector<uint64_t> stored;
    std::vector<uint64_t> unconfirmed;  // offsets of the records after those, which are in the group
    std::optional<Status> outcome;      // set when it leaves the queue
  };

  // The batch's payload bytes, if it is within the limits.
  Result<uint64_t> Measure(std::span<const std::string_view> records) const;
  void Finish(Batch& batch, const Status& status) CAIRN_REQUIRES(mu_);

  Status SendWithRetries() CAIRN_EXCLUDES(mu_);
  Status Send(const RecordFileState& file);
  Status CheckEnd(const RecordFileState& file);
  void FormGroup(uint64_t offset);
  Status AcknowledgeGroup();
  void DropGroup();

  const std::unique_ptr<RecordStorage> storage_;
  const std::string path_;
  const uint64_t producer_;
  const RecordWriterOptions options_;
  const ServiceRules rules_;

  Mutex mu_;
  CondVar changed_;
  std::deque<Batch*> queue_ CAIRN_GUARDED_BY(mu_);  // one per waiting thread
  bool sending_ CAIRN_GUARDED_BY(mu_) = false;

  // These belong to the thread that set sending_.
  std::string group_;  // empty: nothing is unconfirmed
  uint64_t group_offset_ = 0;
  uint64_t next_sequence_ = 0;
  TimeMark time_mark_;       // to be stored
  RecordFileState checked_;  // known to end with a whole frame
};

}  // namespace cairn::client
