#include "chunkserver/store/segment_list.h"

#include <charconv>

namespace cairn::chunkserver {
namespace {

constexpr uint64_t kMaxListedSegments = uint64_t{1} << 22;  // 1 PiB

bool TakeSeparator(std::string_view* text, char separator) {
  if (!text->starts_with(separator)) return false;
  text->remove_prefix(1);
  return true;
}

// 0: there is none.
uint32_t TakeSegmentNumber(std::string_view* text) {
  uint32_t number = 0;
  const auto parsed = std::from_chars(text->data(), text->data() + text->size(), number);
  text->remove_prefix(static_cast<size_t>(parsed.ptr - text->data()));
  return number;
}

}  // namespace

std::string FormatSegmentList(const std::set<uint32_t>& numbers) {
  std::string text;
  for (auto next = numbers.begin(); next != numbers.end();) {
    const uint32_t first = *next;
    uint32_t last = first;
    for (++next; next != numbers.end() && *next == last + 1; ++next) ++last;
    if (!text.empty()) text += ',';
    text += std::to_string(first);
    if (last != first) text.append("-").append(std::to_string(last));
  }
  return text.empty() ? "-" : text;
}

std::optional<std::set<uint32_t>> ParseSegmentList(std::string_view text) {
  std::set<uint32_t> numbers;
  if (text == "-") return numbers;
  uint64_t last = 0;
  do {
    const uint64_t first = TakeSegmentNumber(&text);
    if (first <= last) return std::nullopt;
    last = TakeSeparator(&text, '-') ? TakeSegmentNumber(&text) : first;
    if (last < first || numbers.size() + (last - first) >= kMaxListedSegments) return std::nullopt;
    for (uint64_t number = first; number <= last; ++number) {
      numbers.insert(numbers.end(), static_cast<uint32_t>(number));
    }
  } while (TakeSeparator(&text, ','));
  if (!text.empty()) return std::nullopt;
  return numbers;
}

}  // namespace cairn::chunkserver
