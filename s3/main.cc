// `cairn-s3`: the S3 gateway (docs/operations/s3.md).

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <iostream>

#include "client/memory_options.h"
#include "common/command_pages.h"
#include "common/config/default_cluster.h"
#include "common/daemon.h"
#include "common/daemon_flags.h"
#include "common/metrics/endpoint.h"
#include "common/net/address.h"
#include "common/readiness.h"
#include "common/terminal.h"
#include "common/version/flag.h"
#include "common/version/version.h"
#include "s3/api/gateway.h"
#include "s3/http/server.h"
#include "s3/upkeep.h"
#include "s3/wire/text.h"

namespace cairn::s3 {
namespace {

constexpr char kProgram[] = "cairn-s3";

struct Flags {
  client::ClientOptions client{.dirty_limit_bytes = 64 << 20,
                               .cache_bytes = 32 << 20,
                               .max_leases = 20'000,
                               .version = BuildVersion(),
                               .brief_leases = true,
                               .as_gateway = true};
  ServerOptions server{.address = "127.0.0.1:9420"};
  GatewayOptions gateway;
  DaemonOptions daemon{.log = {.program = kProgram}};
  metrics::EndpointOptions metrics{.program = kProgram, .version = BuildVersion()};
  std::string umask = "022";
  std::string certificate;
  std::string key;
  std::string address_file;
  int64_t upload_expiry_seconds = int64_t{7} * 86'400;
  int64_t day_seconds = kDaySeconds;
};

void AddFlags(CLI::App& app, DaemonFlags& parser, Flags& flags) {
  app.add_option("--master", flags.client.masters,
                 "host:port (repeatable; default: the masters that this machine joined)")
      ->delimiter(',');
  app.add_option("--identity", flags.client.identity, "A directory that `cairn join` filled")
      ->type_name("DIR");
  app.add_option("--listen", flags.server.address, "Where to serve S3")->capture_default_str();
  app.add_option("--tls-cert", flags.certificate,
                 "Serve only HTTPS, with this certificate and its chain (PEM)")
      ->type_name("FILE");
  app.add_option("--tls-key", flags.key, "Its private key (PEM)")->type_name("FILE");
  app.add_option("--domain", flags.gateway.domains,
                 "Also take buckets from host names BUCKET.DOMAIN (repeatable)")
      ->delimiter(',');
  app.add_option("--cors-origin", flags.gateway.cors_origins,
                 "Let its pages use buckets that have no CORS rules (repeatable; * for all)")
      ->delimiter(',');
  app.add_option("--lifecycle-day-seconds", flags.day_seconds,
                 "For tests only: makes every bucket's objects expire early")
      ->check(CLI::Range(int64_t{1}, kDaySeconds))
      ->capture_default_str();
  app.add_option("--umask", flags.umask, "For new buckets and objects, in octal")->capture_default_str();
  app.add_option("--max-connections", flags.gateway.turns,
                 "Requests of one volume that work at once; those that wait for their client do not count")
      ->check(CLI::Range(1, 10'000))
      ->capture_default_str();
  parser.AddQuantity("--idle-timeout-ms", flags.server.idle_ms, kMillisecondsFlag,
                     "Close a connection that is silent this long", 1000, kMillisPerHour);
  parser.AddQuantity("--upload-expiry-seconds", flags.upload_expiry_seconds, kSecondsFlag,
                     "Abort a multipart upload that got no part for this long", 1000,
                     87'600 * kMillisPerHour);
  app.add_option("--metrics-address", flags.metrics.address,
                 "Serve Prometheus metrics at http://host:port/metrics (default: not at all)");
  app.add_option("--log-file", flags.daemon.log.file, "Log there instead of standard error");
  parser.AddLogLevel(flags.daemon.log.level);
  app.add_option("--pid-file", flags.daemon.pid_file, "Write the process number there once it serves");
  app.add_option("--address-file", flags.address_file, "Write the address there once it serves");
  app.set_version_flag("--version", std::string(kProgram) + " " + BuildVersion());
  AddBuildInfoFlag(app, kProgram);
}

Status Validate(Flags& flags) {
  const auto invalid = [](const std::string& why) { return Status(StatusCode::kInvalidArgument, why); };
  for (std::string& master : flags.client.masters) {
    CAIRN_ASSIGN_OR_RETURN(master, config::NormalizeAddress(master));
  }
  if (const auto where = net::ParseHostPort(flags.server.address); !where.ok())
    return where.status().WithContext("--listen");
  if (const auto where = net::ParseHostPort(flags.metrics.address);
      !where.ok() && !flags.metrics.address.empty())
    return where.status().WithContext("--metrics-address");
  const uint64_t umask = ParseNumber(flags.umask, 8).value_or(UINT64_MAX);
  if (umask > 077) return invalid("--umask is an octal number up to 077, not " + QuoteInput(flags.umask));
  flags.gateway.umask = static_cast<uint32_t>(umask);
  for (std::string& domain : flags.gateway.domains) {
    domain = AsciiLower(domain);
    if (domain.empty() || domain[0] == '.' || domain.find_first_of(":/* ") != std::string::npos)
      return invalid("--domain is a host name such as s3.example.com, not " + QuoteInput(domain));
  }
  for (const std::string& origin : flags.gateway.cors_origins) {
    if (const Status valid = CheckOrigin(origin); !valid.ok())
      return invalid("--cors-origin: " + valid.message());
  }
  if (flags.certificate.empty() != flags.key.empty())
    return invalid("--tls-cert and --tls-key need each other");
  return flags.certificate.empty() ? Status::Ok() : CertificateFiles(flags.certificate, flags.key).Reload();
}

Result<std::unique_ptr<Cluster>> AwaitCluster(client::ClientOptions options, const std::string& endpoint,
                                              const Daemon& daemon) {
  const Readiness waiting(std::chrono::seconds(5), [] { return "no master"; });
  if (options.masters.empty()) {
    CAIRN_ASSIGN_OR_RETURN(options.masters,
                           config::ConfiguredMasters(options.identity, identity::Purpose::kGateway, nullptr));
  }
  if (options.masters.empty()) {
    CAIRN_ASSIGN_OR_RETURN(options.masters,
                           identity::JoinedMasters(options.identity, identity::Purpose::kGateway));
  }
  if (options.masters.empty())
    return Status(StatusCode::kInvalidArgument,
                  "no master is known: give --master, or run `cairn join TOKEN`");
  std::array<char, 256> host{};
  gethostname(host.data(), host.size() - 1);
  options.name = fmt::format("{}:{}:s3", host.data(), getpid());
  const client::InterruptScope stopping([&] { return daemon.ShutdownRequested(); });
  for (;;) {
    auto cluster = Cluster::Connect(options, fmt::format("{} on {}", endpoint, host.data()));
    if (daemon.ShutdownRequested() ||
        (cluster.code() != StatusCode::kUnavailable && cluster.code() != StatusCode::kTimeout))
      return cluster;
    CAIRN_LOG(Warning, "{}; trying again", cluster.status().message());
    std::this_thread::sleep_for(std::chrono::seconds(1));
  }
}

Status Serve(Flags& flags) {
  CAIRN_ASSIGN_OR_RETURN(const auto daemon, Daemon::Start(flags.daemon));
  CertificateFiles certificate(flags.certificate, flags.key);
  const bool https = !flags.certificate.empty();
  if (https) {
    CAIRN_RETURN_IF_ERROR(certificate.Reload());
    flags.server.tls = flags.metrics.tls = [&] { return certificate.context(); };
  }
  // The other half of the descriptors is for the cluster, and for connections that wait.
  flags.server.max_connections = std::min<size_t>(flags.server.max_connections, sysconf(_SC_OPEN_MAX) / 2);
  constexpr size_t kConnectionBytes = 160 << 10;
  flags.server.max_connections =
      WithinMemory(flags.server.max_connections * kConnectionBytes, 1) / kConnectionBytes;
  client::FitToMemory(&flags.client);
  flags.gateway.max_connections = flags.server.max_connections;
  flags.gateway.https = https;
  CAIRN_ASSIGN_OR_RETURN(const auto server, Server::Listen(flags.server));
  const std::string endpoint = (https ? "https://" : "http://") + server->address();
  const auto cluster = AwaitCluster(flags.client, endpoint, *daemon);
  if (!cluster.ok()) return daemon->ShutdownRequested() ? Status::Ok() : cluster.status();

  metrics::Registry registry;
  const auto gauge = [&](const char* name, const char* help, auto read) {
    return registry.AddGauge(
        name, help, [read] { return std::vector<metrics::Sample>{{{}, static_cast<double>(read())}}; });
  };
  const std::array gauges{gauge("cairn_s3_connections", "Connections that are served or wait",
                                [&] { return server->connections(); }),
                          gauge("cairn_s3_connected", "1 while a master serves the gateway",
                                [&] { return (*cluster)->connected(); }),
                          gauge("cairn_s3_certificate_expiry_timestamp_seconds",
                                "When the certificate of --tls-cert expires; 0 without one",
                                [&] { return certificate.expires_unix_seconds(); })};
  flags.metrics.obstacle = [&] { return (*cluster)->connected() ? "" : "no master"; };
  CAIRN_ASSIGN_OR_RETURN(const auto metrics_endpoint, metrics::Endpoint::Start(flags.metrics, registry));
  Gateway gateway(flags.gateway, cluster->get(), &registry);
  Expiry expiry({flags.day_seconds, flags.gateway.umask}, cluster->get(), &registry);
  const Upkeep upkeep(cluster->get(), &expiry, https ? &certificate : nullptr, flags.upload_expiry_seconds);
  CAIRN_RETURN_IF_ERROR(daemon->Ready());
  if (!flags.address_file.empty())
    CAIRN_RETURN_IF_ERROR(WriteFileAtomically(flags.address_file, server->address() + "\n"));
  server->Start([&](Exchange& exchange, const Status& head) {
    const client::InterruptScope stopping([&] { return server->cutting(); });
    gateway.Serve(exchange, head);
  });
  CAIRN_LOG(Info, "serving S3 at {}", endpoint);
  const Readiness readiness(std::chrono::seconds(0), flags.metrics.obstacle);
  daemon->WaitForShutdown();
  server->Stop();
  return Status::Ok();
}

int Main(int argc, char** argv) {
  FilterStandardStreams();
  Flags flags;
  CLI::App app("Serves the files of a Cairn cluster over S3");
  DaemonFlags parser(app, kProgram);
  AddFlags(app, parser, flags);
  if (const auto page = GeneratedPage(app, {kProgram, BuildVersion()}, argc, argv)) {
    std::cout << *page;
    return kExitOk;
  }
  if (const auto exit_code = parser.Parse(argc, argv, [&] { return Validate(flags); })) return *exit_code;
  const Status served = Serve(flags);
  if (served.ok()) return kExitOk;
  PrintMessage(std::cerr, kProgram, served.message());
  if (served.code() == StatusCode::kBusy) return kExitInUse;
  return served.code() == StatusCode::kInvalidArgument ? kExitUsage : kExitFailure;
}

}  // namespace

}  // namespace cairn::s3

int main(int argc, char** argv) { return cairn::s3::Main(argc, argv); }  // NOLINT(bugprone-exception-escape)
