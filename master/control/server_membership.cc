#include "master/control/server_membership.h"

#include <vector>

#include "common/log.h"
#include "master/access/access_records.h"
#include "master/chunks/forgotten_writes.h"
#include "master/control/disk_adoption.h"
#include "master/control/server_access.h"
#include "master/control/server_keeper.h"
#include "master/log/commit_pipeline.h"
#include "master/log/event_log.h"
#include "master/log/id_allocator.h"
#include "master/log/outbox.h"
#include "master/rebalance/rebalancer.h"
#include "master/recovery/lineage.h"
#include "master/recovery/restore_witnesses.h"
#include "master/repair/power_cut_watch.h"
#include "master/repair/repair_manager.h"
#include "master/repair/replica_audit.h"
#include "master/runtime/options.h"
#include "master/runtime/request_metrics.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/silence_clock.h"
#include "master/runtime/term.h"
#include "master/servers/capability_keys.h"
#include "master/servers/commander.h"
#include "master/servers/server_sender.h"
#include "master/servers/spare_room.h"
#include "master/state/chunk_queries.h"
#include "master/state/keys.h"
#include "master/state/state_machine.h"
#include "master/state/stored_settings.h"
#include "master/store/feature_level.h"
#include "master/store/meta_store.h"
#include "master/store/meta_txn.h"

