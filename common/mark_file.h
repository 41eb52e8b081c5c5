// A file that holds a few numbers and is overwritten in place, so that an update needs no new space and is
// one sector write.
//
//   number:8 ... crc32c:8     little-endian; the checksum covers the numbers
//
// A mark is a lower bound on what happened. One that is missing or damaged proves nothing and reads as
// absent.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "common/status.h"

namespace cairn {

class MarkFile {
 public:
  explicit MarkFile(std::string path) : path_(std::move(path)) {}
  ~MarkFile();
  MarkFile(const MarkFile&) = delete;
  MarkFile& operator=(const MarkFile&) = delete;

  // Exactly `count` numbers.
  std::optional<std::vector<uint64_t>> Read(size_t count) const;
  // Creates the file if needed. The mark survives a crash of the process; after Sync, also a loss of power.
  Status Write(std::span<const uint64_t> numbers);
  Status Sync();

 private:
  const std::string path_;
  int fd_ = -1;
  bool name_synced_ = false;
};

}  // namespace cairn
