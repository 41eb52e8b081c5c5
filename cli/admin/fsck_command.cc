// fsck.
#include <fmt/format.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <memory>
#include <nlohmann/json.hpp>
#include <ostream>
#include <string>
#include <vector>

#include "cli/admin/admin.h"
#include "cli/admin/admin_client.h"
#include "cli/admin/rolled_back_files.h"
#include "cli/admin/status_text.h"
#include "cli/admin/target.h"
#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "common/snapshot_inodes.h"
#include "common/terminal.h"

namespace cairn::cli {
namespace {

// A repair may bring other damage to light, which the next check finds. Damage that repairs itself in circles would be a defect.
constexpr int kMaxPasses = 8;
constexpr int kMaxRestarts = 3;

struct FsckOptions {
  std::string path = "/";
  bool repair = false;
  bool yes = false;
  bool metadata_only = false;
};

struct Pass {
  uint64_t inodes = 0;
  uint64_t chunks = 0;
  uint64_t problems = 0;
  uint64_t repaired = 0;      // or, in a preview, repairable
  uint64_t not_repaired = 0;
  uint64_t replicas = 0;
  std::vector<std::string> not_checked;  // replicas of these servers
  RolledBackFiles rolled_back;           // a warning, and no problem: nothing can repair them
  nlohmann::json list = nlohmann::json::array();
};

std::string Subject(const proto::FsckProblem& problem) {
  if (problem.inode() == 0 && problem.chunk() != 0) return fmt::format("{}: chunk {}", problem.kind(), problem.chunk());
  const std::string inode = problem.path().empty() ? fmt::format("inode {}", problem.inode()) : Printable(problem.path());
  return fmt::format("{}: {}{}", problem.kind(), inode, problem.chunk() == 0 ? "" : fmt::format(", chunk {}", problem.chunk()));
}

const char* OutcomeText(proto::FsckOutcome outcome) {
  switch (outcome) {
    case proto::FSCK_REPAIRABLE:
      return "would be repaired";
    case proto::FSCK_REPAIRED:
      return "repaired";
    case proto::FSCK_NOT_REPAIRABLE:
      return "not repairable";
    case proto::FSCK_GONE:
      return "nothing to do";
    default:
      return "not tried";
  }
}

void Tell(Context& context, const proto::FsckProblem& problem, Pass* pass) {
  if (problem.outcome() == proto::FSCK_REPAIRED || problem.outcome() == proto::FSCK_REPAIRABLE) ++pass->repaired;
  if (problem.outcome() == proto::FSCK_NOT_REPAIRABLE) ++pass->not_repaired;
  if (context.json) {
    pass->list.push_back(ToJson(problem));
    pass->list.back().erase("record");  // bytes of the store's keys
    return;
  }
  *context.out << Subject(problem) << ": " << Printable(problem.detail()) << "\n";
  if (problem.outcome() != proto::FSCK_UNTRIED)
    *context.out << "    " << OutcomeText(problem.outcome()) << ": " << problem.repair() << "\n";
}

void ShowStep(Context& context, const std::string& step) {
  if (context.err_is_terminal) *context.err << ("checking " + step).substr(0, ErrorLineWidth()) << std::flush;
}

Result<Pass> RunPass(Context& context, AdminClient& admin, proto::FsckRequest request, int restarts = 0) {
  Pass pass;
  do {
    ShowStep(context, "metadata: " + std::to_string(pass.inodes) + " inodes, " + std::to_string(pass.chunks) + " chunks");
    auto answer = admin.Fsck(request);
    if (context.err_is_terminal) *context.err << EraseLine << std::flush;
    // The next leader can go on from the cursor, but does not know the repairs that were planned.
    if (answer.code() == StatusCode::kInvalidArgument && !request.cursor().empty() && (request.mode() == proto::FSCK_CHECK || pass.problems == 0)) {
      proto::FsckRequest resuming = request;
      resuming.set_resume(true);
      answer = admin.Fsck(resuming);
      if (answer.ok()) *context.err << "cairn: the master changed or restarted; the check goes on where it was" << std::endl;
    }
    if (answer.code() == StatusCode::kInvalidArgument && !request.cursor().empty() && restarts < kMaxRestarts) {
      *context.err << "cairn: the master changed or restarted, so the check starts again" << std::endl;
      request.clear_cursor();
      CAIRN_ASSIGN_OR_RETURN(Pass again, RunPass(context, admin, request, restarts + 1));
      if (request.mode() != proto::FSCK_REPAIR) return again;
      again.repaired += pass.repaired;
      again.list.insert(again.list.begin(), pass.list.begin(), pass.list.end());
      return again;
    }
    if (!answer.ok()) return answer.status();
    const proto::FsckResponse& page = *answer;
    pass.inodes += page.inodes_checked();
    pass.chunks += page.chunks_checked();
    pass.problems += static_cast<uint64_t>(page.problems_size());
    if (request.mode() == proto::FSCK_CHECK) {
      for (const auto& problem : page.problems()) Tell(context, problem, &pass);
    }
    for (const auto& problem : page.repairs()) Tell(context, problem, &pass);
    request.set_cursor(page.cursor());
    if (Interrupted()) return Status(StatusCode::kInterrupted, "interrupted");
  } while (!request.cursor().empty());
  return pass;
}

// What chunkservers have against what the metadata says. Damage of replicas is repaired by the cluster itself, whatever the mode.
Status CompareReplicas(Context& context, AdminClient& admin, uint64_t inode, Pass* pass) {
  proto::FsckReplicasRequest request;
  request.set_inode(inode);
  do {
    ShowStep(context, "replicas: " + std::to_string(pass->replicas));
    const auto page = admin.FsckReplicas(request);
    if (context.err_is_terminal) *context.err << EraseLine << std::flush;
    if (page.code() == StatusCode::kNotSupported) {
      pass->not_checked.emplace_back("this master is too old to compare the replicas of chunkservers");
      return Status::Ok();
    }
    if (!page.ok()) return page.status();
    pass->replicas += page->replicas_checked();
    pass->problems += static_cast<uint64_t>(page->problems_size());
    for (const auto& problem : page->problems()) Tell(context, problem, pass);
    for (const std::string& why : page->not_checked()) pass->not_checked.push_back(why);
    request.set_cursor(page->cursor());
    if (Interrupted()) return {StatusCode::kInterrupted, "interrupted"};
  } while (!request.cursor().empty());
  return Status::Ok();
}

Status CheckPolicies(Context& context, AdminClient& admin, uint64_t inode, Pass* pass) {
  proto::FsckPolicyRequest request;
  request.set_walk(1);
  request.set_inode(inode);
  uint64_t chunks = 0;
  do {
    ShowStep(context, "policies: " + std::to_string(chunks) + " chunks");
    const auto page = admin.FsckPolicy(request);
    if (context.err_is_terminal) *context.err << EraseLine << std::flush;
    if (page.code() == StatusCode::kNotSupported) {
      pass->not_checked.emplace_back("this master is too old to compare chunks with their policies");
      return Status::Ok();
    }
    if (!page.ok()) return page.status();
    chunks += page->chunks_read();
    pass->problems += static_cast<uint64_t>(page->problems_size());
    for (const auto& problem : page->problems()) Tell(context, problem, pass);
    request.set_after(page->next());
    request.set_walk(page->walk());
    request.set_waited_ms(page->waited_ms());
    if (Interrupted()) return {StatusCode::kInterrupted, "interrupted"};
  } while (request.after() != 0 || request.walk() != 0);
  return Status::Ok();
}

void Summarize(Context& context, const FsckOptions& options, const Pass& pass, uint64_t repaired, const nlohmann::json& list) {
  if (context.json) {
    nlohmann::json result{{"inodes_checked", pass.inodes}, {"chunks_checked", pass.chunks}, {"replicas_checked", pass.replicas},
                          {"replicas_not_checked", pass.not_checked}, {"problems", list}, {"rolled_back", pass.rolled_back.Json()}};
    if (options.repair) result[options.yes ? "repaired" : "repairable"] = options.yes ? repaired : pass.repaired;
    *context.out << JsonText(result) << std::endl;
    return;
  }
  std::string text = fmt::format("{}: {} inodes, {} chunks and {} replicas checked, {} problem{}", Printable(options.path), pass.inodes, pass.chunks,
                                 pass.replicas, pass.problems, pass.problems == 1 ? "" : "s");
  if (options.repair && options.yes) text += fmt::format(" left, {} repaired", repaired);
  if (options.repair && !options.yes && pass.problems > 0)
    text += fmt::format(", {} of them repairable. Nothing was changed: --repair --yes repairs", pass.repaired);
  for (const std::string& why : pass.not_checked) *context.out << "not compared: " << why << "\n";
  *context.out << pass.rolled_back.Text() << text << std::endl;
}

Status Fsck(Context& context, const FsckOptions& options) {
  CAIRN_ASSIGN_OR_RETURN(const Location location, ParseTarget(options.path));
  CAIRN_ASSIGN_OR_RETURN(const auto masters, MastersOf(context, location));
  proto::FsckRequest request;
  {
    Sessions sessions(context, Sessions::Acting::kAdministrator);
    CAIRN_ASSIGN_OR_RETURN(const client::Entry entry, ResolveTarget(sessions, location));
    if (IsSnapshotInode(entry.attr.inode))
      return {StatusCode::kInvalidArgument, location.path + ": is in a snapshot; `cairn fsck /` checks snapshots too"};
    request.set_inode(entry.attr.inode.value());
  }
  request.set_operator_(UserName(getuid()));
  if (options.repair) request.set_mode(options.yes ? proto::FSCK_REPAIR : proto::FSCK_PREVIEW);
  AdminClient admin(context, masters);
  uint64_t repaired = 0;
  nlohmann::json list = nlohmann::json::array();
  Pass pass;
  for (int n = 0; n < kMaxPasses; ++n) {
    CAIRN_ASSIGN_OR_RETURN(pass, RunPass(context, admin, request));
    for (auto& problem : pass.list) list.push_back(std::move(problem));
    if (request.mode() != proto::FSCK_REPAIR || pass.repaired == 0) break;
    repaired += pass.repaired;
  }
  // The master takes what is found in hand by itself: after a repair it counts what is left then.
  for (int n = options.yes ? 2 : 1; n > 0 && !options.metadata_only; --n) {
    Pass compared;
    CAIRN_RETURN_IF_ERROR(CompareReplicas(context, admin, request.inode(), &compared));
    for (auto& problem : compared.list) list.push_back(std::move(problem));
    pass.replicas = compared.replicas;
    pass.not_checked = std::move(compared.not_checked);
    if (n == 1 || compared.problems == 0) {
      pass.problems += compared.problems;
      break;
    }
  }
  if (!options.metadata_only) {
    pass.list.clear();
    CAIRN_RETURN_IF_ERROR(CheckPolicies(context, admin, request.inode(), &pass));
    for (auto& problem : pass.list) list.push_back(std::move(problem));
  }
  CAIRN_ASSIGN_OR_RETURN(pass.rolled_back, RolledBackFiles::Fetch(context, {options.path}, RolledBackFiles::Action::kListIfKept, request.inode()));
  FsckOptions shown = options;
  shown.path = location.path;
  Summarize(context, shown, pass, repaired, list);
  if (pass.problems != 0) context.exit_code = kExitMismatch;
  return Status::Ok();
}

}  // namespace

void RegisterFsckCommand(CLI::App& app, Context& context) {
  auto options = std::make_shared<FsckOptions>();
  CLI::App* fsck = app.add_subcommand(
      "fsck", "Check names, inodes, chunks, replicas and policies below a path while the cluster runs (exit code 6: problems are left)");
  fsck->add_option("path", options->path, "Path of the cluster, or below a mount (default /; only / can be repaired)");
  CLI::Option* repair = fsck->add_flag("--repair", options->repair, "Say for each problem what a repair would do, or why it cannot be decided");
  fsck->add_flag("--yes", options->yes, "With --repair: do it, and check until nothing more can be repaired")->needs(repair);
  fsck->add_flag("--metadata-only", options->metadata_only, "Do not compare with the replicas that chunkservers have");
  fsck->add_flag("--json", context.json, "Print JSON");
  fsck->callback([&context, options] {
    if (const Status status = Fsck(context, *options); !status.ok()) context.Fail(status);
  });
}

}  // namespace cairn::cli
