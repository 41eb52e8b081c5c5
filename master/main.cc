// cairn-master: the metadata service of a Cairn cluster.
#include <CLI/CLI.hpp>
#include <algorithm>
#include <cctype>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <iostream>
#include <future>
#include <thread>

#include "common/admin_token.h"
#include "common/command_pages.h"
#include "common/cpu_limit.h"
#include "common/daemon.h"
#include "common/daemon_flags.h"
#include "common/escape.h"
#include "common/log.h"
#include "common/memory_limit.h"
#include "common/private_files.h"
#include "common/mount_guard.h"
#include "common/mount_identity.h"
#include "common/mount_watch.h"
#include "common/net/address.h"
#include "common/readiness.h"
#include "common/security/certificates.h"
#include "common/terminal.h"
#include "common/version/flag.h"
#include "common/wrong_owner.h"
#include "master/access/cluster_key.h"
#include "master/etcd/etcd_client.h"
#include "master/service/store_survey.h"
#include "master/replication/admission.h"
#include "master/restore.h"
#include "master/seed/cluster_marks.h"
#include "master/seed/migration.h"
#include "master/seed/new_authority.h"
#include "master/seed/seed_receiver.h"
#include "master/service/master_server.h"
#include "master/store/rocksdb_store.h"
#include "common/net/tls_context.h"
#include "master/copies/stored_copies.h"
#include "master/tails/tail_file.h"

namespace {

using cairn::kMillisecondsFlag;
using cairn::kMillisPerDay;
using cairn::kMillisPerHour;
using cairn::kMillisPerMinute;
using cairn::kMillisPerSecond;
using cairn::Status;
using cairn::StatusCode;

struct Flags {
  std::string data;
  cairn::MountGuard mounts;
  std::string address_file;
  std::string restore;
  std::vector<std::string> show_copies;
  bool accept_rollback = false;
  cairn::master::RollbackOptions rollback;
  bool show_position = false;
  cairn::master::SurveyOptions survey;
  bool leave_etcd = false;
  bool recover_etcd = false;
  bool accept_copied_tails = false;
  bool new_authority = false;
  std::string ca_certificate_file;
  std::string ca_key_file;
  std::string admin_token_file;
  std::string metadata_sync = "periodic";
  uint64_t cache_bytes = cairn::WithinMemory(uint64_t{16} << 30, 16);
  uint64_t min_free_bytes = 256 << 20;
  cairn::DaemonOptions daemon;
  cairn::master::MasterServerOptions server;

