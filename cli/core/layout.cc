#include "cli/core/layout.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <nlohmann/json.hpp>

#include "cli/core/json_file.h"
#include "common/input_text.h"
#include "common/json_names.h"
#include "common/replace_file.h"

namespace cairn::cli {
namespace {

constexpr int kFormat = 1;
constexpr int kReplicatedFormat = 2;  // only while there are etcd members, which older versions cannot run
constexpr char kLayoutTypes[] = R"({
  "format": 1, "initialized": true, "metrics": true, "console": true, "secure": true, "etcd_tls": true,
  "master_flags": [""], "chunkserver_flags": [""], "mount_flags": [""],
  "parts": [{"name": "", "address": "", "mountpoint": "", "metrics": "", "console": "", "peer": ""}]})";

Status MakeDirectory(const std::string& path, mode_t mode) {
  std::error_code error;
  std::filesystem::create_directories(std::filesystem::path(path).parent_path(), error);
  if (mkdir(path.c_str(), mode) != 0 && errno != EEXIST) return ErrnoStatus(errno, "mkdir " + path);
  struct stat info {};
  if (stat(path.c_str(), &info) != 0) return ErrnoStatus(errno, path);
  if (!S_ISDIR(info.st_mode)) return {StatusCode::kNotDirectory, path + ": not a directory"};
  return Status::Ok();
}

Status WriteReplacing(const std::string& path, const std::string& text) {
  ReplaceFileOptions options;
  options.temporary = {".new", 0600};
  return ReplaceFile(path, text, options);
}

PartKind KindOf(const std::string& name) {
  if (name == "master" || PartNumber(name, "master") != 0) return PartKind::kMaster;
  if (PartNumber(name, "etcd") != 0) return PartKind::kEtcd;
  if (name == "mount") return PartKind::kMount;
  if (name == "s3") return PartKind::kGateway;
  return PartKind::kChunkserver;
}

}  // namespace

int ChunkserverNumber(const std::string& name) { return PartNumber(name, "cs"); }

int PartNumber(const std::string& name, const std::string& stem) {
  if (!name.starts_with(stem)) return 0;
  const std::string digits = name.substr(stem.size());
  if (digits.empty() || digits.size() > 4 || digits[0] == '0') return 0;
  if (!std::all_of(digits.begin(), digits.end(), [](char c) { return c >= '0' && c <= '9'; })) return 0;
  return std::stoi(digits);
}

const char* BinaryName(PartKind kind) {
  switch (kind) {
    case PartKind::kMaster:
      return "cairn-master";
    case PartKind::kChunkserver:
      return "cairn-chunkserver";
    case PartKind::kMount:
      return "cairn-mount";
    case PartKind::kGateway:
      return "cairn-s3";
    case PartKind::kEtcd:
      return "etcd";
  }
  return "";
}

Result<LocalLayout> LocalLayout::Load(const std::string& directory) {
  std::error_code error;
  LocalLayout layout(std::filesystem::absolute(directory, error).lexically_normal().string());
  while (layout.directory_.size() > 1 && layout.directory_.ends_with('/')) layout.directory_.pop_back();
  const std::string path = layout.directory_ + "/cluster.json";
  const auto text = ReadTextFile(path);
  if (text.code() == StatusCode::kNotFound)
    return Status(StatusCode::kNotFound, "no local cluster in " + layout.directory_ + " (start one with `cairn up`)");
  if (!text.ok()) return text.status();
  auto parsed = ParseJsonLike(*text, kLayoutTypes);
  if (!parsed.ok()) return parsed.status().WithContext(path + ": damaged");
  RestoreExactNames(*parsed);
  const nlohmann::json& json = *parsed;
  const auto format = json.value("format", int64_t{0});
  if (format != kFormat && format != kReplicatedFormat) {
    return Status(
        StatusCode::kMalformed,
        path + ": damaged, or written by another version (expected format " + std::to_string(kFormat) + " or " +
            std::to_string(kReplicatedFormat) + ")");
  }
  layout.initialized = json.value("initialized", false);
  layout.metrics = json.value("metrics", false);
  layout.console = json.value("console", true);
  layout.secure = json.value("secure", false);
  layout.etcd_tls = json.value("etcd_tls", false);
  const auto flags = [&json](const char* name) { return json.value(name, std::vector<std::string>()); };
  layout.master_flags = flags("master_flags");
  layout.chunkserver_flags = flags("chunkserver_flags");
  layout.mount_flags = flags("mount_flags");
  for (const auto& item : json.value("parts", nlohmann::json::array())) {
    LocalPart part{.name = item.value("name", ""),
                   .address = item.value("address", ""),
                   .mountpoint = item.value("mountpoint", ""),
                   .metrics = item.value("metrics", ""),
                   .console = item.value("console", ""),
                   .peer = item.value("peer", "")};
    if (KindOf(part.name) == PartKind::kChunkserver && ChunkserverNumber(part.name) == 0) {
      return Status(StatusCode::kMalformed, path + ": unknown part " + QuoteInput(part.name));
    }
    part.kind = KindOf(part.name);
    layout.parts_.push_back(std::move(part));
  }
  const bool several = format == kReplicatedFormat;
  const auto misnamed = [several](const std::string& name) { return several == (name == "master"); };
  if (several != layout.replicated() || std::ranges::any_of(layout.NamesOf(PartKind::kMaster), misnamed))
    return Status(StatusCode::kMalformed, path + ": damaged: format 1 has the part master, and format 2 has master1, ... and etcd1, ...");
  return layout;
}

