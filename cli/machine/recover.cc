#include "cli/machine/recover.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <ostream>

#include "cli/core/json_file.h"
#include "cli/core/system.h"
#include "cli/machine/layout.h"
#include "cli/machine/master_role.h"
#include "cli/machine/recovery_facts.h"
#include "cli/machine/recovery_steps.h"
#include "cli/machine/set_up.h"
#include "cli/recovery/recovery_report.h"
#include "common/durable_files.h"
#include "common/json_names.h"
#include "common/replace_file.h"

namespace cairn::cli {
namespace {

// None if there is none, or if the administrator asks for other metadata now.
Result<std::optional<Recovery>> InterruptedRecovery(const RecoverFlags& flags) {
  std::optional<Recovery> none;
  CAIRN_ASSIGN_OR_RETURN(const auto text, ReadExactFile(kRecoveryFile));
  CAIRN_ASSIGN_OR_RETURN(const bool has_store, PathExists(std::string(kMasterDirectory) + "/meta"));
  if (!text || !has_store) return none;
  const auto note =
      ParseJsonLike(*text, R"({"from": "", "kept_address": true, "had_rival": true, "report": {}})");
  if (!note.ok()) {
    return Status(StatusCode::kMalformed,
                  std::string(kRecoveryFile) + " is damaged; remove it, and repeat the command");
  }
  if (!flags.source.empty() && flags.source != note->value("from", "")) return none;
  return std::optional(Recovery{.report = note->value("report", nlohmann::json::object()),
                                .adopted = true,
                                .kept_address = note->value("kept_address", false),
                                .had_rival = note->value("had_rival", false)});
}

Status NoteRecovery(const Recovery& recovery, const RecoverFlags& flags) {
  const nlohmann::json note{{"from", flags.source},
                            {"kept_address", recovery.kept_address},
                            {"had_rival", recovery.had_rival},
                            {"report", recovery.report}};
  CAIRN_RETURN_IF_ERROR(MakeDirectoriesDurably(kConfigDirectory));
  return ReplaceFile(kRecoveryFile, JsonText(note) + "\n");
}

Status ShowAndAsk(Context& context, MachineChanges& changes, const RecoverFlags& flags,
                  const RecoveryFacts& facts, const RecoveryPlan& plan) {
  const bool asks = !flags.yes && !changes.dry_run() && plan.method != RecoveryPlan::kResume;
  const bool refused = plan.method == RecoveryPlan::kRefuse;
  // Standard output is for the JSON alone.
  Context dialogue = context;
  if (context.json) dialogue.out = context.err;
  if (!context.json || asks || refused) *dialogue.out << RecoveryText(facts, plan) << std::flush;
  if (refused || !asks) return RecoveryVerdict(plan);
  return Confirm(dialogue, plan.method == RecoveryPlan::kAcceptCopiedTails
                               ? "The masters will go on from their copied tails."
                               : "This machine will run the only master. Every present store is kept.");
}

Status AdoptRecoveredMaster(const Context& context, MachineChanges& changes, MachinePlan plan) {
  if (changes.dry_run()) {
    return changes.Step("set " + plan.name + " up as the only master, as `cairn machine init --adopt` does",
                        [] { return Status::Ok(); });
  }
  CAIRN_ASSIGN_OR_RETURN(const UnitState master, changes.StateOf(kMasterService));
  if (master != UnitState::kRunning) CAIRN_RETURN_IF_ERROR(UndoMasterRole(changes));
  plan.awaits_store = false;
  return InitMachine(context, changes, plan);
}

// Another recovery may have run at the same time, or former masters may have booted. If both sides see each
// other here, both stop.
Status YieldToRivalLeader(MachineChanges& changes, const MachinePlan& plan, const std::string& key,
                          Recovery recovery, const RecoverFlags& flags) {
  CAIRN_ASSIGN_OR_RETURN(const RecoveryFacts facts,
                         GatherRecoveryFacts(changes, plan, {.key = key, .resumed = true}));
  const auto rival = std::ranges::find(facts.masters, OtherMaster::kServing, &OtherMaster::state);
  if (rival == facts.masters.end()) return Status::Ok();
  CAIRN_RETURN_IF_ERROR(changes.Disable(kMasterService));
  recovery.had_rival = true;
  CAIRN_RETURN_IF_ERROR(NoteRecovery(recovery, flags));
  return {StatusCode::kFailedPrecondition,
          "the master at " + rival->host +
              " serves too, so this machine's was stopped again. Recover on one machine only. "
              "To go on here, run `systemctl disable --now cairn-master` there, and repeat this command; to "
              "go on there, "
              "run here the line that the recovery prints there"};
}

}  // namespace

Result<Recovery> RecoverCluster(Context& context, MachineChanges& changes, MachinePlan plan,
                                const RecoverFlags& flags) {
  // The working directory may be in a mount that hangs.
  if (chdir("/") != 0) return ErrnoStatus(errno, "enter /");
  plan.init = plan.adopt = plan.awaits_store = true;
  CAIRN_ASSIGN_OR_RETURN(plan, CheckMachineForInit(context, changes, plan));
  CAIRN_ASSIGN_OR_RETURN(const std::string key, ReadRecoveryKey(changes, flags.key_file));
  CAIRN_ASSIGN_OR_RETURN(std::optional<Recovery> interrupted, InterruptedRecovery(flags));
  RecoveryQuestion question{
      .key = key, .source = flags.source, .stopped = flags.stopped, .resumed = interrupted.has_value()};
  CAIRN_ASSIGN_OR_RETURN(RecoveryFacts facts, GatherRecoveryFacts(changes, plan, question));
  if (interrupted && (interrupted->had_rival || facts.own_is_out_of_date)) {
    // Another recovery has served since, so the store that was put in place cannot go on as it is.
    question.had_rival = interrupted->had_rival;
    interrupted.reset();
    question.resumed = false;
    CAIRN_ASSIGN_OR_RETURN(facts, GatherRecoveryFacts(changes, plan, question));
  }
  const RecoveryPlan decided = PlanRecovery(facts);
  CAIRN_RETURN_IF_ERROR(ShowAndAsk(context, changes, flags, facts, decided));
  Recovery recovery = interrupted.value_or(Recovery{.report = RecoveryJson(facts, decided)});
  if (decided.method == RecoveryPlan::kAcceptCopiedTails) {
    CAIRN_RETURN_IF_ERROR(GoOnFromCopiedTails(changes));
    return recovery;
  }
  if (decided.source) {
    const RecoverySource& source = facts.sources[*decided.source];
    recovery.adopted = true;
    recovery.kept_address =
        std::ranges::count(source.survey.masters(), plan.host, &proto::StoreSurvey::Machine::host) != 0;
    CAIRN_RETURN_IF_ERROR(changes.RemoveFile(kRecoveryFile).status());  // of another source
    CAIRN_RETURN_IF_ERROR(
        PutStoreInPlace(changes, decided.method, source, key, [&] { return NoteRecovery(recovery, flags); }));
  }
  MachinePlan adoption = plan;
  adoption.when_master_serves = [&] { return YieldToRivalLeader(changes, plan, key, recovery, flags); };
  CAIRN_RETURN_IF_ERROR(AdoptRecoveredMaster(context, changes, adoption));
  return recovery;
}

Status ForgetRecovery() {
  if (unlink(kRecoveryFile) == 0) return SyncDirectory(kConfigDirectory);
  return errno == ENOENT ? Status::Ok() : ErrnoStatus(errno, std::string("remove ") + kRecoveryFile);
}

}  // namespace cairn::cli
