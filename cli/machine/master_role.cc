#include "cli/machine/master_role.h"

#include <fmt/format.h>
#include <ifaddrs.h>
#include <netdb.h>
#include <netinet/in.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <cerrno>
#include <cstdlib>
#include <filesystem>

#include "cli/core/waiting.h"
#include "cli/etcd/certificates.h"
#include "cli/etcd/members.h"
#include "cli/machine/cluster_link.h"
#include "cli/machine/layout.h"
#include "cli/machine/master_plan.h"
#include "common/clock.h"
#include "common/daemon.h"
#include "common/identity/machine.h"
#include "common/quantity.h"
#include "common/security/certificates.h"

namespace cairn::cli {
namespace {

constexpr char kEtcdMemberFolder[] = "/var/lib/cairn-etcd/member";  // its parent may be a mount point

// Stored in MachineState.pending: do not change the texts.
constexpr char kConversionMark[] = "etcd-conversion";
constexpr char kNewStandbyMark[] = "etcd-new-standby";
constexpr char kEndpointsMark[] = "etcd-endpoints";
constexpr char kLapsedCertificateMark[] = "etcd-lapsed-certificate";
constexpr char kNewAuthorityMark[] = "etcd-new-authority";
constexpr std::array<std::pair<EtcdPhase, const char*>, 4> kEtcdPhaseMarks{
    {{EtcdPhase::kResetting, "etcd-resetting"},
     {EtcdPhase::kEmpty, "etcd-empty"},
     {EtcdPhase::kFounding, "etcd-founding"},
     {EtcdPhase::kJoining, "etcd-joining"}}};

EtcdPhase EtcdPhaseOf(MachineChanges& changes) {
  for (const auto& [phase, mark] : kEtcdPhaseMarks) {
    if (changes.Pending(mark)) return phase;
  }
  return changes.state().etcd_founding().empty() ? EtcdPhase::kUnused : EtcdPhase::kSealed;
}

Status SaveEtcdPhase(MachineChanges& changes, EtcdPhase next) {
  auto& pending = *changes.state().mutable_pending();
  for (const auto& [phase, mark] : kEtcdPhaseMarks) {
    pending.erase(std::remove(pending.begin(), pending.end(), mark), pending.end());
    if (phase == next) changes.state().add_pending(mark);
  }
  return changes.SaveState();
}

Result<bool> HasEtcdLog() {
  const std::string folder = std::string(kEtcdMemberFolder) + "/wal";
  std::error_code error;
  for (std::filesystem::directory_iterator file(folder, error), end; !error && file != end;
       file.increment(error)) {
    if (file->path().extension() == ".wal") return true;
  }
  if (error && error.value() != ENOENT) return ErrnoStatus(error.value(), "read " + folder);
  return false;
}

// etcd refuses a peer whose certificate lacks the address from which it connects, and routing chooses that.
Result<std::vector<std::string>> EtcdCertificateHosts(const std::string& host) {
  constexpr size_t kMaxHosts = 256;
  ifaddrs* interfaces = nullptr;
  if (getifaddrs(&interfaces) != 0) return ErrnoStatus(errno, "list this machine's addresses");
  std::vector<std::string> hosts{host};
  for (const ifaddrs* each = interfaces; each != nullptr && hosts.size() < kMaxHosts; each = each->ifa_next) {
    const int family = each->ifa_addr != nullptr ? each->ifa_addr->sa_family : AF_UNSPEC;
    if (family != AF_INET && family != AF_INET6) continue;
    const socklen_t size = family == AF_INET ? sizeof(sockaddr_in) : sizeof(sockaddr_in6);
    std::array<char, NI_MAXHOST> text{};
    if (getnameinfo(each->ifa_addr, size, text.data(), text.size(), nullptr, 0, NI_NUMERICHOST) != 0)
      continue;
    const std::string address = text.data();
    const bool link_local = address.find('%') != std::string::npos;
    if (!link_local && address != host) hosts.push_back(address);
  }
  freeifaddrs(interfaces);
  return hosts;
}

Result<int64_t> EtcdCertificateSeconds() {
  constexpr uint64_t kYearSeconds = uint64_t{365} * 86'400;
  const char* shorter = std::getenv("CAIRN_ETCD_CERTIFICATE_SECONDS");
  const Result<uint64_t> seconds = shorter != nullptr ? ParseCount(shorter) : kYearSeconds;
  if (!seconds.ok()) return seconds.status().WithContext("CAIRN_ETCD_CERTIFICATE_SECONDS");
  return static_cast<int64_t>(std::clamp<uint64_t>(*seconds, 2, kYearSeconds));
}

Result<std::string> ReadPemIfPresent(const std::string& path) {
  Result<std::string> text = ReadSmallFile(path);
  if (text.code() == StatusCode::kNotFound) return std::string();
  return text;
}

Status RestartForEtcdCertificate(MachineChanges& changes) {
  if (changes.Pending(kNewAuthorityMark)) {
    // etcd reads the authority only when it starts.
    CAIRN_ASSIGN_OR_RETURN(const UnitState etcd, changes.StateOf(kEtcdService));
    if (etcd != UnitState::kStopped) CAIRN_RETURN_IF_ERROR(changes.Restart(kEtcdService));
    CAIRN_RETURN_IF_ERROR(changes.Finish(kNewAuthorityMark));
  }
  if (!changes.Pending(kLapsedCertificateMark)) return Status::Ok();
  // A master that starts without a usable certificate exits as for a wrong configuration, and systemd leaves
  // it failed. One that is still starting may have read the old file.
  CAIRN_ASSIGN_OR_RETURN(const UnitState master, changes.StateOf(kMasterService));
  if (master == UnitState::kFailing) CAIRN_RETURN_IF_ERROR(changes.Restart(kMasterService));
  return changes.Finish(kLapsedCertificateMark);
}

Status DetachMasterFromEtcd(MachineChanges& changes) {
  CAIRN_RETURN_IF_ERROR(changes.Unconfigure(kMasterConf, "etcd").status());
  changes.state().mutable_report()->clear_votes();
  changes.state().mutable_report()->clear_etcd_endpoints();
  CAIRN_RETURN_IF_ERROR(changes.SaveState());
  return changes.Finish(kConversionMark);
}

// Reads what the planner needs, and takes its steps. tests/machines/master_model.h has the same order of
// writes.
class MasterRole {
 public:
  MasterRole(MachineChanges& changes, proto::MachineView view)
      : changes_(changes),
        view_(std::move(view)),
        etcdctl_(EtcdFlags("--", MachineEtcdFiles().ForClient())) {}

