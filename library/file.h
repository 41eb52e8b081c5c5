// An open file. It does for the client what the kernel does for a mount: follows links, checks how the file
// was opened, and clears set-id bits.
//
// Thread-safety: any thread, except Finish.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "common/mutex.h"
#include "library/connection.h"

namespace cairn::library {

class File final : public Object {
 public:
  static constexpr std::string_view kKind = "a file";
  using Differences = std::map<std::pair<ChunkId, ServerId>, std::string>;

  // `flags` and `mode` are those of cairn_open.
  static Result<std::unique_ptr<File>> Open(Connection& connection, const std::string& path, uint32_t flags,
                                            uint32_t mode);
  File(Connection& connection, std::string path, uint32_t flags);
  ~File() override;

  Result<size_t> Read(uint64_t offset, std::span<std::byte> buffer);
  Status Write(uint64_t offset, std::span<const std::byte> data);
  Status Truncate(uint64_t size);
  // Replaces the content, and returns its size.
  Result<int64_t> CopyFrom(File& source);
  Status Flush();
  Status Sync();
  Result<client::Attributes> Stat();
  // Flushes and closes.
  Status Finish() override;
  // One line for each differing replica that quorum reads found since the last call.
  Differences TakeDifferences();

  const std::string& path() const { return path_; }
  client::Handle handle() const { return handle_; }
  // As they were when it was opened.
  const client::Attributes& opened() const { return opened_; }

 private:
  Status OpenExisting();
  Status Create(uint32_t mode);
  Status PrepareChange();
  Result<size_t> ReadByQuorum(uint64_t offset, std::span<std::byte> buffer);
  client::OpenFlags ClientFlags() const;
  bool Has(uint32_t flags) const { return (flags_ & flags) != 0; }

  // Constant between Open and Finish.
  Connection& connection_;
  client::Client& client_;
  const client::Caller& caller_;
  const std::string path_;
  const uint32_t flags_;
  client::Handle handle_ = client::Handle::kNone;
  client::Attributes opened_;

  std::atomic<bool> privileges_dropped_{false};

  Mutex mu_;
  Differences differences_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::library
