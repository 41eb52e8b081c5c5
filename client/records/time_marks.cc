#include "client/records/time_marks.h"

#include <fmt/format.h>

#include <cmath>
#include <span>
#include <sstream>

#include "common/checksum.h"

namespace cairn::client {

uint32_t TimeMarkCheck(std::string_view end_mark) {
  return Crc32c(std::as_bytes(std::span(end_mark.substr(0, 4))));
}

std::vector<TimeMark> ParseTimeMarks(std::string_view text) {
  std::istringstream lines{std::string(text)};
  lines.imbue(std::locale::classic());
  std::vector<TimeMark> marks;
  for (TimeMark mark;
       marks.size() < kMaxTimeMarks && lines >> mark.offset >> mark.unix_seconds >> mark.check;)
    marks.push_back(mark);
  return marks;
}

std::string WithTimeMark(std::string_view text, const TimeMark& mark) {
  std::vector<TimeMark> marks = ParseTimeMarks(text);
  // Trimming changes the file's mtime, but makes no record younger.
  if (!marks.empty() && marks.back().offset == mark.offset && marks.back().check == mark.check)
    return std::string(text);
  std::erase_if(marks, [&](const TimeMark& other) { return other.offset >= mark.offset; });
  marks.push_back(mark);
  if (marks.size() > kMaxTimeMarks) {
    const auto age = [&](size_t at) {
      return std::abs(static_cast<double>(mark.unix_seconds) - static_cast<double>(marks[at].unix_seconds)) +
             kTimeMarkSeconds;
    };
    const auto gap_without = [&](size_t at) { return age(at - 1) / age(at + 1); };
    size_t least = 1;
    for (size_t at = 2; at + 1 < marks.size(); ++at) {
      if (gap_without(at) < gap_without(least)) least = at;
    }
    marks.erase(marks.begin() + static_cast<ptrdiff_t>(least));
  }
  std::string list;
  for (const TimeMark& each : marks)
    list += fmt::format("{} {} {}\n", each.offset, each.unix_seconds, each.check);
  return list;
}

}  // namespace cairn::client
