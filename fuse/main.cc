// `cairn-mount`: makes a cluster visible as a file system.
#include <fmt/format.h>
#define FUSE_USE_VERSION 314
#include <fuse3/fuse_lowlevel.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <chrono>
#include <cstdarg>
#include <filesystem>
#include <iostream>
#include <optional>
#include <thread>

#include "client/client.h"
#include "client/memory_options.h"
#include "common/command_pages.h"
#include "common/daemon.h"
#include "common/daemon_flags.h"
#include "common/identity/store.h"
#include "common/log.h"
#include "common/metrics/endpoint.h"
#include "common/net/address.h"
#include "common/terminal.h"
#include "common/version/flag.h"
#include "fuse/client_metrics.h"
#include "fuse/file_system.h"
#include "fuse/kernel_cache.h"
#include "fuse/mount_session.h"
#include "fuse/mount_status.h"
#include "fuse/mountpoint.h"
#include "fuse/options.h"
#include "fuse/restart/remount.h"
#include "fuse/restart/restarter.h"
#include "fuse/restart/succession.h"

namespace cairn::fuse {
namespace {

constexpr int64_t kForegroundAttemptMs = 2'000;  // with -o bg

struct Flags {
  std::string source;
  std::string mountpoint;
  bool foreground = false;
  bool unless_mounted = false;
  bool print_source = false;
  std::string log_file;
  std::string log_level = "info";
  std::string pid_file;
  metrics::EndpointOptions metrics{.program = "cairn-mount", .version = BuildVersion()};
  std::string name;
  std::vector<std::string> option_lists;
};

void LibraryLog(fuse_log_level level, const char* format, va_list arguments) {
  char text[1024];
  vsnprintf(text, sizeof text, format, arguments);
  std::string line(text);
  while (line.ends_with('\n')) line.pop_back();
  LogLine(level <= FUSE_LOG_ERR ? LogLevel::kError : LogLevel::kInfo, "libfuse: " + line);
}

int ExitCodeOf(const Status& status) {
  switch (status.code()) {
    case StatusCode::kInvalidArgument:
      return kExitUsage;
    case StatusCode::kUnavailable:
    case StatusCode::kTimeout:
      return kExitUnavailable;
    case StatusCode::kWrongCluster:
    case StatusCode::kVersionMismatch:
      return kExitIdentity;
    case StatusCode::kBusy:
      return kExitInUse;
    default:
      return kExitFailure;
  }
}

// Errors reach the terminal (which stays open until the mount is up) and the log file if there is one.
int Fail(const Flags& flags, const Status& status) {
  CAIRN_LOG(Error, "{}", status.ToString());
  if (!flags.log_file.empty()) PrintMessage(std::cerr, "cairn-mount", status.message());
  return ExitCodeOf(status);
}

client::ClientOptions ToClientOptions(const MountOptions& mount, const Flags& flags) {
  client::ClientOptions options;
  options.caller_reports_losses = true;
  options.masters = mount.masters;
  options.identity = mount.identity;
  char host[256] = "";
  gethostname(host, sizeof host - 1);
  options.name =
      flags.name.empty() ? fmt::format("{}:{}:mount:{}", host, getpid(), mount.mountpoint) : flags.name;
  options.max_leases = 2'000'000;  // a data set in a snapshot
  client::FitToMemory(&options);
  if (mount.max_leases != 0) options.max_leases = mount.max_leases;
  if (mount.dirty_limit_bytes != 0) options.dirty_limit_bytes = mount.dirty_limit_bytes;
  if (mount.cache_bytes != 0) options.cache_bytes = mount.cache_bytes;
  if (mount.read_ahead_bytes != 0) options.read_ahead_bytes = mount.read_ahead_bytes;
  if (mount.request_timeout_ms != 0) options.request_timeout_ms = mount.request_timeout_ms;
  if (mount.write_timeout_ms != 0) options.write_timeout_ms = mount.write_timeout_ms;
  options.override_write_timeout = mount.write_timeout_ms != 0;
  options.hard = mount.hard;
  options.compress = mount.compress;
  options.rename_sync = mount.rename_sync;
  options.write_behind = mount.write_behind;
  options.rack = mount.rack;
  options.zone = mount.zone;
  if (!ReadOnly(mount)) options.access_times = mount.access_times;
  if (mount.access_times_ms != 0) options.access_times_ms = mount.access_times_ms;
  return options;
}

Result<InodeId> RootOf(client::Client& client, const MountOptions& options) {
  const client::Caller root;
  const std::string path = options.subdirectory.empty() ? "/" : options.subdirectory;
  const auto entry = client::ResolvePath(client, root, path, true);
  if (!entry.ok()) return entry.status().WithContext("directory " + path + " of the cluster");
  if (entry->attr.type != client::FileType::kDirectory) {
    return Status(StatusCode::kNotDirectory, path + " of the cluster is not a directory");
  }
  return entry->attr.inode;
}

struct Connection {
  std::unique_ptr<client::Client> client;
  InodeId root;
};

int64_t AttemptMs(const client::ClientOptions& options) { return options.connect_timeout_ms + options.request_timeout_ms; }

// One attempt, which is bounded even for a hard mount.
Result<Connection> Connect(client::ClientOptions client_options, const MountOptions& options, KernelCache& cache, int64_t limit_ms) {
  client_options.version = BuildVersion();
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::milliseconds(limit_ms);
  const client::InterruptScope limit([deadline] { return std::chrono::steady_clock::now() >= deadline; });
  auto client = client::Client::Connect(client_options, &cache);
  const Result<InodeId> root = client.ok() ? RootOf(**client, options) : client.status();
  if (root.code() == StatusCode::kInterrupted)
    return Status(StatusCode::kTimeout, fmt::format("master {}: no answer after {} ms", options.masters.front(), limit_ms));
  if (!root.ok()) return root.status();
  return Connection{*std::move(client), *root};
}

// Retries after any error, since giving up would expose the directory below the mount. Fails only when stopped.
Result<Connection> KeepConnecting(const client::ClientOptions& client_options, const MountOptions& options,
                                  KernelCache& cache, FirstContact& contact, const std::stop_token& stop) {
  const client::InterruptScope stopping([&stop] { return stop.stop_requested(); });
  while (true) {
    auto connection = Connect(client_options, options, cache, AttemptMs(client_options));
    if (connection.ok() || stop.stop_requested()) return connection;
    const std::string before = contact.State();
    contact.NoteFailure(connection.status());
    if (contact.State() != before) CAIRN_LOG(Warning, "{}", contact.State());
    std::this_thread::sleep_for(std::chrono::seconds(1));
  }
}

// With what a configuration file said, and without relative paths.
std::vector<std::string> ArgumentsForRestart(const Flags& flags, const MountOptions& options) {
  std::vector<std::string> line{"cairn-mount", flags.source, options.mountpoint, "--foreground"};
  const auto add = [&line](const char* flag, const std::string& value) {
    if (!value.empty()) line.insert(line.end(), {flag, value});
  };
  std::error_code error;
  for (const std::string& list : flags.option_lists) add("-o", list);
  add("--identity", options.identity);
  add("--log-file", std::filesystem::absolute(flags.log_file, error));
  add("--log-level", flags.log_level);
  add("--metrics-address", flags.metrics.address);
  add("--pid-file", std::filesystem::absolute(flags.pid_file, error));
  add("--name", flags.name);
  if (options.compress) line.emplace_back("--compress");
  return line;
}

// Whether this program could continue the session of the mount that has started it.
int RehearseTakeover(const Flags& flags, const MountOptions& options, const proto::MountHandover& record) {
  client::ClientOptions client_options = ToClientOptions(options, flags);
  for (const std::string& known : record.client().directory().addresses()) client_options.masters.push_back(known);
  client_options.connect_timeout_ms = 5'000;
  Status fit = SetUpLogging({.program = "cairn-mount", .file = flags.log_file, .level = "error"});
  const auto trial = client::Client::Connect(client_options);
  if (!trial.ok()) fit = trial.status();
  if (fit.ok() && SessionOwner((*trial)->Stats()) != record.identity())
    fit = {StatusCode::kAccessDenied, "it would be " + SessionOwner((*trial)->Stats()) + ", and the mount is " + record.identity()};
  if (fit.ok()) ConcludeSuccession(record, BuildVersion());
  std::cerr << fit.message();
  return fit.ok() ? kExitOk : kExitFailure;
}

// Sets `connection`, and gives its client to `fs`.
Status ResumeSession(client::ClientOptions options, const proto::MountHandover& record, FileSystem& fs, Connection* connection) {
  options.version = BuildVersion();
  options.inherited = &record.client();
  options.inherited_groups = &fs.ids();
  CAIRN_ASSIGN_OR_RETURN(connection->client, client::Client::Connect(options, &fs.kernel_cache()));
  fs.SetClient(*connection->client, InodeId(record.root()));
  // Calls that began before the master's answer would take the leases and delegations for lapsed.
  for (int waited_ms = 0; waited_ms < 1'000 && fs.Stats().state != "connected"; ++waited_ms) std::this_thread::sleep_for(std::chrono::milliseconds(1));
  return Status::Ok();
}

// Empties `inherited` once this process has taken the mount over.
int Serve(const Flags& flags, const MountOptions& options, std::optional<proto::MountHandover>& inherited) {
  const std::string program = inherited ? inherited->program() : OwnProgram();
  DaemonOptions process_options;
  process_options.log.program = "cairn-mount";
  process_options.log.file = flags.log_file;
  process_options.log.level = flags.log_level;
  process_options.pid_file = flags.pid_file;
  process_options.background = !flags.foreground;
  auto daemon = Daemon::Start(process_options);
  if (!daemon.ok()) {
    PrintMessage(std::cerr, "cairn-mount", daemon.status().message());
    return ExitCodeOf(daemon.status());
  }
  fuse_set_log_func(LibraryLog);
  KernelCache cache;  // outlives the client, which calls it
  const Ids ids(options.ids);  // likewise
  const client::ClientOptions client_options = ToClientOptions(options, flags);
  auto connection = inherited ? Connection()
                              : Connect(client_options, options, cache, options.background ? kForegroundAttemptMs : AttemptMs(client_options));
  if (!connection.ok() && !(options.background && ExitCodeOf(connection.status()) == kExitUnavailable))
    return Fail(flags, connection.status());

  metrics::Registry registry;
  OperationMetrics operations(registry);
  FileSystemOptions fs_options{.directory_access_times = options.directory_access_times, .ids = &ids, .append_guard = options.append_guard};
  if (!options.hard) fs_options.contact_timeout_ms = client_options.request_timeout_ms;
  FileSystem fs(cache, fs_options, SystemClock::Get(), flags.metrics.address.empty() ? nullptr : &operations);
  if (connection.ok()) {
    if (!inherited) fs.SetClient(*connection->client, connection->root);
  } else {
    fs.first_contact().NoteFailure(connection.status());
    const std::string notice = connection.status().message() + "; connecting in the background";
    CAIRN_LOG(Warning, "{}", notice);
    if (!flags.log_file.empty()) PrintMessage(std::cerr, "cairn-mount", notice);
  }
  Daemon& process = **daemon;
  const auto client_metrics = AddClientMetrics(registry, fs);
  metrics::EndpointOptions endpoint_options = flags.metrics;
  endpoint_options.tls = [&fs] { return fs.Stats().certificate; };
  std::atomic<bool> mounted{false};
  endpoint_options.obstacle = [&] { return !mounted ? "not mounted" : fs.Stats().state != "connected" ? "no master" : ""; };
  const auto endpoint = metrics::Endpoint::Start(endpoint_options, registry);
  if (!endpoint.ok() && !inherited) return Fail(flags, endpoint.status());
  if (!endpoint.ok()) CAIRN_LOG(Warning, "no metrics are served: {}", endpoint.status().message());
  const auto ended = [&process] { process.RequestShutdown(); };
  const auto resume = [&] { return ResumeSession(client_options, *inherited, fs, &*connection); };
  fs.SetStarting(true);
  auto mount = inherited ? MountSession::Resume(fs, cache, options, ended, *inherited, resume) : MountSession::Mount(fs, cache, options, ended);
  if (!mount.ok() && inherited) GiveBack(*inherited, mount.status().message());
  if (!mount.ok()) return Fail(flags, mount.status());
  mounted = true;
  CAIRN_LOG(Info, "{} is mounted at {}", options.masters.front(), options.mountpoint);
  std::optional<Restarter> restarter(std::in_place, fs, **mount, program, ArgumentsForRestart(flags, options));
  auto status = std::make_unique<MountStatus>(fs, options, **mount, SystemClock::Get(), restarter->name(), BuildVersion());
  fs.SetStarting(false);
  const bool restarted = inherited.has_value();
  if (restarted) ConcludeSuccession(*std::exchange(inherited, std::nullopt), BuildVersion());
  if (const Status ready = process.Ready(); !ready.ok() && !restarted) {
    restarter.reset();
    (*mount)->Stop();
    return Fail(flags, ready);
  }
  {
    const std::jthread connector([&](const std::stop_token& stop) {
      if (connection.ok()) return;
      connection = KeepConnecting(client_options, options, cache, fs.first_contact(), stop);
      if (!connection.ok()) return;
      (*mount)->SetClient(*connection->client, connection->root);
      CAIRN_LOG(Info, "connected to the master");
    });
    process.WaitForShutdown();
    restarter.reset();
  }
  (*mount)->Stop();
  const Status synced = connection.ok() ? connection->client->SyncAll() : Status::Ok();
  status->exit_watchers().Report(synced);
  if (!synced.ok()) {
    CAIRN_LOG(Error, "data written last may be lost: {}", synced.ToString());
    return ExitCodeOf(synced);
  }
  CAIRN_LOG(Info, "unmounted {}", options.mountpoint);
  return kExitOk;
}

int Run(int argc, char** argv, std::optional<proto::MountHandover>& inherited) {
  Flags flags;
  CLI::App app("Mounts a Cairn cluster");
  app.footer(OptionHelp());
  DaemonFlags parser(app, "cairn-mount");
  MountOptions options;
  options.privileged = geteuid() == 0;
  CLI::Option* source = app.add_option("source", flags.source, "Master: host:port[,host:port...] or cairn://host:port/directory");
  parser.RequireToStart(source);
  parser.RequireToStart(app.add_option("mountpoint", flags.mountpoint, "An existing directory"));
  const auto apply_options = [&](const std::vector<std::string>& lists) {
    for (const std::string& list : lists) {
      flags.option_lists.push_back(list);
      if (const Status parsed = ParseOptionList(list, options, parser.warn()); !parsed.ok())
        throw CLI::ValidationError(parsed.message());
    }
  };
  app.add_option_function<std::vector<std::string>>("-o,--options", apply_options, "Mount options, separated by commas")
      ->allow_extra_args(false);
  app.add_option("--identity", options.identity, "The same as -o identity=DIR")->type_name("DIR");
  app.add_flag("--compress", options.compress, "The same as -o compress");
  app.add_flag("-f,--foreground", flags.foreground, "Do not go to the background");
  app.add_flag("--unless-mounted", flags.unless_mounted, "Do nothing if the same is mounted there already (for mount -a)");
  app.add_flag("--print-source", flags.print_source)->group("");  // as the mount table will show it; for mount.fuse.cairn
  app.add_option("--log-file", flags.log_file, "Log there instead of standard error");
  parser.AddLogLevel(flags.log_level);
  app.add_option("--metrics-address", flags.metrics.address,
                 "Serve Prometheus metrics at http://host:port/metrics (default: not at all)");
  app.add_option("--pid-file", flags.pid_file, "Write the process number there once it is mounted");
  app.add_option("--name", flags.name,
                 "Name shown in `cairn session list` (default host:pid:mount:MOUNTPOINT)");
  app.set_version_flag("--version", std::string("cairn-mount ") + BuildVersion());
  AddBuildInfoFlag(app, "cairn-mount");
  if (const auto page = GeneratedPage(app, {"cairn-mount", BuildVersion()}, argc, argv)) {
    std::cout << *page;
    return kExitOk;
  }
  const auto validate = [&]() -> Status {
    const std::string subdirectory = options.subdirectory;
    if (!source->empty()) CAIRN_RETURN_IF_ERROR(ParseSource(flags.source, options));
    if (!subdirectory.empty()) options.subdirectory = subdirectory;  // -o subdir overrides the source's
    return flags.metrics.address.empty() ? Status::Ok() : net::ParseHostPort(flags.metrics.address).status();
  };
  if (const auto exit_code = parser.Parse(argc, argv, validate)) return *exit_code;
  if (flags.print_source) {
    std::cout << SourceName(options) << "\n";
    return kExitOk;
  }
  options.identity = identity::NamedDirectory(options.identity);  // before the daemon leaves this directory
  if (inherited) {
    options.mountpoint = flags.mountpoint;  // nobody would answer a look at it
    return inherited->rehearsal() ? RehearseTakeover(flags, options, *inherited) : Serve(flags, options, inherited);
  }
  std::error_code error;
  // Only the parent is resolved: the mount point itself may be a dead mount that answers nothing.
  const auto absolute = std::filesystem::absolute(flags.mountpoint, error).lexically_normal();
  const auto trimmed = absolute.has_filename() ? absolute : absolute.parent_path();
  const auto parent = std::filesystem::canonical(trimmed.parent_path(), error);
  options.mountpoint = error ? trimmed.string() : (parent / trimmed.filename()).string();
  if (const auto target = std::filesystem::canonical(options.mountpoint, error); !error)
    options.mountpoint = target;
  if (options.remount) {
    const auto say = [](const std::string& text) { PrintMessage(std::cerr, "cairn-mount", text); };
    const Status changed = Remount(options, say);
    if (!changed.ok()) say(changed.message());
    return changed.ok() ? kExitOk : ExitCodeOf(changed);
  }
  if (flags.unless_mounted) {
    const auto present = FindMount(options.mountpoint);
    const auto state = ProbeMount(options.mountpoint, 30'000);
    if (present && present->source == SourceName(options) && state.ok() && *state == MountState::kAlive) return kExitOk;
  }
  return Serve(flags, options, inherited);
}

int Main(int argc, char** argv) {
  FilterStandardStreams();
  auto inherited = TakeInheritance(&argc, argv);
  if (!inherited.ok()) {
    PrintMessage(std::cerr, "cairn-mount", inherited.status().message());
    return ExitCodeOf(inherited.status());
  }
  const int exit_code = Run(argc, argv, *inherited);
  if (*inherited) GiveBack(**inherited, fmt::format("it could not start (exit code {})", exit_code));
  return exit_code;
}

}  // namespace
}  // namespace cairn::fuse

int main(int argc, char** argv) { return cairn::fuse::Main(argc, argv); }
