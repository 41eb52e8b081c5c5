// Opens record files by path.
//
// Thread-safety: any thread.
#pragma once

#include <cstdint>
#include <memory>
#include <string_view>

#include "client/records/leased_storage.h"
#include "client/records/record_files.h"

namespace cairn::client {

class RecordClient final : public RecordFiles {
 public:
  explicit RecordClient(const LeasedStorage::Parts& parts) : parts_(parts) {}

  Result<std::unique_ptr<RecordWriter>> OpenWriter(const Caller& caller, std::string_view path,
                                                   const RecordWriterOptions& options) override;
  Result<std::unique_ptr<RecordReader>> OpenReader(const Caller& caller, std::string_view path,
                                                   uint64_t offset) override;

 private:
  const LeasedStorage::Parts parts_;
};

}  // namespace cairn::client
