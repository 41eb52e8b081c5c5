#include "cli/machine/sync.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "cli/core/system.h"
#include "cli/machine/address.h"
#include "cli/machine/cluster_link.h"
#include "cli/machine/config_edits.h"
#include "cli/machine/credentials.h"
#include "cli/machine/layout.h"
#include "cli/machine/master_role.h"
#include "cli/machine/mounts.h"
#include "cli/machine/restart_parts.h"
#include "cli/machine/services.h"
#include "common/clock.h"
#include "common/escape.h"

namespace cairn::cli {
namespace {

Result<bool> RunsSingleMaster(MachineChanges& changes) {
  const proto::MachineState& state = changes.state();
  if (!state.roles().master() || state.report().votes() || !state.etcd_founding().empty()) return false;
  CAIRN_ASSIGN_OR_RETURN(const auto etcd, changes.Configured(kMasterConf, "etcd"));
  return etcd ? false : UnitIsEnabled(kMasterService);
}

Result<proto::MachineView> ReportToCluster(MachineChanges& changes, proto::MachineRequest request = {}) {
  if (!changes.dry_run()) *request.mutable_report() = changes.state().report();
  // After a recovery, former masters that boot can lead on their old metadata, and would take this one back.
  CAIRN_ASSIGN_OR_RETURN(const bool single, RunsSingleMaster(changes));
  auto view = single ? AskOwnMaster(changes.state(), request) : AskCluster(changes.state(), request);
  if (view.code() != StatusCode::kNotFound && view.code() != StatusCode::kWrongCluster) return view;
  return Status(view.code(),
                "the cluster does not know this machine, as after a restore or a new authority; run `cairn "
                "machine join` "
                "with a new token, or `cairn machine init --adopt` where the single master runs");
}

Result<proto::MachineView> ReportAndObey(MachineChanges& changes) {
  proto::MachineRequest request;
  request.set_takes_orders(!changes.by_command() && !changes.dry_run());
  auto view = ReportToCluster(changes, request);
  if (!view.ok() || !view->has_restart()) return view;
  *request.mutable_restart_answer() = FollowRestartOrder(changes, view->restart());
  if (Interrupted()) return Status(StatusCode::kInterrupted, "interrupted; the next sync goes on");
  // If the answer is lost with the leader, the order comes again and finds nothing to do.
  auto later = ReportToCluster(changes, request);
  return later.ok() ? later : view;
}

Result<std::string> AdvanceAndReport(MachineChanges& changes, const proto::MachineView& view) {
  // The registry takes 1,000 bytes, and cutting may add escapes.
  constexpr size_t kProblemBytes = 900;
  proto::MachineReport& report = *changes.state().mutable_report();
  Result<std::string> awaited = std::string();
  // Starting etcd's programs is too slow for every run.
  if (view.self().state() == proto::MachineRecord::MEMBER && view.founding().token().empty() &&
      !(FindProgram("etcd").ok() && FindProgram("etcdctl").ok()))
    report.clear_set_up();
  const Status programs = report.set_up() || view.self().state() != proto::MachineRecord::MEMBER
                              ? Status::Ok()
                              : CheckEtcdPrograms();
  const Status settings = view.self().state() == proto::MachineRecord::MEMBER && !changes.by_command()
                              ? CheckMasterSettingsKept(changes)
                              : Status::Ok();
  if (!settings.ok()) {
    report.set_problem(settings.message());
    awaited = settings;
  } else if (!programs.ok()) {
    report.set_problem(programs.message());
  } else if (!report.set_up() && !changes.dry_run()) {
    report.set_set_up(true);
    report.clear_problem();
    awaited = std::string("the leader's answer");
  } else {
    awaited = AdvanceMasterRole(changes, view);
    if (!awaited.ok() && awaited.code() != StatusCode::kInterrupted)
      report.set_problem(awaited.status().message());
  }
  report.set_problem(EscapeInvalidUtf8(EscapeLine(report.problem()).substr(0, kProblemBytes)));
  // Before saving, since a full disk may be the problem. The next run sends it again.
  if (report.SerializeAsString() != view.self().report().SerializeAsString()) (void)ReportToCluster(changes);
  CAIRN_RETURN_IF_ERROR(changes.SaveState());
  return awaited;
}

// Returns what the machine waits for.
Result<std::string> FollowView(MachineChanges& changes, const proto::MachineView& view) {
  if (view.self().state() == proto::MachineRecord::REMOVED) {
    CAIRN_RETURN_IF_ERROR(changes.Begin(kRemovedMark));
    CAIRN_RETURN_IF_ERROR(UndoMachine(changes));
    return std::string();
  }
  const bool leaving = view.self().state() == proto::MachineRecord::LEAVING;
  if (changes.Pending(kJoinMark) && !leaving)
    return Status(StatusCode::kFailedPrecondition,
                  "this machine's set-up is unfinished; repeat `cairn machine init` or `join`");
  if (!leaving) CAIRN_RETURN_IF_ERROR(CheckNoMoveIsPending(changes));
  if (!view.master_addresses().empty()) *changes.state().mutable_master_addresses() = view.master_addresses();
  // A mistake in one of these files must not hold up failover.
  const Status written = WriteMasterAddresses(changes);
  std::string awaited;
  if (changes.state().roles().master()) {
    CAIRN_ASSIGN_OR_RETURN(awaited, AdvanceAndReport(changes, view));
  }
  if (awaited.empty() && leaving) awaited = "the leader's machine to finish the removal";
  if (!awaited.empty()) return awaited;
  CAIRN_RETURN_IF_ERROR(written);
  for (const std::string& warning : view.warnings()) {
    if (changes.by_command()) changes.Warn(warning);
  }
  return awaited;
}

Status SyncInRounds(MachineChanges& changes, bool outlast_outage) {
  for (; !changes.state().secret().empty(); outlast_outage = true) {
    if (changes.Pending(kUndoMark) || changes.Pending(kRemovedMark)) return UndoMachine(changes);
    const auto view = ReportAndObey(changes);
    std::string awaited = "a master to lead";
    if (view.ok()) {
      CAIRN_ASSIGN_OR_RETURN(awaited, FollowView(changes, *view));
    } else if (!outlast_outage ||
               !(ClusterIsAway(view.status()) || view.code() == StatusCode::kWrongCluster)) {
      // During a failover, another cluster at a former master's address may be the only one to answer.
      return view.status();
    }
    if (awaited.empty() || changes.dry_run()) break;
    CAIRN_RETURN_IF_ERROR(changes.Yield(awaited));
  }
  return Status::Ok();
}

Status LeaveUnconfirmed(MachineChanges& changes, const Status& reason, bool force) {
  if (reason.code() == StatusCode::kInterrupted) return reason;
  if (!force) return {reason.code(), reason.message() + "; --force undoes the set-up without the cluster"};
  changes.Warn(
      fmt::format("the cluster has not confirmed this; if it goes on without this machine, run `cairn "
                  "machine remove {}` there",
                  changes.state().name()));
  if (changes.state().roles().master())
    changes.Warn("the cluster key stays on this machine, since it may be the last copy");
  return UndoMachine(changes);
}

}  // namespace

Result<proto::MachineView> AskClusterPatiently(MachineChanges& changes, const proto::MachineState& as,
                                               const proto::MachineRequest& request, Patience patience) {
  const int64_t until_ns = SystemClock::Get()->NowNanos() + 10 * kNanosPerSecond;
  while (true) {
    auto view = AskCluster(as, request);
    if (!ClusterIsAway(view.status())) return view;
    const bool over = patience == Patience::kOneFailover && SystemClock::Get()->NowNanos() > until_ns;
    const Status paused = over ? view.status() : changes.Pause("a master to answer");
    if (paused.code() == StatusCode::kInterrupted) return paused;
    if (!paused.ok())
      return Status(StatusCode::kUnavailable,
                    "no master answers as the leader (" + view.status().message() + ")");
  }
}

Status WriteMasterAddresses(MachineChanges& changes) {
  const proto::MachineState& state = changes.state();
  const std::vector<std::string> masters(state.master_addresses().begin(), state.master_addresses().end());
  CAIRN_RETURN_IF_ERROR(TellIdentitiesOfMasters(changes));
  CAIRN_RETURN_IF_ERROR(
      changes.Configure(kClientConf, {{"master", fmt::to_string(fmt::join(masters, ","))}}).status());
  CAIRN_RETURN_IF_ERROR(WriteMastersToFstab(changes));
  for (const std::string file : {kChunkserverConf, kGatewayConf}) {
    if (state.written().contains(file + " master"))
      CAIRN_RETURN_IF_ERROR(changes.Configure(file, {{"master", ConfigList(masters)}}).status());
  }
  return Status::Ok();
}

Status SettleMachine(MachineChanges& changes) { return SyncInRounds(changes, /*outlast_outage=*/true); }

Status SyncMachine(MachineChanges& changes) {
  if (changes.state().secret().empty()) {
    changes.Warn("this machine was not set up by `cairn machine`, so there is nothing to sync");
    return Status::Ok();
  }
  if (changes.Pending(kUndoMark)) return UndoMachine(changes);
  if (changes.Pending(kEnrolMark))
    return {StatusCode::kFailedPrecondition,
            "this machine's set-up is unfinished; repeat `cairn machine init` or `join`"};
  Status renewed = changes.state().roles().master() ? RenewEtcdCertificate(changes) : Status::Ok();
  const Status synced = SyncInRounds(changes, /*outlast_outage=*/false);
  return renewed.ok() ? synced : renewed;
}

Status UndoMachine(MachineChanges& changes) {
  CAIRN_RETURN_IF_ERROR(changes.Begin(kUndoMark));
  if (const Status stopped = StopMounts(changes); !stopped.ok()) changes.Warn(stopped.message());
  CAIRN_RETURN_IF_ERROR(RemoveMountsFromFstab(changes));
  if (changes.state().roles().gateway()) {
    CAIRN_RETURN_IF_ERROR(changes.Disable(kGatewayService));
    CAIRN_RETURN_IF_ERROR(UnconfigureService(changes, kGatewayService, kGatewayConf));
  }
  if (changes.state().roles().chunkserver()) {
    CAIRN_RETURN_IF_ERROR(changes.Disable(kChunkserverService));
    CAIRN_RETURN_IF_ERROR(UnconfigureService(changes, kChunkserverService, kChunkserverConf));
  }
  if (changes.state().roles().master()) {
    CAIRN_RETURN_IF_ERROR(UndoMasterRole(changes));
    CAIRN_RETURN_IF_ERROR(UnconfigureService(changes, kMasterService, kMasterConf));
    CAIRN_RETURN_IF_ERROR(changes
                              .WriteFile(kFormerMasterFile,
                                         "`cairn machine join` may move this machine's old metadata aside.\n",
                                         FileAccess::kPublic)
                              .status());
    // While old metadata is here, the key may be another cluster's.
    if (changes.Pending(kRemovedMark) && !changes.Pending(kOldMasterMark)) {
      CAIRN_RETURN_IF_ERROR(changes.RemoveFile(std::string(kMasterDirectory) + "/admin-token").status());
      CAIRN_RETURN_IF_ERROR(RemoveClusterKey(changes));
    }
  }
  CAIRN_RETURN_IF_ERROR(changes.RemoveFile(kRecoveryFile).status());
  CAIRN_RETURN_IF_ERROR(RetireMachineIdentities(changes));
  CAIRN_RETURN_IF_ERROR(changes.Unconfigure(kClientConf, "").status());
  CAIRN_RETURN_IF_ERROR(ReloadUnitsIfPending(changes));
  // Last, so that the timer finishes what a kill interrupts.
  for (const char* timer : {kSyncTimer, kMasterSyncTimer}) CAIRN_RETURN_IF_ERROR(changes.Disable(timer));
  return changes.RemoveState();
}

Status LeaveCluster(MachineChanges& changes, bool force) {
  const proto::MachineState& state = changes.state();
  if (state.secret().empty()) return Status::Ok();
  if (changes.Pending(kUndoMark) || changes.Pending(kRemovedMark)) return UndoMachine(changes);
  if (state.authority_fingerprint().empty())
    return LeaveUnconfirmed(
        changes, {StatusCode::kFailedPrecondition, "`cairn machine init` has not finished here"}, force);
  proto::MachineRequest request;
  const auto view = AskClusterPatiently(changes, state, request, Patience::kOneFailover);
  if (view.code() == StatusCode::kNotFound && changes.Pending(kEnrolMark) && state.written().empty())
    return UndoMachine(changes);
  if (!view.ok()) return LeaveUnconfirmed(changes, view.status(), force);
  if (view->self().state() == proto::MachineRecord::MEMBER) {
    if (force && state.roles().master() && view->masters_size() == 1) {
      changes.Warn(
          "this was the only master, so the cluster stops; its metadata and key stay, and `cairn machine "
          "init --adopt` starts it again");
      return UndoMachine(changes);
    }
    request.set_force(force);
    request.set_action(proto::MachineRequest::PREVIEW_LEAVE);
    const auto ask = [&] { return AskClusterPatiently(changes, state, request, Patience::kUntilTimeout); };
    CAIRN_ASSIGN_OR_RETURN(const proto::MachineView preview, ask());
    for (const std::string& warning : preview.warnings()) changes.Warn(warning);
    // While the mounts can still write back.
    if (Status stopped = StopMounts(changes); !stopped.ok() && !force) return stopped;
    request.set_action(proto::MachineRequest::LEAVE);
    CAIRN_RETURN_IF_ERROR(
        changes.Step("remove " + state.name() + " from the cluster", [&] { return ask().status(); }));
  }
  if (changes.dry_run()) CAIRN_RETURN_IF_ERROR(changes.Begin(kRemovedMark));
  return SettleMachine(changes);
}

}  // namespace cairn::cli
