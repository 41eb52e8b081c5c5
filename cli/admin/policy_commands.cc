// policy get, policy set, policy plan.
#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <chrono>
#include <ctime>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <ostream>
#include <thread>

#include "cli/admin/admin_client.h"
#include "cli/admin/cold_text.h"
#include "cli/admin/measured_failures.h"
#include "cli/admin/policy_plan.h"
#include "cli/admin/policy_preview.h"
#include "cli/admin/status_text.h"
#include "cli/admin/target.h"
#include "cli/core/config.h"
#include "cli/core/context.h"
#include "cli/core/flag_units.h"
#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "cli/core/policy_text.h"

namespace cairn::cli {
namespace {

struct PolicyOptions {
  std::string path;
  std::string policy;  // key=value,...
  bool wait = false;
  bool preview = false;
};

// The same as options, for those who remember them so.
struct PolicyFlag {
  const char* flag;
  const char* key;
  const char* help;
};
constexpr PolicyFlag kPolicyFlags[] = {
    {"--replicas", "replicas", "Copies of each chunk"},
    {"--write-quorum", "write_quorum", "Copies that confirm a write (default: the majority)"},
    {"--domain", "failure_domain", "No two copies in one server, host, rack or zone"},
    {"--class", "storage_class", "Only disks that carry this tag"},
    {"--chunk-size", "chunk_bytes", "Chunk size of new files: 64KiB to 1GiB"},
    {"--scatter-width", "scatter_width", "Copysets: with how many others a server shares chunks; off: all"},
    {"--trash", "trash", "How long deleted files are kept: 24h, 7d, off"},
    {"--cold-after", "cold_after", "How long unchanged until a chunk is cold: 30d, off"},
    {"--cold-code", "cold_code", "Erasure code of cold chunks, data + parity: 4+2, off"},
    {"--cold-compress", "cold_compress", "Compression of cold chunks: zstd, off"},
    {"--cold-class", "cold_class", "Cold chunks move to servers with this tag; off: they do not"},
};

// Where each value in effect comes from: the nearest directory on the way up that sets it.
std::map<std::string, std::string> SourcesOf(const std::vector<PolicyOrigin>& origins) {
  std::map<std::string, std::string> sources;
  for (const PolicyOrigin& origin : origins) {
    for (const auto& [key, value] : PolicyFields(origin.own)) sources.emplace(key, origin.path);
    // A write quorum belongs to the number of replicas that it was set with, or is its majority.
    if (origin.own.replicas != 0) sources.emplace("write_quorum", origin.path);
  }
  return sources;
}

std::string SourcesText(const std::map<std::string, std::string>& sources, const client::Policy& effective) {
  std::string text;
  for (const auto& [key, value] : PolicyFields(effective)) {
    const auto source = sources.find(key);
    text += (text.empty() ? "" : ", ") + key + " from " + (source == sources.end() ? std::string("the defaults") : Printable(source->second));
  }
  return text;
}

void PrintPolicy(Context& context, const std::string& path, const client::PolicyPair& policy,
           const std::map<std::string, std::string>& sources) {
  if (context.json) {
    const nlohmann::json json{
        {"path", path}, {"own", PolicyJson(policy.own)}, {"effective", PolicyJson(policy.effective)}, {"set_at", sources}};
    *context.out << JsonText(json) << std::endl;
    return;
  }
  const std::string own = PolicyText(policy.own);
  *context.out << fmt::format("{}\n  set here   {}\n  in effect  {}\n             {}", Printable(path),
                              own.empty() ? "nothing (inherited)" : own, PolicyText(policy.effective),
                              SourcesText(sources, policy.effective))
               << std::endl;
}

// What changed files still need: the counts of the whole cluster, until there is nothing left to do. Ctrl-C leaves it going.
Status WaitUntilChanged(Context& context, const Location& location) {
  CAIRN_ASSIGN_OR_RETURN(const auto masters, MastersOf(context, location));
  AdminClient admin(context, masters);
  admin.BePatient();
  std::string last;
  while (!Interrupted()) {
    CAIRN_ASSIGN_OR_RETURN(const auto status, admin.ClusterStatus());
    const uint64_t work = status.repairs_running() + status.repairs_queued();
    const uint64_t left = status.chunks_misplaced() + status.chunks_below_policy() + status.cold().cooling_chunks() + status.cold().warming_chunks();
    if (!status.scanning() && left == 0 && work == 0) {
      if (!context.json) *context.out << "Every chunk is stored as its policy says" << std::endl;
      return Status::Ok();
    }
    std::string text = fmt::format("{} chunks to change: {} lack copies, {} have copies to move, drop or confirm{}", left,
                                   status.chunks_below_policy(), status.chunks_misplaced(),
                                   status.scanning() ? "; still looking for more" : "");
    if (status.has_cold()) text += "\n  cold data: " + ColdStatusText(status.cold());
    if (!status.cold().problem().empty()) text += "\n  " + Printable(status.cold().problem());
    // The counts are of the whole cluster, so another directory's policy can keep them from reaching 0.
    for (const proto::PolicyStatus& policy : status.policies()) {
      if (!policy.satisfiable()) text += "\n  cannot be met at " + Printable(policy.path()) + ": " + Printable(policy.problem());
    }
    for (const proto::ServerStatus& server : status.servers()) {
      if (server.misplaced_replicas() != 0)
        text += fmt::format("\n  cs{}: {} of those are replicas that wait for a disk of their class; `cairn status` says if it lacks room", server.server(), server.misplaced_replicas());
    }
    if (text != last && !context.json) *context.out << text << std::endl;
    last = std::move(text);
    std::this_thread::sleep_for(std::chrono::milliseconds(500));
  }
  return {StatusCode::kInterrupted, "interrupted; the change goes on (cairn status: Moves)"};
}

Status RunPolicy(Context& context, const PolicyOptions& options, bool set) {
  CAIRN_ASSIGN_OR_RETURN(const Location location, ParseTarget(options.path));
  Sessions sessions(context, Sessions::Acting::kWithToken);
  CAIRN_ASSIGN_OR_RETURN(const client::Entry entry, ResolveTarget(sessions, location));
  if (entry.attr.type != client::FileType::kDirectory) {
    return {StatusCode::kNotDirectory, location.path + ": policies are set on directories"};
  }
  CAIRN_ASSIGN_OR_RETURN(client::Client * session, sessions.Get(location));
  const client::Caller caller = CurrentCaller();
  CAIRN_ASSIGN_OR_RETURN(client::PolicyPair policy, session->GetPolicy(caller, entry.attr.inode));
  if (set) {
    CAIRN_ASSIGN_OR_RETURN(const client::Policy wanted, ParsePolicy(options.policy, policy.own, WarnTo(*context.err)));
    if (options.preview) return ShowPolicyPreview(context, location, entry.attr.inode, wanted);
    CAIRN_ASSIGN_OR_RETURN(policy, session->SetPolicy(caller, entry.attr.inode, wanted));
    if (wanted.cold != client::ColdPolicy() && policy.effective.cold == client::ColdPolicy()) {
      // It would keep the keys without knowing them, and they would take effect with its upgrade.
      policy.own.cold = {};
      CAIRN_RETURN_IF_ERROR(session->SetPolicy(caller, entry.attr.inode, policy.own).status());
      return {StatusCode::kNotSupported, "the cold_ keys were not set: the master is too old; upgrade it"};
    }
  }
  CAIRN_ASSIGN_OR_RETURN(const auto origins, PolicyOrigins(*session, location.path));
  PrintPolicy(context, location.path, policy, SourcesOf(origins));
  if (set) WarnOfUnmetPolicy(context, location, entry.attr.inode, policy.own);
  return options.wait ? WaitUntilChanged(context, location) : Status::Ok();
}

// What the administrator gave; the rest is measured where that is possible.
struct PlanGiven {
  CLI::Option *servers, *losses, *outages, *outage_hours, *repair, *width;
};

Result<std::vector<proto::Event>> AllEvents(AdminClient& admin) {
  std::vector<proto::Event> events;
  proto::EventsRequest request;
  request.set_max_events(5'000);
  for (;;) {
    CAIRN_ASSIGN_OR_RETURN(const auto page, admin.Events(request));
    if (page.events_size() == 0) return events;
    events.insert(events.end(), page.events().begin(), page.events().end());
    request.set_after(page.next());
  }
}

// Answers what was measured of failures, in words.
Result<std::string> MeasureHere(AdminClient& admin, const proto::StatusResponse& status, const PlanGiven& given, PlanAssumptions* assumptions) {
  CAIRN_ASSIGN_OR_RETURN(const auto events, AllEvents(admin));
  std::vector<uint32_t> servers;
  for (const auto& server : status.servers()) servers.push_back(server.server());
  const MeasuredFailures measured = MeasureFailures(events, servers, static_cast<uint64_t>(std::time(nullptr)) * 1000);
  PlanAssumptions here = *assumptions;
  TakeMeasured(measured, &here);
  if (given.losses->count() == 0) assumptions->failures_per_server_year = here.failures_per_server_year;
  if (given.outages->count() == 0) assumptions->downs_per_server_year = here.downs_per_server_year;
  if (given.outage_hours->count() == 0) assumptions->down_hours = here.down_hours;
  return MeasuredText(measured);
}

// The numbers that the cluster itself measured stand in where the administrator gives none.
Status ShowPolicyPlan(Context& context, PlanAssumptions assumptions, const PlanGiven& given) {
  std::vector<std::string> notes;
  auto masters = FindMasters(context);
  auto status =
      masters.ok() ? AdminClient(context, *masters).ClusterStatus() : Result<proto::StatusResponse>(masters.status());
  std::string current;
  if (status.ok()) {
    if (given.servers->count() == 0) assumptions.servers = static_cast<uint32_t>(status->servers_size());
    AdminClient admin(context, *masters);
    auto failures = MeasureHere(admin, *status, given, &assumptions);
    notes.push_back(failures.ok() ? *failures : "failures: not measured, " + failures.status().message());
    uint64_t fullest = 0;
    for (const auto& server : status->servers()) {
      uint64_t used = 0;
      for (const auto& disk : server.disks()) used += disk.used_bytes();
      fullest = std::max(fullest, used);
    }
    if (given.repair->count() == 0 && status->copy_bytes_per_second() > 0 && fullest > 0) {
      assumptions.repair_hours =
          std::max(1.0 / 60, static_cast<double>(fullest) /
                                 static_cast<double>(status->copy_bytes_per_second()) / 3600);
      notes.push_back(fmt::format("repair time: the fullest server's {} at the {}/s measured here",
                                  HumanBytes(fullest), HumanBytes(status->copy_bytes_per_second())));
    }
    if (given.width->count() == 0) assumptions.scatter_width = status->root_policy().scatter_width();
    current = fmt::format("{}/{}", status->root_policy().replicas(), status->root_policy().write_quorum());
  } else {
    notes.push_back("no cluster answered, so nothing here is measured: " + status.status().message());
  }
  const std::vector<PlanLine> lines = PlanAll(assumptions);
  if (context.json) {
    nlohmann::json list = nlohmann::json::array();
    for (const PlanLine& line : lines) {
      list.push_back({{"replicas", line.replicas},
                      {"write_quorum", line.write_quorum},
                      {"write_availability", line.write_availability},
                      {"read_availability", line.read_availability},
                      {"loss_per_year", line.loss_per_year},
                      {"losses_survived", line.survives},
                      {"server_sets", line.sets},
                      {"loss_of_n_at_once", line.loss_at_once}});
    }
    const nlohmann::json json{{"servers", assumptions.servers},
                              {"failures_per_server_year", assumptions.failures_per_server_year},
                              {"downs_per_server_year", assumptions.downs_per_server_year},
                              {"down_hours", assumptions.down_hours},
                              {"repair_hours", assumptions.repair_hours},
                              {"scatter_width", assumptions.scatter_width},
                              {"measured", notes},
                              {"policies", list}};
    *context.out << JsonText(json) << std::endl;
    return Status::Ok();
  }
  *context.out << fmt::format(
      "Assumed:   {} servers that fail independently of each other; per server and year\n"
      "           {:.3g} losses of its data and {:.3g} outages of {:.2g} h; {:.3g} h until its data is copied again.\n"
      "           Racks and power that servers share make it worse.\n",
      assumptions.servers, assumptions.failures_per_server_year, assumptions.downs_per_server_year, assumptions.down_hours,
      assumptions.repair_hours);
  if (assumptions.scatter_width > 0) {
    notes.push_back(fmt::format("copysets: a server shares chunks with at most {} others, which copy again what it had",
                                assumptions.scatter_width));
  }
  for (size_t i = 0; i < notes.size(); ++i) *context.out << (i == 0 ? "Measured:  " : "           ") << notes[i] << "\n";
  *context.out << fmt::format("\n{:<7} {:>2} {:>2} {:>14} {:>14} {:>12} {:>15} {:>14}\n", "", "N", "W", "can write", "can read",
                              "loss a year", "losses at once", "N at once");
  *context.out << fmt::format("{:<7} {:>2} {:>2} {:>14} {:>14} {:>12} {:>15} {:>14}\n", "", "", "", "", "", "of any chunk", "never harmful",
                              "lose some");
  for (const PlanLine& line : lines) {
    const bool now = current == fmt::format("{}/{}", line.replicas, line.write_quorum);
    *context.out << fmt::format("{:<7} {:>2} {:>2} {:>12.6f} % {:>12.6f} % {:>12.2g} {:>15} {:>12.3g} %\n", now ? "root ->" : "",
                                line.replicas, line.write_quorum, line.write_availability * 100, line.read_availability * 100,
                                line.loss_per_year, line.survives, line.loss_at_once * 100);
  }
  *context.out << std::flush;
  return Status::Ok();
}

}  // namespace

void RegisterPolicyCommands(CLI::App& app, Context& context) {
  CLI::App* policy = app.add_subcommand("policy", "How files below a directory are stored");
  policy->require_subcommand(1);
  auto options = std::make_shared<PolicyOptions>();
  CLI::App* get = policy->add_subcommand("get", "Show what is set on a directory and what it inherits");
  get->add_option("path", options->path, "Directory")->required();
  get->add_flag("--json", context.json, "Print JSON");
  get->callback([&context, options] {
    if (const Status status = RunPolicy(context, *options, false); !status.ok()) context.Fail(status);
  });
  CLI::App* set = policy->add_subcommand("set", "Change a directory's policy; only the administrator (uid 0) may");
  set->add_option("path", options->path, "Directory")->required();
  set->add_option("policy", options->policy,
                  "Any of these, joined by commas: replicas=N write_quorum=W chunk_bytes=64MiB failure_domain=server|host|rack|zone "
                  "storage_class=TAG scatter_width=4|off trash=24h|off cold_after=30d cold_code=4+2 cold_compress=zstd cold_class=TAG; "
                  "KEY=inherit clears one; or with the options below");
  for (const PolicyFlag& flag : kPolicyFlags) {
    set->add_option_function<std::string>(
        flag.flag,
        [options, key = std::string(flag.key)](const std::string& value) {
          options->policy += (options->policy.empty() ? "" : ",") + key + "=" + value;
        },
        std::string(flag.help) + "; inherit: as the directory above");
  }
  set->add_flag("--wait", options->wait, "Show what is left to change of existing files, until it is done");
  set->add_flag("--preview", options->preview, "Change nothing; say what would be copied, and whether the servers can meet it (exit code 1: no)")
      ->excludes("--wait");
  set->add_flag("--json", context.json, "Print JSON");
  set->callback([&context, options] {
    context.Report(RunPolicy(context, *options, true));
  });

  auto assumptions = std::make_shared<PlanAssumptions>();
  CLI::App* plan = policy->add_subcommand(
      "plan",
      "Availability and chance of loss for each number of replicas and write quorum, with the assumptions");
  CLI::Option* servers =
      plan->add_option("--servers", assumptions->servers, "Number of servers (default: the cluster's)")
          ->check(CLI::Range(1, 100'000));
  CLI::Option* losses = plan->add_option("--losses-per-year", assumptions->failures_per_server_year,
                                         "How often a server loses its data (default: from the event log, and 1 where that is short)")
                            ->check(CLI::Range(0.0, 1000.0));
  CLI::Option* outages = plan->add_option("--outages-per-year", assumptions->downs_per_server_year,
                                          "How often a server is down but keeps its data (default: from the event log, and 12)")
                             ->check(CLI::Range(0.0, 100'000.0));
  CLI::Option* outage_hours =
      plan->add_option("--outage-hours", assumptions->down_hours, "How long an outage lasts (default: from the event log, and 0.5)")
          ->transform(DurationIn(kMillisPerHour))
          ->check(CLI::Range(0.0, 8766.0));
  CLI::Option* repair =
      plan->add_option("--repair-hours", assumptions->repair_hours,
                       "Time to re-replicate a lost server's data (default: measured, otherwise 1)")
          ->transform(DurationIn(kMillisPerHour))
          ->check(CLI::Range(0.0, 8766.0));
  CLI::Option* width =
      plan->add_option("--scatter-width", assumptions->scatter_width,
                       "Copysets: with how many others a server shares chunks; 0: all (default: the root's policy)")
          ->check(CLI::Range(0, 1000));
  plan->add_flag("--json", context.json, "Print JSON");
  const PlanGiven given{servers, losses, outages, outage_hours, repair, width};
  plan->callback([&context, assumptions, given] {
    if (const Status status = ShowPolicyPlan(context, *assumptions, given); !status.ok()) context.Fail(status);
  });
}

}  // namespace cairn::cli