Status LocalLayout::MakeFolders() const {
  CAIRN_RETURN_IF_ERROR(MakeDirectory(directory_, 0700));
  for (const char* folder : {"run", "log", "data"}) {
    CAIRN_RETURN_IF_ERROR(MakeDirectory(directory_ + "/" + folder, 0700));
  }
  return Status::Ok();
}

Status LocalLayout::Save() const {
  CAIRN_RETURN_IF_ERROR(MakeFolders());
  nlohmann::json json;
  json["format"] = replicated() ? kReplicatedFormat : kFormat;
  json["initialized"] = initialized;
  if (metrics) json["metrics"] = true;
  if (!console) json["console"] = false;
  if (secure) json["secure"] = true;
  if (etcd_tls) json["etcd_tls"] = true;
  if (!master_flags.empty()) json["master_flags"] = master_flags;
  if (!chunkserver_flags.empty()) json["chunkserver_flags"] = chunkserver_flags;
  if (!mount_flags.empty()) json["mount_flags"] = mount_flags;
  json["parts"] = nlohmann::json::array();
  for (const LocalPart& part : parts_) {
    nlohmann::json item{{"name", part.name}};
    if (!part.address.empty()) item["address"] = part.address;
    if (!part.mountpoint.empty()) item["mountpoint"] = part.mountpoint;
    if (!part.metrics.empty()) item["metrics"] = part.metrics;
    if (!part.console.empty()) item["console"] = part.console;
    if (!part.peer.empty()) item["peer"] = part.peer;
    json["parts"].push_back(std::move(item));
  }
  return WriteReplacing(directory_ + "/cluster.json", JsonText(json) + "\n");
}

Status LocalLayout::SaveMetricsTargets() const {
  auto targets = nlohmann::json::array();
  for (const LocalPart& part : parts_) {
    if (part.metrics.empty()) continue;
    targets.push_back({{"targets", {part.metrics}}, {"labels", {{"part", part.name}}}});
  }
  return WriteReplacing(MetricsTargetsFile(), JsonText(targets) + "\n");
}

const LocalPart* LocalLayout::Find(const std::string& name) const {
  const auto it =
      std::find_if(parts_.begin(), parts_.end(), [&](const LocalPart& p) { return p.name == name; });
  return it == parts_.end() ? nullptr : &*it;
}

LocalPart* LocalLayout::Find(const std::string& name) {
  return const_cast<LocalPart*>(static_cast<const LocalLayout*>(this)->Find(name));
}

LocalPart& LocalLayout::Add(LocalPart part) {
  part.kind = KindOf(part.name);
  parts_.push_back(std::move(part));
  return parts_.back();
}

void LocalLayout::Remove(const std::string& name) {
  std::erase_if(parts_, [&](const LocalPart& part) { return part.name == name; });
}

std::vector<std::string> LocalLayout::NamesOf(PartKind kind) const {
  std::vector<std::string> names;
  for (const LocalPart& part : parts_) {
    if (part.kind == kind) names.push_back(part.name);
  }
  return names;
}

std::vector<std::string> LocalLayout::AddressesOf(PartKind kind) const {
  std::vector<std::string> addresses;
  for (const LocalPart& part : parts_) {
    if (part.kind == kind && !part.address.empty()) addresses.push_back(part.address);
  }
  return addresses;
}

std::string LocalLayout::AdminTokenFile() const {
  // Masters share one token, but a new or wiped master does not have it yet.
  std::string path = DataDirectory("master") + "/admin-token";
  for (const std::string& name : NamesOf(PartKind::kMaster)) {
    path = DataDirectory(name) + "/admin-token";
    if (access(path.c_str(), F_OK) == 0) break;
  }
  return path;
}

int LocalLayout::chunkservers() const {
  return static_cast<int>(std::count_if(parts_.begin(), parts_.end(), [](const LocalPart& part) {
    return part.kind == PartKind::kChunkserver;
  }));
}

}  // namespace cairn::cli
