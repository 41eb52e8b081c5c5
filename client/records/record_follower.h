// The RecordReader. It fetches a window of the file in one step and decodes it without a lease, so a slow
// consumer holds up no producer. At the end of the file it polls, which is local while its read lease lasts.
//
// Thread-safety: one thread at a time.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>

#include "client/records/record_files.h"
#include "client/records/record_format.h"
#include "client/records/record_storage.h"

namespace cairn::client {

class RecordFollower final : public RecordReader {
 public:
  // `path` is for messages.
  RecordFollower(std::unique_ptr<RecordStorage> storage, std::string path, uint64_t offset);
  // Checks the file and the offset. Call it first.
  Status Start();

  Result<std::optional<Record>> Next(int64_t timeout_ms) override;
  uint64_t offset() const override { return offset_; }
  std::string mark() const override { return last_mark_; }
  bool caught_up() const override { return offset_ >= size_at_start_; }

 private:
  Status CheckStart(const RecordFileState& file, uint64_t start);
  // Gives kTrimmed for what looks like damage because the bytes were freed.
  Status Explain(const Status& status);
  // Next without waiting.
  Result<std::optional<Record>> Poll();
  Status Fetch(const RecordFileState& file);
  bool IsDuplicate(const RecordContent& content);
  Status DescribeDamage() const;

  const std::unique_ptr<RecordStorage> storage_;
  const std::string path_;
  uint64_t offset_;
  uint64_t size_at_start_ = 0;
  bool at_seal_ = false;
  RecordFileState fetched_;  // at the last fetch
  std::string last_mark_;    // the bytes before offset_; they differ in a file that was written anew
  std::string window_;
  std::string_view unread_;                               // the part of window_ from offset_ on
  std::unordered_map<uint64_t, uint64_t> last_sequence_;  // by producer; bounded
};

}  // namespace cairn::client