  // Returns kIdle, kWait or kBlocked.
  Result<MasterStep> Advance() {
    constexpr int kMaxSteps = 16;
    for (int taken = 0; taken < kMaxSteps; ++taken) {
      CAIRN_ASSIGN_OR_RETURN(MasterStep step, Plan());
      if (step.kind < kSurvey) return step;
      const Status status = Take(step);
      if (!status.ok()) return AfterFailure(step, status);
      if (changes_.dry_run()) return MasterStep{};
      Result<proto::MachineView> fresh = Ask(proto::MachineRequest::SYNC);
      if (!fresh.ok()) return MasterStep{kWait, "a master to lead"};
      view_ = *std::move(fresh);
    }
    return MasterStep{kWait, "the next step"};
  }

 private:
  using enum MasterStep::Kind;

  proto::MachineReport& report() { return *changes_.state().mutable_report(); }
  std::string MemberName() const { return view_.self().name() + EtcdNameSuffix(view_); }

  Result<proto::MachineView> Ask(proto::MachineRequest::Action action, const std::string& other = "") {
    proto::MachineRequest request;
    request.set_action(action);
    request.set_other(other);
    if (!changes_.dry_run()) *request.mutable_report() = report();
    return AskCluster(changes_.state(), std::move(request));
  }

  Result<MasterFacts> ReadFacts() {
    MasterFacts facts{.phase = EtcdPhaseOf(changes_),
                      .founding = changes_.state().etcd_founding(),
                      .converting = changes_.Pending(kConversionMark),
                      .rewriting = changes_.Pending(kEndpointsMark),
                      .awaits_founders = changes_.by_command() && changes_.Pending(kNewStandbyMark),
                      .votes = report().votes(),
                      .endpoints = report().etcd_endpoints()};
    CAIRN_ASSIGN_OR_RETURN(facts.has_etcd_data, HasEtcdLog());
    CAIRN_ASSIGN_OR_RETURN(facts.etcd, changes_.StateOf(kEtcdService));
    CAIRN_ASSIGN_OR_RETURN(facts.master, changes_.StateOf(kMasterService));
    CAIRN_ASSIGN_OR_RETURN(const auto cluster, changes_.Configured("etcd.conf", "ETCD_INITIAL_CLUSTER"));
    facts.initial_cluster = cluster.value_or("");
    CAIRN_ASSIGN_OR_RETURN(const auto endpoints, changes_.Configured(kMasterConf, "etcd"));
    facts.master_has_etcd = !endpoints.value_or("").empty();
    return facts;
  }

