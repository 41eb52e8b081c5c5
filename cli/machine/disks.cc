#include "cli/machine/disks.h"

#include <fmt/format.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/xattr.h>

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <filesystem>
#include <map>
#include <sstream>

#include "cli/machine/config_edits.h"
#include "cli/machine/layout.h"
#include "common/checksum.h"
#include "common/input_text.h"

namespace cairn::cli {
namespace {

// docs/reference/formats.md has these names and the file IDENTITY.
constexpr std::string_view kNamesOnDisks[] = {"IDENTITY", "IDENTITY.tmp", "STATE", "STATE.tmp",      "LOCK",
                                              "SPARE",    "segments",     "index", "metadata-copies"};

Status ReadDiskOwner(const std::string& text, FoundDisk& disk) {
  std::map<std::string, std::string> fields;
  std::istringstream words(text);
  for (std::string key, value; words >> key >> value;) fields[key] = value;
  const std::string body = text.substr(0, text.rfind("crc "));
  const std::string& server = fields["server"];
  Uuid cluster;
  if (!fields.contains("cairn-disk") ||
      fields["crc"] != fmt::format("{:08x}", Crc32c(std::as_bytes(std::span(body)))) ||
      !Uuid::Parse(fields["cluster"], &cluster) ||
      std::from_chars(server.data(), server.data() + server.size(), disk.server).ec != std::errc()) {
    return {StatusCode::kCorrupt,
            disk.directory.path() + "/IDENTITY is damaged or not Cairn's; leave this disk out"};
  }
  if (cluster) disk.cluster = cluster.ToString();
  return Status::Ok();
}

// What a chunkserver leaves if it is killed before it has written IDENTITY.
bool IsOfUnfinishedStore(const std::string& directory, const std::string& name) {
  if (name != "segments") return name == "LOCK" || name == "IDENTITY.tmp" || name == "SPARE";
  const auto segments = NamesInDirectory(directory + "/segments");
  return segments.ok() && segments->empty();
}

bool ServiceCanEnter(const std::string& directory, identity::FileOwner user) {
  struct stat found{};
  if (stat(directory.c_str(), &found) != 0 || found.st_uid == user.uid) return true;
  return (found.st_mode & (found.st_gid == user.gid ? S_IXGRP : S_IXOTH)) != 0 ||
         getxattr(directory.c_str(), "system.posix_acl_access", nullptr, 0) > 0;
}

}  // namespace

Result<FoundDisk> InspectDisk(const std::string& path) {
  auto directory = HeldDirectory::Open(path);
  if (directory.code() == StatusCode::kNotFound)
    return Status(StatusCode::kNotFound,
                  "the disk " + path + " does not exist; mount it, or create the directory");
  CAIRN_RETURN_IF_ERROR(directory.status());
  FoundDisk disk{*std::move(directory)};
  CAIRN_ASSIGN_OR_RETURN(const auto names, disk.directory.Names());
  CAIRN_ASSIGN_OR_RETURN(const auto owner, disk.directory.Read("IDENTITY"));
  for (const std::string& name : names) {
    if (owner ? std::ranges::count(kNamesOnDisks, std::string_view(name)) != 0
              : IsOfUnfinishedStore(path, name))
      continue;
    return Status(StatusCode::kNotEmpty,
                  fmt::format("the disk {} holds other data, such as {}; give a chunkserver's own directory, "
                              "or for a new disk an empty one",
                              path, QuoteInput(name)));
  }
  disk.blank = names.empty();
  if (owner) CAIRN_RETURN_IF_ERROR(ReadDiskOwner(*owner, disk));
  return disk;
}

Status CheckServiceCanUse(const std::string& path) {
  CAIRN_RETURN_IF_ERROR(CheckConfigText(path));
  for (const char* hidden : {"/home", "/root", "/run/user", "/tmp", "/var/tmp", "/dev"}) {
    if (PathIsWithin(path, hidden))
      return {StatusCode::kFailedPrecondition,
              fmt::format("Cairn's units cannot see {}; use a place outside {}", path, hidden)};
  }
  if (struct statvfs found{}; statvfs(path.c_str(), &found) == 0 && (found.f_flag & ST_RDONLY) != 0)
    return {StatusCode::kReadOnly, path + " is on a read-only file system; mount it for writing"};
  CAIRN_ASSIGN_OR_RETURN(const identity::FileOwner user, ServiceUser());
  for (auto above = std::filesystem::path(path).parent_path(); above.has_relative_path();
       above = above.parent_path()) {
    if (!ServiceCanEnter(above, user))
      return {
          StatusCode::kAccessDenied,
          fmt::format("the user cairn cannot reach {}; allow it with chmod o+x on {}", path, above.string())};
  }
  return Status::Ok();
}

Result<std::vector<std::string>> ChunkserverList(const std::string& key, bool example_counts) {
  CAIRN_ASSIGN_OR_RETURN(const auto text, ReadExactFile(std::string(kConfigDirectory) + kChunkserverConf));
  const auto value = FindConfigValue(text.value_or(""), key);
  std::vector<std::string> items;
  if (!value || (!example_counts && IsPackagedValue(kChunkserverConf, key, PlainConfigValue(value->text))))
    return items;
  for (const std::string& item : value->items) {
    if (std::ranges::count(items, item) == 0) items.push_back(item);
  }
  return items;
}

}  // namespace cairn::cli
