#include "master/recovery/backup_folder.h"

#include <dirent.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <fnmatch.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <cstdlib>
#include <ctime>
#include <filesystem>
#include <memory>

#include "common/durable_files.h"
#include "master/recovery/restore_report.h"
#include "master/store/shared_keys.h"

namespace cairn::master {
namespace {

constexpr const char* kBackupTimeFormat = "-%Y%m%dT%H%M%SZ";

constexpr const char* kStagingSuffix = ".tmp-??????";  // of MetaStore::Checkpoint

// Masters that share a directory take turns, or each would clear away the other's unfinished backup.
// Where the file system has no locks, they go on without.
std::unique_ptr<DIR, int (*)(DIR*)> TakeTurnIn(const std::string& directory) {
  std::unique_ptr<DIR, int (*)(DIR*)> held(opendir(directory.c_str()), closedir);
  if (held) (void)TEMP_FAILURE_RETRY(flock(dirfd(held.get()), LOCK_EX));
  return held;
}

}  // namespace

BackupFolder::BackupFolder(MetaStore* store, std::string directory, size_t keep)
    : store_(store),
      directory_(std::move(directory)),
      prefix_(store->cluster().ToString().substr(0, 8) + "-"),
      keep_(keep) {}

Status BackupFolder::Prepare() const {
  CAIRN_RETURN_IF_ERROR(MakeDirectoriesDurably(directory_));
  (void)utimensat(AT_FDCWD, directory_.c_str(), nullptr, 0);  // no cache can answer this
  const auto turn = TakeTurnIn(directory_);
  std::error_code error;
  // A copy that somebody gave such a name has neither folder, and stays.
  for (const Backup& unfinished : WithSuffix(kStagingSuffix)) {
    for (const char* own : {"/meta", "/meta.tmp"}) std::filesystem::remove_all(unfinished.path + own, error);
    std::filesystem::remove(unfinished.path, error);
  }
  return Status::Ok();
}

std::string BackupFolder::Name(uint64_t number, int64_t unix_seconds) const {
  const time_t seconds = unix_seconds;
  tm parts{};
  gmtime_r(&seconds, &parts);
  char time[64] = {};
  strftime(time, sizeof(time), kBackupTimeFormat, &parts);
  return fmt::format("{}{:06}{}", prefix_, number, time);
}

std::vector<BackupFolder::Backup> BackupFolder::WithSuffix(const std::string& suffix) const {
  std::vector<Backup> backups;
  std::error_code error;
  for (std::filesystem::directory_iterator it(directory_, error), end; !error && it != end;
       it.increment(error)) {
    const std::string name = it->path().filename();
    if (!name.starts_with(prefix_)) continue;
    Backup backup{.path = it->path()};
    const char* time =
        std::from_chars(name.data() + prefix_.size(), name.data() + name.size(), backup.number).ptr;
    tm parts{};
    if (strptime(time, kBackupTimeFormat, &parts) == nullptr) continue;
    backup.unix_seconds = timegm(&parts);
    if (fnmatch((Name(backup.number, backup.unix_seconds) + suffix).c_str(), name.c_str(), 0) == 0)
      backups.push_back(std::move(backup));
  }
  std::sort(backups.begin(), backups.end(),
            [](const Backup& a, const Backup& b) { return a.number < b.number; });
  return backups;
}

Status BackupFolder::Add(int64_t unix_seconds) {
  if (store_->Latest()->Get(Family::kMeta, kHistoryConflictKey))
    return {StatusCode::kFailedPrecondition, "the metadata is out of date; `cairn status` says what to do"};
  CAIRN_RETURN_IF_ERROR(Prepare());
  const auto turn = TakeTurnIn(directory_);
  std::error_code error;
  const std::vector<Backup> older = List();
  CAIRN_RETURN_IF_ERROR(
      store_->Checkpoint(directory_ + "/" + Name(older.empty() ? 1 : older.back().number + 1, unix_seconds)));
  // The wrong backup may have been restored, and the right one may be among these.
  if (RestoreReport::ActiveIn(*store_->Snapshot())) return Status::Ok();
  for (size_t i = 0; i + keep_ <= older.size(); ++i) {
    // Half a backup must not keep its name.
    std::string doomed = older[i].path + ".tmp-XXXXXX";
    if (mkdtemp(doomed.data()) == nullptr)
      return ErrnoStatus(errno, "remove the old backup " + older[i].path);
    std::filesystem::rename(older[i].path, doomed + "/meta", error);
    if (!error) std::filesystem::remove_all(doomed, error);
    if (error) return ErrnoStatus(error.value(), "remove the old backup " + older[i].path);
  }
  return Status::Ok();
}

}  // namespace cairn::master
