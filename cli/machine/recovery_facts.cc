#include "cli/machine/recovery_facts.h"

#include <fmt/format.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <future>
#include <set>

#include "cli/admin/admin_client.h"
#include "cli/core/context.h"
#include "cli/core/system.h"
#include "cli/machine/cluster_link.h"
#include "cli/machine/credentials.h"
#include "cli/machine/disks.h"
#include "cli/machine/layout.h"
#include "cli/machine/network.h"
#include "cli/recovery/source_finder.h"
#include "common/admin_token.h"
#include "common/clock.h"
#include "common/discovery/master_probe.h"
#include "common/discovery/own_mount.h"
#include "common/escape.h"
#include "common/identity/machine.h"
#include "common/input_text.h"
#include "common/mount_guard.h"
#include "common/net/address.h"

namespace cairn::cli {
namespace {

constexpr int64_t kRecoveryProbeMs = 3000;
// Of cairn-master. A master names it in its reason for having no leader exactly when it would help.
constexpr char kCopiedTailsFlag[] = "--accept-copied-tails";

// cairn-master takes a key only from a private file, and the saved one may lie on any medium.
Result<UniqueFd> KeyInMemory(const std::string& key) {
  UniqueFd file(memfd_create("cluster-key", MFD_CLOEXEC));
  if (!file || fchmod(file.fd(), 0600) != 0 || write(file.fd(), key.data(), key.size()) != std::ssize(key))
    return ErrnoStatus(errno, "hold the cluster key in memory");
  return file;
}

class RecoveryScout {
 public:
  RecoveryScout(MachineChanges& changes, const MachinePlan& plan) : changes_(changes), plan_(plan) {}

  Result<RecoveryFacts> Gather(const RecoveryQuestion& question) {
    facts_.resumed = question.resumed;
    facts_.stopped = question.stopped;
    CAIRN_RETURN_IF_ERROR(FindDisksAndCluster(question.resumed));
    for (const std::string& address : changes_.state().master_addresses())
      AddMaster("", net::HostOf(address));
    OtherMaster own{.host = plan_.host};
    Ask(ProbeOf(own).get(), own);
    facts_.own_master = own.state;
    facts_.own_is_out_of_date = own.store && own.store->out_of_date();
    AskMasters();
    const bool served = own.state == OtherMaster::kServing ||
                        std::ranges::count(facts_.masters, OtherMaster::kServing, &OtherMaster::state) != 0;
    if (!served && !question.resumed) CAIRN_RETURN_IF_ERROR(FindSources(question));
    if (Interrupted()) return Status(StatusCode::kInterrupted, "interrupted; nothing was changed");
    std::ranges::sort(facts_.masters, {}, &OtherMaster::name);
    facts_.now_unix_seconds = SystemClock::Get()->WallNanos() / kNanosPerSecond;
    return facts_;
  }

 private:
  Status FindDisksAndCluster(bool resumed) {
    facts_.cluster = changes_.state().cluster_id();
    if (facts_.cluster.empty()) facts_.cluster = ClusterOfMasterDirectory();
    for (const std::string& path : plan_.disks) {
      CAIRN_ASSIGN_OR_RETURN(const FoundDisk disk, InspectDisk(path));
      const bool listed = std::ranges::count(changes_.state().disks(), path) != 0;
      // It would make a new chunkserver, which could get the number of one that the metadata lacks.
      if (disk.cluster.empty() && !listed && !resumed) {
        return {
            StatusCode::kFailedPrecondition,
            "the disk " + path +
                " holds nothing of a cluster; mount it, or leave it out and add it with `cairn machine init "
                "--disk` when the other servers are back"};
      }
      if (facts_.cluster.empty()) facts_.cluster = disk.cluster;
      if (!disk.cluster.empty() && disk.cluster != facts_.cluster) {
        return {StatusCode::kWrongCluster,
                fmt::format("the disk {} belongs to cluster {}, not to {}; leave it out", path, disk.cluster,
                            facts_.cluster)};
      }
    }
    CAIRN_ASSIGN_OR_RETURN(disks_, ChunkserverList("data", /*example_counts=*/false));
    disks_.insert(disks_.end(), changes_.state().disks().begin(), changes_.state().disks().end());
    disks_.insert(disks_.end(), plan_.disks.begin(), plan_.disks.end());
    std::ranges::sort(disks_);
    disks_.erase(std::unique(disks_.begin(), disks_.end()), disks_.end());
    return Status::Ok();
  }

