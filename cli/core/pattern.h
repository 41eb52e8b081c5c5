// Matching of names against shell patterns. Thread-safety: any thread.
#pragma once

#include <fnmatch.h>

#include <clocale>
#include <string>

namespace cairn::cli {

// fnmatch(3) with its `flags`, in the character set of the user's locale.
inline bool MatchesPattern(const std::string& pattern, const std::string& text, int flags = 0) {
  // Null if the locale is not installed; uselocale then changes nothing.
  static auto* const user_locale = newlocale(LC_CTYPE_MASK, "", nullptr);
  auto* const previous = uselocale(user_locale);
  const bool matches = fnmatch(pattern.c_str(), text.c_str(), flags) == 0;
  uselocale(previous);
  return matches;
}

}  // namespace cairn::cli
