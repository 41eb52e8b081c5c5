// cairn-chunkserver: flags, start and end of the process.
#include <malloc.h>
#include <sys/resource.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <atomic>
#include <filesystem>
#include <iostream>
#include <string>
#include <vector>

#include "chunkserver/control/loading_reporter.h"
#include "chunkserver/disk_reload.h"
#include "chunkserver/server.h"
#include "chunkserver/server_metrics.h"
#include "chunkserver/store/chunk_store.h"
#include "chunkserver/store/disk_files.h"
#include "chunkserver/store/file_system.h"
#include "common/command_pages.h"
#include "common/cpu_limit.h"
#include "common/daemon.h"
#include "common/daemon_flags.h"
#include "common/log.h"
#include "common/memory_limit.h"
#include "common/metrics/endpoint.h"
#include "common/mount_guard.h"
#include "common/mount_watch.h"
#include "common/net/address.h"
#include "common/net/lanes.h"
#include "common/private_files.h"
#include "common/readiness.h"
#include "common/terminal.h"
#include "common/version/flag.h"
#include "common/wrong_owner.h"

namespace cairn::chunkserver {
namespace {

constexpr uint16_t kDefaultDataPort = 9410;
constexpr uint16_t kDefaultMasterPort = 9400;
constexpr uint64_t kMiB = 1ull << 20;
constexpr size_t kSyncsPerDisk = 4;

constexpr char kFooter[] = R"(Exit codes:
  0  stopped by SIGTERM or SIGINT
  1  failure; the message says why
  2  wrong flags or configuration; the data directories belong to another user
  3  the listening address cannot be used because its name is not known
  4  data of another cluster, server or format; the master belongs to another cluster
  5  address or data directory in use

Example:
  cairn-chunkserver --master m1.example:9400 --data /srv/disk1 --data /srv/disk2 \
      --listen 0.0.0.0:9410 --zone z1 --rack r7

A configuration file (--config) holds the same names, one per line, for example
  master = "m1.example:9400"
  data = ["/srv/disk1", "/srv/disk2"]
SIGHUP reads its disks and their tags again.)";

// Half as many again may be lanes, up to 16 for each client. A quarter of the descriptors is left for the disks and the peers.
size_t DefaultConnections() {
  rlimit files{};
  if (getrlimit(RLIMIT_NOFILE, &files) != 0) files.rlim_max = 0;
  return std::clamp<uint64_t>(std::min<uint64_t>(files.rlim_max / 2, UsableMemoryBytes() / kMiB), 4096, DaemonOptions{}.max_open_files / 2);
}

struct Flags {
  std::vector<std::string> masters;
  std::string identity;
  std::vector<std::string> data;
  std::vector<std::string> adopt;
  std::string listen = "127.0.0.1:9410";
  std::string advertise;
  std::string host_name;
  std::string zone;
  std::string rack;
  std::string storage_class;
  std::vector<std::string> disk_tags;
  uint64_t disk_drain_bytes_per_second = 0;
  std::string address_file;
  metrics::EndpointOptions metrics{.program = "cairn-chunkserver", .version = BuildVersion()};
  bool must_exist = false;
  MountGuard mounts;
  uint64_t quarantine_s = StoreOptions{}.quarantine_seconds;
  int64_t sync_interval_ms = 1000;
  int64_t hung_disk_s = DiskMonitorOptions{}.hung_after_ms / 1000;
  uint64_t reserve_bytes = 0;
  uint64_t index_cache_bytes = WithinMemory(32 * kMiB, 64);
  uint64_t direct_bytes = StoreOptions{}.direct_bytes;
  uint64_t scrub_bytes_per_second = 0;
  int64_t scrub_period_ms = ScrubberOptions{}.period_ms;
  int64_t scrub_interval_ms = kMillisPerDay;
  int64_t reclaim_patience_s = ReclaimOptions{}.patience_ms / 1000;
  uint64_t defragment_bytes_per_second = ReclaimOptions{}.defragment_bytes_per_second;
  uint64_t sync_bytes_per_second = 0;
  size_t max_syncs = 0;
  size_t max_connections = DefaultConnections();
  size_t max_connections_per_host = max_connections / 4;
  size_t io_threads = 0;
  size_t read_threads = 4;
  bool no_local_reads = false;
  DaemonOptions daemon;
};

void AddFlags(CLI::App& app, DaemonFlags& parser, Flags& f) {
  const auto last = CLI::MultiOptionPolicy::TakeLast;
  const auto address = [warn = parser.warn()](const std::string& text) {
    if (text.size() > 1 && text.find_first_not_of("0123456789") == std::string::npos)
      warn(QuoteInput(text) + " is read as a host; for a port, write HOST:" + text);
    return text.empty() ? text : net::ParseHostPort(text, kDefaultDataPort).status().message();
  };
  app.add_option("--master", f.masters,
                 "address of the master, host:port (port 9400 if left out); several: repeated, or separated by commas; "
                 "not needed after `cairn join`")
      ->delimiter(',')
      ->check(address);
  app.add_option("--identity", f.identity, "what `cairn join` stored (default: found below ~/.config/cairn and /etc/cairn)")
      ->type_name("DIR");
  app.add_option("--data", f.data, "data directory, one per disk; may be repeated")->required();
  app.add_option("--adopt", f.adopt, "take over the data directories that belong to this server, such as cs3, with their replicas; may be repeated")
      ->type_name("SERVER")
      ->delimiter(',')
      ->check([](const std::string& text) {
        const bool is_id = text.size() > 2 && text.starts_with("cs") && text[2] != '0' && text.find_first_not_of("0123456789", 2) == std::string::npos;
        return is_id ? std::string() : QuoteInput(text) + " is not a server's id, such as cs3";
      });
  app.add_option("--listen", f.listen, "address of the data plane; port 0 takes a free one")
      ->capture_default_str()
      ->check(address)
      ->multi_option_policy(last);
  app.add_option("--advertise", f.advertise, "host:port that clients are told (default: what --listen says)")
      ->check(address)
      ->multi_option_policy(last);
  app.add_option("--host-name", f.host_name, "name of this machine in the status (default: the system's)")
      ->check([](const std::string& name) { return name.size() <= 255 ? "" : "needs at most 255 bytes"; });
  app.add_option("--zone", f.zone, "zone of this server, for placement");
  app.add_option("--rack", f.rack, "rack of this server, for placement");
  app.add_option("--storage-class", f.storage_class, "tags of these disks, with commas, that policies can ask for");
  app.add_option("--disk-tags", f.disk_tags,
                 "tags of one disk instead: DIRECTORY=ssd,fast, the directory as in --data; may be repeated");
  parser.AddQuantity("--disk-drain-rate", f.disk_drain_bytes_per_second, kMibPerSecondFlag,
                     "how fast disks are drained to others of this server; 0: no limit (default: drains yield to clients)");
  app.add_option("--metrics-address", f.metrics.address,
                 "serve Prometheus metrics at http://host:port/metrics (default: not at all)")
      ->check(address)
      ->multi_option_policy(last);
  app.add_option("--address-file", f.address_file,
                 "write the advertised address to this file once it is listening");
  app.add_flag("--data-must-exist", f.must_exist,
               "refuse an empty data directory (its disk may not be mounted)");
  app.add_option("--mount-records", f.mounts.records, MountGuard::kRecordsHelp);
  parser.AddQuantity("--mount-wait-s", f.mounts.wait_s, kSecondsFlag, MountGuard::kWaitHelp, 0, kMillisPerDay);
  parser.AddQuantity("--quarantine-s", f.quarantine_s, kSecondsFlag,
                     "how long replicas that the master does not know stay restorable; 0 also destroys those now in quarantine", 0, 365 * kMillisPerDay);
  parser.AddQuantity("--sync-interval-ms", f.sync_interval_ms, kMillisecondsFlag,
                     "a disk that was written to is synced this often; 0: only when a client asks", 0, kMillisPerHour);
  parser.AddQuantity("--hung-disk-s", f.hung_disk_s, kSecondsFlag,
                     "a disk that completes no write for this long is hung; 0: disks are not probed", 0, kMillisPerHour);
  parser.AddQuantity("--reserve-mib", f.reserve_bytes, kMibFlag,
                     "space of each disk kept for deletes and repair (default: 1 % between 64 MiB and 8 GiB, at most 10 %)");
  parser.AddQuantity("--index-cache-mib", f.index_cache_bytes, kMibFlag, "memory for the index of each disk");
  parser.AddQuantity("--direct-kib", f.direct_bytes, kKibFlag,
                     "writes of at least this size go to disk past the page cache; 0: none do");
  parser.AddQuantity("--defragment-rate", f.defragment_bytes_per_second, kMibPerSecondFlag,
                     "how fast each disk is rewritten to defragment overwritten chunks; 0 switches that off", 0, 100'000 * kMiB);
  parser.AddQuantity("--scrub-rate", f.scrub_bytes_per_second, kMibPerSecondFlag,
                     "how fast each disk is read to find damaged blocks, each read counting as 64 KiB or more; 0 switches scrubbing off "
                     "(default: as the period needs, yielding to clients)");
  parser.AddQuantity("--scrub-period-hours", f.scrub_period_ms, kHoursFlag,
                     "a scrub should end within this time", kMillisPerHour, 365 * kMillisPerDay);
  parser.AddQuantity("--scrub-interval-hours", f.scrub_interval_ms, kHoursFlag,
                     "a scrub starts at most this often", kMillisPerHour, 365 * kMillisPerDay);
  parser.AddQuantity("--reclaim-patience-s", f.reclaim_patience_s, kSecondsFlag,
                     "how long a disk with ample room waits for clients to pause before it reclaims space; 0: no wait", 0, kMillisPerDay);
  parser.AddQuantity("--sync-rate", f.sync_bytes_per_second, kMibPerSecondFlag,
                     "how fast data is fetched for repair, all copies together; 0: no limit");
  app.add_option("--max-syncs", f.max_syncs, "replicas copied to this server at a time, plus as many urgent ones (default: 4 per disk)")
      ->check(CLI::Range(1, 1024));
  app.add_option("--max-connections", f.max_connections, "connections of the data plane; the default follows the memory")
      ->capture_default_str()
      ->check(CLI::Range(1, 100'000));
  app.add_option("--max-connections-per-host", f.max_connections_per_host, "connections from one address")
      ->capture_default_str()
      ->check(CLI::Range(1, 100'000));
  app.add_option("--io-threads", f.io_threads,
                 "event loops of the data plane (default: one per core, at most 16)")
      ->check(CLI::Range(0, 64));
  app.add_option("--read-threads", f.read_threads, "threads for reads from each disk; if not given, an SSD gets one per core up to 16")
      ->capture_default_str()
      ->check(CLI::Range(1, 256));
  app.add_flag("--no-local-reads", f.no_local_reads,
               "let mounts of this machine read over the network only, not from the segment files");
  app.add_option("--pid-file", f.daemon.pid_file, "write the process id to this file");
  app.add_flag("--background", f.daemon.background, "go to the background once the start has succeeded");
  app.add_option("--max-open-files", f.daemon.max_open_files, "raise the limit of open files to this")
      ->capture_default_str();
  app.add_option("--log-file", f.daemon.log.file, "log to this file, with rotation (default: stderr)");
  parser.AddLogLevel(f.daemon.log.level);
  app.add_option("--log-name", f.daemon.log.program, "name of this server in its log lines");
}

int ExitCodeOf(const Status& status) {
  switch (status.code()) {
    case StatusCode::kInvalidArgument:
      return kExitUsage;
    case StatusCode::kWrongCluster:
    case StatusCode::kVersionMismatch:
    case StatusCode::kFailedPrecondition:
      return kExitIdentity;
    case StatusCode::kBusy:
      return kExitInUse;
    default:
      return kExitFailure;
  }
}

std::string TagsOf(const Flags& flags, const std::string& directory) {
  for (const std::string& one : flags.disk_tags) {
    if (one.substr(0, one.rfind('=')) == directory) return one.substr(one.rfind('=') + 1);
  }
  return flags.storage_class;
}

// Tags are for disks that there are: a misspelt directory must not leave one without.
Status CheckDiskTags(const Flags& flags) {
  for (const std::string& one : flags.disk_tags) {
    const size_t equals = one.rfind('=');
    if (equals == std::string::npos ||
        std::find(flags.data.begin(), flags.data.end(), one.substr(0, equals)) == flags.data.end()) {
      return {StatusCode::kInvalidArgument,
              "--disk-tags " + one + ": expected DIRECTORY=TAG[,TAG] with a directory as given to --data"};
    }
  }
  return Status::Ok();
}

// Only by their names: --check-config touches no disk.
void WarnOfOverlappingDisks(const std::vector<std::string>& data, const WarningSink& warn) {
  std::vector<std::string> paths;  // each ends in a slash
  for (const std::string& given : data) {
    std::error_code error;
    const std::string path = (std::filesystem::absolute(given, error) / ".").lexically_normal().string();
    for (size_t i = 0; i < paths.size(); ++i) {
      if (!path.starts_with(paths[i]) && !paths[i].starts_with(path)) continue;
      warn("the data directories " + QuoteInput(data[i]) + " and " + QuoteInput(given) +
           (path == paths[i] ? " are the same" : " are nested") + "; name one directory per disk");
      break;
    }
    paths.push_back(path);
  }
}

void OpenDisk(const Flags& flags, LoadProgress* progress, Disk* disk) {
  if (disk->path.empty()) {  // the store's files would be looked for in /
    disk->open_error = {StatusCode::kInvalidArgument, "--data needs a value"};
    return;
  }
  StoreOptions options;
  options.directory = disk->path;
  options.create_if_missing = !flags.must_exist;
  options.reserve_bytes = flags.reserve_bytes;
  options.index_cache_bytes = flags.index_cache_bytes;
  options.direct_bytes = flags.direct_bytes;
  options.quarantine_seconds = flags.quarantine_s;
  options.opening_advanced = [progress] { ++progress->opening_steps; };
  const Status mounted = flags.mounts.Check(disk->path);
  Result<std::unique_ptr<ChunkStore>> store = mounted.ok() ? ChunkStore::Open(options) : mounted;
  disk->file_system_id = FileSystemId(disk->path);
  disk->dedicated = store.ok() && HasFileSystemToItself(disk->path);
  disk->open_error = store.status();
  if (const std::string why = IsPermissionError(store.status()) ? ExplainWrongOwner(disk->path) : ""; !why.empty())
    disk->open_error = {StatusCode::kNotPermitted, store.status().message() + ". " + why};
  if (!store.ok()) return;
  flags.mounts.Remember(disk->path);
  disk->in_use = std::make_shared<bool>();
  ExitWhenMountedOver(disk->path, [in_use = std::weak_ptr(disk->in_use)] { return !in_use.expired(); });
  disk->store = *std::move(store);
  progress->chunks += disk->store->Usage().chunks;
  ++progress->opened_disks;
}

// Not opened yet.
std::vector<Disk> ConfiguredDisks(const Flags& flags) {
  std::vector<Disk> disks;
  for (const std::string& directory : flags.data) {
    std::error_code error;
    disks.push_back({.path = std::filesystem::absolute(directory, error).lexically_normal().string(), .storage_class = TagsOf(flags, directory)});
  }
  return disks;
}

// Reads the configuration again, from the directory in which the program was started.
std::optional<std::vector<Disk>> ConfiguredDisksNow(int argc, char** argv, const std::filesystem::path& started_in) {
  std::error_code error;
  const std::filesystem::path here = std::filesystem::current_path(error);
  std::filesystem::current_path(started_in, error);
  CLI::App app;
  DaemonFlags parser(app, "cairn-chunkserver");
  Flags flags;
  AddFlags(app, parser, flags);
  std::optional<std::vector<Disk>> disks;
  if (!parser.Parse(argc, argv, [&] { return CheckDiskTags(flags); })) disks = ConfiguredDisks(flags);
  std::filesystem::current_path(here, error);
  return disks;
}

bool Adopts(const Flags& flags, const DiskIdentity& disk) { return std::ranges::count(flags.adopt, ToString(disk.server)) != 0; }

// Disks of another user fail alone, unless no other disk knows the server: it would then register as a new one.
Status FailForbiddenDisks(std::vector<Disk>& disks) {
  std::string reasons;
  bool known = false;
  bool may_heal = false;  // by a restart, for example once a disk is mounted
  for (Disk& disk : disks) {
    if (disk.open_error.code() == StatusCode::kNotPermitted) {
      reasons += (reasons.empty() ? "" : "; ") + disk.open_error.message();
      disk.open_error = {StatusCode::kIoError, disk.open_error.message()};
    } else if (!disk.store) {
      may_heal = true;
    } else if (disk.store->identity().cluster && !disk.former_server) {
      known = true;
    }
  }
  if (known || reasons.empty()) return Status::Ok();
  return {may_heal ? StatusCode::kIoError : StatusCode::kInvalidArgument, reasons};
}

// A disk that cannot be read takes only its own chunks away; one that belongs to somebody else ends the
// start.
Result<std::vector<Disk>> OpenDisks(const Flags& flags, LoadProgress* progress) {
  std::vector<Disk> disks = ConfiguredDisks(flags);
  OnEachDisk(disks.size(), [&](uint32_t i) { OpenDisk(flags, progress, &disks[i]); });
  for (Disk& disk : disks) {
    if (disk.store && Adopts(flags, disk.store->identity())) disk.former_server = disk.store->identity().server;
  }
  CAIRN_RETURN_IF_ERROR(FailForbiddenDisks(disks));
  for (const Disk& disk : disks) {
    if (disk.store) continue;
    const StatusCode code = disk.open_error.code();
    if ((code != StatusCode::kIoError && code != StatusCode::kCorrupt) || disks.size() == 1) return disk.open_error;
    CAIRN_LOG(Error, "disk {} cannot be used, its chunks are not served: {}", disk.path, disk.open_error.message());
  }
  return disks;
}

Status FillOptions(const CLI::App& app, const Flags& flags, ServerOptions* options) {
  CAIRN_RETURN_IF_ERROR(CheckDiskTags(flags));
  if (!flags.metrics.address.empty()) CAIRN_RETURN_IF_ERROR(net::ParseHostPort(flags.metrics.address).status());
  if (app.count("--disk-drain-rate") != 0) options->disk_drain_bytes_per_second = flags.disk_drain_bytes_per_second;
  CAIRN_ASSIGN_OR_RETURN(options->listen, net::ParseHostPort(flags.listen, kDefaultDataPort));
  if (!flags.advertise.empty()) {
    CAIRN_ASSIGN_OR_RETURN(const net::HostPort advertise,
                           net::ParseHostPort(flags.advertise, kDefaultDataPort));
    if (advertise.port == 0)
      return Status(StatusCode::kInvalidArgument, "--advertise needs a port that is not 0");
    options->advertise = advertise.ToString();
  }
  for (const std::string& text : flags.masters) {
    CAIRN_ASSIGN_OR_RETURN(const net::HostPort master, net::ParseHostPort(text, kDefaultMasterPort));
    options->control.masters.push_back(master.ToString());
  }
  options->identity = identity::NamedDirectory(flags.identity);
  CAIRN_RETURN_IF_ERROR(identity::FindIdentities(options->identity, identity::Purpose::kChunkserver).status());
  if (flags.masters.empty()) {
    CAIRN_ASSIGN_OR_RETURN(options->control.masters, identity::JoinedMasters(options->identity, identity::Purpose::kChunkserver));
  }
  if (options->control.masters.empty())
    return Status(StatusCode::kInvalidArgument, "--master is required, unless `cairn join` was run on this machine");
  options->io_threads = flags.io_threads != 0 ? flags.io_threads : std::min(UsableCores(), 16U);
  options->read_threads = flags.read_threads;
  if (app.count("--read-threads") == 0) {
    const size_t extra = std::clamp<size_t>(UsableCores(), flags.read_threads, 16) - flags.read_threads;
    options->extra_read_threads = [extra](const std::string& path) { return IsSolidState(path) ? extra : 0; };
  }
  options->local_reads = !flags.no_local_reads;
  options->data.max_connections = flags.max_connections;
  options->data.max_connections_per_host = flags.max_connections_per_host;
  if (app.count("--max-connections-per-host") == 0)  // one host must not take all of a lowered limit
    options->data.max_connections_per_host = std::clamp<size_t>(flags.max_connections / 4, 1024, flags.max_connections_per_host);
  options->commands.syncs = flags.max_syncs != 0 ? flags.max_syncs : kSyncsPerDisk * flags.data.size();
  options->commands.syncs_per_added_disk = flags.max_syncs != 0 ? 0 : kSyncsPerDisk;
  options->commands.quick_threads = std::max(options->commands.quick_threads, flags.data.size());
  options->copier.rate_bytes_per_second = flags.sync_bytes_per_second;
  options->scrubber.period_ms = flags.scrub_period_ms;
  options->scrubber.fixed_rate = app.count("--scrub-rate") != 0;
  if (options->scrubber.fixed_rate) options->scrubber.rate_bytes_per_second = flags.scrub_bytes_per_second;
  options->scrubber.pass_interval_ms = flags.scrub_interval_ms;
  options->reclaim.patience_ms = flags.reclaim_patience_s * 1000;
  options->reclaim.defragment_bytes_per_second = flags.defragment_bytes_per_second;
  options->sync_interval_ms = flags.sync_interval_ms;
  options->monitor.hung_after_ms = flags.hung_disk_s * 1000;
  options->control.host_name = flags.host_name;
  options->control.zone = flags.zone;
  options->control.rack = flags.rack;
  options->control.host_id = HostIdentity();
  options->control.version = BuildVersion();
  options->control.probe_peers = true;
  return Status::Ok();
}

int Fail(const Flags& flags, const Status& status, int code) {
  CAIRN_LOG(Error, "{}", status.message());
  FlushLog();
  // Whoever started us by hand is told as well.
  if (!flags.daemon.log.file.empty()) PrintMessage(std::cerr, "cairn-chunkserver", status.message());
  return code;
}

int Main(int argc, char** argv) {
  CreateFilesPrivately();
  FilterStandardStreams();
  CLI::App app("Chunkserver of Cairn: keeps checksummed chunks on local disks and serves them to clients.");
  app.footer(kFooter);
  DaemonFlags parser(app, "cairn-chunkserver");
  app.set_version_flag("--version", BuildVersion());
  AddBuildInfoFlag(app, "cairn-chunkserver");
  Flags flags;
  flags.daemon.log.program = "chunkserver";
  AddFlags(app, parser, flags);
  if (const auto page = GeneratedPage(app, {"cairn-chunkserver", BuildVersion()}, argc, argv)) {
    std::cout << *page;
    return kExitOk;
  }
  ServerOptions options;
  const auto validate = [&] {
    WarnOfOverlappingDisks(flags.data, parser.warn());
    return FillOptions(app, flags, &options);
  };
  if (const auto exit_code = parser.Parse(argc, argv, validate)) return *exit_code;
  options.flags = parser.Values();
  // A reload changes these, and the status shows them.
  std::erase_if(options.flags, [](const FlagValue& flag) { return flag.name == "data" || flag.name == "disk-tags" || flag.name == "storage-class"; });

  // Payloads are allocated and freed all the time: keep their memory instead of giving it back to the kernel,
  // whose fresh pages are several times slower.
  mallopt(M_MMAP_THRESHOLD, 32 << 20);
  mallopt(M_TRIM_THRESHOLD, 128 << 20);
  mallopt(M_ARENA_MAX, static_cast<int>(std::max(4U, BulkThreads())));

  auto readiness = Readiness::WhileLoading(flags.daemon);
  flags.mounts.Await(flags.data);
  flags.daemon.reloads = true;
  std::error_code unknown;
  const std::filesystem::path started_in = std::filesystem::current_path(unknown);
  Result<std::unique_ptr<Daemon>> daemon = Daemon::Start(flags.daemon);
  if (!daemon.ok()) {
    PrintMessage(std::cerr, "cairn-chunkserver", daemon.status().message());
    return ExitCodeOf(daemon.status());
  }
  LoadProgress progress;
  options.load_progress = &progress;
  const auto own_identity = [&flags](const std::string& directory) -> Result<DiskIdentity> {
    CAIRN_ASSIGN_OR_RETURN(const DiskIdentity identity, ReadIdentity(directory));
    return Adopts(flags, identity) ? DiskIdentity() : identity;
  };
  auto loading = std::make_unique<LoadingReporter>(
      LoadingReporter::Options{flags.data, own_identity, options.control.masters, options.identity}, &progress);
  Result<std::vector<Disk>> disks = OpenDisks(flags, &progress);
  if (!disks.ok()) return Fail(flags, disks.status(), ExitCodeOf(disks.status()));

  metrics::Registry registry;
  DataMetrics data_metrics(registry);
  options.peer_lanes = net::DefaultLanes();  // now that the limit of open files is raised
  options.data.max_answer_bytes = WithinMemory(options.data.max_answer_bytes, 32);
  options.data.metrics = &data_metrics;  // heartbeats tell the master, whoever scrapes or not
  std::atomic<bool> was_refused{false};
  Result<std::unique_ptr<ChunkServer>> server =
      ChunkServer::Start(options, *std::move(disks), [&](const Status& why) {
        Fail(flags, why, kExitIdentity);
        was_refused = true;
        (*daemon)->RequestShutdown();
      });
  loading.reset();
  if (!server.ok()) {
    const bool in_use = server.status().cause() == Cause::kAddressInUse;
    const bool unknown_name = server.code() == StatusCode::kUnavailable && !in_use;
    return Fail(flags, server.status(),
                in_use         ? kExitInUse
                : unknown_name ? kExitUnavailable
                               : ExitCodeOf(server.status()));
  }
  CAIRN_LOG(Info, "cairn-chunkserver {} serves {} data director{} at {}", BuildInfo(), flags.data.size(),
            flags.data.size() == 1 ? "y" : "ies", (*server)->data_address());
  if (!flags.address_file.empty()) {
    const Status written = WriteFileAtomically(flags.address_file, (*server)->data_address() + "\n");
    if (!written.ok()) return Fail(flags, written, kExitFailure);
  }
  const auto server_metrics = AddServerMetrics(registry, **server);
  flags.metrics.tls = [&server] { return (*server)->keyring().context(); };
  flags.metrics.obstacle = [&server] {
    if (std::ranges::none_of((*server)->disks().States(), [](const DiskStatus& disk) { return disk.failure.ok(); })) return "every disk has failed";
    return (*server)->registered() ? "" : "not registered at a master";
  };
  auto endpoint = metrics::Endpoint::Start(flags.metrics, registry);
  if (!endpoint.ok()) return Fail(flags, endpoint.status(), ExitCodeOf(endpoint.status()));
  if (const Status ready = (*daemon)->Ready(); !ready.ok()) return Fail(flags, ready, kExitFailure);
  readiness.reset();
  readiness = std::make_unique<Readiness>(std::chrono::seconds(5), flags.metrics.obstacle);
  (*daemon)->WaitForShutdown([&] {
    auto wanted = ConfiguredDisksNow(argc, argv, started_in);
    if (!wanted) return (*server)->ChangeDisks({.problems = {"the configuration is not valid; --check-config says why"}});
    ReloadDisks(**server, *std::move(wanted), std::bind_front(&OpenDisk, std::cref(flags), &progress));
    CAIRN_LOG(Info, "the disks of the configuration were read again");
  });
  readiness.reset();
  endpoint->reset();  // who asks for the metrics looks at the server
  (*server)->Stop();
  CAIRN_LOG(Info, "stopped");
  return was_refused ? kExitIdentity : kExitOk;
}

}  // namespace
}  // namespace cairn::chunkserver

int main(int argc, char** argv) { return cairn::chunkserver::Main(argc, argv); }
