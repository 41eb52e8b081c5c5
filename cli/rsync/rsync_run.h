// What the flags of `cairn rsync` ask for, and what the steps of one run share.
//
// Thread-safety: any thread.
#pragma once

#include <unistd.h>

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "cli/copy/content.h"
#include "cli/copy/metadata.h"
#include "cli/copy/reporter.h"
#include "cli/rsync/backups.h"
#include "cli/rsync/mode_rules.h"
#include "cli/rsync/path_filter.h"

namespace cairn::cli {

enum class EntryChange : uint8_t { kNone, kNew, kType, kContent, kLink, kAttributes, kDelete, kRemove };

struct RsyncOptions {
  // By --chown, --chmod, --no-owner and --no-group.
  void Adjust(client::Attributes& attr) const {
    attr.uid = uid.value_or(attr.uid);
    attr.gid = gid.value_or(attr.gid);
    attr.mode = modes.Apply(attr.mode, attr.type == client::FileType::kDirectory);
  }

  CopyOptions copy = {.recursive = true, .preserve = kPreserveAll};
  bool checksum = false, size_only = false;
  bool update = false, only_existing = false, ignore_existing = false;
  bool follow_links = false, one_file_system = false;
  bool deletes = false, deletes_excluded = false, removes_sources = false;
  bool in_place = false, keeps_modes = false;
  uint32_t umask = 0;
  uint64_t least_bytes = 0, most_bytes = UINT64_MAX;
  std::optional<BackupOptions> backup;
  uint64_t most_deletes = UINT64_MAX;
  std::optional<uint32_t> uid, gid;
  ModeRules modes;
  PathFilter filter;
};

struct RsyncRun {
  void Fail(const Status& status) {
    using enum StatusCode;
    const bool no_room = status.code() == kNoSpace || status.code() == kQuotaExceeded;
    if (!status.ok()) failed = true;
    if (no_room) lacked_room = true;
    // A lack of room, and files that change meanwhile, cast no doubt on which names the source has.
    if (!status.ok() && !no_room && status.code() != kFailedPrecondition) incomplete = true;
    reporter.Report(status, from, to);
  }

  // Nothing only if the destination is known to lack it.
  Result<std::optional<Info>> Find(const std::string& destination) const {
    const Result<Info> found = to.Stat(destination, false);
    if (found.code() == StatusCode::kNotFound) return std::optional<Info>();
    CAIRN_RETURN_IF_ERROR(found.status());
    return std::optional(*found);
  }

  Status MakeWritable(const std::string& directory, const Info& present) const {
    if ((present.attr.mode & 0700) == 0700 || options.copy.dry_run || geteuid() == 0) return Status::Ok();
    return SetMode(to, directory, present.attr.mode | 0700);
  }

  Result<bool> Differs(const CopyTask& task, const client::Attributes& present) const {
    return MetadataDiffers(from, to, task, present, options.copy.preserve);
  }
  Status Equalize(const CopyTask& task) const {
    return EqualizeMetadata(from, to, task, options.copy.preserve);
  }
  // Of anything but a directory.
  Status Remove(const std::string& destination) const {
    return backups ? backups->Move(destination) : to.Remove(destination);
  }

  const RsyncOptions& options;
  Tree& from;
  Tree& to;
  const Meters meters;
  CopyReporter& reporter;
  // The path of a directory ends with a slash.
  const std::function<void(EntryChange, const std::string& path)> changed;
  std::set<FileKey> operands = {};        // the sources as they were named; constant once the walk has begun
  std::unique_ptr<Backups> backups = {};  // likewise; null without --backup
  std::atomic<bool> failed{false};
  std::atomic<bool> incomplete{false};
  std::atomic<bool> lacked_room{false};
  std::atomic<uint64_t> total_bytes{0}, copied_files{0}, copied_bytes{0};  // of regular files
};

}  // namespace cairn::cli