  Result<MasterStep> Plan() {
    CAIRN_ASSIGN_OR_RETURN(const MasterFacts facts, ReadFacts());
    MasterStep step = PlanMasterStep(view_, facts, std::nullopt);
    if (step.kind != kSurvey) return step;
    // The leader's machine is asked first, since it is known to be up.
    std::vector<std::string> urls;
    for (const proto::MachineRecord& machine : view_.masters())
      urls.insert(machine.name() == view_.leader() ? urls.begin() : urls.end(), EtcdClientUrl(machine));
    const Result<EtcdMembership> members = etcdctl_.List(urls, EtcdNameSuffix(view_));
    const Result<proto::MachineView> after = Ask(proto::MachineRequest::SYNC);
    if (!after.ok()) return MasterStep{kWait, "a master to lead"};
    members_ = members.ok() ? *members : EtcdMembership();
    // Seconds may have passed, in which the local member got its data.
    CAIRN_ASSIGN_OR_RETURN(const MasterFacts now, ReadFacts());
    return PlanMasterStep(view_, now, EtcdSurvey{members, *after});
  }

  // etcd and the leader refuse for reasons that pass, such as a learner that is still catching up.
  static Result<MasterStep> AfterFailure(const MasterStep& step, const Status& failure) {
    if (step.kind == kAddLearner || step.kind == kPromote || step.kind == kRemoveMember)
      return MasterStep{kBlocked, "etcd to accept a change of its members (" + failure.message() + ")"};
    if (step.kind == kRequestFounding || step.kind == kFinishRemoval)
      return MasterStep{failure.code() == StatusCode::kBusy ? kWait : kBlocked,
                        "the leader (" + failure.message() + ")"};
    return failure;
  }

  Status Take(const MasterStep& step) {
    const std::string& name = view_.self().name();
    switch (step.kind) {
      case kRequestFounding:
        return changes_.Step("choose etcd's three founders", [this] { return RequestFounding(); });
      case kFinishRemoval:
        return changes_.Step("finish the removal of " + step.text,
                             [&] { return Ask(proto::MachineRequest::FINISH_REMOVAL, step.value).status(); });
      case kResetEtcd:
        return ResetEtcd();
      case kFoundEtcd:
      case kJoinEtcd:
        return StartEtcd(step);
      case kSealEtcd:
        // etcd reads these only without data. It then finds no peer and exits, instead of founding a second
        // cluster or voting again under its old id.
        CAIRN_RETURN_IF_ERROR(changes_
                                  .Configure("etcd.conf", {{"ETCD_INITIAL_CLUSTER", step.value},
                                                           {"ETCD_INITIAL_CLUSTER_STATE", "existing"}})
                                  .status());
        return SaveEtcdPhase(changes_, EtcdPhase::kSealed);
      case kAddLearner:
        return changes_.Step("add " + name + " to etcd as a learner", [&] {
          return etcdctl_.Add(members_,
                              {.name = MemberName(), .peer_url = EtcdPeerUrl(view_.self()), .learner = true});
        });
      case kPromote:
        return changes_.Step("make " + name + " a voter in etcd",
                             [&] { return etcdctl_.Promote(members_, step.member); });
      case kRemoveMember:
        return changes_.Step("remove " + step.text + " from etcd",
                             [&] { return etcdctl_.Remove(members_, step.member); });
      case kConvert:
        return Convert(step.value);
      case kStartMaster:
        return StartMaster(step.value);
      case kRestartMaster:
      case kWriteEndpoints:
        return ChangeEndpoints(step);
      case kResumeVoting:
        return SaveVoting(std::string(report().etcd_endpoints()));
      case kDetachMaster:
        return DetachMasterFromEtcd(changes_);
      case kStopMaster:
        return changes_.Disable(kMasterService);
      default:
        return Status::Ok();
    }
  }

