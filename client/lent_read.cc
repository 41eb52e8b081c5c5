#include "client/lent_read.h"

#include <cstring>
#include <functional>
#include <utility>

#include "common/check.h"

namespace cairn::client {
namespace {

// Also keeps the parts of a read between many buffered writes below IOV_MAX.
constexpr size_t kMinLentBytes = 16u << 10;

thread_local LentRead* lent_read = nullptr;

}  // namespace

LentRead::LentRead(std::span<std::byte> buffer) : buffer_(buffer) {
  CAIRN_CHECK(lent_read == nullptr, "lent reads do not nest");
  lent_read = this;
}

LentRead::~LentRead() { lent_read = nullptr; }

std::vector<iovec> LentRead::Parts(size_t length) const {
  std::vector<iovec> parts;
  size_t at = 0;
  for (const auto& [offset, bytes] : pieces_) {
    CAIRN_CHECK(at <= offset && offset + bytes.size() <= length, "pieces ascend within the result");
    if (at < offset) parts.push_back({buffer_.data() + at, offset - at});
    parts.push_back({const_cast<std::byte*>(bytes.data()), bytes.size()});
    at = offset + bytes.size();
  }
  if (at < length) parts.push_back({buffer_.data() + at, length - at});
  return parts;
}

LentRead* LentRead::Covering(const std::byte* address) {
  if (lent_read == nullptr) return nullptr;
  const std::span<const std::byte> buffer = lent_read->buffer_;
  const std::less<> before;
  return !before(address, buffer.data()) && before(address, buffer.data() + buffer.size()) ? lent_read
                                                                                           : nullptr;
}

void LentRead::Restart(std::span<const std::byte> buffer) {
  if (LentRead* lent = Covering(buffer.data())) lent->pieces_.clear();
}

void LentRead::Deliver(net::SharedBytes bytes, std::byte* out) {
  LentRead* const lent = Covering(out);
  if (lent != nullptr && bytes.size() >= kMinLentBytes) {
    lent->pieces_.push_back({static_cast<size_t>(out - lent->buffer_.data()), std::move(bytes)});
  } else {
    std::memcpy(out, bytes.data(), bytes.size());
  }
}

}  // namespace cairn::client
