// `cairn-csi`: the three parts of the Kubernetes driver (docs/operations/kubernetes.md).
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/stat.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <chrono>
#include <filesystem>
#include <functional>
#include <iostream>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "client/memory_options.h"
#include "common/config/default_cluster.h"
#include "common/daemon_flags.h"
#include "common/escape.h"
#include "common/metrics/endpoint.h"
#include "common/terminal.h"
#include "common/version/flag.h"
#include "common/version/version.h"
#include "csi/controller/controller.h"
#include "csi/controller/janitor.h"
#include "csi/node/binds.h"
#include "csi/node/mount_keeper.h"
#include "csi/node/node.h"
#include "proto/kubernetes/registration.pb.h"

namespace cairn::csi {
namespace {

constexpr char kProgram[] = "cairn-csi";

struct Flags {
  std::string part;
  std::string driver = "cairn";
  std::string socket;
  std::string volume;
  std::string state = "/var/lib/cairn-csi/cairn";
  std::string options;
  LostMounts::Options node;
  client::ClientOptions client{.max_leases = 20'000, .version = BuildVersion(), .brief_leases = true};
  DaemonOptions daemon{.log = {.program = kProgram}};
  metrics::EndpointOptions metrics{.program = kProgram, .version = BuildVersion()};
};

void AddFlags(CLI::App& app, DaemonFlags& parser, Flags& flags) {
  parser.RequireToStart(app.add_option("part", flags.part, "What to run")
                            ->check(CLI::IsMember({"controller", "node", "mount"})));
  app.add_option("--driver-name", flags.driver, "As Kubernetes knows it")->capture_default_str();
  app.add_option("--socket", flags.socket, "controller, node: the Unix socket to serve")->type_name("PATH");
  app.add_option("--master", flags.client.masters,
                 "controller, mount: host:port (default: the masters that were joined)")
      ->delimiter(',');
  app.add_option("--identity", flags.client.identity,
                 "controller, mount: a directory that `cairn join` filled")
      ->type_name("DIR");
  app.add_option("--volume", flags.volume, "controller: for a StorageClass that names none");
  app.add_option("--state", flags.state, "node, mount: their directory on the node")->capture_default_str();
  app.add_option("--node-name", flags.node.node, "node: as Kubernetes knows it");
  app.add_flag("--evict", flags.node.evict, "node: evict the pods whose mount was lost");
  app.add_option("--options", flags.options, "mount: further mount options, separated by commas");
  app.add_option("--metrics-address", flags.metrics.address,
                 "Serve /metrics, /health and /ready at host:port (default: not at all)");
  parser.AddLogLevel(flags.daemon.log.level);
  app.set_version_flag("--version", std::string(kProgram) + " " + BuildVersion());
  AddBuildInfoFlag(app, kProgram);
}

Status Validate(Flags& flags) {
  flags.client.identity = identity::NamedDirectory(flags.client.identity);
  for (std::string& master : flags.client.masters) {
    CAIRN_ASSIGN_OR_RETURN(master, config::NormalizeAddress(master));
  }
  if (flags.part == "node") CAIRN_RETURN_IF_ERROR(Require({{"--node-name", flags.node.node}}));
  return flags.part == "mount" ? Status::Ok() : Require({{"--socket", flags.socket}});
}

Status FindMasters(client::ClientOptions* options) {
  if (options->masters.empty()) {
    CAIRN_ASSIGN_OR_RETURN(options->masters,
                           identity::JoinedMasters(options->identity, identity::Purpose::kFiles));
  }
  if (!options->masters.empty()) return Status::Ok();
  return {StatusCode::kInvalidArgument, "no master is known: give --master, or run `cairn join TOKEN`"};
}

Status PrepareState(Flags& flags) {
  std::error_code error;
  std::filesystem::create_directories(flags.state, error);
  if (error) return ErrnoStatus(error.value(), flags.state);
  flags.state = std::filesystem::canonical(flags.state, error);
  chmod(flags.state.c_str(), 0700);  // the node's users must not reach every claim
  for (const char* name : {"/mount", "/programs", "/binds"}) mkdir((flags.state + name).c_str(), 0700);
  return Status::Ok();
}

void AddIdentity(const Flags& flags, Server* server) {
  v1::GetPluginInfoResponse info;
  info.set_name(flags.driver);
  info.set_vendor_version(BuildVersion());
  server->AddFixed<v1::GetPluginInfoRequest>(info);
  v1::GetPluginCapabilitiesResponse able;
  able.add_capabilities()->mutable_service()->set_type(v1::PluginCapability::Service::CONTROLLER_SERVICE);
  able.add_capabilities()->mutable_volume_expansion()->set_type(
      v1::PluginCapability::VolumeExpansion::ONLINE);
  server->AddFixed<v1::GetPluginCapabilitiesRequest>(able);
  server->AddFixed<v1::ProbeRequest>(v1::ProbeResponse());
}

void AddRegistration(const Flags& flags, Server* server) {
  namespace kubelet = pluginregistration;
  kubelet::PluginInfo info;
  info.set_type("CSIPlugin");
  info.set_name(flags.driver);
  info.set_endpoint(flags.socket);
  info.add_supported_versions("1.0.0");
  server->AddFixed<kubelet::InfoRequest>(info);
  server->Add<kubelet::RegistrationStatus, kubelet::RegistrationStatusResponse>(
      [](const auto& status, auto*) {
        CAIRN_LOG(Info, "registration with the kubelet: {}",
                  status.plugin_registered() ? "done" : EscapeLine(status.error()));
        return Status::Ok();
      });
}

// Returns only an error of its start. At the end it waits for nothing, since all work can be taken up again.
Status ServeCalls(const Flags& flags, Server& server, metrics::Registry& registry, Daemon& daemon,
                  const std::vector<std::function<Status()>>& upkeeps) {
  AddIdentity(flags, &server);
  CAIRN_RETURN_IF_ERROR(server.Start(flags.socket));
  CAIRN_ASSIGN_OR_RETURN(const auto endpoint, metrics::Endpoint::Start(flags.metrics, registry));
  const auto repeat = [](const std::function<Status()>& upkeep) {
    for (std::string last;; std::this_thread::sleep_for(std::chrono::seconds(5))) {
      const std::string problem = upkeep().message();
      if (std::exchange(last, problem) != problem && !problem.empty())
        CAIRN_LOG(Warning, "{}", EscapeLine(problem));
    }
  };
  for (const auto& upkeep : upkeeps) std::thread(repeat, upkeep).detach();
  CAIRN_LOG(Info, "serving the {} of driver {} at {}", flags.part, flags.driver, flags.socket);
  daemon.WaitForShutdown();
  unlink(flags.socket.c_str());
  FlushLog();
  std::_Exit(kExitOk);
}

// The node's mount may not have joined yet.
Result<std::unique_ptr<client::Client>> AwaitCluster(client::ClientOptions options, const Daemon& daemon) {
  for (std::string last;; std::this_thread::sleep_for(std::chrono::seconds(1))) {
    const Status found = FindMasters(&options);
    auto client = found.ok() ? client::Client::Connect(options) : found;
    if (client.ok() || daemon.ShutdownRequested()) return client;
    if (std::exchange(last, client.status().message()) != client.status().message())
      CAIRN_LOG(Warning, "{}; trying again", last);
  }
}

Status RunController(Flags& flags, Daemon& daemon) {
  client::FitToMemory(&flags.client);
  flags.client.name = "csi-controller " + flags.driver;
  CAIRN_ASSIGN_OR_RETURN(const auto client, AwaitCluster(flags.client, daemon));
  metrics::Registry registry;
  const Catalog catalog(client.get());
  Server server(&registry);
  Controller controller(&catalog, flags.volume, &server);
  flags.metrics.obstacle = [&] { return client->Stats().state == "connected" ? "" : "no master"; };
  return ServeCalls(flags, server, registry, daemon,
                    {[&] { return TidyDeleted(catalog); }, [&] { return TidyCuts(catalog); }});
}

Status RunNode(Flags& flags, Daemon& daemon) {
  CAIRN_RETURN_IF_ERROR(PrepareState(flags));
  // Pods must be removable from a node whose disk is full.
  if (const auto own = Programs(flags.state + "/programs").InstallOwn(/*wanted=*/true); !own.ok())
    CAIRN_LOG(Error, "the mount cannot be upgraded: {}", own.status().message());
  flags.node.records = flags.state + "/binds";
  LostMounts lost(flags.node);
  metrics::Registry registry;
  const auto gauge = registry.AddGauge(
      "cairn_csi_lost_volumes", "Volumes of this node's pods whose mount was lost",
      [&] { return std::vector<metrics::Sample>{{{}, static_cast<double>(lost.count())}}; });
  Server server(&registry);
  Node node(flags.node.node, flags.state + "/mount", &lost, &server);
  AddRegistration(flags, &server);
  flags.metrics.obstacle = [&] { return ObstacleAt(flags.state + "/mount"); };
  return ServeCalls(flags, server, registry, daemon, {[&] { return lost.Check(); }});
}

Status RunMount(Flags& flags, Daemon& daemon) {
  CAIRN_RETURN_IF_ERROR(PrepareState(flags));
  CAIRN_RETURN_IF_ERROR(FindMasters(&flags.client));
  std::vector<std::string> arguments{fmt::format("{}", fmt::join(flags.client.masters, ",")),
                                     flags.state + "/mount", "--foreground", "-o", "allow_other,hard"};
  for (const auto& [flag, value] : {std::pair("-o", flags.options),
                                    {"--identity", flags.client.identity},
                                    {"--metrics-address", flags.metrics.address},
                                    {"--log-level", flags.daemon.log.level}}) {
    if (!value.empty()) arguments.insert(arguments.end(), {flag, value});
  }
  return KeepMount(Programs(flags.state + "/programs"), flags.state + "/mount", arguments, daemon);
}

Status Run(Flags& flags) {
  CAIRN_ASSIGN_OR_RETURN(const auto daemon, Daemon::Start(flags.daemon));
  if (flags.part == "controller") return RunController(flags, *daemon);
  return flags.part == "node" ? RunNode(flags, *daemon) : RunMount(flags, *daemon);
}

int Main(int argc, char** argv) {
  FilterStandardStreams();
  Flags flags;
  CLI::App app("Gives the pods of Kubernetes volumes in a Cairn cluster");
  DaemonFlags parser(app, kProgram);
  AddFlags(app, parser, flags);
  if (const auto exit_code = parser.Parse(argc, argv, [&] { return Validate(flags); })) return *exit_code;
  const Status ran = Run(flags);
  if (ran.ok()) return kExitOk;
  PrintMessage(std::cerr, kProgram, ran.message());
  return ran.code() == StatusCode::kInvalidArgument ? kExitUsage : kExitFailure;
}

}  // namespace
}  // namespace cairn::csi

int main(int argc, char** argv) { return cairn::csi::Main(argc, argv); }  // NOLINT(bugprone-exception-escape)