  Status FindSources(const RecoveryQuestion& question) {
    CAIRN_ASSIGN_OR_RETURN(const UniqueFd key, KeyInMemory(question.key));
    SourceFinder finder(fmt::format("/proc/{}/fd/{}", getpid(), key.fd()), &facts_);
    CAIRN_RETURN_IF_ERROR(MountGuard{.records = "/dev/null"}.Check(kMasterDirectory));
    finder.AddStore(std::string(kMasterDirectory) + "/meta",
                    {"--config", std::string(kConfigDirectory) + kMasterConf});
    if (facts_.own_is_out_of_date || question.had_rival) {
      for (RecoverySource& store : facts_.sources) store.survey.set_out_of_date(true);
    }
    for (const std::string& disk : disks_) finder.AddCopies(disk);
    CAIRN_ASSIGN_OR_RETURN(const auto configured, changes_.Configured(kMasterConf, "backup-dir"));
    for (const std::string& directory :
         std::set<std::string>{kDefaultBackupDirectory, configured.value_or(""), plan_.backup_directory}) {
      if (!directory.empty()) finder.AddBackups(directory);
    }
    if (!question.source.empty()) CAIRN_RETURN_IF_ERROR(finder.AddGiven(question.source));
    CAIRN_RETURN_IF_ERROR(finder.ExamineChoice());
    std::erase(facts_.copy_places, plan_.name);
    std::ranges::sort(facts_.copy_places);
    // Newer metadata than the chosen knows of masters that came later, and they too could lead.
    if (const auto chosen = ChooseRecoverySource(facts_)) {
      const RecoverySource& best = facts_.sources[*chosen];
      if (facts_.cluster.empty() && std::ranges::all_of(facts_.sources, [&](const RecoverySource& each) {
            return !WhyUnusable(facts_, each).empty() || each.survey.cluster() == best.survey.cluster();
          }))
        facts_.cluster = best.survey.cluster();
      for (const RecoverySource& source : facts_.sources) {
        if (source.survey.cluster() != best.survey.cluster() || IsNewerSource(best, source)) continue;
        for (const auto& master : source.survey.masters()) AddMaster(master.name(), master.host());
      }
    }
    AskMasters();
    return Status::Ok();
  }

  // A machine with this one's name but another address is another machine.
  void AddMaster(const std::string& name, const std::string& host) {
    if (host == plan_.host || CheckOwnAddress(host).ok()) return;
    auto known = std::ranges::find(facts_.masters, host, &OtherMaster::host);
    if (known == facts_.masters.end()) known = facts_.masters.insert(known, {.name = host, .host = host});
    if (!name.empty()) known->name = name;
  }

  static std::string AddressOf(const OtherMaster& master) {
    return identity::MachineAddress(master.host, identity::kMachineMasterPort);
  }

  static std::future<Result<proto::MasterProbe>> ProbeOf(const OtherMaster& master) {
    return std::async(std::launch::async | std::launch::deferred, discovery::ProbeMaster, AddressOf(master),
                      kRecoveryProbeMs, Interrupted);
  }

  // Those that were added since the last call, and those that they know.
  void AskMasters() {
    do {
      std::vector<std::future<Result<proto::MasterProbe>>> probes;
      for (size_t at = asked_; at < facts_.masters.size(); ++at)
        probes.push_back(ProbeOf(facts_.masters[at]));
      for (auto& probe : probes) Ask(probe.get(), facts_.masters[asked_++]);
      for (const auto& [name, host] : std::exchange(heard_of_, {})) {
        if (!host.empty()) AddMaster(name, host);
      }
    } while (asked_ < facts_.masters.size());
  }

  struct MasterAnswer {
    proto::SurveyResponse survey;
    proto::MasterGroupStatus group;
  };

