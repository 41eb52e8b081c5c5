#include "master/replication/log_keys.h"

#include <fmt/format.h>

#include <charconv>
#include <utility>

namespace cairn::master {

LogKeys::LogKeys(std::string prefix) : prefix_(std::move(prefix)) {
  if (!prefix_.ends_with('/')) prefix_.push_back('/');
}

std::string LogKeys::Record(uint64_t sequence, uint32_t part) const {
  return fmt::format("{}log/{:016x}.{:06x}", prefix_, sequence, part);
}

std::optional<uint64_t> LogKeys::SequenceOf(std::string_view key) const {
  constexpr size_t kDigits = 16;
  const std::string folder = prefix_ + "log/";
  if (!key.starts_with(folder) || key.size() < folder.size() + kDigits) return std::nullopt;
  const std::string_view digits = key.substr(folder.size(), kDigits);
  uint64_t sequence = 0;
  const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), sequence, 16);
  if (error != std::errc() || end != digits.data() + digits.size()) return std::nullopt;
  return sequence;
}

}  // namespace cairn::master
