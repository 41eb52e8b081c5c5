// The bounds and consumers of one open record file. The client finds record boundaries; the master changes
// the offsets and deletes chunks in one transaction, so a trim never overtakes a consumer.
//
// Thread-safety: one thread at a time.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "client/records/leased_storage.h"
#include "client/records/record_files.h"
#include "client/transactions/transactions.h"

namespace cairn::client {

class QueueFile {
 public:
  QueueFile(Client& client, const Caller& caller, std::string path, std::unique_ptr<LeasedStorage> storage)
      : client_(client), caller_(caller), path_(std::move(path)), storage_(std::move(storage)) {}

  InodeId inode() const { return storage_->inode(); }
  Result<QueueState> Describe();
  // A copy of a file in use can leave one beyond the end, where it would miss what is
  // appended.
  Status CheckConsumersAreWithin();
  Result<std::optional<uint64_t>> OffsetOf(const std::string& consumer);
  // kTrimmed if `offset` was freed by a trim that the attributes do not show: after a restore of the
  // metadata, or in
  // a plain copy. Otherwise `refusal`.
  Status ExplainHole(uint64_t offset, const Status& refusal);
  // These give kConflict if somebody else was faster, and may then be repeated.
  Result<uint64_t> MoveConsumer(const std::string& name, uint64_t from, uint64_t to);
  Result<Trimmed> Trim(const TrimOptions& options, int64_t now_seconds);

 private:
  // Where the options would have the file begin, if it had no consumers.
  Result<uint64_t> WantedStart(const TrimOptions& options, const QueueState& state, int64_t now_seconds);
  Result<uint64_t> FirstRecordFrom(uint64_t position, uint64_t end);
  Result<uint64_t> EndOfOlder(int64_t unix_seconds, const QueueState& state);
  Result<std::string> Read(uint64_t offset, size_t length);
  Result<uint64_t> FirstData();
  Status FreeBefore(uint64_t start, const TrimOptions& options);
  Status Commit(TransactionStep step);

  Client& client_;
  const Caller& caller_;
  const std::string path_;
  const std::unique_ptr<LeasedStorage> storage_;
  TimeMark newest_;  // from Describe
};

}  // namespace cairn::client
