#include "cli/bench/scratch.h"

#include <fmt/format.h>
#include <unistd.h>

#include <cstdint>
#include <filesystem>
#include <string_view>

#include "common/clock.h"
#include "common/daemon.h"

namespace cairn::cli {
namespace {

constexpr std::string_view kScratchPrefix = ".cairn-bench-";
constexpr int64_t kScratchAbandonedSeconds = 3600;  // longer than any run
constexpr size_t kScratchPage = 1000;

// A process id follows. Containers may share a machine id, but not their ids' namespace.
std::string OwnScratchPrefix() {
  std::error_code error;
  const std::string place =
      HostIdentity() + std::filesystem::read_symlink("/proc/self/ns/pid", error).string();
  return fmt::format("{}{:016x}-", kScratchPrefix, std::hash<std::string>()(place));
}

}  // namespace

Result<Scratch> Scratch::Make(const ClusterPath& where) {
  CAIRN_RETURN_IF_ERROR(where.RequireDirectory());
  CAIRN_ASSIGN_OR_RETURN(const client::Entry parent, where.Resolve(/*follow_last=*/true));
  Scratch scratch(where, parent.attr.inode, OwnScratchPrefix() + std::to_string(getpid()));
  (void)scratch.RemoveAbandoned();  // the directory may be closed to listing
  const auto made = where.client->Mkdir(where.caller, scratch.parent_, scratch.name_, 0700);
  if (!made.ok()) return made.status().WithContext("name a directory that you can write, not " + where.path);
  scratch.inode_ = made->attr.inode;
  scratch.skips_trash_ =
      where.client->SetPolicy(where.caller, scratch.inode_, {.trash_seconds = 0}).ok();  // only root may
  return scratch;
}

Status Scratch::RemoveAbandoned() const {
  const std::string own = OwnScratchPrefix();
  for (uint64_t cursor = 0;;) {
    CAIRN_ASSIGN_OR_RETURN(const auto page,
                           where_.client->ReadDirectory(where_.caller, parent_, cursor, kScratchPage, false));
    if (page.empty()) return Status::Ok();
    cursor = page.back().cursor;
    for (const client::DirectoryEntry& entry : page) {
      if (!entry.name.starts_with(kScratchPrefix) || entry.name.size() <= own.size() ||
          entry.name.find_first_not_of("0123456789abcdef-", kScratchPrefix.size()) != std::string::npos)
        continue;
      CAIRN_ASSIGN_OR_RETURN(const client::Entry found, where_.client->GetAttr(where_.caller, entry.inode));
      const bool dead =
          entry.name.starts_with(own) && !std::filesystem::exists("/proc/" + entry.name.substr(own.size()));
      const bool old = SystemClock::Get()->WallNanos() / kNanosPerSecond - found.attr.ctime.seconds >
                       kScratchAbandonedSeconds;
      Scratch other(where_, parent_, entry.name);
      other.inode_ = entry.inode;
      if (found.attr.uid == where_.caller.uid && (dead || old || entry.name == name_)) (void)other.Remove();
    }
  }
}

Status Scratch::Remove() const {
  const auto remove = [&]() -> Status {
    while (true) {
      CAIRN_ASSIGN_OR_RETURN(const auto page,
                             where_.client->ReadDirectory(where_.caller, inode_, 0, kScratchPage, false));
      if (page.empty()) return where_.client->Rmdir(where_.caller, parent_, name_);
      for (const client::DirectoryEntry& entry : page) {
        CAIRN_RETURN_IF_ERROR(where_.client->Unlink(where_.caller, inode_, entry.name));
        if (!skips_trash_) (void)where_.client->PurgeTrash(where_.caller, {entry.inode});
      }
    }
  };
  const Status status = remove();
  if (status.ok())
    (void)where_.client->PurgeTrash(where_.caller, {inode_});  // its parent's policy may keep it
  return status.ok() || IsGone(status)
             ? Status::Ok()
             : status.WithContext(JoinPath(where_.path, name_) + " is left for the next run to remove");
}

}  // namespace cairn::cli
