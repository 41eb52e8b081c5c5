#include "cli/local/cluster.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <ostream>

#include "cli/admin/admin_client.h"
#include "cli/core/policy_text.h"
#include "cli/core/process.h"
#include "cli/local/etcd_members.h"
#include "cli/core/waiting.h"
#include "common/admin_token.h"
#include "common/daemon.h"
#include "common/escape.h"
#include "common/identity/local_identity.h"
#include "fuse/mountpoint.h"

namespace cairn::cli {
namespace {

constexpr int64_t kStartTimeoutMs = 60'000;  // a large master opens its store, a chunkserver checks its tail
constexpr int kStopPatienceMs = 30'000;
constexpr int kMountStopPatienceMs = 60'000;  // flushes what is dirty

int PortOf(const std::string& address) {
  const size_t colon = address.rfind(':');
  return colon == std::string::npos ? 0 : std::atoi(address.c_str() + colon + 1);
}

Status PrepareMountpoint(const std::string& path) {
  CAIRN_RETURN_IF_ERROR(fuse::CleanUpDeadMount(path));
  std::error_code error;
  std::filesystem::create_directories(path, error);
  if (error) return {StatusCode::kIoError, "create mount point " + path + ": " + error.message()};
  if (!std::filesystem::is_directory(path)) return {StatusCode::kNotDirectory, path + ": not a directory"};
  return Status::Ok();
}

// A daemon inherits the working directory, for its relative flags. In the cluster's own mount that would keep it busy.
void LeaveOwnMount(const LocalLayout& layout) {
  const LocalPart* own = layout.Find("mount");
  std::error_code error;
  const auto here = fuse::FindMountAbove(std::filesystem::current_path(error));
  if (own != nullptr && here && here->mountpoint == own->mountpoint) std::filesystem::current_path("/", error);
}

// Does for etcd what Cairn's daemons do themselves.
Result<pid_t> SpawnEtcd(const LocalLayout& layout, const LocalPart& part, const std::vector<std::string>& line) {
  const std::string log = layout.LogFile(part.name);
  rename(log.c_str(), layout.LogFile(part.name + ".1").c_str());
  unlink(layout.ErrorFile(part.name).c_str());  // etcdctl's output, which says nothing about this start
  chmod(layout.DataDirectory(part.name).c_str(), 0700);
  CAIRN_RETURN_IF_ERROR(WriteFileAtomically(layout.AddressFile(part.name), part.address + "\n"));
  return Spawn(line, log, EtcdEnvironment(layout, part.name));
}

// Programs prefer a joined identity to a local one, even if it is from before `--new-authority`.
Status CheckJoinedIdentities(const std::string& master) {
  for (const auto purpose : {identity::Purpose::kAdministration, identity::Purpose::kFiles, identity::Purpose::kChunkserver}) {
    const auto stored = identity::FindIdentities(identity::NamedDirectory(""), purpose);
    if (!stored.ok() || stored->empty()) continue;
    const auto local = identity::FetchLocalIdentity(master, purpose, 2'000, Interrupted);
    if (!local.ok()) continue;
    const auto chosen = identity::ChooseIdentity(*stored, {.masters = {master}, .probed = local->facts.principal.cluster});
    if (chosen && chosen->authority != local->authority) {
      return {StatusCode::kFailedPrecondition,
              "the identity in " + chosen->directory + " is not from this cluster's present authority: remove that directory, and repeat the command"};
    }
  }
  return Status::Ok();
}

}  // namespace

LocalCluster::~LocalCluster() {
  if (lock_fd_ >= 0) close(lock_fd_);
}

void LocalCluster::Progress(const std::string& name, const std::string& text) {
  if (!context_.json) *context_.out << fmt::format("{:<8} {}", name, EscapeLine(text)) << std::endl;
}

Status LocalCluster::Lock() {
  const std::string path = layout_.LockFile();
  lock_fd_ = open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
  if (lock_fd_ < 0) return ErrnoStatus(errno, "open " + path);
  if (flock(lock_fd_, LOCK_EX | LOCK_NB) != 0) {
    return {StatusCode::kBusy, "another `cairn up` or `cairn down` is at work in " + layout_.directory()};
  }
  return Status::Ok();
}

std::vector<LocalPart*> LocalCluster::Select(PartKind kind, const std::string& only) {
  std::vector<LocalPart*> parts;
  for (const std::string& name : layout_.NamesOf(kind)) {
    if (only.empty() || only == name) parts.push_back(layout_.Find(name));
  }
  return parts;
}

pid_t LocalCluster::Running(const LocalPart& part) const {
  return RunningDaemon(layout_.PidFile(part.name), BinaryName(part.kind));
}

bool LocalCluster::ServesConsole() const {
  // Somebody may have given the master's own flag before there was one of `cairn up`.
  const auto& flags = layout_.master_flags;
  return layout_.console && std::none_of(flags.begin(), flags.end(), [](const std::string& flag) {
           return flag == "--console" || flag.starts_with("--console=") || flag.starts_with("--console-url-file");
         });
}

Status LocalCluster::CheckNewFlags(PartKind kind) {
  for (const LocalPart* part : Select(kind, "")) {
    if (Running(*part) == 0) continue;
    CAIRN_ASSIGN_OR_RETURN(std::vector<std::string> line, CommandLine(*part, {}));
    line.emplace_back("--check-config");
    const std::string output = layout_.ErrorFile(part->name) + ".check";
    const bool accepted = RunForOutput(line, output).ok();
    const std::string complaint = TailOf(output, 3);
    unlink(output.c_str());
    if (!accepted) return {StatusCode::kInvalidArgument, "the new flags are refused: " + complaint.substr(0, complaint.find('\n'))};
    *context_.err << "A running " << BinaryName(kind) << " gets the new flags at its next start.\n";
    break;
  }
  return Status::Ok();
}

Status LocalCluster::ChooseEtcdAddresses() {
  for (LocalPart* member : Select(PartKind::kEtcd, "")) {
    if (member->address.empty()) CAIRN_RETURN_IF_ERROR(ChooseAddress(member->name, member->address));
    if (member->peer.empty()) CAIRN_RETURN_IF_ERROR(ChooseAddress(member->name, member->peer));
  }
  return Status::Ok();
}

Status LocalCluster::ChooseAddresses(LocalPart& part) {
  CAIRN_RETURN_IF_ERROR(ChooseEtcdAddresses());
  if (part.kind == PartKind::kEtcd) {
    for (const std::string& address : {part.address, part.peer}) {
      if (!PortIsFree(PortOf(address)))
        return {StatusCode::kBusy, "another program uses " + address + ", and an etcd member cannot change its ports: end that program"};
    }
    return layout_.Save();
  }
  if (part.kind != PartKind::kMount) CAIRN_RETURN_IF_ERROR(ChooseAddress(part.name, part.address));
  if (layout_.metrics) CAIRN_RETURN_IF_ERROR(ChooseAddress(part.name + "'s metrics", part.metrics));
  if (part.kind == PartKind::kMaster && ServesConsole()) CAIRN_RETURN_IF_ERROR(ChooseAddress("the console", part.console));
  return layout_.Save();
}

Status LocalCluster::ChooseAddress(const std::string& whose, std::string& address) {
  if (!address.empty()) {
    if (PortIsFree(PortOf(address))) return Status::Ok();
    Progress(whose, "port of " + address + " was taken by another program meanwhile; choosing a new one");
  }
  std::vector<int> taken;
  for (const LocalPart& other : layout_.parts()) {
    taken.push_back(PortOf(other.address));
    taken.push_back(PortOf(other.metrics));
    taken.push_back(PortOf(other.console));
    taken.push_back(PortOf(other.peer));
  }
  CAIRN_ASSIGN_OR_RETURN(const int port, ChooseFreePort(taken));
  address = "127.0.0.1:" + std::to_string(port);
  return Status::Ok();
}

Result<std::vector<std::string>> LocalCluster::CommandLine(const LocalPart& part, StartOptions options) const {
  if (part.kind == PartKind::kEtcd) return EtcdCommandLine(layout_, part, options.joins_etcd);
  CAIRN_ASSIGN_OR_RETURN(const std::string folder, BinaryDirectory());
  const std::string binary = folder + "/" + BinaryName(part.kind);
  if (access(binary.c_str(), X_OK) != 0) {
    return Status(StatusCode::kNotFound,
                  binary + " is missing: all binaries of Cairn belong into one folder");
  }
  const std::vector<std::string> masters = layout_.AddressesOf(PartKind::kMaster);
  if (masters.empty()) return Status(StatusCode::kFailedPrecondition, "the master was never started");
  std::vector<std::string> line{binary};
  const auto add = [&line](std::initializer_list<std::string> more) { line.insert(line.end(), more); };
  if (part.kind == PartKind::kMount) {
    add({fmt::format("{}", fmt::join(masters, ",")), part.mountpoint, "--foreground"});
    if (geteuid() == 0) add({"-o", "allow_other"});
  } else if (part.kind == PartKind::kGateway) {
    for (const std::string& master : masters) add({"--master", master});
    add({"--listen", part.address, "--address-file", layout_.AddressFile(part.name), "--domain", "localhost"});
  } else {
    if (part.kind == PartKind::kChunkserver) {
      for (const std::string& master : masters) add({"--master", master});
    } else if (layout_.replicated()) {
      add({"--name", part.name, "--etcd", EtcdEndpoints(layout_)});
      for (const std::string& flag : EtcdClientTlsFlags(layout_, "--etcd-")) add({flag});
    }
    if (part.kind == PartKind::kMaster && layout_.secure) add({"--secure"});
    add({"--data", layout_.DataDirectory(part.name), "--listen", part.address, "--address-file",
         layout_.AddressFile(part.name)});
  }
  add({"--log-file", layout_.LogFile(part.name), "--pid-file", layout_.PidFile(part.name)});
  if (layout_.metrics) add({"--metrics-address", part.metrics});
  if (part.kind == PartKind::kMaster && ServesConsole()) add({"--console", part.console, "--console-url-file", layout_.ConsoleUrlFile(part.name)});
  if (part.kind == PartKind::kGateway) return line;
  for (const std::string& flag : layout_.FlagsOf(part.kind)) line.push_back(flag);
  return line;
}

Status LocalCluster::StartFailed(const LocalPart& part, const std::string& what) {
  const std::string errors = TailOf(layout_.ErrorFile(part.name), 10);
  const std::string log = TailOf(layout_.LogFile(part.name), 10);
  // Printed here, because an error message is a single line.
  if (!errors.empty()) *context_.err << part.name << " wrote:\n" << errors;
  if (!log.empty()) *context_.err << "End of " << EscapeLine(layout_.LogFile(part.name)) << ":\n" << log;
  return {StatusCode::kFailedPrecondition, part.name + " " + what};
}

Status LocalCluster::Start(LocalPart& part, StartOptions options) {
  if (part.kind == PartKind::kMount) CAIRN_RETURN_IF_ERROR(PrepareMountpoint(part.mountpoint));
  CAIRN_RETURN_IF_ERROR(ChooseAddresses(part));
  CAIRN_RETURN_IF_ERROR(EnsureEtcdCertificates(layout_));
  CAIRN_ASSIGN_OR_RETURN(const auto line, CommandLine(part, options));
  if (part.kind != PartKind::kMount && part.kind != PartKind::kGateway) {
    std::error_code error;
    std::filesystem::create_directories(layout_.DataDirectory(part.name), error);
    if (error)
      return {StatusCode::kIoError, "create " + layout_.DataDirectory(part.name) + ": " + error.message()};
    if (std::filesystem::is_empty(layout_.DataDirectory(part.name), error)) started_empty_.push_back(part.name);
  }
  unlink(layout_.AddressFile(part.name).c_str());
  if (part.kind == PartKind::kMaster) unlink(layout_.ConsoleUrlFile(part.name).c_str());
  LeaveOwnMount(layout_);
  CAIRN_ASSIGN_OR_RETURN(const pid_t pid, part.kind == PartKind::kEtcd ? SpawnEtcd(layout_, part, line)
                                                                       : Spawn(line, layout_.ErrorFile(part.name)));
  started_.emplace_back(part.name, pid);
  // Written here as well as by the daemon: should this program be killed now, the next `cairn up` still finds
  // the daemon.
  return WriteFileAtomically(layout_.PidFile(part.name), std::to_string(pid) + "\n");
}

Status LocalCluster::Await(const LocalPart& part) {
  const auto child =
      std::find_if(started_.begin(), started_.end(), [&](const auto& c) { return c.first == part.name; });
  if (child == started_.end()) return Status::Ok();
  std::string ended;
  int exit_code = 0;
  Status identities;
  Status answer;
  AdminClient admin(layout_.AddressesOf(PartKind::kMaster));
  const bool ready = WaitUntil(kStartTimeoutMs, [&] {
    ended = ChildEnded(child->second, &exit_code);
    if (!ended.empty()) return true;
    if (part.kind == PartKind::kMount) {
      const auto state = fuse::ProbeMount(part.mountpoint, 5'000);
      return state.ok() && *state == fuse::MountState::kAlive;
    }
    if (!std::filesystem::exists(layout_.AddressFile(part.name))) return false;
    // Several masters and their etcd serve only together, which LocalMasters waits for.
    if (part.kind == PartKind::kEtcd) return HasEtcdData(layout_, part.name) && !PortIsFree(PortOf(part.address));
    if (part.kind != PartKind::kMaster) return true;
    identities = CheckJoinedIdentities(part.address);
    if (identities.ok() && !layout_.replicated()) answer = admin.ClusterStatus(2'000).status();
    return !identities.ok() || answer.ok();
  });
  CAIRN_RETURN_IF_ERROR(identities);
  if (!ended.empty()) {
    unlink(layout_.PidFile(part.name).c_str());
    const Status failed = StartFailed(part, ended);
    return {failed.code(), failed.message(), {exit_code == kExitInUse ? Cause::kAddressInUse : Cause::kNone}};
  }
  if (!ready) {
    const auto stopped = StopDaemon(layout_.PidFile(part.name), BinaryName(part.kind), kStopPatienceMs);
    if (Interrupted()) return {StatusCode::kInterrupted, part.name + ": interrupted while starting"};
    return StartFailed(part, fmt::format("was not ready after {} s{}{}", kStartTimeoutMs / 1000, answer.ok() ? "" : ": " + answer.message(),
                                         stopped.ok() ? "" : " (" + stopped.status().message() + ")"));
  }
  Progress(part.name, part.kind == PartKind::kMount
                          ? fmt::format("mounted at {} (pid {})", part.mountpoint, child->second)
                          : fmt::format("serves at {} (pid {})", part.address, child->second));
  return Status::Ok();
}

Status LocalCluster::StartAndAwait(const std::vector<LocalPart*>& parts) {
  Status first_error;
  std::vector<LocalPart*> starting;
  for (LocalPart* part : parts) {
    if (const pid_t pid = Running(*part); pid != 0) {
      if (!Started(*part)) Progress(part->name, fmt::format("already running (pid {})", pid));
      if (part->kind == PartKind::kMount && !fuse::FindMount(part->mountpoint))
        *context_.err << "cairn: warning: nothing is mounted at " << EscapeLine(part->mountpoint)
                      << " although the mount's process runs; `cairn down --only mount` ends it\n";
      continue;
    }
    Progress(part->name, "starting");
    starting.push_back(part);
    const Status started = Start(*part);
    if (!started.ok() && first_error.ok()) first_error = started.WithContext(part->name);
  }
  for (LocalPart* part : starting) {
    Status ready = Await(*part);
    // Another program can take a port between its choice and the daemon's start.
    if (ready.cause() == Cause::kAddressInUse) {
      std::erase_if(started_, [&](const auto& child) { return child.first == part->name; });
      ready = Start(*part);
      if (ready.ok()) ready = Await(*part);
    }
    if (!ready.ok() && first_error.ok()) first_error = ready;
  }
  return first_error;
}

bool LocalCluster::Started(const LocalPart& part) const {
  return std::ranges::any_of(started_, [&](const auto& child) { return child.first == part.name; });
}

Status LocalCluster::CheckStartedParts() {
  for (const auto& [name, pid] : started_) {
    if (const std::string ended = ChildEnded(pid); !ended.empty()) return StartFailed(*layout_.Find(name), ended);
  }
  return Status::Ok();
}

Status LocalCluster::AwaitChunkservers() {
  AdminClient admin(layout_.AddressesOf(PartKind::kMaster));
  std::vector<std::string> missing;
  std::vector<std::string> removed;
  Status last;
  Status conflict;
  const bool all = WaitUntil(kStartTimeoutMs, [&] {
    const auto status = admin.ClusterStatus(2'000);
    last = status.status();
    if (status.ok() && status->metadata().history() == "conflict") {
      conflict = {StatusCode::kFailedPrecondition, status->metadata().history_detail()};
      return true;
    }
    missing.clear();
    removed.clear();
    for (const LocalPart& part : layout_.parts()) {
      if (part.kind != PartKind::kChunkserver) continue;
      // With an emptied data directory, a new server runs at the address of a removed one.
      const auto here = [&](const auto& s) { return s.address() == part.address; };
      const bool fresh = std::ranges::count(started_empty_, part.name) > 0;
      if (status.ok() && !fresh && std::ranges::any_of(status->removed_servers(), here) && std::ranges::none_of(status->servers(), here)) {
        removed.push_back(part.name);
        continue;
      }
      if (Running(part) == 0) continue;
      const bool up =
          status.ok() && std::any_of(status->servers().begin(), status->servers().end(), [&](const auto& s) {
            return s.address() == part.address && s.state() == "up";
          });
      if (!up) missing.push_back(part.name);
    }
    return missing.empty() && status.ok();
  });
  for (const std::string& name : removed)
    Progress(name, "was removed from the cluster and does not serve; it joins as a new server if you move " + layout_.DataDirectory(name) +
                       " aside, which you must keep while `cairn loss list` names files");
  if (all) return conflict;
  if (!last.ok()) return last.WithContext("the master stopped answering");
  for (const std::string& name : missing)
    return StartFailed(*layout_.Find(name), "did not register with the master");
  return {StatusCode::kInterrupted, "interrupted"};
}

Status LocalCluster::InitializeRoot(const std::string& policy_text) {
  if (layout_.initialized && policy_text.empty()) return Status::Ok();
  client::ClientOptions options;
  options.masters = layout_.AddressesOf(PartKind::kMaster);
  options.name = "cairn-up";
  options.as_administrator = true;
  if (const auto token = ReadAdminToken(layout_.AdminTokenFile()); token.ok()) options.admin_token = *token;
  CAIRN_ASSIGN_OR_RETURN(const auto session, context_.connect(options));
  const client::Caller root;  // uid 0: the cluster's administrator
  CAIRN_ASSIGN_OR_RETURN(const client::PolicyPair current, session->GetPolicy(root, kRootInode));
  client::Policy wanted = current.own;
  if (!policy_text.empty()) {
    CAIRN_ASSIGN_OR_RETURN(wanted, ParsePolicy(policy_text, current.own));
  } else if (const auto servers = static_cast<uint32_t>(layout_.chunkservers());
             servers < current.effective.replicas) {
    wanted.replicas = servers;
    wanted.write_quorum = servers / 2 + 1;
    Progress("policy",
             fmt::format("only {} chunkserver{}: {}", servers, servers == 1 ? "" : "s", PolicyText(wanted)));
  }
  if (!(wanted == current.own)) {
    CAIRN_ASSIGN_OR_RETURN(const client::PolicyPair now, session->SetPolicy(root, kRootInode, wanted));
    if (!policy_text.empty()) Progress("policy", PolicyText(now.effective));
  }
  if (!layout_.initialized && geteuid() != 0) {
    // An ordinary user's own cluster: the root directory is theirs.
    client::SetAttributes owner;
    owner.uid = geteuid();
    owner.gid = getegid();
    CAIRN_RETURN_IF_ERROR(session->SetAttr(root, kRootInode, owner).status());
  }
  CAIRN_RETURN_IF_ERROR(session->FsyncInode(kRootInode));
  layout_.initialized = true;
  return layout_.Save();
}

Status LocalCluster::Stop(const LocalPart& part, bool force) {
  const bool was_running = Running(part) != 0;
  std::erase_if(started_, [&](const auto& child) { return child.first == part.name; });
  if (part.kind == PartKind::kMount) {
    CAIRN_ASSIGN_OR_RETURN(const auto state, fuse::ProbeMount(part.mountpoint, 5'000));
    const auto mounted = fuse::FindMount(part.mountpoint);
    // Another cluster may have been mounted there since, even with the ports of this one.
    const auto serves_it = [&](const LocalPart& master) {
      const std::string port = master.address.substr(master.address.rfind(':') + 1);
      return master.kind == PartKind::kMaster && Running(master) != 0 && (mounted->source + "/").find(":" + port + "/") != std::string::npos;
    };
    if (mounted && mounted->type == fuse::kMountType &&
        (was_running || state != fuse::MountState::kAlive || std::ranges::any_of(layout_.parts(), serves_it))) {
      const bool alive = state == fuse::MountState::kAlive;
      Status unmounted = fuse::Unmount(part.mountpoint, {.lazy = !alive});
      if (unmounted.code() == StatusCode::kBusy && force)
        unmounted = fuse::Unmount(part.mountpoint, {.lazy = true});
      CAIRN_RETURN_IF_ERROR(unmounted);
    }
  }
  const int patience = part.kind == PartKind::kMount ? kMountStopPatienceMs : kStopPatienceMs;
  CAIRN_ASSIGN_OR_RETURN(const StopResult stopped,
                         StopDaemon(layout_.PidFile(part.name), BinaryName(part.kind), patience));
  Progress(part.name, !was_running     ? "was not running"
                      : stopped.killed ? "killed (it did not end by itself in time)"
                                       : "stopped");
  return Status::Ok();
}

}  // namespace cairn::cli
