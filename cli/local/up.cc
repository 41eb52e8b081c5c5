#include "cli/local/up.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <optional>
#include <ostream>
#include <vector>

#include "cli/admin/admin_client.h"
#include "cli/core/config.h"
#include "cli/core/format.h"
#include "cli/core/policy_text.h"
#include "cli/local/cluster.h"
#include "cli/local/etcd_members.h"
#include "cli/local/gateway.h"
#include "cli/local/masters.h"
#include "common/admin_token.h"
#include "common/daemon.h"
#include "common/escape.h"
#include "common/net/address.h"
#include "fuse/mountpoint.h"

namespace cairn::cli {
namespace {

constexpr int kDefaultChunkservers = 3;
constexpr int kMaxChunkservers = 128;

Status Invalid(const std::string& message) { return {StatusCode::kInvalidArgument, message}; }

Status ApplyConsole(const std::string& wanted, LocalLayout& layout) {
  layout.console = wanted != "off";
  if (wanted == "off") return Status::Ok();
  std::string& address = layout.Find(layout.NamesOf(PartKind::kMaster).front())->console;
  address.clear();  // a free port
  if (wanted == "on") return Status::Ok();
  const auto where = net::ParseHostPort(wanted);
  if (!where.ok()) return Invalid("--console is on, off or host:port: " + where.status().message());
  address = where->ToString();
  return Status::Ok();
}

// Where the console is, or what to do to have it.
void TellConsoles(Context& context, LocalCluster& cluster, bool changed) {
  const LocalLayout& layout = cluster.layout();
  std::vector<std::string> urls;
  for (const LocalPart* master : cluster.Select(PartKind::kMaster, "")) {
    if (cluster.Running(*master) == 0) continue;
    const auto saved = ReadSmallFile(layout.ConsoleUrlFile(master->name));
    const std::string url = saved.ok() ? saved->substr(0, saved->find('\n')) : "";
    const bool as_wanted = !url.empty() == layout.console && (url.empty() || master->console.empty() || url == "http://" + master->console + "/");
    if (changed && !as_wanted) {
      *context.out << "The console changes when the master starts the next time: cairn down --only " << master->name << "; cairn up" << std::endl;
    } else if (!url.empty()) {
      urls.push_back(url);
    }
  }
  if (urls.empty()) return;
  *context.out << fmt::format("Console: {} (changes ask for the token in {})", fmt::join(urls, " or "), EscapeLine(layout.AdminTokenFile())) << std::endl;
  if (layout.secure) *context.out << "To see names there, log in with that token or a code from `cairn console login`." << std::endl;
}

// How many masters the cluster is to have; 0 leaves them as they are.
Result<int> WantedMasters(const UpOptions& options, const LocalLayout& layout) {
  const int present = static_cast<int>(layout.NamesOf(PartKind::kMaster).size());
  if (options.masters > 1) CAIRN_RETURN_IF_ERROR(FindEtcd().status());
  if (options.only.empty()) return options.masters;
  const bool adds = layout.replicated() && present < kMaxLocalMasters && PartNumber(options.only, "master") == present + 1;
  if (options.masters != 0 && options.masters != present + (adds ? 1 : 0))
    return Invalid("--only does not go with a change of --masters, which needs all masters running");
  if (adds) return present + 1;
  if (layout.Find(options.only) != nullptr) return 0;
  return Invalid(fmt::format("unknown part '{}' ({}, cs1, cs2, ..., mount)", options.only,
                             layout.replicated() ? "master1, master2, ..., etcd1, etcd2, etcd3" : "master"));
}

// Brings the remembered layout in line with the options.
Status ApplyOptions(const UpOptions& options, bool is_new, LocalLayout& layout) {
  if (is_new) AddFirstMasters(layout, std::max(options.masters, 1));
  if (is_new) layout.secure = !options.open;
  if (options.open && layout.secure) return Invalid("--open is for a new cluster, and this one is secure; see `cairn security relax`");
  int wanted = options.chunkservers;
  if (wanted == 0 && is_new) wanted = kDefaultChunkservers;
  if (options.only.starts_with("cs")) {
    const int number = ChunkserverNumber(options.only);
    if (number == 0 || number > layout.chunkservers() + 1) {
      return Invalid("there is no part '" + options.only + "' (the next new chunkserver would be cs" +
                     std::to_string(layout.chunkservers() + 1) + ")");
    }
    if (number > layout.chunkservers()) wanted = std::max(wanted, number);  // the next new one
  }
  if (wanted < 0 || wanted > kMaxChunkservers)
    return Invalid("--chunkservers is 1 to " + std::to_string(kMaxChunkservers));
  if (wanted != 0 && wanted < layout.chunkservers()) {
    return Invalid(
        fmt::format("this cluster has {} chunkservers; they hold data and cannot be removed by `cairn up` "
                    "(stop one with `cairn down --only csN`)",
                    layout.chunkservers()));
  }
  for (int n = layout.chunkservers() + 1; n <= wanted; ++n) layout.Add({.name = "cs" + std::to_string(n)});

  if (!options.master_flags.empty()) layout.master_flags = options.master_flags;
  if (!options.chunkserver_flags.empty()) layout.chunkserver_flags = options.chunkserver_flags;
  if (!options.mount_flags.empty()) layout.mount_flags = options.mount_flags;
  layout.metrics |= options.metrics;
  if (!options.console.empty()) CAIRN_RETURN_IF_ERROR(ApplyConsole(options.console, layout));
  if (options.s3 == true && layout.Find("s3") == nullptr) layout.Add({.name = "s3"});
  if (options.no_mount) layout.Remove("mount");
  if (!options.mountpoint.empty()) {
    std::error_code error;
    std::string path =
        std::filesystem::weakly_canonical(std::filesystem::absolute(options.mountpoint), error).string();
    if (error) path = std::filesystem::absolute(options.mountpoint).lexically_normal().string();
    while (path.size() > 1 && path.ends_with('/')) path.pop_back();
    if (LocalPart* mount = layout.Find("mount"); mount != nullptr) {
      mount->mountpoint = path;
    } else {
      layout.Add({.name = "mount", .mountpoint = path});
    }
  }
  if (options.only == "mount" && layout.Find("mount") == nullptr)
    return Invalid("no mount point is known: give --mount");
  return Status::Ok();
}

void TellOutcome(Context& context, LocalCluster& cluster, const UpOptions& options) {
  const LocalLayout& layout = cluster.layout();
  const LocalPart* mount = layout.Find("mount");
  *context.out << fmt::format("Cluster in {} is up; {} {}{}", EscapeLine(layout.directory()), layout.replicated() ? "masters" : "master",
                              fmt::join(layout.AddressesOf(PartKind::kMaster), ","),
                              mount != nullptr && cluster.Running(*mount) != 0 && fuse::FindMount(mount->mountpoint) ? ", mounted at " + EscapeLine(mount->mountpoint) : "")
               << std::endl;
  TellConsoles(context, cluster, !options.console.empty());
  TellLocalGateway(context, cluster);
}

struct Plan {
  LocalLayout layout;                    // what is remembered, with the options applied
  std::optional<LocalPart> moved_mount;  // as it was, if it has another mount point now, or none
  int masters = 0;                       // see WantedMasters
};

Result<Plan> MakePlan(const std::string& directory, const UpOptions& options) {
  auto loaded = LocalLayout::Load(directory);
  const bool is_new = loaded.code() == StatusCode::kNotFound;
  if (!loaded.ok() && !is_new) return loaded.status();
  if (loaded.ok() && loaded->NamesOf(PartKind::kMaster).empty())
    return Status(StatusCode::kMalformed, directory + R"(/cluster.json: damaged: parts lacks {"name": "master"})");
  std::error_code error;
  Plan plan{.layout = is_new ? LocalLayout(std::filesystem::absolute(directory, error).lexically_normal().string())
                             : *std::move(loaded)};
  if (const LocalPart* mount = plan.layout.Find("mount"); mount != nullptr && !mount->mountpoint.empty()) plan.moved_mount = *mount;
  CAIRN_RETURN_IF_ERROR(ApplyOptions(options, is_new, plan.layout));
  CAIRN_ASSIGN_OR_RETURN(plan.masters, WantedMasters(options, plan.layout));
  const LocalPart* mount = plan.layout.Find("mount");
  if (mount != nullptr && plan.moved_mount && mount->mountpoint == plan.moved_mount->mountpoint) plan.moved_mount.reset();
  return plan;
}

Status StartParts(Context& context, LocalCluster& cluster, const UpOptions& options, int wanted_masters) {
  LocalMasters masters(context, cluster);
  if (options.accept_copied_tails) masters.AllowCopiedTails();
  if (wanted_masters != 0) CAIRN_RETURN_IF_ERROR(masters.Resize(wanted_masters, options.only));
  CAIRN_RETURN_IF_ERROR(masters.Start(options.only));
  const std::vector<LocalPart*> chunkservers = cluster.Select(PartKind::kChunkserver, options.only);
  // New ones register one after the other, so that the master numbers them as they are named here.
  std::vector<LocalPart*> known;
  for (LocalPart* part : chunkservers) {
    if (std::error_code error; std::filesystem::exists(cluster.layout().DataDirectory(part->name) + "/IDENTITY", error) || !masters.CanServe()) {
      known.push_back(part);
      continue;
    }
    CAIRN_RETURN_IF_ERROR(cluster.StartAndAwait({part}));
    CAIRN_RETURN_IF_ERROR(cluster.AwaitChunkservers());
  }
  CAIRN_RETURN_IF_ERROR(cluster.StartAndAwait(known));
  if (masters.CanServe()) {
    if (!chunkservers.empty()) CAIRN_RETURN_IF_ERROR(cluster.AwaitChunkservers());
    if (options.only.empty() || !options.policy.empty())
      CAIRN_RETURN_IF_ERROR(cluster.InitializeRoot(options.policy));
  }
  const Status mounted = cluster.StartAndAwait(cluster.Select(PartKind::kMount, options.only));
  if (mounted.ok()) return UpdateLocalGateway(context, cluster, options);
  return {mounted.code(), mounted.message() + " (`cairn up --no-mount` forgets the mount)"};
}

// A part that did not start may have refused its new flags, and would refuse them at every later `cairn up`.
void RestoreFlags(const LocalLayout& before, LocalCluster& cluster, const std::string& only) {
  const auto failed = [&](PartKind kind) {
    for (const LocalPart* part : cluster.Select(kind, only)) {
      if (cluster.Running(*part) == 0) return true;
    }
    return false;
  };
  if (failed(PartKind::kMaster)) cluster.layout().master_flags = before.master_flags;
  if (failed(PartKind::kChunkserver)) cluster.layout().chunkserver_flags = before.chunkserver_flags;
  if (failed(PartKind::kMount)) cluster.layout().mount_flags = before.mount_flags;
}

}  // namespace

Status RefuseRootInClusterOfUser(const std::string& directory) {
  struct stat info {};
  if (geteuid() != 0 || stat((directory + "/cluster.json").c_str(), &info) != 0 || info.st_uid == 0) return Status::Ok();
  return {StatusCode::kFailedPrecondition,
          fmt::format("the cluster in {} belongs to {}, who could not use it after root started it; run `cairn up` as that user, "
                      "or give the directory to root with `chown -R`",
                      directory, UserName(info.st_uid))};
}

Status RunUp(Context& context, const UpOptions& options) {
  const std::string directory = LocalDirectory(context);
  CAIRN_RETURN_IF_ERROR(RefuseRootInClusterOfUser(directory));
  if (!options.policy.empty())
    CAIRN_RETURN_IF_ERROR(ParsePolicy(options.policy, {}, WarnTo(*context.err)).status());  // before anything is started
  CAIRN_ASSIGN_OR_RETURN(Plan plan, MakePlan(directory, options));    // wrong options leave nothing behind
  CAIRN_RETURN_IF_ERROR(plan.layout.MakeFolders());
  LocalCluster cluster(context, plan.layout);
  CAIRN_RETURN_IF_ERROR(cluster.Lock());
  CAIRN_ASSIGN_OR_RETURN(plan, MakePlan(directory, options));  // another `cairn up` may have changed it until now
  // Before its mount point is forgotten: if it is in use, the next `cairn up` or `down` still knows it.
  if (plan.moved_mount) CAIRN_RETURN_IF_ERROR(cluster.Stop(*plan.moved_mount, false));
  const auto before = LocalLayout::Load(directory);
  // Later, a missing key is a loss that a new one would only hide.
  if (!plan.layout.initialized) CAIRN_RETURN_IF_ERROR(LoadOrMakeAdminToken(plan.layout.DataDirectory("cluster-key")).status());
  cluster.layout() = std::move(plan.layout);
  if (before.ok() && before->master_flags != cluster.layout().master_flags) CAIRN_RETURN_IF_ERROR(cluster.CheckNewFlags(PartKind::kMaster));
  if (before.ok() && before->chunkserver_flags != cluster.layout().chunkserver_flags)
    CAIRN_RETURN_IF_ERROR(cluster.CheckNewFlags(PartKind::kChunkserver));
  CAIRN_RETURN_IF_ERROR(cluster.layout().Save());

  if (const Status started = StartParts(context, cluster, options, plan.masters); !started.ok()) {
    RestoreFlags(before.ok() ? *before : LocalLayout(directory), cluster, options.only);
    (void)cluster.layout().Save();  // the failed start is the error to report
    return started;
  }
  if (cluster.layout().metrics) CAIRN_RETURN_IF_ERROR(cluster.layout().SaveMetricsTargets());
  if (!context.json) TellOutcome(context, cluster, options);
  return Status::Ok();
}

}  // namespace cairn::cli
