// The local end of `snapshot send` and `receive`: a file, a device, a pipe, or "-" for a standard stream.
// A regular file is written under a temporary name, which the destructor removes.
//
// Thread-safety: the main thread, whose waits a signal ends.
#pragma once

#include <cstddef>
#include <span>
#include <string>

#include "common/status.h"

namespace cairn::cli {

class StreamFile {
 public:
  StreamFile() = default;
  ~StreamFile();
  StreamFile(const StreamFile&) = delete;
  StreamFile& operator=(const StreamFile&) = delete;

  // Both refuse a terminal.
  Status OpenInput(const std::string& path);
  Status OpenOutput(const std::string& path);

  Result<size_t> Read(std::span<std::byte> buffer) const;
  Status Write(std::span<const std::byte> bytes) const;
  // Makes the output durable under its final name.
  Status Publish();

 private:
  Status Adopt(int fd, const std::string& instead_of_terminal);

  int fd_ = -1;
  std::string name_;  // for messages
  std::string final_path_;
  std::string temporary_path_;
};

}  // namespace cairn::cli
