#include "cli/machine/config_edits.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cctype>
#include <filesystem>
#include <sstream>

#include "common/config_file.h"
#include "common/escape.h"
#include "common/input_text.h"

namespace cairn::cli {
namespace {

constexpr std::string_view kPackagedExamples[] = {
    "chunkserver.conf master 127.0.0.1:9400",
    "chunkserver.conf data /srv/cairn/disk1",
    "etcd.conf ETCD_NAME m1",
    "etcd.conf ETCD_ADVERTISE_CLIENT_URLS https://m1.example:2379",
    "etcd.conf ETCD_INITIAL_ADVERTISE_PEER_URLS https://m1.example:2380",
    ("etcd.conf ETCD_INITIAL_CLUSTER "
     "m1=https://m1.example:2380,m2=https://m2.example:2380,m3=https://m3.example:2380"),
    "etcd.conf ETCD_INITIAL_CLUSTER_STATE new",
    "etcd.conf ETCD_INITIAL_CLUSTER_TOKEN cairn",
    "etcd.conf ETCD_LISTEN_CLIENT_URLS https://0.0.0.0:2379",
    "etcd.conf ETCD_LISTEN_PEER_URLS https://0.0.0.0:2380",
};

struct EditedLine {
  std::string text;
  std::string end;
};
using EditedLines = std::vector<EditedLine>;

EditedLines SplitForEditing(const std::string& file) {
  EditedLines lines;
  for (size_t at = 0; at < file.size();) {
    const size_t end = std::min(file.find_first_of("\r\n", at), file.size());
    const size_t length = file.compare(end, 2, "\r\n") == 0 ? 2 : 1;
    lines.push_back({file.substr(at, end - at), file.substr(end, length)});
    at = end + length;
  }
  return lines;
}

EditedLines ConfigLinesOf(const std::string& file) {
  const bool utf16 = file.starts_with("\xFF\xFE") || file.starts_with("\xFE\xFF");
  return SplitForEditing(utf16 ? DecodeText(file) : file);
}

std::string JoinEdited(const EditedLines& lines) {
  std::string file;
  for (const EditedLine& line : lines) file += line.text + line.end;
  return file;
}

void AppendEdited(const std::string& text, EditedLines& lines) {
  const std::string end = !lines.empty() && lines.front().end == "\r\n" ? "\r\n" : "\n";
  if (!lines.empty() && lines.back().end.empty()) lines.back().end = end;
  lines.push_back({text, end});
}

// Line by line, so that the entries' numbers are those of `lines`.
std::vector<ConfigEntry> EntriesOfKey(const EditedLines& lines, const std::string& key) {
  std::string text;
  for (const EditedLine& line : lines) text += line.text + "\n";
  std::vector<ConfigEntry> entries = ParseConfig(DecodeText("\n" + text).substr(1));
  std::erase_if(entries,
                [&](const ConfigEntry& entry) { return CanonicalKey(entry.name) != CanonicalKey(key); });
  return entries;
}

// The parser is asked where a value ends, so that its rules for quotes and comments exist once.
bool HoldsWholeEntry(const std::string& text, const ConfigEntry& entry) {
  const std::vector<ConfigEntry> found = ParseConfig(DecodeText(text));
  return !found.empty() && found.front().error == entry.error && found.front().items == entry.items;
}

// Where the comment begins, with the spaces before it.
size_t EndOfEntry(const std::string& line, const ConfigEntry& entry) {
  for (size_t at = line.find_first_of("#;", 1); at != std::string::npos;
       at = line.find_first_of("#;", at + 1)) {
    if (HoldsWholeEntry(line.substr(0, at), entry)) return line.find_last_not_of(" \t", at - 1) + 1;
  }
  return line.size();
}

void ReplaceConfigEntry(const ConfigEntry& entry, const std::string& setting, EditedLines& lines) {
  EditedLine& first = lines[entry.line - 1];
  if (HoldsWholeEntry(first.text, entry)) {
    std::string comment = first.text.substr(EndOfEntry(first.text, entry));
    if (comment.starts_with(';')) comment.insert(0, " ");
    first.text = setting + comment;
    if (first.text.empty()) first.end.clear();
    return;
  }
  // A list of several lines may have a comment on each item, so all of it stays as a comment.
  std::string seen;
  for (size_t i = entry.line - 1; i < lines.size() && !HoldsWholeEntry(seen, entry); ++i) {
    seen += lines[i].text + "\n";
    lines[i].text.insert(0, "#");
  }
  if (!setting.empty()) first.text.insert(0, setting + first.end);
}

std::string ReplacingCharacter(const std::string& text, char from, const std::string& to) {
  std::string result;
  for (const char c : text) result += c == from ? to : std::string(1, c);
  return result;
}

std::string WithoutOctalEscapes(std::string field) {
  for (size_t at = 0; at + 3 < field.size(); ++at) {
    if (field[at] == '\\' && field.find_first_not_of("01234567", at + 1) > at + 3)
      field.replace(at, 4, 1, static_cast<char>(std::stoi(field.substr(at + 1, 3), nullptr, 8)));
  }
  return field;
}

std::optional<FstabEntry> FstabEntryAt(const std::string& line, const std::string& mount_point) {
  FstabEntry entry;
  std::string point;
  std::istringstream(line) >> entry.source >> point >> entry.type;
  if (entry.source.starts_with('#') || point.empty()) return std::nullopt;
  const std::filesystem::path path = WithoutOctalEscapes(point) + "/";
  return path.lexically_normal().parent_path() == mount_point ? std::optional(entry) : std::nullopt;
}

}  // namespace

std::optional<ConfigValue> FindConfigValue(const std::string& file, const std::string& key) {
  const EditedLines lines = ConfigLinesOf(file);
  const std::vector<ConfigEntry> entries = EntriesOfKey(lines, key);
  if (entries.empty()) return std::nullopt;
  ConfigValue value;
  for (const ConfigEntry& entry : entries)
    value.items.insert(value.items.end(), entry.items.begin(), entry.items.end());
  const ConfigEntry& first = entries.front();
  const std::string& line = lines[first.line - 1].text;
  if (entries.size() == 1 && first.has_value && HoldsWholeEntry(line, first)) {
    const std::string setting = line.substr(0, EndOfEntry(line, first));
    value.text = TrimPadding(std::string_view(setting).substr(setting.find('=') + 1));
  } else {
    value.text = ConfigList(value.items);
  }
  return value;
}

Result<std::string> SetConfigValue(const std::string& file, const std::string& key,
                                   const std::optional<std::string>& value, ConfigSyntax syntax) {
  EditedLines lines = ConfigLinesOf(file);
  std::string setting = value ? key + (syntax == ConfigSyntax::kCairn ? " = " : "=") + *value : "";
  for (const ConfigEntry& entry : EntriesOfKey(lines, key)) {
    if (!entry.error.empty())
      return Status(StatusCode::kMalformed, fmt::format("line {}: {}", entry.line, entry.error));
    ReplaceConfigEntry(entry, setting, lines);
    setting.clear();
  }
  if (!setting.empty()) AppendEdited(setting, lines);
  std::string edited = JoinEdited(lines);
  const auto found = FindConfigValue(edited, key);
  if (found.has_value() != value.has_value() ||
      (found && PlainConfigValue(found->text) != PlainConfigValue(*value)))
    return Status(StatusCode::kMalformed, key + " cannot be set; look for an unclosed list or quote");
  return edited;
}

std::string PlainConfigValue(const std::string& text) {
  return fmt::to_string(fmt::join(ParseConfig("key = " + text).front().items, ","));
}

bool IsPackagedValue(const std::string& file_name, const std::string& key, const std::string& plain) {
  const std::string line = file_name + " " + key + " " + plain;
  return std::ranges::count(kPackagedExamples, std::string_view(line)) != 0;
}

Status CheckConfigText(const std::string& text) {
  if (EscapeLine(text) == text && DecodeText(text) == text && text.find_first_of("\"\\") == std::string::npos)
    return Status::Ok();
  return {StatusCode::kInvalidArgument, QuoteInput(text) +
                                            " cannot go into a configuration file; use UTF-8 without "
                                            "double quotes, backslashes and control characters"};
}

std::string ConfigString(const std::string& text) {
  return '"' + ReplacingCharacter(text, '"', "\\\"") + '"';
}

std::string ConfigList(const std::vector<std::string>& items) {
  std::string list;
  for (const std::string& item : items) list += (list.empty() ? "" : ", ") + ConfigString(item);
  return "[" + list + "]";
}

std::string WritablePathLine(const std::string& path) {
  const std::string word = "-" + ReplacingCharacter(path, '%', "%%");
  return "ReadWritePaths=" + (word.find_first_of(" '") == std::string::npos ? word : ConfigString(word)) +
         "\n";
}

std::optional<FstabEntry> FindFstabEntry(const std::string& fstab, const std::string& mount_point) {
  for (const EditedLine& line : SplitForEditing(fstab)) {
    if (auto entry = FstabEntryAt(line.text, mount_point)) return entry;
  }
  return std::nullopt;
}

std::string SetFstabSource(const std::string& fstab, const std::string& mount_point,
                           const std::optional<std::string>& source) {
  EditedLines lines = SplitForEditing(fstab);
  for (EditedLine& line : lines) {
    const auto entry = FstabEntryAt(line.text, mount_point);
    if (!entry) continue;
    if (source) {
      line.text.replace(line.text.find(entry->source), entry->source.size(), *source);
    } else {
      line = {};
    }
    return JoinEdited(lines);
  }
  // Not nofail: services would no longer start after the mount and end before it. With bg, boot does not
  // wait.
  if (source) {
    AppendEdited(fmt::format("{} {} {} defaults,_netdev,allow_other,bg 0 0", *source,
                             ReplacingCharacter(mount_point, ' ', "\\040"), kCairnMountType),
                 lines);
  }
  return JoinEdited(lines);
}

std::string AddFstabOption(const std::string& fstab, const std::string& mount_point,
                           const std::string& option) {
  EditedLines lines = SplitForEditing(fstab);
  for (EditedLine& line : lines) {
    if (!FstabEntryAt(line.text, mount_point)) continue;
    std::istringstream fields(line.text + " ");
    std::string skipped;
    std::string options;
    fields >> skipped >> skipped >> skipped >> options;
    if (options.empty()) {
      line.text += " " + option;
    } else if (("," + options + ",").find("," + option + ",") == std::string::npos) {
      line.text.insert(static_cast<size_t>(fields.tellg()), "," + option);
    }
    break;
  }
  return JoinEdited(lines);
}

std::string MountUnitName(const std::string& mount_point) {
  std::string name;
  for (const char c : mount_point.substr(1)) {
    const auto byte = static_cast<unsigned char>(c);
    if (c == '/') {
      name += '-';
    } else if ((byte < 128 && std::isalnum(byte) != 0) || c == ':' || c == '_' ||
               (c == '.' && !name.empty())) {
      name += c;
    } else {
      name += fmt::format("\\x{:02x}", byte);
    }
  }
  return name + ".mount";
}

}  // namespace cairn::cli
