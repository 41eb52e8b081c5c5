#include "cli/local/recover.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <ostream>

#include "cli/admin/admin_client.h"
#include "cli/core/config.h"
#include "cli/core/system.h"
#include "cli/local/cluster.h"
#include "cli/local/up.h"
#include "cli/machine/disks.h"
#include "cli/recovery/recovery_report.h"
#include "cli/recovery/source_finder.h"
#include "common/clock.h"
#include "common/discovery/master_probe.h"
#include "common/durable_files.h"

namespace cairn::cli {
namespace {

std::string AbsoluteLocalPath(const std::string& path) {
  std::error_code error;
  return (std::filesystem::absolute(path, error) / "").lexically_normal().parent_path();
}

bool IsOfSecuredCluster(const RecoverySource& source) {
  return source.survey.condition() == proto::StoreSurvey::INTACT && !source.survey.open();
}

class LocalRecovery {
 public:
  LocalRecovery(Context& context, LocalCluster& cluster)
      : context_(context),
        cluster_(cluster),
        layout_(cluster.layout()),
        masters_(layout_.NamesOf(PartKind::kMaster)) {}

  Status Run(const LocalRecoveryOptions& options) {
    if (masters_.empty())
      return {StatusCode::kMalformed, layout_.directory() + "/cluster.json names no master"};
    CAIRN_ASSIGN_OR_RETURN(RecoveryFacts facts, Gather(options.source));
    // An open local cluster has a key too, and with a key only sealed copies count.
    if (!layout_.secure && std::ranges::none_of(facts.sources, IsOfSecuredCluster)) {
      without_key_ = true;
      CAIRN_ASSIGN_OR_RETURN(facts, Gather(options.source));
    }
    const RecoveryPlan plan = PlanRecovery(facts);
    *context_.out << RecoveryText(facts, plan) << std::flush;
    if (plan.method == RecoveryPlan::kRefuse) return {StatusCode::kFailedPrecondition, plan.refusals.front()};
    if (!options.yes) CAIRN_RETURN_IF_ERROR(Confirm(context_, "Every present store is kept."));
    return Act(plan.method, facts.sources[*plan.source]);
  }

 private:
  std::string StoreOf(const std::string& master) const {
    return AbsoluteLocalPath(layout_.DataDirectory(master)) + "/meta";
  }

  // The last value that --master-flag gave it.
  std::string MasterFlag(const std::string& name) const {
    std::string value;
    const std::vector<std::string>& flags = layout_.master_flags;
    for (size_t at = 0; at < flags.size(); ++at) {
      if (flags[at].starts_with(name + "=")) value = flags[at].substr(name.size() + 1);
      if (flags[at] == name && at + 1 < flags.size()) value = flags[at + 1];
    }
    return value;
  }

  std::string KeyFile() const {
    if (without_key_) return layout_.DataDirectory("no-cluster-key");
    if (std::string given = MasterFlag("--cluster-key-file"); !given.empty()) return given;
    for (const std::string& master : masters_) {
      std::string own = layout_.DataDirectory(master) + "/cluster-key";
      if (access(own.c_str(), F_OK) == 0) return own;
    }
    return layout_.DataDirectory("cluster-key");
  }

  bool AnyMasterServes() const {
    for (const LocalPart* master : cluster_.Select(PartKind::kMaster, "")) {
      if (cluster_.Running(*master) == 0) continue;
      const auto probe = discovery::ProbeMaster(master->address, 3000, Interrupted);
      if (!probe.ok() || !probe->leads()) continue;
      const auto survey = AdminClient(context_, {master->address}).SurveyAt(master->address);
      if (!survey.ok() || survey->serves()) return true;
    }
    return false;
  }

  Result<RecoveryFacts> Gather(const std::string& given) {
    RecoveryFacts facts{.needs_security = layout_.secure};
    if (AnyMasterServes()) {
      return Status(
          StatusCode::kFailedPrecondition,
          "a master still serves, so there is nothing to recover; to go back to older metadata, run "
          "`cairn down` first");
    }
    SourceFinder finder(KeyFile(), &facts);
    for (const std::string& master : masters_) finder.AddStore(StoreOf(master), {});
    for (const std::string& server : layout_.NamesOf(PartKind::kChunkserver)) {
      const std::string disk = AbsoluteLocalPath(layout_.DataDirectory(server));
      if (const auto found = InspectDisk(disk); found.ok() && facts.cluster.empty())
        facts.cluster = found->cluster;
      finder.AddCopies(disk);
    }
    if (const std::string backups = MasterFlag("--backup-dir"); !backups.empty()) finder.AddBackups(backups);
    if (!given.empty()) CAIRN_RETURN_IF_ERROR(finder.AddGiven(AbsoluteLocalPath(given)));
    facts.copy_places.clear();  // all were read
    CAIRN_RETURN_IF_ERROR(finder.ExamineChoice());
    facts.now_unix_seconds = SystemClock::Get()->WallNanos() / kNanosPerSecond;
    return facts;
  }

