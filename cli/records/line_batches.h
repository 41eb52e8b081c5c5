// Splits a stream into lines as they arrive, so that a slow source is not held back and a fast one is
// batched.
//
// Thread-safety: one thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "common/status.h"

namespace cairn::cli {

class LineBatches {
 public:
  LineBatches(int fd, char delimiter, size_t max_line_bytes)
      : fd_(fd), delimiter_(delimiter), max_line_bytes_(max_line_bytes) {}

  // Waits for at least one line; none means the end. They lack the delimiter, and are valid until the next
  // call. A line that is too long gives kArgumentTooBig, after the lines before it and without being read to
  // its end.
  Result<std::vector<std::string_view>> Next();

 private:
  Status ReadMore();

  const int fd_;
  const char delimiter_;
  const size_t max_line_bytes_;
  std::string buffer_;
  size_t consumed_ = 0;  // bytes of buffer_
  uint64_t lines_ = 0;   // returned so far
  bool ended_ = false;
};

}  // namespace cairn::cli
