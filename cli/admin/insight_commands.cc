// top, file explain, support-bundle.
#include <fmt/format.h>
#include <sys/stat.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <chrono>
#include <cstring>
#include <ctime>
#include <filesystem>
#include <fstream>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <ostream>
#include <thread>

#include "cli/admin/activity_text.h"
#include "cli/admin/admin.h"
#include "cli/admin/admin_client.h"
#include "cli/admin/inspection.h"
#include "cli/admin/status_text.h"
#include "cli/admin/target.h"
#include "cli/core/config.h"
#include "cli/core/flag_units.h"
#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "cli/core/policy_text.h"
#include "cli/core/layout.h"
#include "common/escape.h"
#include "common/terminal.h"

namespace cairn::cli {
namespace {

constexpr size_t kMaxRows = 15;
constexpr uint64_t kChunksOfFile = 64;
constexpr uint64_t kLogTailBytes = 1 << 20;

struct TopOptions {
  int rounds = 0;  // 0: until Ctrl-C
  double seconds = 2;
};

struct Sample {
  proto::StatusResponse status;
  proto::SessionsResponse sessions;
  std::optional<proto::ActivityResponse> activity;  // none from older masters
  std::chrono::steady_clock::time_point at;
};

Result<Sample> TakeSample(AdminClient& admin) {
  Sample sample;
  CAIRN_ASSIGN_OR_RETURN(sample.status, admin.ClusterStatus());
  auto activity = admin.Activity();
  if (activity.ok()) sample.activity = *std::move(activity);
  if (!activity.ok() || !sample.status.without_names()) {
    CAIRN_ASSIGN_OR_RETURN(sample.sessions, admin.Sessions({}));
  }
  sample.at = std::chrono::steady_clock::now();
  return sample;
}

using Rates = std::vector<std::pair<double, std::string>>;
void SortAndCut(Rates* rates) {
  std::erase_if(*rates, [](const auto& rate) { return rate.first <= 0; });
  std::sort(rates->begin(), rates->end(), std::greater<>());
  if (rates->size() > kMaxRows) rates->resize(kMaxRows);
}

void PrintTop(Context& context, const Sample& before, const Sample& now) {
  const double seconds = std::max(0.001, std::chrono::duration<double>(now.at - before.at).count());
  Rates operations, clients;
  std::map<std::string, uint64_t> old_operations;
  for (const auto& count : before.status.operations()) old_operations[count.name()] = count.count();
  for (const auto& count : now.status.operations()) {
    const uint64_t old = old_operations[count.name()];
    operations.emplace_back(count.count() > old ? static_cast<double>(count.count() - old) / seconds : 0,
                            count.name());
  }
  std::map<uint64_t, uint64_t> old_sessions;
  for (const auto& session : before.sessions.sessions()) old_sessions[session.session()] = session.requests();
  for (const auto& session : now.sessions.sessions()) {
    const uint64_t old = old_sessions[session.session()];
    clients.emplace_back(
        session.requests() > old ? static_cast<double>(session.requests() - old) / seconds : 0,
        session.client_name());
  }
  SortAndCut(&operations);
  SortAndCut(&clients);
  std::map<uint32_t, const proto::Traffic*> old_traffic;
  for (const auto& server : before.status.servers()) old_traffic[server.server()] = &server.traffic();
  const auto speed = [&](const proto::ServerStatus& server, auto bytes) {
    const auto old = old_traffic.find(server.server());
    const uint64_t from = old == old_traffic.end() ? 0 : bytes(*old->second);
    const uint64_t to = bytes(server.traffic());
    return old == old_traffic.end() || to < from ? 0 : static_cast<uint64_t>(static_cast<double>(to - from) / seconds);
  };
  const auto read = [&](const proto::ServerStatus& server) {
    return speed(server, [](const proto::Traffic& traffic) { return traffic.read_bytes(); });
  };
  const auto written = [&](const proto::ServerStatus& server) {
    return speed(server, [](const proto::Traffic& traffic) { return traffic.written_bytes(); });
  };
  if (context.json) {
    nlohmann::json json{{"seconds", seconds},
                        {"operations", nlohmann::json::object()},
                        {"clients", nlohmann::json::array()},
                        {"servers", nlohmann::json::array()}};
    for (const auto& [rate, name] : operations) json["operations"][name] = rate;
    for (const auto& [rate, name] : clients) {
      json["clients"].push_back({{"requests_per_second", rate}});
      SetShownName(json["clients"].back(), "client", Printable(name), DecodeName(name));
    }
    for (const auto& server : now.status.servers())
      json["servers"].push_back(
          {{"server", server.server()},
           {"state", server.state()},
           {"load", server.load()},
           {"read_bytes_per_second", read(server)},
           {"written_bytes_per_second", written(server)},
           {"read_ms", server.read_ms()},
           {"write_ms", server.write_ms()},
           {"sync_ms", server.sync_ms()}});
    if (now.activity) json["busiest"] = ActivityJson(*now.activity);
    *context.out << JsonText(json, -1) << std::endl;
    return;
  }
  if (context.out_is_terminal) *context.out << ClearScreen;
  *context.out << fmt::format("health {}; repairs {} running, {} queued; {} chunks to move; {} requests in work at the master\n",
                              now.status.health(), now.status.repairs_running(), now.status.repairs_queued(),
                              now.status.chunks_misplaced(), now.status.requests_in_work());
  *context.out << "balance " << RebalanceText(now.status.rebalance(), "        ");
  // The busiest first; of a large cluster only those.
  std::vector<const proto::ServerStatus*> servers;
  for (const auto& server : now.status.servers()) servers.push_back(&server);
  std::stable_sort(servers.begin(), servers.end(), [](const auto* a, const auto* b) { return a->load() > b->load(); });
  *context.out << fmt::format("\n{:<7} {:<5} {:>6} {:>12} {:>12} {:>9} {:>9} {:>9}  {}\n", "SERVER", "STATE", "LOAD", "READ", "WRITTEN", "READ ms",
                              "WRITE ms", "SYNC ms", "MODE");
  const auto ms = [](double value) { return value == 0 ? std::string("-") : fmt::format("{:.{}f}", value, value < 10 ? 2 : 0); };
  for (size_t i = 0; i < std::min(servers.size(), kMaxRows); ++i) {
    const proto::ServerStatus& server = *servers[i];
    *context.out << fmt::format("{:<7} {:<5} {:>4.0f} % {:>10}/s {:>10}/s {:>9} {:>9} {:>9}  {}\n", "cs" + std::to_string(server.server()),
                                server.state(), server.load() / 10.0, HumanBytes(read(server)), HumanBytes(written(server)), ms(server.read_ms()),
                                ms(server.write_ms()), ms(server.sync_ms()), server.mode());
  }
  if (servers.size() > kMaxRows) *context.out << fmt::format("        {} more, less busy\n", servers.size() - kMaxRows);
  *context.out << "\n";
  *context.out << "REQUESTS TO THE MASTER PER SECOND\n";
  for (const auto& [rate, name] : operations) *context.out << fmt::format("  {:>10.1f}  {}\n", rate, name);
  if (operations.empty()) *context.out << "        none\n";
  if (now.activity) {
    *context.out << ActivityText(*now.activity) << std::flush;
    return;
  }
  *context.out << "\nCLIENTS BY REQUESTS TO THE MASTER PER SECOND\n";
  for (const auto& [rate, name] : clients) *context.out << fmt::format("  {:>10.1f}  {}\n", rate, name);
  if (clients.empty()) *context.out << "        none\n";
  *context.out << std::flush;
}

Status Top(Context& context, const TopOptions& options) {
  CAIRN_ASSIGN_OR_RETURN(const auto masters, FindMasters(context));
  AdminClient admin(context, masters);
  CAIRN_ASSIGN_OR_RETURN(Sample before, TakeSample(admin));
  admin.BePatient();
  for (int round = 0; (options.rounds == 0 || round < options.rounds) && !Interrupted(); ++round) {
    std::this_thread::sleep_for(std::chrono::duration<double>(options.seconds));
    CAIRN_ASSIGN_OR_RETURN(Sample now, TakeSample(admin));
    PrintTop(context, before, now);
    before = std::move(now);
  }
  return Status::Ok();
}

Status ExplainFile(Context& context, const std::string& path) {
  CAIRN_ASSIGN_OR_RETURN(const Location location, ParseTarget(path));
  CAIRN_ASSIGN_OR_RETURN(const auto masters, MastersOf(context, location));
  Sessions sessions(context, Sessions::Acting::kAdministrator);
  CAIRN_ASSIGN_OR_RETURN(const client::Entry entry, ResolveTarget(sessions, location));
  CAIRN_ASSIGN_OR_RETURN(client::Client * session, sessions.Get(location));
  const client::Attributes& attr = entry.attr;
  nlohmann::json json{{"inode", attr.inode.value()},
                      {"type", TypeWord(attr.type)},
                      {"size", attr.size},
                      {"uid", attr.uid},
                      {"gid", attr.gid}};
  SetShownName(json, "path", Printable(location.path), location.path);
  std::string text = fmt::format("{}: {}, inode {}, {}\n", Printable(location.path), TypeName(attr.type),
                                 ToString(attr.inode), HumanBytes(attr.size));

  // The policy in force, and which directory each value comes from.
  CAIRN_ASSIGN_OR_RETURN(const client::PolicyPair policy, session->GetPolicy(CurrentCaller(), attr.inode));
  text += "  policy     " + PolicyText(policy.effective) + "\n";
  json["policy"] = PolicyJson(policy.effective);
  CAIRN_ASSIGN_OR_RETURN(const auto origins, PolicyOrigins(*session, location.path));
  for (const PolicyOrigin& origin : origins) {
    text += fmt::format("    set at {}: {}\n", Printable(origin.path), PolicyText(origin.own));
    json["policy_origins"].push_back({{"own", PolicyJson(origin.own)}});
    SetShownName(json["policy_origins"].back(), "path", Printable(origin.path), origin.path);
  }

  AdminClient admin(context, masters);
  proto::SessionsRequest with_leases;
  with_leases.set_with_leases(true);
  CAIRN_ASSIGN_OR_RETURN(const auto clients, admin.Sessions(with_leases));
  for (const auto& client : clients.sessions()) {
    const auto& inodes = client.write_lease_inodes();
    if (std::find(inodes.begin(), inodes.end(), attr.inode.value()) == inodes.end()) continue;
    text += fmt::format("  written by session {} ({})\n", client.session(), Printable(client.client_name()));
    json["writer"] = {{"session", client.session()}};
    SetShownName(json["writer"], "client", Printable(client.client_name()), DecodeName(client.client_name()));
  }
  auto refusal = session->GetXattr(CurrentCaller(), attr.inode, "user.cairn.error");
  if (refusal.ok()) {
    text += "  refused    " + Printable(*refusal) + "\n";
    SetShownName(json, "last_refusal", Printable(*refusal), *refusal);
  }
  if (attr.type == client::FileType::kRegular && attr.chunk_bytes != 0) {
    const uint64_t total = (attr.size + attr.chunk_bytes - 1) / attr.chunk_bytes;
    json["chunks_total"] = total;
    json["chunks"] = nlohmann::json::array();
    for (uint64_t index = 0; index < std::min(total, kChunksOfFile); ++index) {
      proto::ExplainChunkRequest request;
      request.set_inode(attr.inode.value());
      request.set_index(index);
      auto chunk = admin.ExplainChunk(request);
      if (!chunk.ok()) {
        if (chunk.status().code() == StatusCode::kNotFound) continue;  // a hole
        return chunk.status();
      }
      json["chunks"].push_back(ToJson(*chunk));
      text += ExplainText(*chunk);
    }
    if (total > kChunksOfFile)
      text += fmt::format("... {} more chunks (cairn chunk explain --all)\n", total - kChunksOfFile);
  }
  *context.out << (context.json ? JsonText(json) + "\n" : text) << std::flush;
  return Status::Ok();
}

Status WriteText(const std::string& path, const std::string& text) {
  std::ofstream out(path, std::ios::binary);
  out << text;
  out.close();
  if (!out) return {StatusCode::kIoError, "cannot write " + path + ": " + std::strerror(errno)};
  return Status::Ok();
}

std::string Tail(const std::string& path) {
  std::ifstream in(path, std::ios::binary | std::ios::ate);
  if (!in) return {};
  const auto size = static_cast<uint64_t>(in.tellg());
  in.seekg(static_cast<std::streamoff>(size > kLogTailBytes ? size - kLogTailBytes : 0));
  return {std::istreambuf_iterator<char>(in), std::istreambuf_iterator<char>()};
}

// State, events, sessions and the end of every server's log. No file contents, no file names of users beyond
// what an event tells, no environment. Flags name the files of secrets, and hold none.
Status SupportBundle(Context& context, std::string directory) {
  if (directory.empty()) {
    char stamp[32];
    const std::time_t now = std::time(nullptr);
    std::tm utc{};
    gmtime_r(&now, &utc);
    std::strftime(stamp, sizeof(stamp), "%Y%m%dT%H%M%SZ", &utc);
    directory = std::string("cairn-support-") + stamp;
  }
  std::error_code error;
  if (std::filesystem::exists(directory, error))
    return {StatusCode::kAlreadyExists, directory + " exists already"};
  CAIRN_ASSIGN_OR_RETURN(const auto masters, FindMasters(context));
  if (mkdir(directory.c_str(), 0700) != 0) return ErrnoStatus(errno, "create " + directory);
  AdminClient admin(masters, context.identity);
  std::string problems;
  bool away = false;  // each further question would wait as long
  const auto add = [&](const char* name, const auto& ask) -> Status {
    if (Interrupted()) return {StatusCode::kInterrupted, "interrupted; " + directory + " is incomplete"};
    if (away) return Status::Ok();
    const auto answer = ask();
    away = answer.code() == StatusCode::kUnavailable || answer.code() == StatusCode::kTimeout;
    if (answer.ok()) return WriteText(directory + "/" + name, JsonText(ToJson(*answer)) + "\n");
    problems += std::string(name) + ": " + answer.status().ToString() + "\n";
    return Status::Ok();
  };
  CAIRN_RETURN_IF_ERROR(add("status.json", [&] { return admin.ClusterStatus(); }));
  const bool no_leader = std::exchange(away, false);
  CAIRN_RETURN_IF_ERROR(add("masters.json", [&] { return admin.ListMasters(); }));
  const bool no_master = std::exchange(away, no_leader);
  proto::EventsRequest events;
  events.set_max_events(10'000);
  CAIRN_RETURN_IF_ERROR(add("events.json", [&] { return admin.Events(events); }));
  proto::SessionsRequest sessions;
  sessions.set_with_leases(true);
  CAIRN_RETURN_IF_ERROR(add("sessions.json", [&] { return admin.Sessions(sessions); }));
  proto::RebalanceRequest plan;
  plan.set_action(proto::REBALANCE_PLAN);
  CAIRN_RETURN_IF_ERROR(add("rebalance-plan.json", [&] { return admin.Rebalance(plan); }));
  CAIRN_RETURN_IF_ERROR(add("activity.json", [&] { return admin.Activity(); }));
  AdminClient with_token(context, masters);
  proto::InspectRequest inspect;
  inspect.set_with_log(true);
  for (InspectedProcess& process : no_master ? std::vector<InspectedProcess>() : InspectCluster(with_token, inspect)) {
    if (process.answer.ok()) {
      CAIRN_RETURN_IF_ERROR(WriteText(directory + "/" + process.name + ".log", process.answer->report().log()));
      process.answer->mutable_report()->clear_log();
      CAIRN_RETURN_IF_ERROR(WriteText(directory + "/" + process.name + "-flags.json", JsonText(ToJson(process.answer->report())) + "\n"));
    } else {
      problems += "log and flags of " + process.name + ": " + process.answer.status().message() + "\n";
    }
  }
  // A local cluster also has those of its mount and of stopped servers.
  auto layout = LocalLayout::Load(LocalDirectory(context));
  const auto is_local = [&layout](const std::string& master) { return IsMasterOf(*layout, master); };
  if (layout.ok() && (!context.directory.empty() || std::ranges::any_of(masters, is_local))) {
    for (const LocalPart& part : layout->parts()) {
      const std::string log = Tail(layout->directory() + "/log/" + part.name + ".log");
      if (!log.empty() && !std::filesystem::exists(directory + "/" + part.name + ".log", error)) CAIRN_RETURN_IF_ERROR(WriteText(directory + "/" + part.name + ".log", log));
    }
  }
  if (!problems.empty()) CAIRN_RETURN_IF_ERROR(WriteText(directory + "/problems.txt", problems));
  *context.out << "Wrote " << Printable(directory)
               << " (state, events, sessions, flags, logs; no file contents, no secrets). Read it before "
               << "you send it: it names hosts, users and files." << std::endl;
  if (!problems.empty()) WarnTo(*context.err, "cairn")("it is incomplete; problems.txt begins: " + problems.substr(0, problems.find('\n')));
  return Status::Ok();
}

}  // namespace

void RegisterInsightCommands(CLI::App& app, Context& context) {
  auto top_options = std::make_shared<TopOptions>();
  CLI::App* top = app.add_subcommand("top", "Live load by client, user, file, server and disk");
  top->add_option("-n,--rounds", top_options->rounds, "Stop after this many updates (default: at Ctrl-C)")
      ->check(CLI::Range(0, 1'000'000));
  top->add_option("--seconds", top_options->seconds, "Time between updates")
      ->transform(DurationIn(kMillisPerSecond))
      ->check(CLI::Range(0.1, 3600.0))
      ->capture_default_str();
  top->add_flag("--json", context.json, "One line of JSON per update");
  top->callback([&context, top_options] {
    if (const Status status = Top(context, *top_options); !status.ok()) context.Fail(status);
  });

  CLI::App* file = app.add_subcommand("file", "Files as the cluster sees them");
  file->require_subcommand(1);
  auto path = std::make_shared<std::string>();
  CLI::App* explain = file->add_subcommand(
      "explain", "Policy and where it comes from, writer, last refusal, chunks with replicas");
  explain->add_option("path", *path, "In the cluster or on a mount")->required();
  explain->add_flag("--json", context.json, "Print JSON");
  explain->callback([&context, path] {
    if (const Status status = ExplainFile(context, *path); !status.ok()) context.Fail(status);
  });

  auto directory = std::make_shared<std::string>();
  CLI::App* bundle =
      app.add_subcommand("support-bundle", "Collect state, events and logs for a support request");
  bundle->add_option("directory", *directory, "New directory (default: cairn-support-TIME here)");
  bundle->add_option("--dir", context.directory, "Directory of the local cluster, for its logs");
  bundle->callback([&context, directory] {
    if (const Status status = SupportBundle(context, *directory); !status.ok()) context.Fail(status);
  });
}

}  // namespace cairn::cli
