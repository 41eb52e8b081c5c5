// Pipes, terminals and the standard streams as the ends of a copy. A signal ends every wait for them.
//
// Thread-safety: one thread per descriptor.
#pragma once

#include <string>

#include "cli/copy/tree.h"

namespace cairn::cli {

// Waits for at least one byte; 0 means the end.
Result<size_t> ReadAvailable(int fd, std::span<std::byte> buffer, const std::string& name);
// Fills `buffer`, unless the stream ends.
Result<size_t> ReadStream(int fd, std::span<std::byte> buffer, const std::string& name);
// A blocking descriptor can be interrupted only in the main thread, which receives the signals.
Status WriteStream(int fd, std::span<const std::byte> data, const std::string& name);
// Whether the reader of the pipe has gone, which a command with nothing to print would not notice.
bool StandardOutputIsClosed();

class StandardInput final : public Reader {
 public:
  Result<size_t> Read(uint64_t offset, std::span<std::byte> buffer) override;
  Result<uint64_t> NextData(uint64_t offset) override { return offset; }
  // A pipe with the mode of a new file.
  Result<client::Attributes> Stat() override;
};

class StandardOutput final : public Writer {
 public:
  Status Write(uint64_t offset, std::span<const std::byte> data) override;
  Status SetSize(uint64_t) override { return {StatusCode::kNotSupported, "standard output has no size"}; }
  Status Close() override { return Status::Ok(); }
};

}  // namespace cairn::cli
