#include "fuse/options.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <sstream>
#include <string_view>
#include <tuple>

#include "common/quantity.h"

namespace cairn::fuse {
namespace {

constexpr int kDefaultPort = 9400;

// When reading moves the time of last access: the kernel leaves that to the file system of a FUSE mount. The last one counts.
bool ParseAccessTimes(std::string_view option, MountOptions& options) {
  using client::AccessTimes;
  if (option == "noatime") {
    options.access_times = AccessTimes::kNever;
  } else if (option == "strictatime") {
    options.access_times = AccessTimes::kAlways;
  } else if (option == "relatime" || option == "atime" || option == "norelatime" || option == "nostrictatime") {
    options.access_times = AccessTimes::kRelative;  // there is nothing else to go back to
  } else if (option == "nodiratime" || option == "diratime") {
    options.directory_access_times = option == "diratime";
    return true;
  } else {
    return false;
  }
  return option != "noatime" && option != "atime";  // these the kernel is told, too
}

// Understood by libfuse or the kernel.
constexpr std::array<std::string_view, 16> kPassedOn = {
    "ro",    "rw",      "suid",  "nosuid",  "dev",         "nodev",      "exec",        "noexec",
    "sync",  "async",   "dirsync", "atime", "noatime",     "allow_other", "allow_root", "auto_unmount"};
// Meant for mount(8), systemd or fstab.
constexpr auto kIgnored = std::to_array<std::string_view>(
    {"defaults", "auto", "noauto", "user", "nouser", "users", "nousers", "owner", "noowner", "group", "nogroup", "_netdev",
     "nofail", "lazytime", "nolazytime", "iversion", "noiversion", "silent", "loud", "nointr", "seclabel"});
// Likewise, with a value. The table of mounts shows the last two.
constexpr auto kIgnoredKeys = std::to_array<std::string_view>({"comment", "user", "user_id", "group_id"});
// What every mount does anyway.
constexpr auto kAlwaysOn = std::to_array<std::string_view>(
    {"acl", "user_xattr", "default_permissions", "intr", "nomand", "nonempty", "big_writes"});
// Cairn's own, without and with a value.
constexpr auto kSwitches =
    std::to_array<std::string_view>({"hard", "soft", "bg", "fg", "relatime", "strictatime", "diratime", "nodiratime",
                                     "compress", "nocompress", "append_guard", "noappend_guard", "rename_sync", "norename_sync", "write_behind", "nowrite_behind", "remount"});
constexpr auto kValueKeys = std::to_array<std::string_view>(
    {"subdir", "names", "uid", "gid", "uidmap", "gidmap", "threads", "kernel_read_ahead_kib", "dirty_limit", "cache",
     "read_ahead", "atime_delay_ms", "request_timeout_ms", "write_timeout_ms", "identity", "rack", "zone", "max_leases"});

Status Invalid(const std::string& message) { return {StatusCode::kInvalidArgument, message}; }

Status RefuseOption(const std::string& key, const std::string& option) {
  if (std::ranges::contains(kValueKeys, key)) return Invalid("mount option " + key + " needs a value: " + key + "=...");
  if (key == "noacl" || key == "nouser_xattr")
    return Invalid("mount option " + key + " is not supported: " + key.substr(2) + " is always on");
  if (key == "timeo" || key == "retrans")
    return Invalid("mount option " + key + " belongs to NFS; use request_timeout_ms and write_timeout_ms, or hard");
  if (key == "rsize" || key == "wsize" || key == "vers" || key == "nfsvers" || key == "proto" || key == "actimeo" || key == "noac" ||
      key == "nolock" || key == "nconnect")
    return Invalid("mount option " + key + " belongs to NFS; leave it out");
  std::vector<std::string> names;
  const auto add = [&names](const auto&... lists) { (names.insert(names.end(), lists.begin(), lists.end()), ...); };
  add(kValueKeys, kSwitches, kPassedOn, kAlwaysOn, kIgnored);
  if (NearestName(key, names) == key) return Invalid("mount option " + key + " takes no value");
  return Invalid("unknown mount option " + QuoteInput(option) + DidYouMean(key, names));
}

// A lone k, m or g multiplies the number of any option by a power of 1024, and existing fstabs keep that meaning. So
// write_timeout_ms=5m is not five minutes, nor kernel_read_ahead_kib=4k four KiB.
std::string ExpandMultiplier(const std::string& name, const std::string& value, const char* unit, const WarningSink& warn) {
  const size_t digits = value.find_first_not_of("0123456789");
  const auto count = ParseCount(value);
  if (!count.ok() || *count == 0 || digits != value.size() - 1 || value.find_first_of("kKmMgG") != digits) return value;
  std::string expanded = std::to_string(*count) + unit;
  if (warn) warn(name + ": " + QuoteInput(value) + " means " + expanded + " here; spell the unit out (s, min, KiB, MiB)");
  return expanded;
}

Status ParseAssignment(const std::string& key, const std::string& value, MountOptions& options, const WarningSink& warn) {
  const std::string name = "option " + key;
  const auto size = [&](uint64_t minimum, uint64_t maximum, uint64_t& bytes) -> Status {
    CAIRN_ASSIGN_OR_RETURN(bytes, ParseSize(value, {.name = name, .minimum = minimum, .maximum = maximum, .warn = warn}));
    return Status::Ok();
  };
  const auto duration = [&](uint64_t minimum, int64_t& milliseconds) -> Status {
    const QuantityOptions limits{.name = name, .bare_unit = 1, .minimum = minimum, .maximum = kMillisPerDay, .warn = warn};
    CAIRN_ASSIGN_OR_RETURN(const uint64_t parsed, ParseMilliseconds(ExpandMultiplier(name, value, "ms", warn), limits));
    milliseconds = static_cast<int64_t>(parsed);
    return Status::Ok();
  };
  const auto count = [&](uint32_t minimum, uint32_t maximum, auto& number) -> Status {
    CAIRN_ASSIGN_OR_RETURN(const uint64_t parsed, ParseCount(value, {.name = name, .minimum = minimum, .maximum = maximum}));
    number = static_cast<uint32_t>(parsed);
    return Status::Ok();
  };
  if (key == "subdir") {
    if (!value.starts_with('/')) return Invalid("option subdir: '" + value + "' does not begin with /");
    options.subdirectory = value;
    return Status::Ok();
  }
  if (key == "rack" || key == "zone") {
    (key == "rack" ? options.rack : options.zone) = value;
    return value.empty() ? RefuseOption(key, key) : Status::Ok();
  }
  if (key == "identity") {
    options.identity = value;
    return value.empty() ? RefuseOption(key, key) : Status::Ok();
  }
  if (key == "names") {
    const std::string word = AsciiLower(TrimPadding(value));
    if (word != "cached" && word != "uncached")
      return Invalid("option names: cached or uncached, not '" + value + "'");
    return Status::Ok();
  }
  if (key == "uid") return count(0, kNoId - 1, options.ids.show_uid);
  if (key == "gid") return count(0, kNoId - 1, options.ids.show_gid);
  if (key == "uidmap") return options.ids.users.Add(key, value);
  if (key == "gidmap") return options.ids.groups.Add(key, value);
  if (key == "threads") return count(4, 16384, options.threads);
  if (key == "max_leases") return count(16, 10'000'000, options.max_leases);
  if (key == "kernel_read_ahead_kib") {
    const QuantityOptions limits{.name = name, .bare_unit = 1024, .maximum = 1 << 30};
    CAIRN_ASSIGN_OR_RETURN(const uint64_t bytes, ParseSize(ExpandMultiplier(name, value, "KiB", warn), limits));
    options.read_ahead_kib = static_cast<unsigned>((bytes + 1023) / 1024);
    return Status::Ok();
  }
  if (key == "dirty_limit") return size(1 << 20, 1ull << 40, options.dirty_limit_bytes);
  if (key == "cache") return size(1 << 20, 1ull << 40, options.cache_bytes);
  if (key == "read_ahead") return size(0, 1ull << 34, options.read_ahead_bytes);
  if (key == "atime_delay_ms") return duration(10, options.access_times_ms);
  if (key == "request_timeout_ms") return duration(100, options.request_timeout_ms);
  if (key == "write_timeout_ms") return duration(100, options.write_timeout_ms);
  return std::ranges::contains(kIgnoredKeys, key) ? Status::Ok() : RefuseOption(key, key + "=" + value);
}

Status ParseMaster(std::string text, std::vector<std::string>& masters) {
  const size_t colon = text.rfind(':');
  const bool v6_without_port = text.ends_with(']') || (text.find(':') != colon && !text.starts_with('['));
  if (text.empty() || colon == 0) return Invalid("'" + text + "' is not an address (expected host:port)");
  if (colon == std::string::npos || v6_without_port) {
    if (v6_without_port && !text.starts_with('[')) text = "[" + text + "]";
    masters.push_back(text + ":" + std::to_string(kDefaultPort));
    return Status::Ok();
  }
  int port = 0;
  const char* const end = text.data() + text.size();
  const auto [at, error] = std::from_chars(text.data() + colon + 1, end, port);
  if (error != std::errc{} || at != end || port < 1 || port > 65535) {
    return Invalid("'" + text + "' is not an address (expected host:port)");
  }
  masters.push_back(text);
  return Status::Ok();
}

}  // namespace

Status ParseSource(const std::string& source, MountOptions& options) {
  constexpr std::string_view kScheme = "cairn://";
  std::string hosts = source;
  if (hosts.starts_with(kScheme)) hosts.erase(0, kScheme.size());
  if (const size_t slash = hosts.find('/'); slash != std::string::npos) {
    if (slash + 1 < hosts.size()) options.subdirectory = hosts.substr(slash);
    hosts.resize(slash);
  }
  options.masters.clear();
  std::stringstream parts(hosts);
  std::string part;
  while (std::getline(parts, part, ',')) CAIRN_RETURN_IF_ERROR(ParseMaster(std::string(TrimPadding(part)), options.masters));
  if (options.masters.empty()) return Invalid("no master's address in '" + source + "' (expected host:port)");
  return Status::Ok();
}

Status ParseOptionList(const std::string& list, MountOptions& options, const WarningSink& warn) {
  std::stringstream parts(list);
  std::string option;
  while (std::getline(parts, option, ',')) {
    const size_t equals = option.find('=');
    const std::string part = CanonicalKey(option.substr(0, equals));
    if (TrimPadding(option).empty() || part.starts_with("x_")) continue;
    if (equals != std::string::npos) {
      std::string value = option.substr(equals + 1);
      value.erase(0, value.find_first_not_of(" \t"));  // at the end, spaces may belong to a path
      CAIRN_RETURN_IF_ERROR(ParseAssignment(part, value, options, warn));
      options.words.push_back(part + "=" + value);
      continue;
    }
    options.words.push_back(part);
    if (std::ranges::contains(kIgnored, part) || std::ranges::contains(kAlwaysOn, part)) continue;
    if (ParseAccessTimes(part, options)) continue;
    if (part == "hard" || part == "soft") {
      options.hard = part == "hard";
      continue;
    }
    if (part == "compress" || part == "nocompress") {
      options.compress = part == "compress";
      continue;
    }
    if (part == "rename_sync" || part == "norename_sync") {
      options.rename_sync = part == "rename_sync";
      continue;
    }
    if (part == "write_behind" || part == "nowrite_behind") {
      options.write_behind = part == "write_behind";
      continue;
    }
    if (part == "append_guard" || part == "noappend_guard") {
      options.append_guard = part == "append_guard";
      continue;
    }
    if (part == "remount") {
      options.remount = true;
      continue;
    }
    if (part == "bg" || part == "fg") {
      options.background = part == "bg";
      continue;
    }
    if (std::ranges::contains(kPassedOn, part)) {
      options.kernel_options.push_back(part);
      continue;
    }
    return RefuseOption(part, option);
  }
  return Status::Ok();
}

Status CheckRemountOption(const MountOptions& running, const std::string& word) {
  const auto has = [&running](const std::string& one) { return std::ranges::count(running.words, one) != 0; };
  const auto fixed = [](const MountOptions& o) {
    return std::tuple(o.subdirectory.empty() ? "/" : o.subdirectory, o.identity, o.rack, o.zone, o.access_times, o.directory_access_times,
                      o.access_times_ms, o.ids.show_uid, o.ids.show_gid, o.hard, o.compress, o.append_guard, o.threads, o.read_ahead_kib,
                      o.dirty_limit_bytes, o.cache_bytes, o.read_ahead_bytes, o.request_timeout_ms, o.write_timeout_ms, o.rename_sync,
                      o.max_leases, o.write_behind);
  };
  // mount(8) repeats the table of mounts, which shows relatime for strictatime too, and allow_other for allow_root.
  if (has(word) || word == "relatime" || (word == "allow_other" && has("allow_root"))) return Status::Ok();
  const bool adds = word.starts_with("uidmap=") || word.starts_with("gidmap=") || word.starts_with("allow_") || word == "auto_unmount";
  MountOptions wanted = running;
  if (!adds && ParseOptionList(word, wanted).ok() && fixed(wanted) == fixed(running)) return Status::Ok();
  return Invalid("a remount cannot change the option " + QuoteInput(word) + ": leave it out, or unmount and mount again");
}

bool ReadOnly(const MountOptions& options) {
  bool read_only = false;
  for (const std::string& option : options.kernel_options) {
    if (option == "ro" || option == "rw") read_only = option == "ro";
  }
  return read_only;
}

std::string SourceName(const MountOptions& options) { return "cairn://" + options.masters.front() + options.subdirectory; }

std::string LibraryOptions(const MountOptions& options) {
  // The kernel checks permissions from the attributes (the master checks again).
  std::string text = "default_permissions,subtype=cairn,fsname=";
  for (const char c : SourceName(options)) {
    if (c == ',' || c == '\\') text += '\\';  // libfuse's own escapes
    text += c;
  }
  // libfuse takes nosuid and nodev for granted, as is right for an ordinary user.
  if (options.privileged) text += ",suid,dev";
  for (const std::string& option : options.kernel_options) text += "," + option;
  return text;
}

const char* OptionHelp() {
  return R"(Options for -o (as in fstab):
  (mounted by root: suid, dev; otherwise nosuid, nodev)
  ro, rw, allow_other, allow_root, nosuid, nodev, noexec, auto_unmount   as for any file system
  sync                       each write is on disk before it returns; names are within 50 ms, or with fsync of the directory
  relatime, strictatime, noatime, nodiratime   when reading moves the time of last access (relatime)
  uid=N, gid=N               show every file as belonging to N (who may do what is decided by its real owner)
  uidmap=LOCAL:CLUSTER[:COUNT], gidmap=...    users and groups that differ; several times, or uidmap=/FILE with one in each line
  subdir=/DIR                mount a directory of the cluster
  identity=DIR               what `cairn join` stored (default: found below ~/.config/cairn and /etc/cairn)
  atime_delay_ms=TIME        longest delay until other mounts see a new access time (10s)
  names=cached|uncached      accepted, and without effect
  threads=N                  requests served at the same time (2048; no limit with hard)
  dirty_limit=SIZE           written data kept in memory until replicas confirm (128M)
  cache=SIZE, read_ahead=SIZE, kernel_read_ahead_kib=SIZE
  max_leases=N               files and directories cached (one per 16 KiB of memory, up to 2,000,000)
  compress, nocompress       compress file data on the network, for slow links (nocompress)
  rack=NAME, zone=NAME       where this machine is; reads prefer chunkservers there
  append_guard, noappend_guard   ESTALE for a write that may be an unseen RWF_APPEND over another mount's data (noappend_guard)
  rename_sync, norename_sync sync a file before it replaces another, so that a power cut leaves one of them (rename_sync)
  write_behind               answer creates, renames and deletes at once and send them later; a crash can lose the last
  remount                    change ro, nosuid, nodev, noexec and sync of the mount that is there
  soft, hard                 in an outage, fail after the timeouts below, or wait until it ends (soft)
  fg, bg                     if the master is away, fail, or mount anyway and connect in the background (fg)
  write_timeout_ms=TIME      how long a write or read waits for enough chunkservers (the master's: 10s)
  request_timeout_ms=TIME    how long an operation waits for the master (30s)
  SIZE: 64MiB, 1.5GiB, 10MB; TIME: 500ms, 5s, 2min
  acl, user_xattr, default_permissions, intr   always on
  _netdev, nofail, user, x-..., and other options of mount(8) are accepted)";
}

}  // namespace cairn::fuse