  Status MoveAside(const std::string& part, const std::string& path, const std::string& stem) {
    CAIRN_ASSIGN_OR_RETURN(const bool exists, PathExists(path));
    if (!exists) return Status::Ok();
    const std::string kept = fmt::format("{}.old-{}", stem, SystemClock::Get()->WallNanos() / kNanosPerMilli);
    if (rename(path.c_str(), kept.c_str()) != 0) return ErrnoStatus(errno, "move " + path + " aside");
    cluster_.Progress(part, "keeps its former data in " + kept);
    return SyncDirectory(std::filesystem::path(path).parent_path());
  }

  Status RetireStore(const std::string& master) {
    CAIRN_RETURN_IF_ERROR(MoveAside(master, StoreOf(master), StoreOf(master)));
    return MoveAside(master, layout_.DataDirectory(master) + "/tail", StoreOf(master) + ".tail");
  }

  Status RunMaster(const std::string& master, std::vector<std::string> flags) const {
    flags.insert(flags.begin(),
                 {"cairn-master", "--data", layout_.DataDirectory(master), "--cluster-key-file", KeyFile()});
    CAIRN_ASSIGN_OR_RETURN(const ProgramResult result, RunProgram(flags, kWholeStoreTimeoutMs));
    if (result.exit_code == 0) return Status::Ok();
    return {StatusCode::kFailedPrecondition, master + ": " + MasterComplaint(result.errors)};
  }

  Status Act(RecoveryPlan::Method method, const RecoverySource& source) {
    for (const PartKind kind : {PartKind::kMaster, PartKind::kEtcd}) {
      for (const LocalPart* part : cluster_.Select(kind, ""))
        CAIRN_RETURN_IF_ERROR(cluster_.Stop(*part, false));
    }
    std::string founder = masters_.front();
    for (const std::string& master : masters_) {
      if (source.survey.path() == StoreOf(master)) founder = master;
    }
    // First, so that no store can lead again before this has ended.
    for (const std::string& member : layout_.NamesOf(PartKind::kEtcd)) {
      const std::string data = layout_.DataDirectory(member) + "/member";
      CAIRN_RETURN_IF_ERROR(MoveAside(member, data, data));
    }
    if (method == RecoveryPlan::kRestore) {
      CAIRN_RETURN_IF_ERROR(RetireStore(founder));
      CAIRN_RETURN_IF_ERROR(RunMaster(founder, {"--restore", source.survey.path()}));
    } else if (method == RecoveryPlan::kRollBack) {
      CAIRN_RETURN_IF_ERROR(RunMaster(founder, {"--accept-rollback", "--supersede-masters"}));
    }
    for (const std::string& master : masters_) {
      if (master != founder) CAIRN_RETURN_IF_ERROR(RetireStore(master));
    }
    cluster_.Progress(founder, "has the recovered metadata; review `cairn master changes`");
    return Status::Ok();
  }

  Context& context_;
  LocalCluster& cluster_;
  LocalLayout& layout_;
  const std::vector<std::string> masters_;
  bool without_key_ = false;
};

}  // namespace

Status RecoverLocalCluster(Context& context, const LocalRecoveryOptions& options) {
  const std::string directory = LocalDirectory(context);
  CAIRN_RETURN_IF_ERROR(RefuseRootInClusterOfUser(directory));
  CAIRN_ASSIGN_OR_RETURN(LocalLayout layout, LocalLayout::Load(directory));
  CAIRN_RETURN_IF_ERROR(layout.MakeFolders());
  LocalCluster cluster(context, std::move(layout));
  CAIRN_RETURN_IF_ERROR(cluster.Lock());
  return LocalRecovery(context, cluster).Run(options);
}

}  // namespace cairn::cli
