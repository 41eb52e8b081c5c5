#include "chunkserver/store/disk_files.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <charconv>
#include <cstdio>
#include <fstream>
#include <map>
#include <set>
#include <span>
#include <sstream>
#include <vector>

#include "chunkserver/store/segment_list.h"
#include "common/checksum.h"
#include "common/replace_file.h"
#include "common/shortage.h"

namespace cairn::chunkserver {
namespace {

constexpr const char* kIdentity = "IDENTITY";
constexpr const char* kState = "STATE";
constexpr const char* kLock = "LOCK";
constexpr size_t kMaxFieldsBytes = 64u << 20;  // more than the longest list of segments takes; a longer file fails its checksum

using Fields = std::vector<std::pair<std::string, std::string>>;

std::string HexCrc(const std::string& text) {
  char hex[16];
  std::snprintf(hex, sizeof(hex), "%08x", Crc32c(std::as_bytes(std::span(text.data(), text.size()))));
  return hex;
}

Status WriteFields(const std::string& directory, const char* name, const Fields& fields, StoreEnv* env) {
  const std::string path = directory + "/" + name;
  std::string text;
  for (const auto& [key, value] : fields) {
    if (!value.empty()) text += key + " " + value + "\n";  // a reader would take the next key for the value
  }
  text += "crc " + HexCrc(text) + "\n";
  ReplaceFileOptions options;
  options.temporary = {".tmp", 0640};
  options.sync_file = [env](int fd) { return env->SyncFile(fd, SyncPoint::kSmallFile); };
  options.sync_directory = [&](const std::string&) { return env->SyncDirectory(directory, SyncPoint::kSmallFileName); };
  return ReplaceFile(path, text, options);
}

Result<std::map<std::string, std::string>> ReadFields(const std::string& directory, const char* name,
                                                      const std::string& kind) {
  const std::string path = directory + "/" + name;
  std::ifstream file(path, std::ios::binary);
  if (!file) {
    if (errno == ENOENT)
      return Status(StatusCode::kNotFound, path + " does not exist");
    return ErrnoStatus(errno, "open " + path);
  }
  std::string text;
  for (std::array<char, 8192> part; file && text.size() < kMaxFieldsBytes;)
    text.append(part.data(), static_cast<size_t>(file.read(part.data(), std::ssize(part)).gcount()));
  if (file.bad() && IsShortage(errno)) return ErrnoStatus(errno, "read " + path);
  const size_t crc_at = text.rfind("crc ");
  if (crc_at == std::string::npos || text.substr(crc_at) != "crc " + HexCrc(text.substr(0, crc_at)) + "\n") {
    return Status(StatusCode::kCorrupt, path + " is damaged (its checksum does not match)");
  }
  std::map<std::string, std::string> fields;
  std::istringstream lines(text.substr(0, crc_at));
  std::string key;
  std::string value;
  while (lines >> key >> value) fields[key] = value;
  const auto format = fields.find(kind);
  if (format == fields.end() || (format->second != std::to_string(kStoreFormatVersion) && format->second != std::to_string(kSharingFormatVersion))) {
    return Status(StatusCode::kVersionMismatch,
                  path + " has format " + (format == fields.end() ? "unknown" : format->second) +
                      ", this program reads format " + std::to_string(kStoreFormatVersion) + " or " + std::to_string(kSharingFormatVersion) +
                      ": use the version of Cairn that wrote it");
  }
  return fields;
}

bool ParseUuid(const std::map<std::string, std::string>& fields, const char* key, Uuid* out) {
  const auto found = fields.find(key);
  return found != fields.end() && Uuid::Parse(found->second, out);
}

bool ParseFlag(const std::map<std::string, std::string>& fields, const char* key, bool* out) {
  const auto found = fields.find(key);
  if (found == fields.end()) return false;
  *out = found->second == "1";
  return true;
}

// 0 when it is not there: an older version wrote the file.
template <typename Number>
Number ParseNumber(const std::map<std::string, std::string>& fields, const char* key) {
  Number number = 0;
  const auto found = fields.find(key);
  if (found != fields.end()) std::from_chars(found->second.data(), found->second.data() + found->second.size(), number);
  return number;
}

Status Incomplete(const std::string& directory, const char* name) {
  return {StatusCode::kCorrupt, directory + "/" + name + " lacks fields"};
}

}  // namespace

Status MakeDirectories(const std::string& directory, StoreEnv* env) {
  for (size_t at = 1; at <= directory.size(); ++at) {
    if (at != directory.size() && directory[at] != '/') continue;
    const std::string part = directory.substr(0, at);
    if (mkdir(part.c_str(), 0750) != 0) {
      if (errno == EEXIST) continue;
      return ErrnoStatus(errno, "create directory " + part);
    }
    const size_t slash = part.rfind('/');
    const std::string parent = slash == std::string::npos ? "." : slash == 0 ? "/" : part.substr(0, slash);
    if (env->SyncDirectory(parent, SyncPoint::kDirectoryName) != 0)
      return ErrnoStatus(errno, "fsync of directory " + parent);
  }
  return Status::Ok();
}

Result<DiskIdentity> ReadIdentity(const std::string& directory) {
  CAIRN_ASSIGN_OR_RETURN(const auto fields, ReadFields(directory, kIdentity, "cairn-disk"));
  DiskIdentity identity;
  identity.format_version = static_cast<uint32_t>(std::stoul(fields.at("cairn-disk")));
  const auto server = fields.find("server");
  uint32_t number = 0;
  if (!ParseUuid(fields, "disk", &identity.disk) || !ParseUuid(fields, "cluster", &identity.cluster) ||
      !ParseUuid(fields, "server_uuid", &identity.server_uuid) || server == fields.end() ||
      std::from_chars(server->second.data(), server->second.data() + server->second.size(), number).ec !=
          std::errc()) {
    return Incomplete(directory, kIdentity);
  }
  identity.server = ServerId(number);
  return identity;
}

Status WriteIdentity(const std::string& directory, const DiskIdentity& identity, StoreEnv* env) {
  return WriteFields(directory, kIdentity,
                     {{"cairn-disk", std::to_string(std::max(identity.format_version, kStoreFormatVersion))},
                      {"disk", identity.disk.ToString()},
                      {"cluster", identity.cluster.ToString()},
                      {"server_uuid", identity.server_uuid.ToString()},
                      {"server", std::to_string(identity.server.value())}},
                     env);
}

Result<DiskState> ReadState(const std::string& directory) {
  CAIRN_ASSIGN_OR_RETURN(const auto fields, ReadFields(directory, kState, "cairn-state"));
  DiskState state;
  if (!ParseUuid(fields, "boot", &state.boot) || !ParseFlag(fields, "clean", &state.clean) ||
      !ParseFlag(fields, "amnesic", &state.amnesic) ||
      !ParseFlag(fields, "rebuild_index", &state.rebuild_index)) {
    return Incomplete(directory, kState);
  }
  if (const auto mount = fields.find("mount"); mount != fields.end()) state.mount = mount->second;
  state.intact = ParseNumber<int>(fields, "intact") != 0;
  if (const auto listed = fields.find("segments"); listed != fields.end()) {
    auto segments = ParseSegmentList(listed->second);
    if (!segments) return Status(StatusCode::kCorrupt, directory + "/" + kState + " has a malformed list of segments");
    state.segments = *std::move(segments);
  }
  state.scrub = {.started_unix_ms = ParseNumber<int64_t>(fields, "scrub_started"),
                 .last_complete_unix_ms = ParseNumber<int64_t>(fields, "scrub_complete"),
                 .running = ParseNumber<uint64_t>(fields, "scrub_running") != 0,
                 .last = ChunkId(ParseNumber<uint64_t>(fields, "scrub_last")),
                 .chunks = ParseNumber<uint64_t>(fields, "scrub_chunks"),
                 .bytes = ParseNumber<uint64_t>(fields, "scrub_bytes"),
                 .total_bytes = ParseNumber<uint64_t>(fields, "scrub_total"),
                 .bad_blocks = ParseNumber<uint64_t>(fields, "scrub_bad")};
  return state;
}

Status WriteState(const std::string& directory, const DiskState& state, StoreEnv* env) {
  return WriteFields(directory, kState,
                     {{"cairn-state", std::to_string(kStoreFormatVersion)},
                      {"boot", state.boot.ToString()},
                      {"mount", state.mount},
                      {"clean", state.clean ? "1" : "0"},
                      {"amnesic", state.amnesic ? "1" : "0"},
                      {"intact", state.intact ? "1" : "0"},
                      {"rebuild_index", state.rebuild_index ? "1" : "0"},
                      {"segments", FormatSegmentList(state.segments)},
                      {"scrub_started", std::to_string(state.scrub.started_unix_ms)},
                      {"scrub_complete", std::to_string(state.scrub.last_complete_unix_ms)},
                      {"scrub_running", state.scrub.running ? "1" : "0"},
                      {"scrub_last", std::to_string(state.scrub.last.value())},
                      {"scrub_chunks", std::to_string(state.scrub.chunks)},
                      {"scrub_bytes", std::to_string(state.scrub.bytes)},
                      {"scrub_total", std::to_string(state.scrub.total_bytes)},
                      {"scrub_bad", std::to_string(state.scrub.bad_blocks)}},
                     env);
}

Status InspectDirectory(const std::string& directory, bool create_if_missing, bool* fresh) {
  static const std::set<std::string> kOurs = {"IDENTITY", "IDENTITY.tmp", "STATE", "STATE.tmp",
                                              "LOCK",     "SPARE",        "segments", "index", "metadata-copies"};
  *fresh = false;
  DIR* dir = opendir(directory.c_str());
  if (dir == nullptr) {
    if (errno == ENOENT && !create_if_missing) {
      return {StatusCode::kNotFound, "data directory " + directory + " does not exist: is its disk mounted?"};
    }
    return ErrnoStatus(errno, "open data directory " + directory);
  }
  bool identity = false;
  bool data = false;
  std::string foreign;
  for (errno = 0; const dirent* entry = readdir(dir); errno = 0) {
    const std::string name = entry->d_name;
    if (name == "." || name == ".." || name == "lost+found") continue;
    if (name == kIdentity) identity = true;
    if (name == "index" || name == kState) data = true;
    if (!kOurs.contains(name)) foreign = name;
  }
  const int error = errno;
  closedir(dir);
  if (error != 0) return ErrnoStatus(error, "list data directory " + directory);  // it would pass for a new one
  if (!foreign.empty()) {
    return {StatusCode::kFailedPrecondition,
            "data directory " + directory + " contains '" + foreign +
                "', which no chunk store made: " + (identity ? "move it elsewhere and start again" : "give the chunkserver a directory of its own")};
  }
  if (identity) return Status::Ok();
  if (data) {
    return {StatusCode::kCorrupt, "data directory " + directory +
                                      " holds chunks but its file IDENTITY is missing: put it back "
                                      "from a backup, or start without this disk, and keep it until `cairn status` says healthy"};
  }
  if (!create_if_missing) {
    return {StatusCode::kFailedPrecondition,
            "data directory " + directory +
                " is empty: is its disk mounted? (A new disk must be added explicitly.)"};
  }
  *fresh = true;
  return Status::Ok();
}

DirectoryLock::~DirectoryLock() {
  if (fd_ >= 0) close(fd_);
}

Status DirectoryLock::Take(const std::string& directory, Use use) {
  const std::string path = directory + "/" + kLock;
  fd_ = open(path.c_str(), (use == Use::kRead ? O_RDONLY : O_RDWR | O_CREAT) | O_CLOEXEC, 0640);
  if (fd_ < 0) return ErrnoStatus(errno, "open " + path);
  if (flock(fd_, LOCK_EX | LOCK_NB) != 0) {
    if (IsShortage(errno)) return ErrnoStatus(errno, "lock " + path);
    std::array<char, 32> holder{};
    const ssize_t got = pread(fd_, holder.data(), holder.size() - 1, 0);
    const std::string pid =
        got > 0 ? std::string(holder.data(), static_cast<size_t>(got)) : std::string("unknown");
    return {StatusCode::kBusy, "data directory " + directory + " is in use by another process (pid " + pid +
                                   "): stop it, or use another directory"};
  }
  if (use == Use::kRead) return Status::Ok();
  const int error = ftruncate(fd_, 0) != 0 ? errno : Rewrite();
  // The process id only improves a message: a full disk must open without it.
  return error == 0 || error == ENOSPC ? Status::Ok() : ErrnoStatus(error, "write " + path);
}

int DirectoryLock::Rewrite() const {
  const std::string pid = std::to_string(getpid());
  return pwrite(fd_, pid.data(), pid.size(), 0) < 0 ? errno : 0;
}

int DirectoryLock::Sync() const { return fdatasync(fd_) != 0 ? errno : 0; }

}  // namespace cairn::chunkserver
