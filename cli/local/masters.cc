#include "cli/local/masters.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <map>
#include <ostream>
#include <utility>

#include "cli/admin/admin_client.h"
#include "cli/core/process.h"
#include "cli/core/waiting.h"
#include "cli/local/etcd_members.h"
#include "common/admin_token.h"
#include "common/durable_files.h"
#include "common/escape.h"
#include "common/features.h"
#include "common/peer_errors.h"
#include "proto/cairn/masters.pb.h"

namespace cairn::cli {
namespace {

constexpr int64_t kLeaderTimeoutMs = 60'000;
constexpr int64_t kRemovalTimeoutMs = 15'000;
// Of cairn-master. A master names it in its reason for having no leader exactly when it would help.
constexpr char kAcceptCopiesFlag[] = "--accept-copied-tails";

std::string NumberedMaster(int number) { return "master" + std::to_string(number); }

void AddEtcdMembers(LocalLayout& layout) {
  layout.etcd_tls = true;  // also in an open cluster, which may be secured later
  for (int n = 1; n <= kLocalEtcdMembers; ++n) layout.Add({.name = "etcd" + std::to_string(n)});
}

// Ok if the master leads, or follows a leader. kFailedPrecondition if it needs an administrator.
Status CheckJoined(const std::string& name, const proto::MasterGroupStatus& group) {
  const auto self = std::find_if(group.masters().begin(), group.masters().end(),
                                 [&](const auto& m) { return m.name() == name; });
  const std::string role = self == group.masters().end() ? "starting" : self->role();
  if (role == "blocked") {
    constexpr StatusCode kCode = StatusCode::kFailedPrecondition;
    return {kCode, name + " cannot join: " + self->detail(), RecognizePeerText(kCode, self->detail())};
  }
  if (group.leader().empty())
    return {StatusCode::kUnavailable, "no master leads: " + group.no_leader_reason()};
  if (role != "leader" && role != "standby")
    return {StatusCode::kUnavailable, name + " is still " + role + "; see `cairn master list`"};
  return Status::Ok();
}

// kFailedPrecondition if no master can lead without an administrator.
Status CheckNotAllBlocked(const proto::MasterGroupStatus& group) {
  const bool stuck = std::ranges::all_of(group.masters(), [](const auto& master) {
    return master.role() == "blocked" || master.role() == "down";
  });
  return stuck ? CheckJoined(group.answered_by(), group) : Status::Ok();
}

// A member that was started before has an address file. If all have lost their data, they begin a new etcd.
Status PrepareEtcdStart(const LocalLayout& layout) {
  std::vector<std::string> intact;
  std::vector<std::string> lost;
  for (const std::string& name : layout.NamesOf(PartKind::kEtcd)) {
    if (HasEtcdData(layout, name)) {
      intact.push_back(name);
    } else if (access(layout.AddressFile(name).c_str(), F_OK) == 0) {
      lost.push_back(name);
    }
  }
  if (intact.empty()) {
    for (const std::string& name : lost) unlink(layout.AddressFile(name).c_str());
  } else if (lost.size() > kLocalEtcdMembers / 2) {
    return {
        StatusCode::kFailedPrecondition,
        fmt::format("{} have lost their data, so etcd cannot regain its quorum: `cairn up --recover` goes on "
                    "from the newest master's store",
                    fmt::join(lost, " and "))};
  }
  return Status::Ok();
}

std::string QuotedForShell(const std::string& word) {
  std::string quoted = "'";
  for (const char c : EscapeLine(word)) quoted += c == '\'' ? "'\\''" : std::string(1, c);
  return quoted + "'";
}

std::string ProgramForShell(const std::string& name) {
  const Result<std::string> folder = BinaryDirectory();
  return QuotedForShell(folder.ok() ? *folder + "/" + name : name);
}

std::string RecoveryAdvice(const LocalLayout& layout) {
  return fmt::format("To go on from the newest metadata, run:\n  {} --dir {} up --recover\n",
                     ProgramForShell("cairn"), QuotedForShell(layout.directory()));
}

}  // namespace

void AddFirstMasters(LocalLayout& layout, int count) {
  if (count > 1) AddEtcdMembers(layout);
  for (int n = 1; n <= count; ++n) layout.Add({.name = count > 1 ? NumberedMaster(n) : "master"});
}

int LocalMasters::Count() const { return static_cast<int>(layout_.NamesOf(PartKind::kMaster).size()); }

bool LocalMasters::CanServe() const {
  const auto running = [this](PartKind kind) {
    return std::ranges::count_if(layout_.parts(), [&](const LocalPart& part) {
      return part.kind == kind && cluster_.Running(part) != 0;
    });
  };
  return running(PartKind::kMaster) > 0 &&
         (!layout_.replicated() || running(PartKind::kEtcd) > kLocalEtcdMembers / 2);
}

Status LocalMasters::StartEtcd(const std::string& only) {
  std::vector<LocalPart*> members = cluster_.Select(PartKind::kEtcd, only);
  if (!members.empty()) CAIRN_RETURN_IF_ERROR(PrepareEtcdStart(layout_));
  LocalPart* wiped = layout_.Find(WipedEtcdMember(layout_));
  const bool readmit = wiped != nullptr && cluster_.Running(*wiped) == 0 && std::erase(members, wiped) > 0;
  CAIRN_RETURN_IF_ERROR(cluster_.StartAndAwait(members));
  if (!readmit) return Status::Ok();
  cluster_.Progress(wiped->name, "has no data and joins as a new etcd member");
  if (const Status admitted = ReadmitEtcdMember(layout_, *wiped); !admitted.ok())
    return admitted.WithContext(wiped->name);
  CAIRN_RETURN_IF_ERROR(cluster_.Start(*wiped, {.joins_etcd = true}));
  return cluster_.Await(*wiped);
}

Status LocalMasters::Start(const std::string& only) {
  CAIRN_RETURN_IF_ERROR(StartEtcd(only));
  const std::vector<std::string> before = layout_.AddressesOf(PartKind::kMaster);
  CAIRN_RETURN_IF_ERROR(cluster_.StartAndAwait(cluster_.Select(PartKind::kMaster, only)));
  const std::vector<std::string> after = layout_.AddressesOf(PartKind::kMaster);
  if (!before.empty() && std::ranges::find_first_of(before, after) == before.end())
    CAIRN_RETURN_IF_ERROR(StopFollowers());
  return layout_.replicated() && CanServe() ? AwaitLeader() : Status::Ok();
}

// Mounts and chunkservers would wait at the old addresses for ever.
Status LocalMasters::StopFollowers() {
  for (const PartKind kind : {PartKind::kMount, PartKind::kGateway, PartKind::kChunkserver}) {
    for (const LocalPart* part : cluster_.Select(kind, "")) {
      if (cluster_.Running(*part) == 0) continue;
      cluster_.Progress(part->name, "is restarted, because the master's address changed");
      CAIRN_RETURN_IF_ERROR(cluster_.Stop(*part, true));
    }
  }
  return Status::Ok();
}

bool LocalMasters::AllWaitWithCopiedTails() const {
  const auto waits = [this](const LocalPart* master) {
    if (cluster_.Running(*master) == 0) return true;
    const auto group = AdminClient(std::vector{master->address}).ListMasters();
    return group.ok() && group->no_leader_reason().find(kAcceptCopiesFlag) != std::string::npos;
  };
  return CanServe() && std::ranges::all_of(cluster_.Select(PartKind::kMaster, ""), waits);
}

Status LocalMasters::AcceptCopiedTails() {
  if (!std::exchange(may_accept_copies_, false)) {
    return {StatusCode::kFailedPrecondition,
            "the masters did not stop cleanly, and their last changes are in files that have been copied. "
            "To go on from the copies, run `cairn up --accept-copied-tails`. That loses nothing if no master "
            "has run since the copying began, and otherwise the changes made since"};
  }
  const LocalPart& any = *cluster_.Select(PartKind::kMaster, "").front();
  CAIRN_ASSIGN_OR_RETURN(std::vector<std::string> line, cluster_.CommandLine(any, {}));
  line.emplace_back(kAcceptCopiesFlag);
  CAIRN_ASSIGN_OR_RETURN(const std::string report, RunForOutput(line, layout_.ErrorFile("accept-tails")));
  *context_.err << report;
  WaitUntil(kLeaderTimeoutMs, [this] { return !AllWaitWithCopiedTails(); });
  return Status::Ok();
}

Status LocalMasters::AwaitLeader() {
  // A master may be blocked for a moment, until another one has founded the log.
  constexpr int kBlockedPolls = 40;
  constexpr int64_t kPollMs = 100;
  std::map<std::string, AdminClient> started;
  for (const LocalPart* master : cluster_.Select(PartKind::kMaster, "")) {
    if (cluster_.Started(*master)) started.emplace(master->name, std::vector{master->address});
  }
  AdminClient any(layout_.AddressesOf(PartKind::kMaster));
  const auto check = [&]() -> Status {
    for (auto& [name, master] : started) {
      CAIRN_ASSIGN_OR_RETURN(const auto group, master.ListMasters());
      CAIRN_RETURN_IF_ERROR(CheckJoined(name, group));
    }
    if (const auto group = any.ListMasters(); group.ok()) CAIRN_RETURN_IF_ERROR(CheckNotAllBlocked(*group));
    // The next command will ask the leader, which learns of the others a little later.
    CAIRN_ASSIGN_OR_RETURN(const auto status, any.ClusterStatus(2'000));
    for (const auto& [name, master] : started)
      CAIRN_RETURN_IF_ERROR(CheckJoined(name, status.master_group()));
    return Status::Ok();
  };
  Status last;
  int blocked = 0;
  const auto settled = [&] {
    last = cluster_.CheckStartedParts();
    if (!last.ok()) return true;
    last = check();
    if (!last.ok() && AllWaitWithCopiedTails()) {
      const Status accepted = AcceptCopiedTails();
      if (!accepted.ok()) last = accepted;
      return !accepted.ok();
    }
    blocked = last.code() == StatusCode::kFailedPrecondition ? blocked + 1 : 0;
    return last.ok() || blocked == kBlockedPolls;
  };
  WaitUntil(kLeaderTimeoutMs, settled, kPollMs);
  if (last.cause() == Cause::kEtcdLost || last.cause() == Cause::kOtherLog)
    *context_.err << RecoveryAdvice(layout_);
  if (last.cause() == Cause::kOtherLog)
    *context_.err << "To go on from a restored backup instead, add --from "
                  << QuotedForShell(layout_.DataDirectory("NAME/meta")) << ".\n";
  return Interrupted() ? Status(StatusCode::kInterrupted, "interrupted while waiting for a leader") : last;
}

Status LocalMasters::Resize(int count, const std::string& only) {
  if (count == Count() && layout_.replicated() == (count > 1)) return Status::Ok();
  if (!layout_.replicated()) CAIRN_RETURN_IF_ERROR(JoinEtcd());
  // Without a leader, an empty master might found a new cluster in an empty etcd.
  CAIRN_RETURN_IF_ERROR(Start(only));
  if (!CanServe())
    return {StatusCode::kFailedPrecondition,
            "a master can be added only while another one leads: run `cairn up` first"};
  while (Count() > count) CAIRN_RETURN_IF_ERROR(RemoveMaster(layout_.NamesOf(PartKind::kMaster).back()));
  if (count == 1) return LeaveEtcd();
  for (int n = 1; Count() < count; ++n) {
    if (layout_.Find(NumberedMaster(n)) == nullptr) layout_.Add({.name = NumberedMaster(n)});
  }
  return layout_.Save();
}

Status LocalMasters::JoinEtcd() {
  CAIRN_RETURN_IF_ERROR(Start(""));
  const auto level = AdminClient(context_, layout_.AddressesOf(PartKind::kMaster)).FeatureLevel({});
  if (!level.ok() && level.code() != StatusCode::kNotSupported) return level.status();
  if (!level.ok() || level->feature_level() < kReplicatedFeatureLevel) {
    return {StatusCode::kFailedPrecondition,
            fmt::format("several masters need feature level {}: with all parts on this version, run `cairn "
                        "feature-level raise`",
                        kReplicatedFeatureLevel)};
  }
  CAIRN_RETURN_IF_ERROR(cluster_.Stop(*layout_.Find("master"), false));
  // A master that was secured after its creation has the key in its own directory; the others need it too.
  const std::string shared_key = layout_.DataDirectory("cluster-key");
  if (const auto key = ReadAdminToken(layout_.DataDirectory("master") + "/cluster-key"); key.ok())
    CAIRN_RETURN_IF_ERROR(ReplaceAdminToken(shared_key, *key));
  CAIRN_RETURN_IF_ERROR(LoadOrMakeAdminToken(shared_key).status());
  AddEtcdMembers(layout_);
  // An interrupted return to one master may have left data, which names other ports.
  for (const std::string& name : layout_.NamesOf(PartKind::kEtcd)) CAIRN_RETURN_IF_ERROR(DeleteData(name));
  return RenameMaster("master", NumberedMaster(1));
}

Status LocalMasters::RemoveMaster(const std::string& name) {
  CAIRN_RETURN_IF_ERROR(cluster_.Stop(*layout_.Find(name), false));
  CAIRN_RETURN_IF_ERROR(AwaitLeader());  // proves that another master has all the metadata
  proto::RemoveMasterRequest request;
  request.set_name(name);
  request.set_operator_("cairn up");
  Status last;
  const auto removed = [&] {  // refused until the leader has seen it stop
    last = AdminClient(context_, layout_.AddressesOf(PartKind::kMaster)).RemoveMaster(request).status();
    return last.ok() || last.code() == StatusCode::kNotFound;
  };
  if (!WaitUntil(kRemovalTimeoutMs, removed, 200)) return last.WithContext("remove " + name);
  CAIRN_RETURN_IF_ERROR(DeleteData(name));
  layout_.Remove(name);
  cluster_.Progress(name, "removed");
  return layout_.Save();
}

Status LocalMasters::LeaveEtcd() {
  const std::string last = layout_.NamesOf(PartKind::kMaster).front();
  CAIRN_ASSIGN_OR_RETURN(std::vector<std::string> line, cluster_.CommandLine(*layout_.Find(last), {}));
  line.emplace_back("--leave-etcd");
  CAIRN_RETURN_IF_ERROR(cluster_.Stop(*layout_.Find(last), false));
  if (!RunForOutput(line, layout_.ErrorFile(last)).ok())
    return cluster_.StartFailed(*layout_.Find(last), "could not leave etcd");
  const std::vector<std::string> members = layout_.NamesOf(PartKind::kEtcd);
  for (const std::string& name : members) {
    CAIRN_RETURN_IF_ERROR(cluster_.Stop(*layout_.Find(name), false));
    layout_.Remove(name);
  }
  CAIRN_RETURN_IF_ERROR(RenameMaster(last, "master"));
  for (const std::string& name : members) CAIRN_RETURN_IF_ERROR(DeleteData(name));
  return Status::Ok();
}

// A symbolic link makes both names lead to the store while cluster.json changes. A plain rename would leave a
// moment in which the recorded name has no store, and a master would start empty after a crash.
Status LocalMasters::RenameMaster(const std::string& from, const std::string& to) {
  const std::string old_path = layout_.DataDirectory(from);
  const std::string new_path = layout_.DataDirectory(to);
  std::error_code error;
  if (std::filesystem::read_symlink(new_path, error) == to)
    unlink(new_path.c_str());  // left by an interrupted rename
  if (!std::filesystem::equivalent(old_path, new_path, error) && symlink(from.c_str(), new_path.c_str()) != 0)
    return ErrnoStatus(errno, "rename " + old_path + " to " + new_path);
  CAIRN_RETURN_IF_ERROR(SyncDirectory(layout_.DataDirectory("")));
  layout_.Find(from)->name = to;
  CAIRN_RETURN_IF_ERROR(layout_.Save());
  CAIRN_RETURN_IF_ERROR(SyncDirectory(layout_.directory()));
  // A directory that is a mount point cannot move, and stays behind the link.
  const bool linked = std::filesystem::read_symlink(new_path, error) == from;
  if (!linked || renameat2(AT_FDCWD, old_path.c_str(), AT_FDCWD, new_path.c_str(), RENAME_EXCHANGE) == 0)
    unlink(old_path.c_str());
  unlink(layout_.AddressFile(from).c_str());
  unlink(layout_.ConsoleUrlFile(from).c_str());
  cluster_.Progress(from, "is now " + to);
  return Status::Ok();
}

Status LocalMasters::DeleteData(const std::string& name) {
  std::error_code error;
  // Renamed first, because a part cannot start on half of its data. A mount point is emptied in place.
  std::string doomed = layout_.DataDirectory(name + ".deleting");
  std::filesystem::remove_all(doomed, error);
  if (rename(layout_.DataDirectory(name).c_str(), doomed.c_str()) != 0) doomed = layout_.DataDirectory(name);
  std::filesystem::remove_all(doomed, error);
  // Busy: it is a mount point, and empty by now.
  if (error && error != std::errc::device_or_resource_busy)
    return {StatusCode::kIoError, "remove " + doomed + ": " + error.message()};
  unlink(layout_.AddressFile(name).c_str());
  unlink(layout_.ConsoleUrlFile(name).c_str());
  return Status::Ok();
}

}  // namespace cairn::cli