namespace cairn::master {
namespace {

void TellFailedDisk(EventLog& events, ServerId server, const proto::DiskInfo& disk) {
  events.Add(Severity::kError, "disk.failed",
             ToString(server) + ": disk " + disk.path() +
                 (disk.read_only() ? " is read-only; what it holds is copied to other disks: "
                                   : " failed; what it held is copied from other servers: ") +
                 disk.problem(),
             {.server = server});
}

// Holds the id of the joined identity with which the server last registered.
// Other peers can read the cluster key, or are admitted because the cluster is open to all.
bool HasJoinedIdentity(const security::Principal& peer) { return !peer.anonymous() && !peer.local(); }

Status CheckServerOwner(const MetaReader& meta, const ServerInfo& server, const security::Principal& peer) {
  if (!HasJoinedIdentity(peer)) return Status::Ok();
  if (server.channel != nullptr && server.channel->principal().local())
    return {StatusCode::kAlreadyExists, ToString(server.id) + " is connected from a master's machine"};
  const auto owner = LoadServerOwner(meta, server.id);
  if (!owner || owner->id() == peer.id) return Status::Ok();
  return {StatusCode::kNotPermitted, ToString(server.id) + " belongs to the identity " + owner->name() +
                                         "; if its disks have moved here, run `cairn identity revoke " +
                                         owner->name() + "`"};
}

// Taking a disk from a server needs the same right as taking its place.
Status CheckAdoptions(const MetaReader& meta, const ServerRegistry& servers, const proto::Register& request,
                      const security::Principal& peer) {
  for (const proto::DiskInfo& disk : request.disks()) {
    if (disk.former_server() == 0) continue;
    for (const auto& [id, other] : servers.all()) {
      if (other.uuid == request.server_uuid() || other.mode == proto::SERVER_REMOVED) continue;
      if (other.up && other.HasDisk(disk))
        return {StatusCode::kAlreadyExists, "disk " + disk.path() +
                                                " cannot be adopted: " + servers.Describe(id) +
                                                " is running with that disk, or with a copy of it"};
      const auto record = std::ranges::find(other.roster, disk.disk_uuid(), &proto::DiskRecord::disk_uuid);
      if (record != other.roster.end() && !record->missing())
        CAIRN_RETURN_IF_ERROR(CheckServerOwner(meta, other, peer));
    }
  }
  return Status::Ok();
}

// False if the server only needs an epoch floor because a disk has come or gone. A failed disk is amnesic at
// every registration, and counts once it works again. Each chunk's recovery sees what such disks have taken.
bool LostUnsyncedWrites(const proto::Register& request, const proto::RegisterReply& reply) {
  return std::ranges::any_of(request.disks(), [&](const proto::DiskInfo& disk) {
    const bool works_again = std::ranges::count(reply.missing_disks(), disk.disk_uuid()) != 0;
    return !disk.failed() && (works_again || (disk.amnesic() && !disk.intact()));
  });
}

void NoteTwin(ServerInfo& server, const proto::Register& request, int64_t now_ns) {
  ServerInfo::Twin& twin = server.twin;
  twin.where = request.data_address() + " on host " + request.host_name();
  twin.shares_disk = std::ranges::any_of(request.disks(), std::bind_front(&ServerInfo::HasDisk, &server));
  twin.last_ns = now_ns;
  if (twin.first_ns == 0) twin.first_ns = now_ns;
}

}  // namespace

void ServerMembership::OnRegister(const std::shared_ptr<ServerChannel>& channel,
                                  const proto::Register& request) {
  const ServerInfo* known = nullptr;
  Status check = CheckChunkserver(deps_.meta, channel->principal());  // again: the message may have waited
  if (check.ok())
    check = deps_.servers.CheckRegister(request, deps_.identity.cluster_id, deps_.time.now(), &known);
  if (check.code() == StatusCode::kAlreadyExists && known != nullptr)
    NoteTwin(*deps_.servers.Find(known->id), request, deps_.time.now());
  if (check.ok() && known != nullptr) check = CheckServerOwner(deps_.meta, *known, channel->principal());
  if (check.ok()) check = CheckAdoptions(deps_.meta, deps_.servers, request, channel->principal());
  const ServerAbilities abilities{Features::SharedWith(request.features()),
                                  FeatureLevelFromWire(request.max_feature_level())};
  const uint32_t level = FeatureLevel(deps_.meta);
  if (check.ok() && abilities.max_feature_level < level) {
    check = Status(StatusCode::kVersionMismatch, "the cluster is at feature level " + std::to_string(level) +
                                                     ", this chunkserver supports up to " +
                                                     std::to_string(abilities.max_feature_level) +
                                                     ": upgrade it");
  }
  if (!check.ok()) {
    CAIRN_LOG(Warning, "registration of {} refused: {}", request.data_address(), check.ToString());
    proto::MasterToChunkserver message;
    *message.mutable_register_reply()->mutable_status() = ToProto(check);
    deps_.outbox.ToServer(channel, std::move(message));
    deps_.outbox.AfterCommit([channel, check] { channel->Close(check); });
    return;
  }
  const bool is_new = known == nullptr;
  const bool joined_since = is_new && request.server() != 0;  // after the backup that was restored
  const ServerId id = joined_since ? ServerId(request.server())
                      : is_new     ? NextServerId(deps_.meta)
                                   : known->id;
  const bool changed = is_new || known->address != request.data_address() ||
                       known->own_zone != request.zone() || known->own_rack != request.rack() ||
                       known->host_id != request.host_id();
  if (changed) {
    proto::LogCommand command;
    auto* record = command.mutable_register_server();
    record->set_server(id.value());
    record->set_server_uuid(request.server_uuid());
    record->set_address(request.data_address());
    record->set_zone(request.zone());
    record->set_rack(request.rack());
    record->set_host_id(request.host_id());
    const ApplyResult result = deps_.pipeline.Apply(command);
    if (!result.ok()) {
      channel->Close(FromProto(result.reply.status()));
      return;
    }
  }
  deps_.pipeline.Write([&](MetaTxn* txn) { RecordAbilities(txn, id, abilities); });
  if (const security::Principal& peer = channel->principal(); HasJoinedIdentity(peer))
    deps_.pipeline.Put(Family::kMeta, OwnerKeyOf(id), keys::Key(peer.id));
  const bool was_up = !is_new && known->up;
  if (was_up) Down(*deps_.servers.Find(id), "it registered again");
  deps_.commander.OnServerUp(id);
  deps_.servers.Accept(id, request, channel, deps_.time.now());
  deps_.metrics.LeftBehind(id.value(), 0);
  deps_.events.Add(Severity::kInfo, is_new ? "server.new" : "server.up",
                   ToString(id) +
                       (joined_since ? ", which joined after the backup that was restored, is up at "
                        : is_new     ? " joined at "
                                     : " is up at ") +
                       request.data_address() + " (" + std::to_string(request.disks_size()) +
                       (request.disks_size() == 1 ? " disk)" : " disks)"),
                   {.server = id});
  for (const proto::DiskInfo& disk : request.disks()) {
    if (disk.failed()) TellFailedDisk(deps_.events, id, disk);
  }

  proto::MasterToChunkserver message;
  proto::RegisterReply* reply = message.mutable_register_reply();
  reply->set_cluster_id(deps_.identity.cluster_id);
  reply->set_server(id.value());
  reply->set_heartbeat_ms(deps_.options.heartbeat_ms);
  reply->set_incarnation(deps_.identity.incarnation);
  reply->set_features(abilities.features.bits());
  reply->set_feature_level(level);
  if (abilities.features.Has(Feature::kMasterDirectory) && deps_.identity.directory.log_id() != 0)
    *reply->mutable_directory() = deps_.identity.directory;
  // The floor exceeds every epoch granted so far, and thus any promise that a disk may have lost.
  for (const proto::DiskInfo& disk : request.disks()) {
    if (!disk.amnesic() || reply->epoch_floor() != 0) continue;
    const uint64_t above_all = deps_.ids.NextEpoch().value();
    reply->set_epoch_floor(deps_.options.rules.Hold(ServiceRule::kFloorAboveAll) ? above_all : above_all / 2);
  }
  deps_.capability_keys.OnRegistered(*deps_.servers.Find(id), reply);
  deps_.server_keeper.OnRegistered(id, request, reply);
  deps_.disk_adoption.OnRegistered(*deps_.servers.Find(id));
  const bool adopts = std::ranges::any_of(request.disks(), &proto::DiskInfo::former_server);
  reply->set_disks_adopted(adopts);
  deps_.witnesses.OnRegistered(request);
  deps_.audit.OnRegistered(id);
  if (!is_new)
    deps_.power_cuts.OnRegistered(id, Epoch(LostUnsyncedWrites(request, *reply) ? reply->epoch_floor() : 0));
  deps_.repair.OnServerUp();
  // Once it has the reply, a server stops telling of its power cut or of a disk's former owner.
  if (adopts || (!is_new && reply->epoch_floor() != 0)) deps_.pipeline.SyncRound();
  if (is_new) {
    // A new server must not learn an id that a loss of power could take back.
    deps_.pipeline.WhenDurable(deps_.pipeline.log_index(),
                               [this, channel, message] { deps_.outbox.ToServer(channel, message); });
  } else {
    deps_.outbox.ToServer(channel, std::move(message));
  }
  if (joined_since) deps_.forgotten.OnJoinedSince(id);
  if (adopts) deps_.forgotten.OnDisksAdopted(id);
  deps_.forgotten.OnRegistered(id, is_new && !joined_since && !adopts, request.answers_written_in());
  deps_.resume_procedures(id);
}

void ServerMembership::OnLoading(const std::shared_ptr<ServerChannel>& channel,
                                 const proto::Loading& notice) {
  ServerInfo* const server = deps_.servers.Find(ServerId(notice.server()));
  if (server == nullptr || server->uuid != notice.server_uuid() ||
      notice.cluster_id() != deps_.identity.cluster_id)
    return channel->Close({StatusCode::kWrongCluster, "this master has not recorded the chunkserver"});
  Status check = CheckChunkserver(deps_.meta, channel->principal());
  if (check.ok()) check = CheckServerOwner(deps_.meta, *server, channel->principal());
  if (check.ok()) ServerRegistry::NoteLoading(*server, notice.progress(), deps_.time.now());
  channel->Close(check);
}

void ServerMembership::IntroducePeers(const ServerInfo& server) {
  if (!server.features.Has(Feature::kRelayedWrites)) return;
  proto::MasterToChunkserver newcomer;
  (*newcomer.mutable_peers()->mutable_by_server())[server.id.value()] = server.address;
  proto::MasterToChunkserver others;
  for (const auto& [id, other] : deps_.servers.all()) {
    if (id == server.id || !other.features.Has(Feature::kRelayedWrites)) continue;
    (*others.mutable_peers()->mutable_by_server())[id.value()] = other.address;
    if (other.heard_ns != other.registered_ns) deps_.to_servers.SendToServer(id, newcomer);
  }
  if (others.has_peers()) deps_.to_servers.SendToServer(server.id, std::move(others));
}

void ServerMembership::OnHeartbeat(ServerInfo& server, const proto::Heartbeat& heartbeat) {
  // Nothing may precede the reply to a registration. The first heartbeat shows that it has arrived.
  if (server.heard_ns == server.registered_ns) IntroducePeers(server);
  const auto draining = [&] { return std::ranges::count(server.disks, true, &proto::DiskInfo::draining); };
  const auto drained_before = draining();
  const std::vector<proto::DiskInfo> failed =
      deps_.servers.Heartbeat(server, heartbeat, deps_.time.now(), deps_.time.wall());
  for (const proto::DiskInfo& disk : failed) TellFailedDisk(deps_.events, server.id, disk);
  if (!failed.empty()) deps_.audit.OnDiskFailed(server.id);
  proto::MasterToChunkserver message;
  message.mutable_heartbeat_reply()->set_number(heartbeat.number());
  message.mutable_heartbeat_reply()->set_sent_nanos(heartbeat.sent_nanos());
  *message.mutable_heartbeat_reply()->mutable_settings() = StoredSettings(deps_.meta);
  if (deps_.spare_room.keeps_trash())
    message.mutable_heartbeat_reply()->set_trash_margin_bytes(TrashMarginBytes(server));
  deps_.capability_keys.OnHeartbeat(server, heartbeat);
  deps_.server_keeper.OnHeartbeat(server, heartbeat, message.mutable_heartbeat_reply());
  deps_.disk_adoption.OnHeartbeat(server);
  deps_.rebalancer.OnHeartbeat(server, message.mutable_heartbeat_reply());
  if (server.features.Has(Feature::kDiskPlacement))
    deps_.witnesses.OnHeartbeat(heartbeat, message.mutable_heartbeat_reply());
  deps_.to_servers.SendToServer(server.id, std::move(message));
  if (server.mixed && draining() != drained_before)
    deps_.repair.OnServerReported(server.id);  // a class may have left
  constexpr int kMostStranded = 64;
  for (int i = 0; i < std::min(heartbeat.disk_moves().stranded_size(), kMostStranded); ++i)
    deps_.repair.OnStranded(server.id, ChunkId(heartbeat.disk_moves().stranded(i)));
}

void ServerMembership::Closed(const std::shared_ptr<ServerChannel>& channel, const std::string& reason) {
  if (ServerInfo* server = deps_.servers.FindByChannel(channel.get())) Down(*server, reason);
}

void ServerMembership::Down(ServerInfo& server, const std::string& reason) {
  if (!server.up) return;
  const ServerId id = server.id;
  deps_.events.Add(Severity::kWarning, "server.down", deps_.servers.Describe(id) + " is down: " + reason,
                   {.server = id});
  if (server.channel != nullptr) {
    deps_.outbox.AfterCommit([channel = server.channel, reason] {
      channel->Close(Status(StatusCode::kUnavailable, "counted as down: " + reason));
    });
  }
  deps_.servers.MarkDown(server, deps_.time.now());
  // It does not flap if its absence was planned, or if it gave up on a master that stood still.
  if (server.in_maintenance() || deps_.silence.CatchingUp(deps_.time.now())) server.downs_ns.pop_back();
  deps_.commander.OnServerDown(
      id, Status(StatusCode::kUnavailable, ToString(id) + " went down (" + reason + ")"));
  deps_.audit.OnDown(id);
  deps_.forgotten.OnDown(id);
  deps_.repair.OnServerDown(id);
}

}  // namespace cairn::master