  // A probe without an identity tells only whether the master leads.
  Result<MasterAnswer> AnswerOf(const std::string& address) const {
    const auto ask = [&address](AdminClient&& admin) -> Result<MasterAnswer> {
      CAIRN_ASSIGN_OR_RETURN(const auto survey, admin.SurveyAt(address));
      CAIRN_ASSIGN_OR_RETURN(const auto group, admin.ListMasters());
      return MasterAnswer{survey, group};
    };
    // The identity is named, since a master that started without etcd does not say which cluster it is of.
    if (changes_.state().roles().master()) {
      const std::string own = MachineIdentityDirectory(changes_.state(), proto::ROLE_ADMIN);
      if (auto answer = ask(AdminClient({address}, own)); answer.ok()) return answer;
    }
    return ask(AdminClient({address}));
  }

  void Ask(const Result<proto::MasterProbe>& probe, OtherMaster& master) {
    if (!probe.ok()) return;
    if (!probe->cluster_id().empty() && !facts_.cluster.empty() && probe->cluster_id() != facts_.cluster)
      return;
    const Result<MasterAnswer> answer = AnswerOf(AddressOf(master));
    if (!answer.ok()) {
      master.state = probe->leads() ? OtherMaster::kServing : OtherMaster::kRunning;
      master.store.emplace().set_problem(EscapeInvalidUtf8(answer.status().message()));
      return;
    }
    const proto::MasterGroupStatus& group = answer->group;
    master.store = answer->survey.store();
    const bool copied =
        !master.store->out_of_date() && group.no_leader_reason().find(kCopiedTailsFlag) != std::string::npos;
    master.state = answer->survey.serves() ? OtherMaster::kServing
                   : copied                ? OtherMaster::kWaitsWithCopiedTail
                                           : OtherMaster::kRunning;
    for (const proto::MasterStatus& known : group.masters())
      heard_of_.emplace_back(known.name(), net::HostOf(known.address()));
  }

  MachineChanges& changes_;
  const MachinePlan& plan_;
  RecoveryFacts facts_;
  std::vector<std::string> disks_;
  std::vector<std::pair<std::string, std::string>> heard_of_;  // names and hosts; they may have joined lately
  size_t asked_ = 0;                                           // of facts_.masters
};

}  // namespace

Result<std::string> ReadRecoveryKey(const MachineChanges& changes, const std::string& file) {
  CAIRN_ASSIGN_OR_RETURN(const std::filesystem::path own, ClusterKeyOfMachine(changes));
  const std::string path = file.empty() ? own.string() : file;
  if (const auto mount = discovery::CairnMountHolding(path);
      mount && !discovery::IsOfAnotherCluster(*mount, ""))
    return Status(StatusCode::kUnavailable,
                  path + " is in the mount " + mount->point + ", whose cluster is away");
  Result<std::optional<std::string>> text = std::optional<std::string>();
  if (!file.empty()) {
    text = ReadExactFile(file);
  } else if (const auto home = HeldDirectory::Open(own.parent_path()); home.code() != StatusCode::kNotFound) {
    text = home.ok() ? home->Read(own.filename()) : home.status();
  }
  CAIRN_RETURN_IF_ERROR(text.status());
  if (!*text) {
    return Status(StatusCode::kNotFound,
                  file.empty()
                      ? "this machine has no cluster key; give the saved one with --cluster-key FILE. If "
                        "the key is lost, see Recovery in the manual's reference"
                      : "--cluster-key: " + file + " does not exist");
  }
  const std::string key = AsciiLower(TrimPadding(DecodeText(**text)));
  if (key.size() == kAdminTokenDigits && key.find_first_not_of("0123456789abcdef") == std::string::npos)
    return key;
  return Status(
      StatusCode::kMalformed,
      path + " does not hold a cluster key (64 hexadecimal digits); give the saved one with --cluster-key");
}

Result<RecoveryFacts> GatherRecoveryFacts(MachineChanges& changes, const MachinePlan& plan,
                                          const RecoveryQuestion& question) {
  return RecoveryScout(changes, plan).Gather(question);
}

}  // namespace cairn::cli