  Status RequestFounding() {
    CAIRN_ASSIGN_OR_RETURN(const proto::MachineView view, Ask(proto::MachineRequest::FOUND_ETCD));
    if (!view.founding().token().empty()) return Status::Ok();
    return {StatusCode::kUnavailable,
            "it hears from fewer than three masters' machines: see `cairn machine list`"};
  }

  Status ResetEtcd() {
    report().clear_votes();
    CAIRN_RETURN_IF_ERROR(SaveEtcdPhase(changes_, EtcdPhase::kResetting));
    CAIRN_RETURN_IF_ERROR(changes_.Disable(kEtcdService));
    CAIRN_RETURN_IF_ERROR(changes_.MoveAside(kEtcdMemberFolder));
    CAIRN_RETURN_IF_ERROR(RenewEtcdCertificate(changes_));
    return SaveEtcdPhase(changes_, EtcdPhase::kEmpty);
  }

  Status StartEtcd(const MasterStep& step) {
    constexpr int64_t kFirstStartMs = 5000;
    const bool founds = step.kind == kFoundEtcd;
    // Go listens on IPv6 too for 0.0.0.0.
    ConfigValues values{
        {"name", MemberName()},
        {"advertise-client-urls", EtcdClientUrl(view_.self())},
        {"initial-advertise-peer-urls", EtcdPeerUrl(view_.self())},
        {"initial-cluster", step.value},
        {"initial-cluster-state", founds ? "new" : "existing"},
        {"initial-cluster-token", view_.founding().token()},
        {"listen-client-urls", fmt::format("https://0.0.0.0:{}", identity::kMachineEtcdPort)},
        {"listen-peer-urls", fmt::format("https://0.0.0.0:{}", identity::kMachineEtcdPeerPort)}};
    for (const auto& setting : MachineEtcdFiles().ForMember()) values.push_back(setting);
    for (auto& [key, value] : values) {
      for (char& letter : key) letter = letter == '-' ? '_' : static_cast<char>(std::toupper(letter));
      key.insert(0, "ETCD_");
    }
    CAIRN_RETURN_IF_ERROR(changes_.Configure("etcd.conf", values).status());
    for (const auto& [key, value] : values) {
      // With an administrator's value here, the member could found or join another cluster.
      if (key == "ETCD_NAME" || key.starts_with("ETCD_INITIAL_"))
        CAIRN_RETURN_IF_ERROR(Require("etcd.conf", key, value));
    }
    changes_.state().set_etcd_founding(view_.founding().token());
    CAIRN_RETURN_IF_ERROR(SaveEtcdPhase(changes_, founds ? EtcdPhase::kFounding : EtcdPhase::kJoining));
    CAIRN_RETURN_IF_ERROR(changes_.Enable(kEtcdService));
    WaitUntil(changes_.dry_run() ? 0 : kFirstStartMs, [] {
      const Result<bool> found = HasEtcdLog();
      return !found.ok() || *found;
    });
    return Status::Ok();
  }

  Status Require(const std::string& file, const std::string& key, const std::string& value) {
    CAIRN_ASSIGN_OR_RETURN(const auto present, changes_.Configured(file, key));
    if (present == value || changes_.dry_run()) return Status::Ok();
    return {StatusCode::kFailedPrecondition,
            fmt::format("{} was edited in /etc/cairn/{}: for failover, set it to \"{}\"", key, file, value)};
  }

