// What `cairn-mount SOURCE MOUNTPOINT -o ...` was asked for. Also what mount(8) and fstab pass on.
//
// SOURCE: host:port (several: separated by commas), or cairn://host:port/directory; port 9400 if none is
// given. Thread-safety: values.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "client/types.h"
#include "common/input_text.h"
#include "common/status.h"
#include "fuse/id_map.h"

namespace cairn::fuse {

struct MountOptions {
  std::vector<std::string> masters;
  std::string mountpoint;                   // absolute
  std::string subdirectory;                 // of the cluster, shown as the root; empty: all of it
  std::string identity;                     // see ClientOptions::identity
  std::vector<std::string> kernel_options;  // for libfuse: ro, allow_other, noatime, ...
  bool privileged = false;  // root mounts: set-id programs and devices work unless nosuid, nodev
  client::AccessTimes access_times = client::AccessTimes::kRelative;
  bool directory_access_times = true;
  int64_t access_times_ms = 0;     // 0: the client's default
  IdOptions ids;
  bool hard = false;        // calls wait for the cluster without limit
  bool compress = false;    // see ClientOptions::compress
  std::string rack;
  std::string zone;
  bool background = false;  // mount even if the master is away
  // Refuse a write with hidden flags if it would overwrite another mount's data had it RWF_APPEND. Plain writes can then fail too.
  bool append_guard = false;
  bool write_behind = false;
  bool rename_sync = true;  // see ClientOptions::rename_sync
  bool remount = false;            // change the mount that is there (remount.h)
  std::vector<std::string> words;  // the options as given, with canonical keys
  // Requests that a soft mount serves at the same time. A thread is started when none is idle.
  unsigned threads = 2048;
  unsigned read_ahead_kib = 2048;  // the kernel's; 0: leave as it is
  uint64_t dirty_limit_bytes = 0;  // 0: the client's default
  uint64_t cache_bytes = 0;
  uint32_t max_leases = 0;
  uint64_t read_ahead_bytes = 0;
  int64_t request_timeout_ms = 0;
  int64_t write_timeout_ms = 0;
};

// Sets masters and subdirectory.
Status ParseSource(const std::string& source, MountOptions& options);
// Applies a comma-separated list as after -o. Options that concern only mount(8) and fstab are accepted and
// ignored; an unknown one is an error, not a silent surprise.
Status ParseOptionList(const std::string& list, MountOptions& options, const WarningSink& warn = {});
// Refuses a word of MountOptions::words that asks for something other than `running` has, unless a remount can change it.
Status CheckRemountOption(const MountOptions& running, const std::string& word);
// Whether `ro` was asked for.
bool ReadOnly(const MountOptions& options);
// What the list of mounts shows as the source: cairn://host:port/directory.
std::string SourceName(const MountOptions& options);
// All options in one line for libfuse's -o.
std::string LibraryOptions(const MountOptions& options);
// Help for the options that ParseOptionList knows.
const char* OptionHelp();

}  // namespace cairn::fuse
