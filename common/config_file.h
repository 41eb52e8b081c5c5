// The parser of configuration files, for all four programs. The syntax is what INI and TOML have in common:
//
//   [section]
//   name = value          # comment
//   name = "quoted value" ; comment
//   name = ["a", "b"]     # may span lines; also a, b and a b
//   name                  # the same as name = true
//
// Which names exist, and which of them take lists, is up to the caller.
//
// Thread-safety: pure functions.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace cairn {

struct ConfigEntry {
  size_t line = 0;      // from 1
  std::string section;  // a CanonicalKey; empty before the first section and in [default]
  std::string name;     // as written; compare its CanonicalKey
  bool has_value = false;
  std::vector<std::string> items;  // the value as a list
  std::string value;               // the value as one string
  bool explicit_list = false;      // several items in brackets or quotes, so `value` makes no sense
  std::string error;               // why the line cannot be read; the lines after it still are
  bool over_limit = false;         // with `error`: the file is too long, and is read no further
};

// `text` comes from DecodeText.
std::vector<ConfigEntry> ParseConfig(std::string_view text);

}  // namespace cairn