  Status ConfigureMaster(const std::string& endpoints) {
    ConfigValues values{{"etcd", '"' + endpoints + '"'}};
    for (const auto& [flag, path] : MachineEtcdFiles().ForClient())
      values.emplace_back("etcd-" + flag, '"' + path + '"');
    return changes_.Configure(kMasterConf, values).status();
  }

  Status SaveVoting(const std::string& endpoints) {
    report().set_votes(true);
    report().set_etcd_endpoints(endpoints);
    return changes_.SaveState();
  }

  // kStartMaster completes this, once the master says that it is replicated.
  Status Convert(const std::string& endpoints) {
    CAIRN_RETURN_IF_ERROR(changes_.Begin(kConversionMark));
    CAIRN_RETURN_IF_ERROR(ConfigureMaster(endpoints));
    CAIRN_RETURN_IF_ERROR(Require(kMasterConf, "etcd", endpoints));
    return changes_.Restart(kMasterService);
  }

  Status StartMaster(const std::string& endpoints) {
    // The master may already run with endpoints that were written earlier.
    CAIRN_ASSIGN_OR_RETURN(const auto earlier, changes_.Configured(kMasterConf, "etcd"));
    if (!earlier) {
      CAIRN_RETURN_IF_ERROR(ConfigureMaster(endpoints));
      CAIRN_RETURN_IF_ERROR(Require(kMasterConf, "etcd", endpoints));
    }
    CAIRN_RETURN_IF_ERROR(changes_.Finish(kConversionMark));
    CAIRN_RETURN_IF_ERROR(changes_.Begin(kNewStandbyMark));
    CAIRN_RETURN_IF_ERROR(changes_.Enable(kMasterService));
    return SaveVoting(earlier.value_or(endpoints));
  }

  Status ChangeEndpoints(const MasterStep& step) {
    CAIRN_RETURN_IF_ERROR(changes_.Begin(kEndpointsMark));
    CAIRN_RETURN_IF_ERROR(ConfigureMaster(step.value));
    CAIRN_ASSIGN_OR_RETURN(const auto present, changes_.Configured(kMasterConf, "etcd"));
    if (step.kind == kWriteEndpoints) {
      changes_.Warn("etcd's members have changed; this machine's master learns of it at its next start");
    } else if (present == step.value || changes_.dry_run()) {
      CAIRN_RETURN_IF_ERROR(changes_.Restart(kMasterService));
    }
    // Also if the administrator's own list stays, or the other masters would wait for this one for ever.
    CAIRN_RETURN_IF_ERROR(SaveVoting(step.value));
    return changes_.Finish(kEndpointsMark);
  }

