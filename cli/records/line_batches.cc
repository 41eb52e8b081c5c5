#include "cli/records/line_batches.h"

#include <fmt/format.h>

#include <span>
#include <utility>

#include "cli/copy/streams.h"
#include "client/records/record_files.h"

namespace cairn::cli {

Result<std::vector<std::string_view>> LineBatches::Next() {
  std::vector<std::string_view> batch;
  while (batch.size() < client::kMaxBatchRecords) {
    const std::string_view rest = std::string_view(buffer_).substr(consumed_);
    const std::string_view line = rest.substr(0, rest.find(delimiter_));
    if (line.size() < rest.size() && line.size() <= max_line_bytes_) {
      batch.push_back(line);
      consumed_ += line.size() + 1;
      continue;
    }
    if (!batch.empty() || ended_) break;
    if (line.size() > max_line_bytes_) {
      return Status(StatusCode::kArgumentTooBig,
                    fmt::format("line {} is longer than {} bytes, the limit for a record of this file",
                                lines_ + 1, max_line_bytes_));
    }
    CAIRN_RETURN_IF_ERROR(ReadMore());
  }
  lines_ += batch.size();
  return batch;
}

Status LineBatches::ReadMore() {
  constexpr size_t kReadBytes = 128 << 10;
  buffer_.erase(0, std::exchange(consumed_, 0));
  const size_t kept = buffer_.size();
  buffer_.resize(kept + kReadBytes);
  const Result<size_t> got =
      ReadAvailable(fd_, std::as_writable_bytes(std::span(buffer_)).subspan(kept), "standard input");
  buffer_.resize(kept + (got.ok() ? *got : 0));
  ended_ = got.ok() && *got == 0;
  if (ended_ && kept != 0) buffer_.push_back(delimiter_);
  return got.status();
}

}  // namespace cairn::cli
