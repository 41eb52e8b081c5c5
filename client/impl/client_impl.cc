#include "client/impl/client_impl.h"

#include <chrono>
#include <functional>

#include "client/files/open_file.h"
#include "client/impl/write_behind_client.h"
#include "client/io/data_options.h"
#include "client/transactions/tree_sync.h"
#include "common/identity/keyring.h"

namespace cairn::client {
namespace {

constexpr size_t kRecallThreads = 32;

int64_t QuorumTimeoutMs(const ClientOptions& options) {
  if (options.hard) return kNoTimeLimitMs;
  return options.override_write_timeout ? options.write_timeout_ms : 0;
}

void AddIdentityStats(const identity::Keyring& keyring, ClientStats* stats) {
  stats->security = security::ModeName(keyring.mode());
  stats->certificate = keyring.context();
  if (const auto facts = keyring.facts()) {
    stats->identity = facts->name;
    stats->identity_role = security::RoleName(facts->principal.role);
    stats->certificate_expires_unix_seconds = facts->expires_unix_seconds;
  }
}

SessionOptions SessionOptionsOf(const ClientParts& parts) {
  return {.masters = parts.options.masters,
          .name = parts.options.name,
          .version = parts.options.version,
          .host_id = parts.host_id,
          .request_timeout_ms = parts.options.request_timeout_ms,
          .quorum_timeout_ms = QuorumTimeoutMs(parts.options),
          .connect_timeout_ms = parts.options.connect_timeout_ms,
          .as_administrator = parts.options.as_administrator,
          .admin_token = parts.options.admin_token,
          .rules = parts.service_rules,
          .brief_leases = parts.options.brief_leases};
}

WriteBack::Options WriteBackOptions(const ClientParts& parts) {
  return {.interval_ms = parts.write_back_ms,
          .batch_files = parts.write_back_files,
          .idle_lease_ms = parts.idle_lease_ms,
          .idle_chunk_ms = parts.idle_chunk_ms,
          .write_timeout_ms = parts.options.write_timeout_ms,
          .access_times_ms = parts.options.access_times_ms};
}

RecallHandler::Options RecallOptions(const ClientParts& parts) {
  return {.burst = std::chrono::microseconds(parts.burst_us),
          .burst_gap = std::chrono::microseconds(parts.burst_gap_us),
          .counters = parts.counters};
}

LockClient::RunLater RunLaterOn(Scheduler* workers) {
  return [workers](int64_t delay_ms, std::function<void()> work) {
    workers->RunAfter(delay_ms,
                      [workers, work = std::move(work)]() mutable { workers->Run(std::move(work)); });
  };
}

}  // namespace

ClientImpl::ClientImpl(ClientParts parts)
    : keep_alive_(std::move(parts.keep_alive)),
      connector_(std::move(parts.connector)),
      servers_(parts.servers),
      counters_(parts.counters),
      write_timeout_ms_(parts.options.write_timeout_ms),
      files_(parts.clock),
      workers_(std::make_unique<Scheduler>(kRecallThreads)),
      events_(&cache_, &locks_, &files_, &holds_, &gate_, &kernel_, &recalls_, &purger_, &evictor_, &commits_,
              &syncs_, workers_.get(), &capabilities_, parts.servers,
              [this] {
                const InterruptScope scope([this] { return shutdown_.stopping() || !session_.Connected(); });
                write_back_.CommitEverything();
                session_.SayTimesTold();
              }),
      cache_(
          parts.options.max_leases, parts.clock, [this] { return session_.ValidUntilNanos(); },
          parts.service_rules),
      session_(SessionOptionsOf(parts), connector_.get(), &events_, parts.clock),
      capabilities_(&session_, parts.capabilities),
      locks_(
          &session_, parts.options.request_timeout_ms,
          [this](Handle handle) {
            if (const HandlePtr open = handles_.Find(handle)) open->lock_lost = true;
          },
          RunLaterOn(workers_.get()), parts.lock_hold_back_ms),
      master_(&session_, &cache_),
      handles_(parts.rules, parts.options.caller_reports_losses),
      holds_(&master_, &files_),
      gate_(&session_, &cache_, &master_, &files_, &written_, parts.clock, parts.options.request_timeout_ms),
      kernel_(&cache_, &files_, parts.listener, parts.rules),
      access_times_(&session_, &cache_, &kernel_, session_.master_clock(), parts.options.access_times),
      commits_(&session_, &cache_, &shutdown_, &written_, &files_, parts.options.request_timeout_ms),
      lowering_(&session_, &cache_, &shutdown_, &written_, &files_, &holds_, &kernel_, &access_times_,
                &commits_, workers_.get(), parts.clock, parts.write_back_files),
      runner_(&session_, &cache_, &written_, &gate_, &lowering_, parts.options.request_timeout_ms),
      write_back_(&shutdown_, &written_, &holds_, &access_times_, &commits_, &lowering_, workers_.get(),
                  parts.clock, WriteBackOptions(parts), std::move(parts.gather_seals),
                  [this] { locks_.Expire(); }),
      recalls_(&session_, &cache_, &shutdown_, &files_, &holds_, &kernel_, &access_times_, &commits_,
               &evictor_, workers_.get(), parts.rules, RecallOptions(parts)),
      purger_(&session_, &cache_, &files_, &kernel_, workers_.get(), parts.rules),
      evictor_(&cache_, &shutdown_, &master_, &files_, &holds_, &kernel_, &access_times_, &purger_,
               workers_.get()),
      suspender_(&session_, &cache_, &shutdown_, &files_, &lowering_, &evictor_, workers_.get()),
      mapped_({&cache_, &shutdown_, &files_, &handles_, &gate_, &kernel_, workers_.get(), parts.clock,
               parts.service_rules}),
      removed_(parts.listener),
      attributes_(&session_, &cache_, &master_, &files_, &gate_, &commits_, &removed_, parts.rules),
      lookups_(&session_, &cache_, &master_, &attributes_),
      rename_sync_({&files_, &holds_, &commits_, &runner_, &lookups_,
                    parts.options.rename_sync && parts.service_rules.Hold(ServiceRule::kRenameSyncsSource)}),
      names_(&cache_, &master_, &written_, &files_, &attributes_, &lookups_, &removed_, &rename_sync_),
      xattrs_(&cache_, &master_, &gate_, &commits_),
      pacer_(&session_, &cache_, &handles_, parts.clock),
      reads_(&cache_, &handles_, &access_times_, &runner_, parts.files_ahead),
      syncs_(&session_, &cache_, &master_, &files_, &handles_, &commits_, &runner_, parts.rules),
      writes_(&session_, &cache_, &master_, &handles_, &gate_, &kernel_, &commits_, &runner_, &syncs_,
              session_.master_clock(), parts.rules, parts.options.request_timeout_ms,
              std::move(parts.send_held)),
      copies_(&handles_, &gate_, &access_times_, &runner_, &reads_, &writes_, session_.master_clock()),
      attribute_writer_(&session_, &cache_, &master_, &written_, &files_, &handles_, &holds_, &gate_,
                        &access_times_, &commits_, &lowering_, &attributes_, &writes_,
                        session_.master_clock(), parts.options.request_timeout_ms),
      opens_(&session_, &cache_, &master_, &written_, &files_, &handles_, &holds_, &access_times_, &lowering_,
             &purger_, &kernel_, &attributes_, &lookups_, &writes_, parts.options.request_timeout_ms),
      mount_sync_(&shutdown_, &master_, &written_, &access_times_, &write_back_, parts.counters,
                  parts.options.write_timeout_ms, std::move(parts.sync_servers), parts.unsynced),
      lock_ops_(&locks_, &handles_),
      trash_(&master_),
      policies_(&master_),
      records_({this, &session_, &cache_, &master_, &written_, &handles_, &gate_, &runner_, &pacer_, &syncs_,
                &writes_, session_.master_clock(), parts.service_rules}) {
  if (!parts.options.write_behind) return;
  behind_ = std::make_unique<WriteBehind>(
      parts.clock, parts.options.request_timeout_ms,
      DirectoryLeases::Ports{nullptr, &session_, &cache_, &master_, &shutdown_, parts.clock,
                             parts.service_rules},
      ChangeSender::Ports{nullptr, nullptr, &session_, &cache_, &files_, &handles_, &kernel_, &evictor_,
                          &lookups_, &rename_sync_, &names_, &writes_, &attribute_writer_, &opens_,
                          parts.service_rules},
      LocalChanges::Ports{nullptr, nullptr, &session_, &cache_, &handles_, &attributes_, &removed_, servers_,
                          this, parts.clock});
  recalls_.SetQueuedWork(&behind_->leases);
}

Result<std::unique_ptr<ClientImpl>> ClientImpl::Start(ClientParts parts) {
  if (parts.options.hard) parts.options.request_timeout_ms = kNoTimeLimitMs;
  auto make_data_path = std::move(parts.make_data_path);
  const ClientOptions options = parts.options;
  std::unique_ptr<ClientImpl> client(options.write_behind ? new WriteBehindClient(std::move(parts))
                                                          : new ClientImpl(std::move(parts)));
  if (options.inherited != nullptr) {
    client->session_.Inherit(*options.inherited);
  } else {
    CAIRN_RETURN_IF_ERROR(client->session_.Start());
  }
  client->files_.SetDataFactory(
      make_data_path(client->session_.cluster_id(), &client->master_, client->session_.write_timeout_ms()));
  if (options.inherited != nullptr) {
    client->handover_.Inherit(*options.inherited, options.inherited_groups);
    CAIRN_RETURN_IF_ERROR(client->session_.Start());
  }
  client->write_back_.Start();
  return client;
}

ClientImpl::~ClientImpl() {
  shutdown_.BeginStopping();
  shutdown_.LimitWaits(write_timeout_ms_);
  const InterruptScope scope([this] { return shutdown_.GaveUp(); });
  lock_ops_.AbandonLocks();
  write_back_.Stop();
  recalls_.AwaitFlushes();
  // The session's reader feeds the workers, and both feed the invalidator.
  session_.Stop(true);
  recalls_.Stop();
  workers_.reset();
  kernel_.Stop();
  // The files go with their last pins, while everything that their data may call still exists.
  handles_.Clear();
  written_.Clear();
}

ClientStats ClientImpl::Stats() {
  ClientStats stats;
  stats.cluster_id = session_.cluster_id();
  stats.master_requests = session_.requests();
  stats.lease_recalls = recalls_.count();
  stats.unsynced_renames = rename_sync_.unsynced();
  stats.leases = cache_.leases();
  stats.locks_decided_here = locks_.decided_here();
  locks_.Count(&stats.locks_held, &stats.locks_waiting);
  if (servers_ != nullptr) {
    for (const ServerEntry& server : servers_->All()) {
      if (server.alive) ++stats.servers_up;
      if (!server.alive) stats.servers_down.push_back(servers_->Describe(server.server));
    }
  }
  stats.state = session_.State();
  stats.lacks_volumes = session_.rights().lacks_volumes();
  stats.leader = session_.leader();
  const proto::MasterDirectory directory = session_.directory();
  stats.leader_epoch = directory.epoch();
  stats.known_masters.assign(directory.addresses().begin(), directory.addresses().end());
  if (const identity::Keyring* keyring = connector_->keyring()) AddIdentityStats(*keyring, &stats);
  if (counters_ != nullptr) {
    stats.data_requests = counters_->requests.load(std::memory_order_relaxed);
    stats.bytes_read = counters_->bytes_read.load(std::memory_order_relaxed);
    stats.bytes_written = counters_->bytes_written.load(std::memory_order_relaxed);
    stats.local_reads = counters_->local_reads.load(std::memory_order_relaxed);
    stats.local_read_bytes = counters_->local_read_bytes.load(std::memory_order_relaxed);
    stats.bytes_copied = counters_->bytes_copied.load(std::memory_order_relaxed);
    stats.bytes_relayed = counters_->bytes_relayed.load(std::memory_order_relaxed);
    stats.bytes_compressed = counters_->compression.plain_bytes.load(std::memory_order_relaxed);
    stats.compression_saved_bytes = counters_->compression.saved_bytes.load(std::memory_order_relaxed);
    stats.relay_fallbacks = counters_->relay_fallbacks.load(std::memory_order_relaxed);
    stats.bytes_copied_here = counters_->bytes_copied_here.load(std::memory_order_relaxed);
  }
  stats.bytes_copied_here += copies_.copied_here_bytes();
  files_.ForEach([&](const OpenFile& file) { stats.dirty_bytes += file.data->DirtyBytes(); });
  return stats;
}

static MountSync::SyncFileFn FileSyncerOf(Client& client) {
  return [&client](InodeId inode) {
    const Status synced = SyncOneFile(client, Caller{}, inode);
    return IsPathError(synced.code()) ? Status::Ok() : synced;
  };
}

Status ClientImpl::SyncAll() { return mount_sync_.SyncAll(FileSyncerOf(*this)); }

Status ClientImpl::SyncEverything() {
  Status status = mount_sync_.SyncEverything(FileSyncerOf(*this));
  CAIRN_RETURN_IF_ERROR(files_.untold().TakeAll());
  return status;
}

}  // namespace cairn::client
