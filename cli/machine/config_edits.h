// Changes one setting in the text of a configuration file or of fstab, and leaves the other lines as they
// are.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "common/status.h"

namespace cairn::cli {

enum class ConfigSyntax : uint8_t { kCairn, kEnvironment };  // `key = value`, `KEY=value`

struct ConfigValue {
  std::vector<std::string> items;  // of all the key's lines
  std::string text;                // as SetConfigValue takes it
};

std::optional<ConfigValue> FindConfigValue(const std::string& file, const std::string& key);
// Without a value, removes the key. Fails if the result would not read back, as after an unclosed list.
Result<std::string> SetConfigValue(const std::string& file, const std::string& key,
                                   const std::optional<std::string>& value, ConfigSyntax syntax);
// The form in which values are compared: without quotes, and a list's items joined by commas.
std::string PlainConfigValue(const std::string& text);
// Whether the packages ship this line as an example, so that it is nobody's edit.
bool IsPackagedValue(const std::string& file_name, const std::string& key, const std::string& plain);

// Whether configuration files, units and fstab can all hold this text. The functions below need that.
Status CheckConfigText(const std::string& text);
std::string ConfigString(const std::string& text);
std::string ConfigList(const std::vector<std::string>& items);
// The line of a unit that lets it write below `path`, and start without it.
std::string WritablePathLine(const std::string& path);

inline constexpr char kCairnMountType[] = "fuse.cairn";

struct FstabEntry {
  std::string source;
  std::string type;
};
std::optional<FstabEntry> FindFstabEntry(const std::string& fstab, const std::string& mount_point);
// Changes only the source of a line that exists, or adds one. Without a source, removes the line.
std::string SetFstabSource(const std::string& fstab, const std::string& mount_point,
                           const std::optional<std::string>& source);
std::string AddFstabOption(const std::string& fstab, const std::string& mount_point,
                           const std::string& option);
// As `systemd-escape --path --suffix=mount`, for a normal absolute path other than the root.
std::string MountUnitName(const std::string& mount_point);

}  // namespace cairn::cli
