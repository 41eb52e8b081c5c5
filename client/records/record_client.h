// Opens record files by path.
//
// Thread-safety: any thread.
#pragma once

#include <cstdint>
#include <memory>
#include <string_view>

#include "client/records/leased_storage.h"
#include "client/records/queue_file.h"
#include "client/records/record_files.h"

namespace cairn::client {

class RecordClient final : public RecordFiles {
 public:
  explicit RecordClient(const LeasedStorage::Parts& parts) : parts_(parts) {}

  Result<std::unique_ptr<RecordWriter>> OpenWriter(const Caller& caller, std::string_view path,
                                                   const RecordWriterOptions& options) override;
  Result<std::unique_ptr<RecordReader>> OpenReader(const Caller& caller, std::string_view path,
                                                   uint64_t offset) override;
  Result<QueueState> Describe(const Caller& caller, const std::string& path) override;
  Result<Trimmed> Trim(const Caller& caller, const std::string& path, const TrimOptions& options) override;
  Result<uint64_t> Seal(const Caller& caller, const std::string& path) override;
  Result<Consumer> OpenConsumer(const Caller& caller, const std::string& path, const std::string& name,
                                uint64_t first) override;
  Result<uint64_t> SetConsumer(const Caller& caller, const std::string& path, const std::string& name,
                               uint64_t offset) override;
  Status RemoveConsumer(const Caller& caller, const std::string& path, const std::string& name) override;

 private:
  Result<std::unique_ptr<QueueFile>> OpenQueue(const Caller& caller, const std::string& path,
                                               OpenFlags flags);

  const LeasedStorage::Parts parts_;
};

}  // namespace cairn::client
