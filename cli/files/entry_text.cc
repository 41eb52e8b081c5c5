#include "cli/files/entry_text.h"

#include <fmt/format.h>

#include "cli/core/format.h"

namespace cairn::cli {

using client::Attributes;
using nlohmann::json;

std::string EntryColumns(const Attributes& attr, const EntryFormat& format) {
  std::string text;
  if (format.inode) text += fmt::format("{:>8} ", attr.inode.value());
  if (format.blocks) {
    text += fmt::format("{:>8} ", format.human ? HumanSize(attr.blocks_512 * 512)
                                               : std::to_string((attr.blocks_512 + 1) / 2));
  }
  if (!format.details) return text;
  text += fmt::format("{} {:>3} ", ModeString(attr.type, attr.mode), attr.nlink);
  if (!format.no_owner) {
    text += fmt::format("{:<8} ", format.numeric_ids ? std::to_string(attr.uid) : UserName(attr.uid));
  }
  if (!format.no_group) {
    text += fmt::format("{:<8} ", format.numeric_ids ? std::to_string(attr.gid) : GroupName(attr.gid));
  }
  const client::TimeSpec& time = attr.*format.time;
  return text + fmt::format("{:>12} {} ", format.human ? HumanSize(attr.size) : std::to_string(attr.size),
                            format.full_time ? FullTime(time) : IsoTime(time));
}

json EntryJson(const std::string& path, const Attributes& attr, const std::string& target) {
  auto time = [](const client::TimeSpec& t) { return json{{"seconds", t.seconds}, {"nanos", t.nanos}}; };
  json row = {{"path", path},
              {"inode", attr.inode.value()},
              {"type", TypeWord(attr.type)},
              {"mode", attr.mode},
              {"nlink", attr.nlink},
              {"uid", attr.uid},
              {"gid", attr.gid},
              {"size", attr.size},
              {"blocks_512", attr.blocks_512},
              {"atime", time(attr.atime)},
              {"mtime", time(attr.mtime)},
              {"ctime", time(attr.ctime)},
              {"btime", time(attr.btime)}};
  if (!target.empty()) row["target"] = target;
  return row;
}

std::string LinkTarget(const ClusterPath& where, const Attributes& attr) {
  if (attr.type != client::FileType::kSymlink) return {};
  const auto target = where.client->ReadLink(where.caller, attr.inode);
  return target.ok() ? *target : "?";
}

}  // namespace cairn::cli
