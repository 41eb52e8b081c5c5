#include "cli/machine/services.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <sstream>

#include "cli/machine/config_edits.h"
#include "cli/machine/disks.h"
#include "cli/machine/extras.h"
#include "cli/machine/hanging_mounts.h"
#include "cli/machine/layout.h"
#include "cli/machine/master_role.h"
#include "cli/machine/network.h"
#include "common/identity/machine.h"

namespace cairn::cli {
namespace {

std::string DropInOf(const std::string& unit) {
  return fmt::format("{}/{}.d/cairn-machine.conf", kLocalUnitDirectory, unit);
}

Status LetUnitWrite(MachineChanges& changes, const std::string& unit, const std::string& path,
                    const std::string& restart_mark) {
  CAIRN_RETURN_IF_ERROR(CheckConfigText(path));
  CAIRN_ASSIGN_OR_RETURN(const auto present, ReadExactFile(DropInOf(unit)));
  std::string text = present.value_or("# `cairn machine leave` removes this file.\n[Service]\n");
  if (text.find(WritablePathLine(path)) != std::string::npos) return Status::Ok();
  if (!text.ends_with('\n')) text += '\n';
  CAIRN_RETURN_IF_ERROR(changes.Begin(kReloadUnitsMark));
  CAIRN_RETURN_IF_ERROR(changes.Begin(restart_mark));
  return changes.Step("let " + unit + " write to " + path,
                      [&] { return RewriteFile(DropInOf(unit), text + WritablePathLine(path)); });
}

Status GiveToServiceUser(MachineChanges& changes, const HeldDirectory& directory) {
  CAIRN_ASSIGN_OR_RETURN(const identity::FileOwner user, ServiceUser());
  CAIRN_ASSIGN_OR_RETURN(const bool owned, directory.BelongsTo(user));
  if (owned) return Status::Ok();
  return changes.Step("give " + directory.path() + " to the user cairn",
                      [&] { return directory.GiveTo(user); });
}

Status PrepareBackupDirectory(MachineChanges& changes, std::string path) {
  CAIRN_RETURN_IF_ERROR(CreateMachineDirectory(changes, path));
  if (const auto directory = HeldDirectory::Open(path); directory.ok()) {
    path = directory->path();
    CAIRN_ASSIGN_OR_RETURN(const auto names, directory->Names());
    CAIRN_ASSIGN_OR_RETURN(const identity::FileOwner user, ServiceUser());
    // Other files are not ours to give away, and a share may refuse root.
    struct stat found{};
    const bool owned = names.empty() ? GiveToServiceUser(changes, *directory).ok()
                                     : fstat(directory->fd(), &found) == 0 && found.st_uid == user.uid;
    if (!owned)
      changes.Warn(path + " does not belong to the user cairn; backups fail unless it can write there");
  } else if (!changes.dry_run()) {
    return directory.status();
  }
  return PathIsWithin(path, "/var/backups") ? Status::Ok()
                                            : LetUnitWrite(changes, kMasterService, path, kRestartMasterMark);
}

ConfigValues AddressSettings(const MachinePlan& plan, uint16_t port) {
  return {{"listen", ConfigString(ListenAddressFor(plan.host, port))},
          {"advertise", ConfigString(identity::MachineAddress(plan.host, port))}};
}

// The chunkserver stays the server of its first disk, unless that was removed, and adopts the others' disks
// (docs/operations/servers.md).
std::vector<std::string> ServersToAdopt(const std::vector<std::string>& disks, const proto::MachineView& view,
                                        std::vector<std::string> adopted) {
  uint32_t own = 0;
  for (const uint32_t server : ServersOfDisks(disks)) {
    const std::string name = fmt::format("cs{}", server);
    if (server == 0 || std::ranges::count(adopted, name) != 0) continue;
    const bool removed =
        std::any_of(view.servers().begin(), view.servers().end(),
                    [server](const auto& known) { return known.id() == server && known.removed(); });
    if (own == 0 && !removed) own = server;
    if (server != own) adopted.push_back(name);
  }
  return adopted;
}

// Adds it to `disks` unless it is there, also under another name.
Status PrepareDisk(MachineChanges& changes, const std::string& path, std::vector<std::string>& disks) {
  // Looked at again, and held: the user cairn may have swapped the directory since the checks.
  CAIRN_ASSIGN_OR_RETURN(const FoundDisk disk, InspectDisk(path));
  if (!disk.cluster.empty() && disk.cluster != changes.state().cluster_id() && !changes.dry_run())
    return {StatusCode::kWrongCluster, "the disk " + path + " belongs to another cluster"};
  CAIRN_RETURN_IF_ERROR(GiveToServiceUser(changes, disk.directory));
  if (!PathIsWithin(disk.directory.path(), "/srv/cairn"))
    CAIRN_RETURN_IF_ERROR(
        LetUnitWrite(changes, kChunkserverService, disk.directory.path(), kRestartChunkserverMark));
  std::error_code error;
  const auto same = [&](const std::string& other) { return std::filesystem::equivalent(path, other, error); };
  if (std::ranges::any_of(disks, same)) {
    // A reload would keep the disk that was in this place.
    const bool swapped = disk.blank && !changes.Pending(kReloadDisksMark);
    return swapped ? changes.Begin(kRestartChunkserverMark) : Status::Ok();
  }
  disks.push_back(path);
  // A reload adds only empty disks.
  return changes.Begin(disk.server == 0 ? kReloadDisksMark : kRestartChunkserverMark);
}

Status ConfigureDisks(MachineChanges& changes, const MachinePlan& plan, const proto::MachineView& view) {
  const proto::MachineState& state = changes.state();
  const std::string example = "/srv/cairn/disk1";
  const auto used = InspectDisk(example);
  const bool example_counts = std::count(state.disks().begin(), state.disks().end(), example) != 0 ||
                              (plan.adopt && used.ok() && used->cluster == state.cluster_id());
  CAIRN_ASSIGN_OR_RETURN(const auto listed, ChunkserverList("data", example_counts));
  CAIRN_ASSIGN_OR_RETURN(const auto adopted, ChunkserverList("adopt", true));
  std::vector<std::string> disks = listed;
  for (const std::string& path : plan.disks) CAIRN_RETURN_IF_ERROR(PrepareDisk(changes, path, disks));
  if (disks.empty()) disks.assign(state.disks().begin(), state.disks().end());
  if (disks.empty())
    return {StatusCode::kFailedPrecondition,
            "the chunkserver has no disk yet; repeat the command with --disk"};
  ConfigValues values;
  if (disks != listed) values.emplace_back("data", ConfigList(disks));
  if (const auto servers = ServersToAdopt(disks, view, adopted); servers != adopted) {
    values.emplace_back("adopt", ConfigList(servers));
    CAIRN_RETURN_IF_ERROR(changes.Begin(kRestartChunkserverMark));
    changes.Warn(fmt::format(
        "this chunkserver adopts disks of {}; `cairn server remove --force` takes out a server that is gone",
        fmt::join(servers, ", ")));
  }
  for (const auto& value : values) CAIRN_RETURN_IF_ERROR(changes.Claim(kChunkserverConf, value.first));
  values.emplace_back("master",
                      ConfigList({state.master_addresses().begin(), state.master_addresses().end()}));
  *changes.state().mutable_disks() = {disks.begin(), disks.end()};
  return changes.Configure(kChunkserverConf, values).status();
}

Status MakeHeldDirectories(const std::filesystem::path& path) {
  Status present = HeldDirectory::Open(path).status();
  if (present.code() != StatusCode::kNotFound) return present;
  CAIRN_RETURN_IF_ERROR(MakeHeldDirectories(path.parent_path()));
  CAIRN_ASSIGN_OR_RETURN(const auto parent, HeldDirectory::Open(path.parent_path()));
  if (mkdirat(parent.fd(), path.filename().c_str(), 0755) != 0 || fsync(parent.fd()) != 0)
    return ErrnoStatus(errno, "create " + path.string());
  return Status::Ok();
}

// A single missing line may be an administrator's edit, but no server works without its addresses.
Result<bool> SettingsAreLost(MachineChanges& changes, const std::string& file) {
  const bool etcd = file == "etcd.conf";
  for (const char* key : {etcd ? "ETCD_LISTEN_PEER_URLS" : "listen", etcd ? "ETCD_NAME" : "advertise"}) {
    if (!changes.state().written().contains(file + " " + key)) return false;
    CAIRN_ASSIGN_OR_RETURN(const auto value, changes.Configured(file, key));
    if (value && !IsPackagedValue(file, key, *value)) return false;
  }
  return true;
}

// The inverse of PlainConfigValue.
std::string RememberedSetting(const proto::MachineState& state, const std::string& file,
                              const std::string& key) {
  if (key == "data") return ConfigList({state.disks().begin(), state.disks().end()});
  const std::string entry = file + " " + key;
  const std::string& plain = (state.writing().contains(entry) ? state.writing() : state.written()).at(entry);
  if (file == "etcd.conf" || key == "secure") return plain;
  if (key != "master" && key != "adopt") return ConfigString(plain);
  std::vector<std::string> items;
  std::istringstream list(plain);
  for (std::string item; std::getline(list, item, ',');) items.push_back(item);
  return ConfigList(items);
}

Status RestoreFileIfLost(MachineChanges& changes, const std::string& file, const std::string& restart_mark) {
  CAIRN_ASSIGN_OR_RETURN(const bool lost, SettingsAreLost(changes, file));
  if (!lost) return Status::Ok();
  changes.Warn(kConfigDirectory + file +
               " has lost its settings; only those that `cairn machine` made come back");
  std::set<std::string> keys = KeysWrittenBySetUp(changes.state(), file);
  if (file == kChunkserverConf) keys.insert("data");  // an adopted machine listed its disks by hand
  ConfigValues values;
  for (const std::string& key : keys) values.emplace_back(key, RememberedSetting(changes.state(), file, key));
  return changes.Configure(file, values, restart_mark).status();
}

}  // namespace

Status TellUnitIfPending(MachineChanges& changes, const std::string& verb, const std::string& unit,
                         const std::string& mark) {
  if (!changes.Pending(mark)) return Status::Ok();
  CAIRN_ASSIGN_OR_RETURN(const UnitState state, changes.StateOf(unit));
  if (state == UnitState::kStopped) return changes.Finish(mark);
  const std::string action = state == UnitState::kRunning ? verb : "restart";
  return changes.Step(action + " " + unit, [&] {
    CAIRN_RETURN_IF_ERROR(Systemctl({action, unit}).status());
    return changes.Finish(mark);
  });
}

Status CheckMasterSettingsKept(MachineChanges& changes) {
  CAIRN_ASSIGN_OR_RETURN(const bool lost, SettingsAreLost(changes, kMasterConf));
  if (!lost) return Status::Ok();
  return {StatusCode::kFailedPrecondition,
          "/etc/cairn/master.conf has lost its settings; `cairn machine join` puts them back"};
}

Status RestoreLostSettings(MachineChanges& changes) {
  CAIRN_RETURN_IF_ERROR(RestoreFileIfLost(changes, kChunkserverConf, kRestartChunkserverMark));
  CAIRN_RETURN_IF_ERROR(RestoreFileIfLost(changes, "etcd.conf", kRestartEtcdMark));
  // The master's settings name these files.
  CAIRN_RETURN_IF_ERROR(RenewEtcdCertificate(changes));
  return RestoreFileIfLost(changes, kMasterConf, kRestartMasterMark);
}

Status StartMasterUnits(MachineChanges& changes, bool also_disabled) {
  CAIRN_RETURN_IF_ERROR(ReloadUnitsIfPending(changes));
  for (const auto& [unit, mark] :
       ConfigValues{{kEtcdService, kRestartEtcdMark}, {kMasterService, kRestartMasterMark}}) {
    CAIRN_RETURN_IF_ERROR(TellUnitIfPending(changes, "restart", unit, mark));
    CAIRN_ASSIGN_OR_RETURN(const bool enabled, UnitIsEnabled(unit));
    if (enabled || also_disabled) CAIRN_RETURN_IF_ERROR(changes.Enable(unit));
  }
  const bool single = changes.state().first() && changes.state().etcd_founding().empty();
  return single ? changes.Enable(kMasterService) : Status::Ok();
}

Status CreateMachineDirectory(MachineChanges& changes, const std::string& path) {
  CAIRN_ASSIGN_OR_RETURN(const bool exists, PathExists(path));
  return exists ? Status::Ok() : changes.Step("create " + path, [&] { return MakeHeldDirectories(path); });
}

Status ReloadUnitsIfPending(MachineChanges& changes) {
  if (!changes.Pending(kReloadUnitsMark)) return Status::Ok();
  CAIRN_ASSIGN_OR_RETURN(const bool clear, ClearWayForReload(changes));
  if (!clear) return Status::Ok();  // a later sync does it
  return changes.Step("reload systemd's units", [&] {
    CAIRN_RETURN_IF_ERROR(Systemctl({"daemon-reload"}).status());
    return changes.Finish(kReloadUnitsMark);
  });
}

Status ConfigureMasterService(MachineChanges& changes, const MachinePlan& plan) {
  ConfigValues values = AddressSettings(plan, identity::kMachineMasterPort);
  AddMetricsSetting(changes.state(), plan, kMasterMetricsPort, values);
  values.emplace_back("secure", "true");
  values.emplace_back("name", ConfigString(plan.name));
  CAIRN_ASSIGN_OR_RETURN(const auto backups, changes.Configured(kMasterConf, "backup-dir"));
  if (!plan.backup_directory.empty()) {
    CAIRN_RETURN_IF_ERROR(PrepareBackupDirectory(changes, plan.backup_directory));
    CAIRN_RETURN_IF_ERROR(changes.Claim(kMasterConf, "backup-dir"));
    values.emplace_back("backup-dir", ConfigString(plan.backup_directory));
  } else if (!backups && !changes.state().written().contains("master.conf backup-dir")) {
    // The package has made it. It is not touched, since it may be a share that hangs.
    values.emplace_back("backup-dir", ConfigString(kDefaultBackupDirectory));
  }
  if (plan.adopt && changes.Pending(kEnrolMark)) {
    for (const char* path : {kMasterDirectory, kServerDirectory}) {
      CAIRN_ASSIGN_OR_RETURN(const auto directory, HeldDirectory::Open(path));
      CAIRN_RETURN_IF_ERROR(GiveToServiceUser(changes, directory));
    }
  }
  CAIRN_RETURN_IF_ERROR(changes.Configure(kMasterConf, values, kRestartMasterMark).status());
  CAIRN_RETURN_IF_ERROR(ReloadUnitsIfPending(changes));
  return TellUnitIfPending(changes, "restart", kMasterService, kRestartMasterMark);
}

std::vector<uint32_t> ServersOfDisks(const std::vector<std::string>& disks) {
  std::vector<uint32_t> servers;
  for (const std::string& path : disks) {
    if (const auto disk = InspectDisk(path); disk.ok()) servers.push_back(disk->server);
  }
  return servers;
}

Status SetUpChunkserver(MachineChanges& changes, const MachinePlan& plan, const proto::MachineView& view) {
  CAIRN_RETURN_IF_ERROR(ConfigureDisks(changes, plan, view));
  ConfigValues values = AddressSettings(plan, identity::kMachineChunkserverPort);
  AddMetricsSetting(changes.state(), plan, kChunkserverMetricsPort, values);
  values.emplace_back("host-name", ConfigString(plan.name));
  for (const auto& [key, given] : ConfigValues{{"rack", plan.rack}, {"zone", plan.zone}}) {
    if (given.empty()) continue;
    CAIRN_RETURN_IF_ERROR(changes.Claim(kChunkserverConf, key));
    values.emplace_back(key, ConfigString(given));
  }
  CAIRN_RETURN_IF_ERROR(changes.Configure(kChunkserverConf, values, kRestartChunkserverMark).status());
  CAIRN_RETURN_IF_ERROR(ReloadUnitsIfPending(changes));
  if (changes.Pending(kRestartChunkserverMark)) CAIRN_RETURN_IF_ERROR(changes.Finish(kReloadDisksMark));
  CAIRN_RETURN_IF_ERROR(TellUnitIfPending(changes, "restart", kChunkserverService, kRestartChunkserverMark));
  CAIRN_RETURN_IF_ERROR(TellUnitIfPending(changes, "reload", kChunkserverService, kReloadDisksMark));
  return changes.Enable(kChunkserverService);
}

Status UnconfigureService(MachineChanges& changes, const std::string& unit, const std::string& file) {
  CAIRN_RETURN_IF_ERROR(changes.Unconfigure(file, "").status());
  CAIRN_ASSIGN_OR_RETURN(const bool has_drop_in, PathExists(DropInOf(unit)));
  if (has_drop_in) CAIRN_RETURN_IF_ERROR(changes.Begin(kReloadUnitsMark));
  return changes.RemoveFile(DropInOf(unit)).status();
}

}  // namespace cairn::cli
