#include "cli/machine/checks.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <CLI/TypeTools.hpp>
#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <map>

#include "cli/machine/config_edits.h"
#include "cli/machine/credentials.h"
#include "cli/machine/disks.h"
#include "cli/machine/extras.h"
#include "cli/machine/layout.h"
#include "cli/machine/master_plan.h"
#include "cli/machine/master_role.h"
#include "cli/machine/network.h"
#include "common/clock.h"
#include "common/discovery/own_mount.h"
#include "common/escape.h"
#include "common/identity/machine.h"
#include "common/input_text.h"
#include "common/mount_guard.h"

namespace cairn::cli {
namespace {

// As the daemons read a flag's value.
bool MeansTrue(const std::string& value) {
  bool flag = false;
  return CLI::detail::lexical_cast(value, flag) && flag;
}

// As for a handover between masters.
constexpr int64_t kMaxMachineSkewSeconds = 60;

Status CheckProgramOfPackage(const std::string& program, const std::string& package) {
  if (FindProgram(program).ok()) return Status::Ok();
  return {StatusCode::kFailedPrecondition, "programs or units are missing; install " + package};
}

std::string RoughDuration(int64_t seconds) {
  if (seconds >= 2 * 86'400) return fmt::format("{} days", seconds / 86'400);
  return seconds >= 120 ? fmt::format("{} minutes", seconds / 60) : fmt::format("{} seconds", seconds);
}

}  // namespace

Status CheckRoot() {
  return geteuid() == 0 ? Status::Ok()
                        : Status(StatusCode::kAccessDenied, "this needs root; run it with sudo");
}

std::string NeedsMachineTimeout(const std::string& text) {
  const double seconds = std::strtod(text.c_str(), nullptr);
  return seconds > 0 && seconds <= 86'400 ? "" : "it must be above 0 and at most a day";
}

Status CheckSystemd() {
  if (access("/run/systemd/system", F_OK) == 0) return FindProgram("systemctl").status();
  return {StatusCode::kFailedPrecondition,
          "systemd does not run here; install by hand, or try Cairn with `cairn up`"};
}

bool MachineChecks::Note(const Status& status) {
  if (!status.ok() && std::ranges::count(problems_, status.message(), &Status::message) == 0)
    problems_.push_back(status);
  return status.ok();
}

Status MachineChecks::Verdict() const {
  if (problems_.empty()) return Status::Ok();
  std::string lines;
  for (const Status& problem : problems_) lines += EscapeLine(problem.message()) + "\n";
  return {problems_.size() == 1 ? problems_.front().code() : StatusCode::kFailedPrecondition,
          lines + (changes_.steps().empty() ? "nothing was changed" : "correct that and repeat the command")};
}

void MachineChecks::OfThisMachine(const std::string& cluster) {
  const bool server = plan_.roles.master() || plan_.roles.chunkserver();
  const bool root = Note(CheckRoot());
  Note(identity::CheckMachineName(plan_.name));
  if (!plan_.host.empty() && Note(identity::CheckMachineHost(plan_.host)) && server)
    Note(CheckOwnAddress(plan_.host));
  if (plan_.roles.master() && !plan_.init && !is_set_up() && !FindProgram("cairn-master").ok())
    Refuse(
        "this token would make this machine a master; for a client, get one from `cairn machine invite "
        "--role client`");
  if (server && Note(CheckProgramOfPackage("cairn-master", "cairn-server"))) Note(ServiceUser().status());
  if (const Status etcd = plan_.roles.master() ? CheckEtcdPrograms() : Status::Ok();
      !etcd.ok() && plan_.init) {
    changes_.Warn("no further master can join yet: " + etcd.message());
  } else {
    Note(etcd);
  }
  if (plan_.roles.client()) {
    for (const char* program : {"cairn-mount", "mount.fuse.cairn"})
      Note(CheckProgramOfPackage(program, "cairn-client"));
    if (access("/dev/fuse", F_OK) != 0)
      Refuse("a mount needs /dev/fuse; run `modprobe fuse`, or give it to this container");
  }
  if (plan_.roles.gateway() && Note(CheckProgramOfPackage("cairn-s3", "cairn-s3")))
    Note(ServiceUser().status());
  if (plan_.metrics && !server && !plan_.roles.gateway())
    Refuse("--metrics is for a master, chunkserver or gateway; for a mount, see `man cairn-mount`");
  const bool systemd = Note(CheckSystemd());
  if (!root) return;  // the rest would mistake what it may not read
  if (systemd) OfServices();
  if (plan_.roles.master() && !plan_.awaits_store) Note(OfMasterData());
  if (!is_set_up() && !plan_.adopt) Note(OfIdentities());
  OfDisks();
  if (plan_.roles.master() || !plan_.backup_directory.empty()) Note(OfBackups(cluster));
  if (!plan_.mount_point.empty()) Note(OfMountPoint());
}

Status MachineChecks::OfUnit(const std::string& unit, const std::string& package) {
  CAIRN_ASSIGN_OR_RETURN(const std::string state, UnitProperty(unit, "LoadState"));
  if (state == "not-found") {
    Refuse("programs or units are missing; install " + package);
  } else if (state != "loaded") {
    Refuse(fmt::format("{0} is {1}; see `systemctl status {0}`", unit, state));
  }
  return Status::Ok();
}

Result<bool> MachineChecks::OfService(const std::string& unit, bool ours) {
  CAIRN_ASSIGN_OR_RETURN(const std::string active, UnitProperty(unit, "ActiveState"));
  CAIRN_ASSIGN_OR_RETURN(const bool enabled, UnitIsEnabled(unit));
  const bool stopped = active == "inactive" || active == "failed";
  if (!ours && (enabled || !stopped)) {
    Refuse(
        fmt::format("this machine has another installation, made by hand: {} is {}; stop and disable it if "
                    "it is not needed",
                    unit, stopped ? "enabled" : "running"));
  }
  return stopped;
}

void MachineChecks::OfServices() {
  Note(OfUnit(plan_.roles.master() ? kMasterSyncTimer : kSyncTimer, "cairn-common"));
  const bool own_master = changes_.state().roles().master();
  const auto master = OfService(kMasterService, own_master || plan_.adopt);
  const auto etcd = OfService(kEtcdService, own_master);
  const auto chunkserver = OfService(kChunkserverService, is_set_up() || plan_.adopt);
  if (!Note(master.status()) || !Note(etcd.status()) || !Note(chunkserver.status())) return;
  if (plan_.roles.chunkserver()) {
    Note(OfUnit(kChunkserverService, "cairn-server"));
    Note(OfDaemonConfig(kChunkserverConf, identity::kMachineChunkserverPort, *chunkserver));
  }
  if (plan_.roles.gateway()) Note(OfGateway());
  if (plan_.roles.master()) Note(OfNewPort(kMasterConf, "metrics-address", kMasterMetricsPort));
  if (plan_.roles.chunkserver())
    Note(OfNewPort(kChunkserverConf, "metrics-address", kChunkserverMetricsPort));
  if (!plan_.roles.master()) return;
  for (const char* unit : {kMasterService, kEtcdService}) Note(OfUnit(unit, "cairn-server"));
  Note(OfDaemonConfig(kMasterConf, identity::kMachineMasterPort, *master));
  for (const uint16_t port : {identity::kMachineEtcdPeerPort, identity::kMachineEtcdPort}) {
    if (*etcd) Note(CheckPortIsFree(ListenAddressFor(plan_.host, port), "etcd"));
  }
}

Status MachineChecks::OfNewPort(const std::string& file, const std::string& key, uint16_t port) {
  const bool metrics = key == "metrics-address";
  CAIRN_ASSIGN_OR_RETURN(const auto present, changes_.Configured(file, key));
  if (present || (metrics && !ServesMetrics(changes_.state(), plan_))) return Status::Ok();
  return CheckPortIsFree(ListenAddressFor(plan_.host, port),
                         metrics ? "the metrics endpoint" : "the S3 gateway");
}

Status MachineChecks::OfGateway() {
  Note(OfUnit(kGatewayService, "cairn-s3"));
  CAIRN_ASSIGN_OR_RETURN(const bool stopped, OfService(kGatewayService, changes_.state().roles().gateway()));
  if (stopped) Note(OfNewPort(kGatewayConf, "listen", kGatewayPort));
  return OfNewPort(kGatewayConf, "metrics-address", kGatewayMetricsPort);
}

Status MachineChecks::OfDaemonConfig(const std::string& file, uint16_t port, bool stopped) {
  CAIRN_ASSIGN_OR_RETURN(const auto content, ReadExactFile(kConfigDirectory + file));
  std::string text = content.value_or("");
  const auto value = [&text](const char* key, const std::string& otherwise) {
    const auto found = FindConfigValue(text, key);
    return found ? PlainConfigValue(found->text) : otherwise;
  };
  const bool master = file == kMasterConf;
  const std::string listen = value("listen", ListenAddressFor(plan_.host, port));
  if (stopped) {
    Note(CheckPortIsFree(listen, master ? "the master" : "the chunkserver"));
    Note(CheckPortIsFree(value("console", ""), "the console"));
    Note(CheckPortIsFree(value("metrics-address", ""), "the metrics endpoint"));
  }
  // The other machines derive these from the registry.
  const ConfigValues fixed{{"name", plan_.name},
                           {"advertise", identity::MachineAddress(plan_.host, port)},
                           {"secure", "true"},
                           {"etcd", ""},
                           {"cluster-key-file", ""}};
  if (master && !changes_.state().roles().master()) {
    for (const auto& [key, wanted] : fixed) {
      const std::string present = value(key.c_str(), wanted);
      if (present == wanted || (key == "secure" && MeansTrue(present)) ||
          WasWrittenBySetUp(changes_.state(), file + " " + key, present) ||
          (plan_.init && key == "cluster-key-file"))
        continue;
      Refuse(fmt::format("{}{} sets {} to {}, as for another installation; remove that line",
                         kConfigDirectory, file, key, QuoteInput(present)));
    }
    if (!listen.ends_with(fmt::format(":{}", port)) || listen.starts_with("127."))
      Refuse(fmt::format("{}{} sets listen to {}, but other machines need port {}; remove that line",
                         kConfigDirectory, file, listen, port));
  }
  // Other settings may need those that set-up will add.
  for (const auto& [key, example] :
       master ? ConfigValues{{"backup-dir", "/var/backups/cairn"}} : ConfigValues{{"master", "localhost"}}) {
    if (!FindConfigValue(text, key)) text = DecodeText(text) + "\n" + key + " = " + example;
  }
  if (!FindConfigValue(text, "advertise"))
    text = DecodeText(text) + fmt::format("\nadvertise = localhost:{}", port);
  std::vector<std::string> disks = plan_.disks;
  if (disks.empty() && !FindConfigValue(text, "data"))
    disks.assign(changes_.state().disks().begin(), changes_.state().disks().end());
  if (!master && !disks.empty())
    text = DecodeText(text) + "\nmaster = localhost\ndata = " + ConfigList(disks);
  const Status valid = CheckDaemonConfig(file, text);
  return valid.code() == StatusCode::kNotFound ? Status::Ok() : valid;
}

Status MachineChecks::OfMasterData() {
  const proto::MachineState& state = changes_.state();
  CAIRN_ASSIGN_OR_RETURN(const auto names, NamesInDirectory(kMasterDirectory));
  const bool has_store = std::ranges::count(names, std::string("meta")) != 0;
  if (plan_.adopt && !has_store && !state.report().votes()) {
    Refuse(fmt::format("there is no metadata in {} to adopt; restore a backup, or leave out --adopt",
                       kMasterDirectory));
  }
  CAIRN_ASSIGN_OR_RETURN(const std::string key, ClusterKeyOfMachine(changes_));
  CAIRN_ASSIGN_OR_RETURN(const bool has_key, PathExists(key));
  if (plan_.adopt && has_store && !has_key)
    Refuse("only a secure cluster can be adopted; put back " + key + ", or run `cairn security enable`");
  CAIRN_ASSIGN_OR_RETURN(const bool left, PathExists(kFormerMasterFile));
  if (plan_.adopt || state.roles().master() || (left && !plan_.init)) return Status::Ok();
  if (has_store) {
    Refuse(fmt::format("this machine has another installation: {} holds a cluster's metadata; {}move it away",
                       kMasterDirectory, plan_.init ? "take it in with --adopt, or " : ""));
    return Status::Ok();
  }
  for (const std::string directory : {kServerDirectory, kMasterDirectory}) {
    CAIRN_ASSIGN_OR_RETURN(const bool marked, PathExists(directory + "/cluster-key.id"));
    if (marked)
      Refuse("this machine has another installation: " + directory +
             "/cluster-key.id names its cluster; move cluster-key* away if that is over");
  }
  return Status::Ok();
}

Status MachineChecks::OfIdentities() {
  CAIRN_ASSIGN_OR_RETURN(const auto names, NamesInDirectory(identity::kMachineIdentities));
  for (const std::string& name : names) {
    if (!name.ends_with("-host") && !name.ends_with("-chunkserver") && !name.ends_with("-admin")) continue;
    Refuse(fmt::format(
        "this machine has another installation: it has joined by hand; revoke that identity and remove {}/{}",
        identity::kMachineIdentities, name));
  }
  return Status::Ok();
}

void MachineChecks::OfDisks() {
  struct stat root{};
  (void)stat("/", &root);
  std::map<dev_t, std::string> devices;
  for (const std::string& path : changes_.state().disks()) {
    if (struct stat found{}; stat(path.c_str(), &found) == 0) devices.emplace(found.st_dev, path);
  }
  for (const std::string& path : plan_.disks) {
    Note(MountGuard{.records = kMountRecordsDirectory}.Check(path));
    for (const std::string& other :
         {plan_.mount_point, plan_.backup_directory, std::string(kMasterDirectory)}) {
      if (!other.empty() && (PathIsWithin(other, path) || PathIsWithin(path, other)))
        Refuse(fmt::format("the disk {} overlaps with {}; give it a directory of its own", path, other));
    }
    const auto disk = InspectDisk(path);
    if (!Note(disk.status())) continue;
    if (Note(CheckServiceCanUse(path))) Note(CheckServiceCanUse(disk->directory.path()));
    if (const auto user = ServiceUser(); user.ok()) Note(disk->directory.BelongsTo(*user).status());
    struct stat found{};
    if (fstat(disk->directory.fd(), &found) != 0) continue;
    if (found.st_dev == root.st_dev)
      changes_.Warn(path + " is on the root file system, which it can fill; is its disk mounted?");
    if (const std::string& first = devices.emplace(found.st_dev, path).first->second; first != path)
      changes_.Warn(
          fmt::format("{} and {} are on one file system, so they fill and fail together", first, path));
  }
}

void MachineChecks::OfDiskOwners(const std::string& cluster) {
  for (const std::string& path : plan_.disks) {
    const auto disk = InspectDisk(path);
    if (disk.ok() && !disk->cluster.empty() && disk->cluster != cluster)
      Refuse(fmt::format(
          "the disk {} belongs to another cluster, {}, and may hold the only copy of some data; "
          "leave it out, or return to that cluster with the line that `cairn machine invite "
          "--replace NAME` prints there; if all its masters are lost, run `cairn machine recover`",
          path, disk->cluster));
  }
}

Status MachineChecks::OfBackups(const std::string& cluster) {
  if (!plan_.roles.master()) Refuse("--backup-dir is for a master, which this token does not allow");
  const bool given = !plan_.backup_directory.empty();
  CAIRN_ASSIGN_OR_RETURN(const auto configured, changes_.Configured(kMasterConf, "backup-dir"));
  const std::string path = given ? plan_.backup_directory : configured.value_or(kDefaultBackupDirectory);
  std::set<std::string> points = KeysWrittenBySetUp(changes_.state(), "fstab");
  const auto mount = discovery::CairnMountHolding(path);
  if (mount && !discovery::IsOfAnotherCluster(*mount, cluster)) points.insert(mount->point);
  const auto holds = [&](const std::string& point) {
    return !point.empty() && (PathIsWithin(path, point) || (mount && mount->point == point));
  };
  const bool existing = std::ranges::any_of(points, holds);
  if (existing || holds(plan_.mount_point)) {
    const std::string problem = fmt::format(
        "backups in {} lie in the cluster's own mount, so they cannot be read when they are needed; give "
        "another --backup-dir",
        path);
    if (given || !existing) return {StatusCode::kFailedPrecondition, problem};
    changes_.Warn(problem);
  }
  if (!given) return Status::Ok();
  Note(CheckServiceCanUse(plan_.backup_directory));
  return NamesInDirectory(plan_.backup_directory).status();
}

Status MachineChecks::OfMountPoint() {
  const std::string& path = plan_.mount_point;
  CAIRN_ASSIGN_OR_RETURN(const auto fstab, ReadExactFile(kFstabFile));
  CAIRN_ASSIGN_OR_RETURN(const auto mounts, ReadExactFile("/proc/self/mounts"));
  const bool ours = KeysWrittenBySetUp(changes_.state(), "fstab").contains(path);
  const auto listed = FindFstabEntry(fstab.value_or(""), path);
  const auto mounted = FindFstabEntry(mounts.value_or(""), path);
  if (listed && (!ours || listed->type != kCairnMountType))
    Refuse(fmt::format("{} already has a line for {}; remove it, or give another --mount", kFstabFile, path));
  // A mount is not looked into: it may hang.
  if (mounted && !(ours && (mounted->type == kCairnMountType || mounted->type == "autofs")))
    Refuse(fmt::format("{} is already mounted at {}; unmount it, or give another --mount", mounted->source,
                       path));
  if (mounted) return Status::Ok();
  CAIRN_ASSIGN_OR_RETURN(const auto names, NamesInDirectory(path));
  if (!names.empty()) Refuse("the mount point " + path + " is not empty; a mount would hide its files");
  std::error_code error;
  if (const std::string real = std::filesystem::weakly_canonical(path, error); !error && real != path)
    Refuse(
        fmt::format("systemd does not mount through a symbolic link; for {}, give --mount {}", path, real));
  if (MountUnitName(path).size() > 255) Refuse("the mount point " + path + " is too long for systemd");
  return Status::Ok();
}

void MachineChecks::OfCluster(const proto::MachineView& view) {
  const int64_t ahead = SystemClock::Get()->WallNanos() / kNanosPerSecond - view.now_unix_ms() / 1000;
  if (std::abs(ahead) > kMaxMachineSkewSeconds) {
    Refuse(fmt::format(
        "this machine's clock is {} {} the leader's; set both, as with `timedatectl set-ntp true`",
        RoughDuration(std::abs(ahead)), ahead > 0 ? "ahead of" : "behind"));
  }
  for (const std::string& address : view.master_addresses()) {
    if (const Status known = CheckPeerAddress(net::HostOf(address)); !known.ok())
      Note(known.WithContext("master " + address));
  }
  for (const auto& server : view.servers()) {
    if (server.removed() || server.owner().empty() || plan_.adopt) continue;
    Refuse(
        fmt::format("a disk is of cs{}, which still belongs to {}; to take that machine's place, use a token "
                    "from `cairn machine invite --replace NAME`",
                    server.id(), server.owner()));
  }
  // A master that has begun must be able to finish: the others may be waiting for it.
  if (!plan_.roles.master() || plan_.init ||
      (changes_.state().roles().master() && !changes_.Pending(kEnrolMark)))
    return;
  if (CheckEtcdPrograms().ok())
    Note(CheckEtcdCanJoin({view.etcd_versions().begin(), view.etcd_versions().end()}));
  for (const proto::MachineRecord& other : view.masters()) {
    if (other.id() == view.self().id() || other.state() != proto::MachineRecord::MEMBER) continue;
    Note(CheckPeerAddress(other.host()));
    // What a machine waits for may be this very join.
    const std::string& problem = other.report().problem();
    if (!problem.empty() && !problem.starts_with("waits for ") && !problem.starts_with(kBackToOneMaster))
      Refuse(fmt::format("the master's machine {} has a problem, to be solved first: {}", other.name(),
                         problem));
  }
}

}  // namespace cairn::cli