  MachineChanges& changes_;
  proto::MachineView view_;
  const Etcdctl etcdctl_;
  EtcdMembership members_;  // of the last survey
};

}  // namespace

EtcdTlsFiles MachineEtcdFiles() {
  return {.authority = "/etc/cairn/etcd-ca.pem",
          .certificate = "/etc/cairn/etcd.pem",
          .key = "/etc/cairn/etcd.key"};
}

Status CheckEtcdPrograms() {
  CAIRN_RETURN_IF_ERROR(CheckEtcdVersion("etcd"));
  return CheckEtcdVersion("etcdctl");
}

Status RenewEtcdCertificate(MachineChanges& changes) {
  // Before that, files of these names are an administrator's.
  if (EtcdPhaseOf(changes) == EtcdPhase::kUnused || changes.state().etcd_seed().empty()) return Status::Ok();
  EtcdCertificateOrder order{.seed = changes.state().etcd_seed(),
                             .now_unix_seconds = SystemClock::Get()->WallNanos() / kNanosPerSecond};
  CAIRN_ASSIGN_OR_RETURN(order.hosts, EtcdCertificateHosts(changes.state().host()));
  CAIRN_ASSIGN_OR_RETURN(order.lifetime_seconds, EtcdCertificateSeconds());
  const EtcdTlsFiles files = MachineEtcdFiles();
  EtcdPems present;
  CAIRN_ASSIGN_OR_RETURN(present.authority, ReadPemIfPresent(files.authority));
  CAIRN_ASSIGN_OR_RETURN(present.certificate, ReadPemIfPresent(files.certificate));
  CAIRN_ASSIGN_OR_RETURN(present.key, ReadPemIfPresent(files.key));
  CAIRN_ASSIGN_OR_RETURN(const EtcdPems wanted, RenewedEtcdPems(present, order));
  if (wanted != present) {
    const auto former = security::ReadCertificate(present.certificate);
    if (!former.ok() || former->expires_unix_seconds <= order.now_unix_seconds || wanted.key != present.key ||
        wanted.authority != present.authority)
      CAIRN_RETURN_IF_ERROR(changes.Begin(kLapsedCertificateMark));
    if (!present.authority.empty() && wanted.authority != present.authority)
      CAIRN_RETURN_IF_ERROR(changes.Begin(kNewAuthorityMark));
    CAIRN_RETURN_IF_ERROR(changes.WriteFile(files.authority, wanted.authority, FileAccess::kPublic).status());
    CAIRN_RETURN_IF_ERROR(changes.WriteFile(files.key, wanted.key, FileAccess::kService).status());
    CAIRN_RETURN_IF_ERROR(
        changes.WriteFile(files.certificate, wanted.certificate, FileAccess::kPublic).status());
  }
  return RestartForEtcdCertificate(changes);
}

Result<std::string> AdvanceMasterRole(MachineChanges& changes, const proto::MachineView& view) {
  if (!view.etcd_seed().empty() && view.etcd_seed() != changes.state().etcd_seed()) {
    changes.state().set_etcd_seed(view.etcd_seed());
    CAIRN_RETURN_IF_ERROR(changes.SaveState());
    CAIRN_RETURN_IF_ERROR(RenewEtcdCertificate(changes));
  }
  CAIRN_ASSIGN_OR_RETURN(const MasterStep step, MasterRole(changes, view).Advance());
  proto::MachineReport& report = *changes.state().mutable_report();
  if (step.kind != MasterStep::kIdle) {
    report.set_problem(step.kind == MasterStep::kBlocked ? "waits for " + step.text : "");
    return step.text;
  }
  report.set_problem(step.text);
  if (changes.by_command() && !step.text.empty()) changes.Warn(step.text);
  CAIRN_RETURN_IF_ERROR(changes.Finish(kNewStandbyMark));
  return std::string();
}

Status ForetellMasterSteps(MachineChanges& changes, const proto::MachineView& preview) {
  const auto tell = [&changes](const std::string& what) {
    return changes.Step(what, [] { return Status::Ok(); });
  };
  int others = 0;
  for (const proto::MachineRecord& machine : preview.masters()) {
    if (machine.state() == proto::MachineRecord::MEMBER) {
      ++others;
    } else {
      CAIRN_RETURN_IF_ERROR(tell("take the place of " + machine.name() +
                                 ", which loses its identities and leaves the cluster"));
    }
  }
  if (preview.replicated())
    return tell("join etcd and start the master; for a new address, the other masters restart one at a time");
  if (others < 2) return Status::Ok();
  return tell("found etcd on three machines, restart the master of " + preview.leader() +
              ", and start the standbys");
}

Status UndoMasterRole(MachineChanges& changes) {
  CAIRN_RETURN_IF_ERROR(changes.Disable(kMasterService));
  if (EtcdPhaseOf(changes) == EtcdPhase::kUnused) return Status::Ok();
  CAIRN_RETURN_IF_ERROR(changes.Disable(kEtcdService));
  CAIRN_RETURN_IF_ERROR(DetachMasterFromEtcd(changes));
  CAIRN_RETURN_IF_ERROR(changes.Unconfigure("etcd.conf", "ETCD_").status());
  const EtcdTlsFiles files = MachineEtcdFiles();
  for (const std::string& path : {files.key, files.certificate, files.authority})
    CAIRN_RETURN_IF_ERROR(changes.RemoveFile(path).status());
  changes.state().clear_etcd_seed();
  changes.state().clear_etcd_founding();
  return SaveEtcdPhase(changes, EtcdPhase::kUnused);
}

}  // namespace cairn::cli
