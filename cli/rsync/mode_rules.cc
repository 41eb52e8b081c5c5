#include "cli/rsync/mode_rules.h"

#include <charconv>

#include "cli/rsync/path_filter.h"
#include "common/input_text.h"

namespace cairn::cli {

bool ModeRules::Parse(std::string_view text, uint32_t umask, Rule* rule) {
  if (text.starts_with('D') || text.starts_with('F')) {
    rule->only = text[0];
    text.remove_prefix(1);
  }
  const size_t sign = text.find_first_of("+-=");
  if (sign == std::string_view::npos) {
    rule->cleared = 07777;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), rule->set, 8);
    return error == std::errc() && end == text.data() + text.size() && rule->set <= 07777;
  }
  const std::string_view who = text.substr(0, sign), what = text.substr(sign + 1);
  if (who.find_first_not_of("ugoa") != std::string_view::npos ||
      what.find_first_not_of("rwxXst") != std::string_view::npos)
    return false;
  const auto bits = [](std::string_view part, const char* letters, uint32_t value) {
    return part.find_first_of(letters) == std::string_view::npos ? 0 : value;
  };
  const uint32_t classes =
      who.empty() ? 0777 : bits(who, "ua", 0700) | bits(who, "ga", 070) | bits(who, "oa", 07);
  const uint32_t ids = bits(who, "u", 04000) | bits(who, "g", 02000);
  const uint32_t special = bits(what, "s", ids != 0 ? ids : 04000) | bits(what, "t", 01000);
  const uint32_t rights = bits(what, "r", 0444) | bits(what, "w", 0222) | bits(what, "xX", 0111);
  (text[sign] == '-' ? rule->cleared : rule->set) = (rights & (who.empty() ? ~umask : classes)) | special;
  if (text[sign] == '=') rule->cleared = classes | (special != 0 ? ids : 0);
  rule->executes_if_any = bits(what, "X", 1) != 0;
  return true;
}

Status ModeRules::Add(std::string_view text, uint32_t umask) {
  do {
    const std::string_view part = TakeUntil(&text, ',');
    if (!Parse(part, umask, &rules_.emplace_back()))
      return {StatusCode::kInvalidArgument, QuoteInput(part) + " is not a mode such as D750, F640 or go-w"};
  } while (!text.empty());
  return Status::Ok();
}

uint32_t ModeRules::Apply(uint32_t mode, bool is_directory) const {
  const bool executes = is_directory || (mode & 0111) != 0;
  for (const Rule& rule : rules_) {
    if (rule.only == (is_directory ? 'F' : 'D')) continue;
    mode = (mode & ~rule.cleared) | (rule.executes_if_any && !executes ? rule.set & ~0111U : rule.set);
  }
  return mode;
}

}  // namespace cairn::cli