  bool offline() const { return show_position || leave_etcd || recover_etcd || accept_copied_tails || new_authority; }
  std::string token_file() const { return admin_token_file.empty() ? data + "/admin-token" : admin_token_file; }
};

// "host:port" with a port of 0 to 65535; the host may be a name, an IPv4 address or [IPv6].
std::string CheckAddress(const std::string& text) {
  return cairn::net::ParseHostPort(text).status().message();
}

void AddFlags(CLI::App* app, cairn::DaemonFlags& parser, Flags* flags) {
  auto& core = flags->server.core;
  parser.RequireToStart(app->add_option("--data", flags->data, "Data directory; holds the metadata store"));
  app->add_option("--mount-records", flags->mounts.records, cairn::MountGuard::kRecordsHelp);
  parser.AddQuantity("--mount-wait-s", flags->mounts.wait_s, cairn::kSecondsFlag,
                     cairn::MountGuard::kWaitHelp, 0, kMillisPerDay);
  app->add_option("--listen", flags->server.listen,
                  "Address to listen on, host:port; port 0 takes a free one")
      ->check(CheckAddress)
      ->capture_default_str();
  app->add_option("--advertise", flags->server.advertise,
                  "host:port that others use; default: the listening address");
  app->add_option("--metrics-address", flags->server.metrics.address,
                  "Serve Prometheus metrics at http://host:port/metrics; default: not at all")
      ->check(CheckAddress);
  app->add_option("--console", flags->server.console.address,
                  "Serve the web console at http://host:port/ (usually 127.0.0.1:9480); default: not at all")
      ->check(CheckAddress);
  app->add_flag("--console-remote", flags->server.console.remote,
                "Let other machines reach the console, unencrypted in an open cluster; reading needs a login, too");
  app->add_option("--console-cert", flags->server.console.certificate_file,
                  "PEM certificate for HTTPS of the console and the metrics; default: one of the cluster's authority");
  app->add_option("--console-key", flags->server.console.key_file, "PEM key of --console-cert");
  app->add_option("--console-host", flags->server.console.hosts,
                  "A further name by which browsers reach the console (repeatable); addresses need none");
  app->add_option("--console-url-file", flags->server.console.url_file, "Write the console's URL to this file");
  app->add_option("--admin-token-file", flags->admin_token_file,
                  "Token of administrators, made (mode 0600) when it is missing; default: admin-token in the data directory");
  app->add_option("--address-file", flags->address_file,
                  "Write the actual host:port to this file once listening");
  app->add_option("--metadata-sync", flags->metadata_sync,
                  "periodic: the log is on disk within --metadata-sync-ms; always: before every answer")
      ->transform(CLI::IsMember({"periodic", "always"}, CLI::ignore_case))
      ->capture_default_str();
  parser.AddQuantity("--metadata-sync-ms", core.metadata_sync_ms, kMillisecondsFlag,
                     "Longest time between two syncs of the log", 1, 10 * kMillisPerSecond);
  parser.AddQuantity("--session-lease-ms", core.session_lease_ms, kMillisecondsFlag,
                     "How long others wait for the leases and locks of a silent client", kMillisPerSecond, 10 * kMillisPerMinute);
  parser.AddQuantity("--courtesy-ms", core.courtesy_ms, kMillisecondsFlag,
                     "How much longer a silent client keeps leases and locks that nobody else needs; 0: not at all", 0, 7 * kMillisPerDay);
  parser.AddQuantity("--write-timeout-ms", core.write_timeout_ms, kMillisecondsFlag,
                     "How long a write waits for its quorum before it fails", 100, 10 * kMillisPerMinute);
  parser.AddQuantity("--repair-grace-ms", core.repair_grace_ms, kMillisecondsFlag,
                     "How long repair waits for a missing server while enough replicas exist", 0, kMillisPerDay);
  parser.AddQuantity("--delete-grace-ms", core.delete_grace_ms, kMillisecondsFlag,
                     "Time between a durable delete and the erasure of its chunks", 0, kMillisPerDay);
  flags->server.address_probe_ms = 5'000;
  parser.AddQuantity("--address-probe-ms", flags->server.address_probe_ms, kMillisecondsFlag,
                     "How often the master checks that each chunkserver answers at its advertised address; 0: never", 0, kMillisPerHour);
  parser.AddQuantity("--server-silence-ms", core.server_silence_ms, kMillisecondsFlag,
                     "A chunkserver without heartbeat for so long is down", kMillisPerSecond, 10 * kMillisPerMinute);
  app->add_option("--max-repairs", core.max_repairs, "Repairs at a time in the cluster (default: one per disk, at least 16)");
  app->add_option("--max-repairs-per-server", core.max_repairs_per_server,
                  "Repairs at a time that touch one server (default: 4 per disk)");
  parser.AddQuantity("--repair-bytes-per-second", core.repair_bytes_per_second, cairn::kBytesPerSecondFlag,
                     "Bandwidth of each repair; 0: no limit");
  app->add_option("--max-sessions", core.max_sessions, "Client sessions at a time")->capture_default_str();
  app->add_option("--max-sessions-per-host", core.max_sessions_per_host, "Client sessions from one address")
      ->check(CLI::Range(1, 1'000'000))
      ->capture_default_str();
  app->add_option("--max-write-leases", core.max_write_leases_per_session, "Files that one session may write at a time")
      ->check(CLI::Range(1, 10'000'000))
      ->capture_default_str();
  app->add_option("--max-requests-per-session", core.max_requests_per_session,
                  "Requests outstanding in a session")
      ->capture_default_str();
  app->add_option("--max-read-leases", core.max_read_leases_per_session, "Read leases of one session")
      ->capture_default_str();
  app->add_option("--lease-budget", core.lease_budget, "Read leases of all sessions together")
      ->check(CLI::Range(1'000, 1'000'000'000))
      ->capture_default_str();
  core.comparison_threads = std::clamp(cairn::UsableCores() / 4, 1u, 8u);
  app->add_flag("--root-squash", core.root_squash, "Treat uid 0 of clients as nobody (65534)");
  parser.AddQuantity("--cache-mib", flags->cache_bytes, cairn::kMibFlag, "Cache of the metadata store (default: a sixteenth of the memory, from 64 MiB to 16 GiB)")
      ->default_str("");
  parser.AddQuantity("--min-free-mib", flags->min_free_bytes, cairn::kMibFlag,
                     "Free space of the data directory below which changes are refused");
  app->add_option("--restore", flags->restore, "Put this backup, or this copy from a data disk, into the (empty) data directory, then exit");
  app->add_option("--show-copies", flags->show_copies, "Check the copies of the metadata on this data disk and print them as JSON, then exit; repeatable")
      ->excludes("--restore")
      ->configurable(false);
  core.metadata_copies = 3;
  core.copy_thread = true;
  app->add_option("--metadata-copies", core.metadata_copies, "Chunkservers that keep a copy of the metadata; 0 turns the copies off and removes them")
      ->check(CLI::Range(0, 9))
      ->capture_default_str();
  app->add_flag("--accept-rollback", flags->accept_rollback,
                "Give up the changes that this out-of-date or damaged data directory lacks, as a restore does, then exit")
      ->excludes("--restore")
      ->configurable(false);
  app->add_flag("--supersede-masters", flags->rollback.supersede_masters, "Accept the rollback for all of several masters; stop them first")
      ->needs("--accept-rollback")
      ->configurable(false);
  app->add_option("--backup-dir", flags->server.backups.directory, "Back the metadata up into this directory on a schedule")
      ->check([](const std::string& path) { return path.empty() || path.starts_with('/') ? "" : "needs an absolute path"; });
  parser.AddQuantity("--backup-interval-seconds", flags->server.backups.interval_seconds, cairn::kSecondsFlag,
                     "Time between scheduled backups", kMillisPerSecond, 31 * kMillisPerDay)
      ->needs("--backup-dir");
  app->add_option("--backup-keep", flags->server.backups.keep, "Scheduled backups to keep")
      ->check(CLI::Range(1, 10'000))
      ->needs("--backup-dir")
      ->capture_default_str();
  app->add_option("--max-unknown-replicas", core.max_unknown_replicas,
                  "Replicas of no file that one server may lose in an hour without `cairn quarantine approve`")
      ->check(CLI::Range(0, 1'000'000'000))
      ->capture_default_str();
  app->add_option("--log-file", flags->daemon.log.file, "Log to this file, rotated; default: stderr");
  parser.AddLogLevel(flags->daemon.log.level);
  app->add_option("--pid-file", flags->daemon.pid_file, "Write the process id to this file");
  app->add_flag("--background", flags->daemon.background,
                "Return once the master serves, which goes on in the background");
}

std::string CheckName(const std::string& name) {
  const auto allowed = [](unsigned char c) { return std::isalnum(c) != 0 || c == '.' || c == '_' || c == '-'; };
  const bool valid = !name.empty() && name.size() <= 64 && name.front() != '-' && std::ranges::all_of(name, allowed);
  return valid ? "" : "needs 1 to 64 letters, digits, '.', '_' or '-', and no '-' first";
}

void AddGroupFlags(CLI::App* app, cairn::DaemonFlags& parser, Flags* flags) {
  auto& group = flags->server.group;
  app->add_option("--etcd", group.etcd.endpoints,
                  "Be one of several masters, with the log in these etcd members: HOST:PORT,...; default: a single master");
  app->add_option("--name", flags->server.name, "This master's name, unique in the cluster; default: its advertised address")
      ->check(CheckName);
  app->add_option("--etcd-prefix", group.prefix, "Prefix of this cluster's keys in etcd")->needs("--etcd")->capture_default_str();
  app->add_option("--etcd-cacert", group.etcd.ca_file, "Use TLS, and verify etcd against the authorities in this PEM file")->needs("--etcd");
  app->add_option("--etcd-cert", group.etcd.cert_file, "PEM file with the certificate that this master shows to etcd")->needs("--etcd");
  app->add_option("--etcd-key", group.etcd.key_file, "PEM file with the key of --etcd-cert")->needs("--etcd");
  parser.AddQuantity("--etcd-quota-mib", group.etcd_quota_bytes, cairn::kMibFlag,
                     "etcd's --quota-backend-bytes, for the warning that it is nearly full", 1 << 20)
      ->needs("--etcd");
  const auto command = [app](const char* name, bool& chosen, const char* help) {
    return app->add_flag(name, chosen, help)->excludes("--restore", "--accept-rollback")->configurable(false);
  };
  command("--show-position", flags->show_position, "Print how much of the log this data directory holds, then exit");
  app->add_option("--show-store", flags->survey.path, "Print as JSON how far this store, backup or copy reaches, or each one in this directory, then exit")
      ->configurable(false);
  app->add_flag("--verify-store", flags->survey.verify, "Also read all its tables")->needs("--show-store")->configurable(false);
  command("--leave-etcd", flags->leave_etcd, "With all masters stopped: close the log and make this a single master's directory, then exit")
      ->needs("--etcd")
      ->excludes("--show-position");
  command("--recover-etcd", flags->recover_etcd, "After the loss of etcd: let this data directory begin a new log, then exit")
      ->needs("--etcd")
      ->excludes("--show-position", "--leave-etcd");
  command("--accept-copied-tails", flags->accept_copied_tails,
          "Let the running masters go on from copies of their crashed directories, then exit; changes made after the copying are lost")
      ->needs("--etcd")
      ->excludes("--show-position", "--leave-etcd", "--recover-etcd");
}

void AddSecurityFlags(CLI::App* app, cairn::DaemonFlags& parser, Flags* flags) {
  auto& security = flags->server.core.security;
  app->add_flag("--secure", security.secure, "A new cluster requires TLS and identities from its start; an existing one is not changed");
  app->add_option("--cluster-key-file", security.key_file,
                  "The key that encrypts the certificate authority's secrets; default: cluster-key in the data directory or its parent");
  parser.AddQuantity("--certificate-lifetime", security.certificate_lifetime_seconds, cairn::kSecondsFlag,
                     "Lifetime of issued certificates, which renew themselves halfway through", kMillisPerSecond, 3650 * kMillisPerDay);
  CLI::Option* certificate = app->add_option("--ca-cert", flags->ca_certificate_file,
                                             "PEM file with your own intermediate CA, used when the authority is created");
  certificate->needs(app->add_option("--ca-key", flags->ca_key_file, "PEM file with the key of --ca-cert")->needs(certificate));
  app->add_flag("--new-authority", flags->new_authority,
                "After the loss or theft of the cluster key: replace it, the CA and the admin token, then exit. All machines must join again")
      ->excludes("--restore", "--accept-rollback", "--show-position", "--leave-etcd", "--recover-etcd", "--accept-copied-tails")
      ->configurable(false);
}

Status ReadOperatorCa(Flags& flags) {
  constexpr size_t kMaxCaBytes = 24 << 10;  // a JoinReply carries the chain twice, in one packet
  if (flags.ca_certificate_file.empty() && flags.ca_key_file.empty()) return Status::Ok();
  auto& security = flags.server.core.security;
  CAIRN_ASSIGN_OR_RETURN(security.ca_certificate, cairn::ReadTextFile(flags.ca_certificate_file));
  CAIRN_ASSIGN_OR_RETURN(security.ca_key, cairn::ReadTextFile(flags.ca_key_file));
  if (security.ca_certificate.find("PRIVATE KEY") != std::string::npos)
    return {StatusCode::kInvalidArgument, "the certificate file is sent to every peer, but holds a private key: use two files"};
  if (std::max(security.ca_certificate.size(), security.ca_key.size()) > kMaxCaBytes)
    return {StatusCode::kInvalidArgument, "a file is larger than 24 KiB: give only the CA and its own chain"};
  security.ca_certificate = cairn::EscapeInvalidUtf8(security.ca_certificate);
  if (!security.secure && !flags.new_authority)
    cairn::WarnTo(std::cerr, "cairn-master")("--ca-cert without --secure: a new cluster stays open until `cairn security enable`");
  if (const auto facts = cairn::security::ReadCertificate(security.ca_certificate); facts.ok()) {
    const int64_t left_seconds = facts->expires_unix_seconds - cairn::SystemClock::Get()->WallNanos() / cairn::kNanosPerSecond;
    if (left_seconds < security.certificate_lifetime_seconds) {
      cairn::WarnTo(std::cerr, "cairn-master")("--ca-cert has " + std::to_string(std::max<int64_t>(left_seconds, 0) * kMillisPerSecond / kMillisPerDay) +
                                               " days left; Cairn goes on after that, but browsers and Prometheus refuse it");
    }
  }
  return cairn::net::TlsContext::CheckIssuer({security.ca_certificate, security.ca_key});
}

void PlaceClusterKey(Flags& flags) {
  auto& security = flags.server.core.security;
  if (!security.key_file.empty()) return;
  std::error_code error;
  const auto data = std::filesystem::absolute(flags.data, error);
  security.key_file = data / "cluster-key";
  security.shared_key_file = (data / "../cluster-key").lexically_normal();
}

void WarnOfRestoredSecurity(const Flags& flags, const std::string& store_directory) {
  const std::string warning = cairn::master::SecurityAfterRestore(store_directory, flags.server.core.security);
  if (!warning.empty()) CAIRN_LOG(Warning, "{}", warning);
}

// A directory in which something else lives (a chunkserver's disk, somebody's files) does not become a master's.
Status CheckDataDirectory(const Flags& flags) {
  const std::string& directory = flags.data;
  const bool restore = !flags.restore.empty();
  const bool refilled = restore || flags.server.group.enabled();
  std::error_code error;
  if (std::filesystem::exists(directory + "/meta", error)) return Status::Ok();
  const std::string unfinished = cairn::master::UnfinishedRestore(directory + "/meta");
  if (!restore && std::filesystem::exists(unfinished, error))
    return {StatusCode::kFailedPrecondition, "a restore was interrupted (" + unfinished + "): repeat it with --restore, or remove that directory"};
  for (const auto& entry : std::filesystem::directory_iterator(directory, error)) {
    // The token stays when the metadata is restored from a backup, which does not contain it.
    if (entry.path().filename() == "lost+found" || entry.path().filename() == "admin-token" || entry.path() == unfinished) continue;
    if (entry.path().filename().string().starts_with("cluster-key")) continue;
    if (entry.path().filename() == cairn::master::TailFile::kName) continue;
    if (refilled && entry.path().filename().string().starts_with("meta.")) continue;  // metadata that was moved aside
    return {StatusCode::kWrongCluster, directory + " holds " + entry.path().filename().string() +
                                           ", which is not a master's: give --data an empty directory or a master's own"};
  }
  if (error) return {StatusCode::kIoError, "list " + directory + ": " + error.message()};
  return Status::Ok();
}

int ExitCodeOf(const Status& status) {
  switch (status.code()) {
    case StatusCode::kWrongCluster:
    case StatusCode::kVersionMismatch:
      return cairn::kExitIdentity;
    case StatusCode::kBusy:
      return cairn::kExitInUse;
    case StatusCode::kInvalidArgument:
      return cairn::kExitUsage;
    default:
      return cairn::kExitFailure;
  }
}

// A wrong owner does not heal, so it gets the exit code after which the unit is not restarted.
Status BlameOwner(const Flags& flags, const Status& status) {
  std::string why = cairn::IsPermissionError(status) ? cairn::ExplainWrongOwner(flags.data) : "";
  const auto& security = flags.server.core.security;
  const bool lacks_key = (status.code() == StatusCode::kFailedPrecondition || cairn::IsPermissionError(status)) &&
                         !cairn::master::ReadClusterKey(security).ok();
  for (const std::string& key : {security.key_file, security.shared_key_file}) {
    if (why.empty() && lacks_key && access(key.c_str(), F_OK) == 0) why = cairn::ExplainWrongOwner(key);
  }
  return why.empty() ? status : Status(StatusCode::kInvalidArgument, status.message() + ". " + why);
}

int Fail(const Flags& flags, const Status& failure) {
  const Status status = BlameOwner(flags, failure);
  if (!flags.daemon.log.file.empty()) cairn::PrintMessage(std::cerr, "cairn-master", status.ToString());
  CAIRN_LOG(Error, "{}", status.ToString());
  cairn::FlushLog();
  return ExitCodeOf(status);
}

// The commands that work on the store of a stopped master.
cairn::Result<std::string> RunOffline(const Flags& flags, const std::string& store_directory) {
  if (flags.new_authority) return cairn::master::ReplaceAuthority(store_directory, flags.server.core.security, flags.token_file());
  if (flags.show_position) return cairn::master::DescribeStore(store_directory);
  CAIRN_ASSIGN_OR_RETURN(const auto etcd, cairn::master::ConnectEtcd(flags.server.group.etcd));
  const auto command = flags.leave_etcd ? cairn::master::LeaveLog : cairn::master::RecoverLog;
  return command(store_directory, etcd.get(), flags.server.group.prefix);
}

bool IsWildcard(const std::string& host) { return host.empty() || host == "*" || host == "0.0.0.0" || host == "::"; }

Status Validate(Flags& flags) {
  if (const Status ca = ReadOperatorCa(flags); !ca.ok()) return {StatusCode::kInvalidArgument, "--ca-cert and --ca-key: " + ca.message()};
  const auto& group = flags.server.group;
  if (group.enabled()) CAIRN_RETURN_IF_ERROR(cairn::master::CheckEtcdOptions(group.etcd));
  if (!flags.restore.empty() || !flags.show_copies.empty() || !flags.survey.path.empty() || flags.accept_rollback || flags.offline())
    return Status::Ok();
  if (group.enabled()) {
    const auto address = cairn::net::ParseHostPort(cairn::master::AdvertisedAddress(flags.server, 1));
    if (!address.ok()) return address.status().WithContext("--advertise");
    if (IsWildcard(address->host)) {
      return {StatusCode::kInvalidArgument, "other machines cannot connect to " + address->host +
                                                ": with --etcd, give this master's own address with --advertise"};
    }
  }
  return cairn::master::console::CheckOptions(flags.server.console);
}

// A single master founds a cluster by serving an empty store. If it belongs to one already, it waits with the store
// closed, so that a restore can bring it. Null: it was stopped meanwhile.
cairn::Result<std::unique_ptr<cairn::master::MetaStore>> OpenOwnStore(const Flags& flags, const cairn::master::RocksdbStoreOptions& options,
                                                                      const cairn::Daemon& daemon, std::unique_ptr<cairn::Readiness>& readiness) {
  const cairn::master::ClusterMarks marks(options.directory, flags.server.core.security);
  const auto obstacle = [&](cairn::Uuid cluster = {}) {
    if (flags.server.group.enabled()) return std::string();
    return cairn::master::FoundingObstacle(cluster, marks.Read(), "restart it with the etcd settings of the other masters, or restore a backup");
  };
  const auto store_inode = [&] {
    struct stat found {};
    return stat(options.directory.c_str(), &found) == 0 ? found.st_ino : 0;
  };
  while (!daemon.ShutdownRequested()) {
    const std::string why = obstacle();
    const auto inode = store_inode();
    if (why.empty() || inode != 0) {
      CAIRN_ASSIGN_OR_RETURN(auto store, cairn::master::OpenRocksdbStore(options));
      CAIRN_ASSIGN_OR_RETURN(const auto facts, cairn::master::ReadStoreFacts(*store));
      if (!facts.blank) marks.Remember(facts.cluster);
      if (!facts.blank || why.empty() || obstacle(facts.cluster).empty()) return store;
    }
    if (flags.daemon.background) return Status(StatusCode::kWrongCluster, why);
    CAIRN_LOG(Warning, "{}", why);
    cairn::FlushLog();
    readiness.reset();
    readiness = std::make_unique<cairn::Readiness>(std::chrono::seconds(0), [why] { return why; });
    // The last pause lets a restore close the store.
    for (bool same = true; same && !daemon.ShutdownRequested(); std::this_thread::sleep_for(std::chrono::milliseconds(500)))
      same = obstacle() == why && store_inode() == inode;
  }
  return std::unique_ptr<cairn::master::MetaStore>();
}

int Serve(Flags& flags, const std::string& store_directory, cairn::Daemon& daemon, std::unique_ptr<cairn::Readiness> readiness) {
  cairn::master::RocksdbStoreOptions store_options;
  store_options.directory = store_directory;
  store_options.cache_bytes = flags.cache_bytes;
  store_options.write_buffer_bytes = cairn::WithinMemory(store_options.write_buffer_bytes, 8);
  auto store = OpenOwnStore(flags, store_options, daemon, readiness);
  if (!store.ok()) return Fail(flags, store.status());
  if (*store == nullptr) return cairn::kExitOk;
  const cairn::Uuid cluster = (*store)->cluster();
  auto& group = flags.server.group;
  group.store = store_options;
  const auto mount_id = cairn::MountIdentity(store_directory);
  if (!mount_id.ok()) return Fail(flags, mount_id.status());
  flags.server.mount_id = *mount_id;
  const Status usable = group.enabled() ? cairn::master::PrepareMigration(store->get(), cairn::BootIdentity(), *mount_id)
                                        : cairn::master::CheckMayServeAlone(**store);
  if (!usable.ok()) return Fail(flags, usable);

  const std::string token_file = flags.token_file();
  const auto token = cairn::LoadOrMakeAdminToken(token_file);
  if (!token.ok()) return Fail(flags, token.status());
  flags.server.admin_token = *token;
  if (flags.admin_token_file.empty()) group.shared_token_file = token_file;

  flags.server.core.metadata_sync_always = flags.metadata_sync == "always";
  flags.server.core.min_free_bytes = flags.min_free_bytes;
  flags.server.backups.mounts = flags.mounts;
  auto server = cairn::master::MasterServer::Start(flags.server, *std::move(store), cairn::SystemClock::Get(),
                                                   [](const Status&) {
                                                     // What is in memory and what is on disk may differ now:
                                                     // only a fresh start may serve again.
                                                     cairn::FlushLog();
                                                     std::_Exit(cairn::kExitFailure);
                                                   });
  if (!server.ok()) return Fail(flags, server.status());
  const std::string address = cairn::master::AdvertisedAddress(flags.server, (*server)->port());
  if (!flags.address_file.empty()) {
    const Status written = cairn::WriteFileAtomically(flags.address_file, address + "\n");
    if (!written.ok()) return Fail(flags, written);
  }
  if (group.enabled()) {
    CAIRN_LOG(Info, "listening at {} as one of several masters", address);
  } else {
    cairn::master::ClusterMarks(store_directory, flags.server.core.security).Remember(cluster);
    CAIRN_LOG(Info, "serving cluster {} at {}", (*server)->cluster_id(), address);
  }
  const Status ready = daemon.Ready();
  if (!ready.ok()) return Fail(flags, ready);
  readiness.reset();
  readiness = std::make_unique<cairn::Readiness>(std::chrono::seconds(10), [&server] { return (*server)->Obstacle(); });
  daemon.WaitForShutdown();
  readiness.reset();
  CAIRN_LOG(Info, "shutting down");
  auto stopped = std::async(std::launch::async, [&server] {
    (*server)->CollectTimes();
    (*server)->Stop();
  });
  if (stopped.wait_for(std::chrono::seconds(45)) != std::future_status::ready) {
    CAIRN_LOG(Error, "a backup or a disk holds up the stop, so the master ends without it; nothing acknowledged is lost");
    cairn::FlushLog();
    std::_Exit(cairn::kExitFailure);
  }
  cairn::FlushLog();
  return cairn::kExitOk;
}

// A master may be running with the same flags, so its directory, log and pid file are left alone.
cairn::Result<std::string> RunBesideMaster(const Flags& flags) {
  if (!flags.show_copies.empty()) return cairn::master::DescribeCopies(flags.show_copies, flags.server.core.security);
  CAIRN_ASSIGN_OR_RETURN(const auto etcd, cairn::master::ConnectEtcd(flags.server.group.etcd));
  return cairn::master::AcceptCopiedTails(etcd.get(), flags.server.group.prefix);
}

int PrintReport(const cairn::Result<std::string>& report) {
  if (!report.ok()) {
    cairn::PrintMessage(std::cerr, "cairn-master", report.status().ToString());
    return ExitCodeOf(report.status());
  }
  std::cout << *report << "\n";
  return cairn::kExitOk;
}

// In the background, the master leaves its working directory.
void MakePathsAbsolute(Flags& flags) {
  auto& server = flags.server;
  for (std::string* path : {&flags.data, &flags.admin_token_file, &server.core.security.key_file, &server.console.certificate_file,
                            &server.console.key_file, &server.console.url_file, &server.group.etcd.ca_file, &server.group.etcd.cert_file,
                            &server.group.etcd.key_file}) {
    std::error_code error;
    if (const std::string absolute = std::filesystem::absolute(*path, error); !error) *path = absolute;
  }
}

int Run(Flags& flags) {
  if (flags.daemon.background) MakePathsAbsolute(flags);
  PlaceClusterKey(flags);
  if (flags.accept_copied_tails || !flags.show_copies.empty()) return PrintReport(RunBesideMaster(flags));
  if (!flags.survey.path.empty()) return cairn::master::PrintStoreSurveys(flags.survey, flags.server);
  cairn::CreateFilesPrivately();
  auto readiness = cairn::Readiness::WhileLoading(flags.daemon);
  flags.mounts.Await({flags.data});
  auto daemon = cairn::Daemon::Start(flags.daemon);
  if (!daemon.ok()) {
    cairn::PrintMessage(std::cerr, "cairn-master", daemon.status().ToString());
    return ExitCodeOf(daemon.status());
  }
  if (const Status mounted = flags.mounts.Check(flags.data); !mounted.ok()) return Fail(flags, mounted);
  const std::string store_directory = flags.data + "/meta";
  cairn::CloseToOthers(store_directory);
  for (const std::string& secret : {flags.token_file(), cairn::master::ClusterKeyPath(flags.server.core.security)})
    cairn::UndoVolumeGroup(secret);
  if (const Status cleaned = cairn::master::CleanUpSeeding(store_directory); !cleaned.ok()) return Fail(flags, cleaned);
  if (flags.offline()) {
    const auto report = RunOffline(flags, store_directory);
    if (!report.ok()) return Fail(flags, report.status());
    std::cout << *report << (report->ends_with('\n') ? "" : "\n");
    cairn::FlushLog();
    return cairn::kExitOk;
  }
  if (flags.accept_rollback) {
    if (const Status tail = flags.rollback.supersede_masters ? cairn::master::ApplyTail(store_directory) : Status::Ok(); !tail.ok())
      CAIRN_LOG(Warning, "the synced tail is not applied: {}", tail.message());
    const auto kept = cairn::master::AcceptRollback(store_directory, flags.rollback);
    if (!kept.ok()) return Fail(flags, kept.status());
    CAIRN_LOG(Info, "the rollback is accepted, and the metadata as it was is kept in {}; start the master, then see `cairn master changes`", *kept);
    WarnOfRestoredSecurity(flags, store_directory);
    cairn::FlushLog();
    return cairn::kExitOk;
  }
  std::error_code error;
  std::filesystem::create_directories(flags.data, error);
  if (error) return Fail(flags, Status(StatusCode::kIoError, "create " + flags.data + ": " + error.message()));
  flags.mounts.Remember(flags.data);
  cairn::ExitWhenMountedOver(flags.data);
  if (const Status ours = CheckDataDirectory(flags); !ours.ok()) return Fail(flags, ours);
  if (!flags.restore.empty()) {
    const Status restored = cairn::master::RestoreBackup(flags.restore, store_directory, flags.server.core.security);
    if (!restored.ok()) return Fail(flags, restored);
    CAIRN_LOG(Info, "restored {} into {}", flags.restore, store_directory);
    WarnOfRestoredSecurity(flags, store_directory);
    cairn::FlushLog();
    return cairn::kExitOk;
  }
  return Serve(flags, store_directory, **daemon, std::move(readiness));
}

}  // namespace

int main(int argc, char** argv) {
  cairn::FilterStandardStreams();
  Flags flags;
  flags.daemon.log.program = "master";
  flags.server.core.version = cairn::BuildVersion();
  flags.server.core.build = cairn::BuildInfo();
  flags.server.metrics.program = "cairn-master";
  flags.server.metrics.version = cairn::BuildVersion();
  CLI::App app{"The metadata service of a Cairn cluster"};
  app.set_version_flag("--version", flags.server.core.version);
  cairn::AddBuildInfoFlag(app, "cairn-master");
  cairn::DaemonFlags parser(app, "cairn-master");
  AddFlags(&app, parser, &flags);
  AddGroupFlags(&app, parser, &flags);
  AddSecurityFlags(&app, parser, &flags);
  if (const auto page = cairn::GeneratedPage(app, {"cairn-master", cairn::BuildVersion()}, argc, argv)) {
    std::cout << *page;
    return cairn::kExitOk;
  }
  const auto validate = [&]() -> Status {
    if (app.count("--data") != 0 && flags.data.empty())  // the store would be /meta
      return {cairn::StatusCode::kInvalidArgument, "--data needs a value"};
    if (parser.check_only()) {  // a start reports it later, with another exit code
      const auto token = cairn::ReadAdminToken(flags.token_file());
      if (token.code() == StatusCode::kMalformed) return token.status();
    }
    return Validate(flags);
  };
  if (const auto exit_code = parser.Parse(argc, argv, validate)) return *exit_code;
  flags.server.flags = parser.Values();
  return Run(flags);
}
