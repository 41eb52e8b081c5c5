#include "cli/machine/recovery_steps.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>

#include "cli/core/context.h"
#include "cli/core/system.h"
#include "cli/machine/cluster_link.h"
#include "cli/machine/credentials.h"
#include "cli/machine/layout.h"
#include "cli/machine/services.h"
#include "cli/machine/sync.h"
#include "cli/recovery/recovery_report.h"
#include "cli/recovery/source_finder.h"
#include "common/input_text.h"

namespace cairn::cli {
namespace {

enum class MasterReads : uint8_t { kOwnFiles, kAllFiles };

// As the user cairn, and no longer than this process lives: a repeat would work on the same directory.
// kBusy: a master runs or leads.
Status RunMasterTool(const std::vector<std::string>& flags, MasterReads reads = MasterReads::kOwnFiles) {
  CAIRN_ASSIGN_OR_RETURN(const identity::FileOwner user, ServiceUser());
  CAIRN_ASSIGN_OR_RETURN(const std::string program, FindProgram("cairn-master"));
  std::vector<std::string> line{"setpriv",
                                "--reuid",
                                std::to_string(user.uid),
                                "--regid",
                                std::to_string(user.gid),
                                "--init-groups",
                                "--pdeathsig",
                                "KILL"};
  if (reads == MasterReads::kAllFiles)
    line.insert(line.end(), {"--inh-caps", "+dac_read_search", "--ambient-caps", "+dac_read_search"});
  line.insert(line.end(), {program, "--data", kMasterDirectory});
  line.insert(line.end(), flags.begin(), flags.end());
  CAIRN_ASSIGN_OR_RETURN(const ProgramResult result,
                         RunProgram(line, kWholeStoreTimeoutMs, "", MasterProgress()));
  if (result.exit_code == 0) return Status::Ok();
  return {result.exit_code == kExitInUse ? StatusCode::kBusy : StatusCode::kFailedPrecondition,
          "cairn-master failed: " + MasterComplaint(result.errors)};
}

std::string MasterConfPath() { return std::string(kConfigDirectory) + kMasterConf; }

Status PrepareMasterDirectory(MachineChanges& changes) {
  CAIRN_RETURN_IF_ERROR(CreateMachineDirectory(changes, kMasterDirectory));
  const auto directory = HeldDirectory::Open(kMasterDirectory);
  if (changes.dry_run() && directory.code() == StatusCode::kNotFound) return Status::Ok();
  CAIRN_RETURN_IF_ERROR(directory.status());
  CAIRN_ASSIGN_OR_RETURN(const identity::FileOwner user, ServiceUser());
  CAIRN_ASSIGN_OR_RETURN(const bool owned, directory->BelongsTo(user));
  if (owned) return Status::Ok();
  return changes.Step("give " + directory->path() + " to the user cairn", [&] {
    return fchmod(directory->fd(), 0700) == 0 ? directory->GiveTo(user)
                                              : ErrnoStatus(errno, directory->path());
  });
}

// By descriptor, since the directory is the user cairn's.
Status WriteClusterKey(const std::filesystem::path& path, const std::string& key) {
  CAIRN_ASSIGN_OR_RETURN(const identity::FileOwner user, ServiceUser());
  CAIRN_ASSIGN_OR_RETURN(const auto home, HeldDirectory::Open(path.parent_path()));
  const std::string unfinished = path.filename().string() + ".tmp";
  const std::string text = key + "\n";
  (void)unlinkat(home.fd(), unfinished.c_str(), 0);
  const UniqueFd file(openat(home.fd(), unfinished.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (!file || write(file.fd(), text.data(), text.size()) != std::ssize(text) ||
      fchown(file.fd(), user.uid, user.gid) != 0 || fsync(file.fd()) != 0 ||
      renameat(home.fd(), unfinished.c_str(), home.fd(), path.filename().c_str()) != 0 ||
      fsync(home.fd()) != 0)
    return ErrnoStatus(errno, "write " + path.string());
  return Status::Ok();
}

// Returns its file. Another key is kept, since older backups may need it.
Result<std::string> InstallClusterKey(MachineChanges& changes, const std::string& key) {
  CAIRN_ASSIGN_OR_RETURN(const std::filesystem::path path, ClusterKeyOfMachine(changes));
  if (const auto home = HeldDirectory::Open(path.parent_path()); home.ok()) {
    CAIRN_ASSIGN_OR_RETURN(const auto present, home->Read(path.filename()));
    if (present && AsciiLower(TrimPadding(*present)) == key) return path.string();
    CAIRN_RETURN_IF_ERROR(changes.MoveAside(path));
  }
  CAIRN_RETURN_IF_ERROR(changes.Step("write " + path.string(), [&] { return WriteClusterKey(path, key); }));
  return path.string();
}

Status RollBackOwnStore(const RecoverySource& source) {
  if (source.survey.etcd_has_log()) {
    // That adds what etcd has beyond the store, and closes the log for all other masters.
    Status recovered = RunMasterTool({"--config", MasterConfPath(), "--recover-etcd"});
    // It refuses a store that is known to be old, which the plan has weighed.
    const bool overruled = source.given || source.survey.out_of_date();
    if (recovered.ok() || recovered.code() == StatusCode::kBusy || !overruled) return recovered;
  }
  return RunMasterTool({"--accept-rollback", "--supersede-masters"});
}

Status RestoreIntoMaster(const RecoverySource& source, const std::string& key_file) {
  CAIRN_ASSIGN_OR_RETURN(const identity::FileOwner user, ServiceUser());
  // Old disks have another system's uid, and a backup may be root's. What the user cairn owns and could have
  // planted gets no such right unless the administrator names it.
  struct stat found{};
  if (lstat(source.survey.path().c_str(), &found) != 0) return ErrnoStatus(errno, source.survey.path());
  return RunMasterTool(
      {"--cluster-key-file", key_file, "--restore", source.survey.path()},
      found.st_uid != user.uid || source.given ? MasterReads::kAllFiles : MasterReads::kOwnFiles);
}

}  // namespace

Status PutStoreInPlace(MachineChanges& changes, RecoveryPlan::Method method, const RecoverySource& source,
                       const std::string& key, const std::function<Status()>& note_done) {
  // Also for the next boot, which may come before the store is ready.
  CAIRN_RETURN_IF_ERROR(changes.Disable(kMasterService));
  CAIRN_RETURN_IF_ERROR(PrepareMasterDirectory(changes));
  CAIRN_ASSIGN_OR_RETURN(const std::string key_file, InstallClusterKey(changes, key));
  if (method == RecoveryPlan::kStart) return changes.dry_run() ? Status::Ok() : note_done();
  const bool restores = method == RecoveryPlan::kRestore;
  if (restores) CAIRN_RETURN_IF_ERROR(RetireMasterStore(changes));
  const std::string what = restores ? "restore " + SourceTitle(source)
                                    : "go on from " + SourceTitle(source) + ", and keep a copy beside it";
  return changes.Step(what, [&] {
    CAIRN_RETURN_IF_ERROR(restores ? RestoreIntoMaster(source, key_file) : RollBackOwnStore(source));
    return note_done();
  });
}

Status GoOnFromCopiedTails(MachineChanges& changes) {
  CAIRN_RETURN_IF_ERROR(changes.Step("accept the copied tails", [] {
    return RunMasterTool({"--config", MasterConfPath(), "--accept-copied-tails"});
  }));
  if (changes.dry_run()) return Status::Ok();
  return AskClusterPatiently(changes, changes.state(), {}, Patience::kUntilTimeout).status();
}

}  // namespace cairn::cli
