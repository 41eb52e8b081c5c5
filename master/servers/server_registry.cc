#include "master/servers/server_registry.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>

#include "common/check.h"
#include "common/clock.h"
#include "common/wire/frame.h"
#include "master/runtime/channels.h"

namespace cairn::master {
namespace {

constexpr size_t kMaxDowns = 100;
constexpr int kMaxDisks = 256;
constexpr size_t kMaxDiskUuid = 64;  // these are recorded
constexpr size_t kMaxDiskPath = 4096;
constexpr uint32_t kMaxJoinedSince = 10'000;  // numbers of new servers follow the highest one

bool Usable(const proto::DiskInfo& disk) { return !disk.failed(); }

PlacementServer PlacementOf(const ServerInfo& server, const std::string& storage_class, const ServerSet& allowed) {
  const bool hung = server.hung(storage_class);  // not "full": writers must not get ENOSPC for it
  const bool spills = !hung && server.spills(storage_class);
  PlacementServer result{.server = server.id,
                         .up = server.up,
                         .full = !hung && !spills && server.full(storage_class),
                         .accepting = !hung && server.mode == proto::SERVER_IN_SERVICE && !server.in_maintenance(),
                         .in_class = server.in_class(storage_class),
                         .free_bytes = server.free_bytes(storage_class),
                         .host_id = server.host_id,
                         .rack = server.rack,
                         .zone = server.zone,
                         .reachable = server.unreachable.empty(),
                         .closed_as = hung ? "hung" : server.in_maintenance() ? "in maintenance" : "being drained",
                         .disks_failed = std::ranges::all_of(server.disks, [](const proto::DiskInfo& disk) { return disk.failed(); }),
                         .spills = spills,
                         .last_resort = !hung && server.mode == proto::SERVER_DRAINING && server.drain_has_chunks};
  if (allowed.Has(server.id)) return result;
  result.in_class = result.accepting = result.full = result.last_resort = false;
  result.outside_volume = true;
  result.closed_as = "outside the volume";
  return result;
}

void PlaceInTopology(ServerInfo& server) {
  server.zone = server.zone_set.value_or(server.own_zone);
  server.rack = server.rack_set.value_or(server.own_rack);
}

}  // namespace

uint64_t FreeAboveReserve(const proto::DiskInfo& disk) {
  return disk.free_bytes() > disk.reserve_bytes() ? disk.free_bytes() - disk.reserve_bytes() : 0;
}

std::string HungText(const proto::DiskInfo& disk) {
  return "an operation has not returned for " + std::to_string(disk.hung_ms() / 1000) +
         " s; it gets no new chunks. Check the device and the kernel log";
}

std::string ScrubWarning(const proto::DiskInfo& disk) {
  if (disk.failed() || !disk.scrub().behind()) return {};
  return fmt::format("its scrub needs another {} h and will miss its period of {} h; raise --scrub-rate or --scrub-period-hours",
                     (disk.scrub().left_s() + 3599) / 3600, disk.scrub().period_s() / 3600);
}

std::string UnreachableText(const ServerInfo& server) {
  return ToString(server.id) + " is unreachable at its advertised address (" + server.unreachable +
         "); check its --listen and --advertise, the name service and firewalls";
}

std::string FileSystemKey(const ServerInfo& server, const proto::DiskInfo& disk) {
  if (disk.file_system_id().empty()) return "disk/" + disk.disk_uuid();
  // Machines cloned from one image may agree in everything but their boot id.
  return server.host_id + "/" + server.boot_id + "/" + disk.file_system_id();
}

bool TakesNewChunks(const proto::DiskInfo& disk) {
  return Usable(disk) && !IsHung(disk) && !disk.draining() && HasRoomForChunks(disk.free_bytes(), disk.reserve_bytes());
}

uint64_t ServerInfo::free_bytes(const std::string& storage_class) const {
  uint64_t free = 0;
  for (const proto::DiskInfo& disk : disks) {
    if (!Usable(disk) || disk.draining() || !HasTag(disk.storage_class(), storage_class)) continue;
    free += FreeAboveReserve(disk);
  }
  return free;
}

bool ServerInfo::full(const std::string& storage_class) const {
  return std::none_of(disks.begin(), disks.end(), [&](const proto::DiskInfo& disk) {
    return TakesNewChunks(disk) && HasTag(disk.storage_class(), storage_class);
  });
}

bool ServerInfo::in_class(const std::string& storage_class) const {
  // A server that is down tells no disks: what it had cannot be judged.
  if (storage_class.empty() || disks.empty()) return true;
  // Once the disks of the class have left, what it gets lands on others.
  const auto stays = [](const proto::DiskInfo& disk) { return Usable(disk) && !disk.draining(); };
  const bool any_stays = std::ranges::any_of(disks, stays);
  return std::ranges::any_of(disks, [&](const proto::DiskInfo& disk) {
    return HasTag(disk.storage_class(), storage_class) && (stays(disk) || !any_stays);
  });
}

bool ServerInfo::spills(const std::string& storage_class) const {
  const auto has_room = [&](const proto::DiskInfo& disk) {
    return HasTag(disk.storage_class(), storage_class) && TakesNewChunks(disk) &&
           !NearlyFull(disk.free_bytes(), disk.reserve_bytes(), disk.total_bytes());
  };
  // A drain makes no write fail: its disk takes what the others cannot, until it is empty and may be pulled.
  const auto last_resort = [](const proto::DiskInfo& disk) {
    return disk.draining() && disk.chunks() > 0 && Usable(disk) && !IsHung(disk) && HasRoomForChunks(disk.free_bytes(), disk.reserve_bytes());
  };
  if (std::ranges::any_of(disks, last_resort) && full("")) return in_class(storage_class);
  return mixed && !storage_class.empty() && std::ranges::none_of(disks, has_room) && in_class(storage_class) && !full("");
}

bool ServerInfo::hung(const std::string& storage_class) const {
  return std::any_of(disks.begin(), disks.end(),
                     [&](const proto::DiskInfo& disk) { return IsHung(disk) && HasTag(disk.storage_class(), storage_class); }) &&
         full(storage_class);
}

bool ServerInfo::dependable() const {
  return up && unreachable.empty() && !in_maintenance() && std::any_of(disks.begin(), disks.end(), Usable) &&
         std::none_of(disks.begin(), disks.end(), [](const proto::DiskInfo& disk) { return IsHung(disk); });
}

bool ServerInfo::lost_disk() const {
  return std::ranges::any_of(disks, &proto::DiskInfo::failed) || std::ranges::any_of(roster, &proto::DiskRecord::missing);
}

bool ServerInfo::HasDisk(const proto::DiskInfo& disk) const {
  return !disk.disk_uuid().empty() && std::ranges::count(disks, disk.disk_uuid(), &proto::DiskInfo::disk_uuid) != 0;
}

uint64_t ServerInfo::chunks() const {
  uint64_t count = 0;
  for (const proto::DiskInfo& disk : disks) count += disk.chunks();
  return count;
}

void ServerRegistry::AddKnown(ServerId id, const proto::ServerRecord& record, int64_t now_ns) {
  ServerInfo& server = servers_[id];
  server.id = id;
  server.uuid = record.server_uuid();
  server.address = record.address();
  server.host_id = record.host_id();
  server.down_since_ns = now_ns;
  server.own_zone = record.zone();
  server.own_rack = record.rack();
  TakeRecord(id, record);
}

void ServerRegistry::TakeRecord(ServerId id, const proto::ServerRecord& record) {
  ServerInfo* server = Find(id);
  if (server == nullptr) return;
  const auto nanos = [](const proto::Time& time) {
    return time.seconds() * kNanosPerSecond + static_cast<int64_t>(time.nanos());
  };
  ++records_version_;
  server->mode = record.mode();
  server->mode_since_wall_ns = nanos(record.mode_since());
  server->maintenance_until_wall_ns = record.has_maintenance_until() ? nanos(record.maintenance_until()) : 0;
  server->mode_reason = record.mode_reason();
  server->drain_chunks = record.drain_chunks();
  server->drain_pace = record.mode() == proto::SERVER_DRAINING ? record.drain_pace() : proto::DrainPace();
  server->name = record.name();
  server->zone_set = record.has_zone_set() ? std::optional(record.zone_set()) : std::nullopt;
  server->rack_set = record.has_rack_set() ? std::optional(record.rack_set()) : std::nullopt;
  server->roster.assign(record.disks().begin(), record.disks().end());
  const std::pair before(server->zone, server->rack);
  PlaceInTopology(*server);
  if (before != std::pair(server->zone, server->rack)) NoteChange(*server);
}

uint32_t ServerRegistry::DownsLastHour(const ServerInfo& server, int64_t now_ns) {
  return static_cast<uint32_t>(std::count_if(server.downs_ns.begin(), server.downs_ns.end(), [&](int64_t at) {
    return now_ns - at < 3600 * kNanosPerSecond;
  }));
}

Status ServerRegistry::CheckRegister(const proto::Register& request, const std::string& cluster_id,
                                     int64_t now_ns, const ServerInfo** known) const {
  *known = nullptr;
  if (request.wire_version() != wire::kWireVersion) {
    return Status(StatusCode::kVersionMismatch, "the chunkserver speaks wire version " +
                                                    std::to_string(request.wire_version()) +
                                                    ", this master " + std::to_string(wire::kWireVersion));
  }
  if (!request.cluster_id().empty() && request.cluster_id() != cluster_id) {
    return Status(StatusCode::kWrongCluster, "the chunkserver's data belongs to cluster " +
                                                 request.cluster_id() + ", this master serves cluster " +
                                                 cluster_id);
  }
  Uuid uuid;
  if (!Uuid::Parse(request.server_uuid(), &uuid) || !uuid) {
    return Status(StatusCode::kInvalidArgument, "the registration carries no valid server_uuid");
  }
  if (request.data_address().empty()) {
    return Status(StatusCode::kInvalidArgument, "the registration carries no address of the data plane");
  }
  if (request.disks_size() > kMaxDisks) {
    return Status(StatusCode::kInvalidArgument, "the registration lists " + std::to_string(request.disks_size()) +
                                                    " disks; a chunkserver has at most " + std::to_string(kMaxDisks));
  }
  for (const proto::DiskInfo& disk : request.disks()) {
    if (disk.disk_uuid().size() > kMaxDiskUuid || disk.path().size() > kMaxDiskPath)
      return Status(StatusCode::kInvalidArgument, "the registration carries an id or path of a disk that is too long");
  }
  for (const auto& [id, server] : servers_) {
    if (server.uuid == request.server_uuid()) *known = &server;
  }
  const uint32_t highest = servers_.empty() ? 0 : servers_.rbegin()->first.value();
  const bool joined_since = *known == nullptr && !request.cluster_id().empty() && !servers_.contains(ServerId(request.server())) &&
                            request.server() <= highest + kMaxJoinedSince;
  if (request.server() != 0 && !joined_since && (*known == nullptr || (*known)->id.value() != request.server())) {
    return Status(StatusCode::kWrongCluster,
                  "the chunkserver says it is cs" + std::to_string(request.server()) + " with uuid " +
                      request.server_uuid() +
                      ", which this master has not recorded; its data belongs elsewhere");
  }
  if (*known != nullptr && (*known)->mode == proto::SERVER_REMOVED) {
    return Status(
        StatusCode::kWrongCluster,
        ToString((*known)->id) + " was removed from the cluster" +
            ((*known)->mode_reason.empty() ? "" : " (" + (*known)->mode_reason + ")") +
            "; start it with --adopt " + ToString((*known)->id) + " to join as a new server with its replicas, or take it back with "
            "`cairn server undrain " + ToString((*known)->id) + "`");
  }
  if (*known != nullptr && (*known)->up && (*known)->incarnation != request.incarnation() &&
      now_ns - (*known)->heard_ns < options_.silence_ns) {
    return Status(StatusCode::kAlreadyExists,
                  ToString((*known)->id) + " is connected from another process that is alive (" +
                      (*known)->address + ", heard " + FormatSeconds(now_ns - (*known)->heard_ns) + " ago); if these disks were moved "
                      "out of it, start with --adopt " + ToString((*known)->id));
  }
  return Status::Ok();
}

std::shared_ptr<ServerChannel> ServerRegistry::Accept(ServerId id, const proto::Register& request,
                                                      std::shared_ptr<ServerChannel> channel,
                                                      int64_t now_ns) {
  ServerInfo& server = servers_[id];
  std::shared_ptr<ServerChannel> replaced = std::move(server.channel);
  if (replaced != nullptr) by_channel_.erase(replaced.get());
  server.id = id;
  server.uuid = request.server_uuid();
  server.address = request.data_address();
  server.own_zone = request.zone();
  server.own_rack = request.rack();
  PlaceInTopology(server);
  server.host_id = request.host_id();
  server.host_name = request.host_name();
  server.boot_id = request.boot_id();
  server.version = request.version();
  server.features = Features::SharedWith(request.features());
  // The same process with other disks has only reloaded its configuration.
  const auto same_disk = [](const proto::DiskInfo& a, const proto::DiskInfo& b) {
    return a.disk_uuid() == b.disk_uuid() && a.storage_class() == b.storage_class();
  };
  if (server.incarnation == request.incarnation() && !server.downs_ns.empty() &&
      server.downs_ns.back() == server.down_since_ns &&
      !std::equal(server.disks.begin(), server.disks.end(), request.disks().begin(), request.disks().end(), same_disk))
    server.downs_ns.pop_back();
  server.incarnation = request.incarnation();
  server.disks.assign(request.disks().begin(), request.disks().end());
  server.mixed = server.features.Has(Feature::kDiskPlacement) &&
                 std::ranges::adjacent_find(server.disks, std::not_equal_to(), &proto::DiskInfo::storage_class) != server.disks.end();
  server.disk_moves.Clear();
  server.up = true;
  server.reached = false;
  server.unreachable.clear();
  server.peers.clear();
  server.twin = {};
  server.loading = {};
  server.reported = false;
  server.heard_ns = now_ns;
  server.registered_ns = now_ns;
  by_channel_[channel.get()] = id;
  server.channel = std::move(channel);
  NoteChange(server);
  return replaced;
}

std::vector<proto::DiskInfo> ServerRegistry::Heartbeat(ServerInfo& server, const proto::Heartbeat& heartbeat, int64_t now_ns,
                                                       int64_t wall_ns) {
  server.heard_ns = now_ns;
  server.load = heartbeat.load();
  server.serves_clients = heartbeat.serves_clients();
  constexpr int kMaxPeers = 128;
  server.peers.assign(heartbeat.peers().begin(), heartbeat.peers().begin() + std::min(heartbeat.peers_size(), kMaxPeers));
  server.traffic = heartbeat.traffic();
  server.disk_moves = heartbeat.disk_moves();
  server.reload_problem = heartbeat.reload_problem();
  server.latency.Update(heartbeat.traffic(), now_ns);
  if (heartbeat.wall_nanos() != 0) server.clock_skew_ns = heartbeat.wall_nanos() - wall_ns;
  std::vector<proto::DiskInfo> failed;
  if (heartbeat.disks_size() == 0) return failed;
  for (const proto::DiskInfo& disk : heartbeat.disks()) {
    const bool before = std::any_of(server.disks.begin(), server.disks.end(), [&](const proto::DiskInfo& known) {
      return known.failed() && known.read_only() == disk.read_only() && known.disk_uuid() == disk.disk_uuid() && known.path() == disk.path();
    });
    if (disk.failed() && !before) failed.push_back(disk);
  }
  server.disks.assign(heartbeat.disks().begin(), heartbeat.disks().end());
  return failed;
}

void ServerRegistry::NoteLoading(ServerInfo& server, const proto::LoadingProgress& progress, int64_t now_ns) {
  ServerInfo::Loading& loading = server.loading;
  if (server.up || (loading.since_ns && progress.steps() == loading.progress.steps())) return;
  if (!loading.since_ns) loading.since_ns = now_ns;  // not anew for each process: it may crash in a loop
  loading.progress = progress;
  loading.until_ns = std::min(now_ns + kLoadingStallNanos, *loading.since_ns + kLongestLoadingNanos);
}

void ServerRegistry::MarkDown(ServerInfo& server, int64_t now_ns) {
  if (server.channel != nullptr) by_channel_.erase(server.channel.get());
  server.channel.reset();
  if (!server.up) return;
  server.up = false;
  server.reported = false;
  server.down_since_ns = now_ns;
  server.downs_ns.push_back(now_ns);
  if (server.downs_ns.size() > kMaxDowns) server.downs_ns.pop_front();
  NoteChange(server);
}

std::vector<ServerId> ServerRegistry::Silent(int64_t now_ns) const {
  std::vector<ServerId> silent;
  for (const auto& [id, server] : servers_) {
    if (server.up && now_ns - server.heard_ns >= options_.silence_ns) silent.push_back(id);
  }
  return silent;
}

ServerInfo* ServerRegistry::Find(ServerId id) {
  auto it = servers_.find(id);
  return it == servers_.end() ? nullptr : &it->second;
}

const ServerInfo* ServerRegistry::Find(ServerId id) const {
  auto it = servers_.find(id);
  return it == servers_.end() ? nullptr : &it->second;
}

const ServerInfo* ServerRegistry::FindByName(const std::string& name) const {
  for (const auto& [id, server] : servers_) {
    if (server.name == name && server.mode != proto::SERVER_REMOVED) return &server;
  }
  return nullptr;
}

ServerInfo* ServerRegistry::FindByChannel(const ServerChannel* channel) {
  auto it = by_channel_.find(channel);
  return it == by_channel_.end() ? nullptr : Find(it->second);
}

bool ServerRegistry::IsUp(ServerId id) const {
  const ServerInfo* server = Find(id);
  return server != nullptr && server->up;
}

uint32_t ServerRegistry::up() const {
  return static_cast<uint32_t>(
      std::count_if(servers_.begin(), servers_.end(), [](const auto& entry) { return entry.second.up; }));
}

uint32_t ServerRegistry::known() const {
  return static_cast<uint32_t>(std::count_if(servers_.begin(), servers_.end(), [](const auto& entry) {
    return entry.second.mode != proto::SERVER_REMOVED;
  }));
}

std::string ServerRegistry::Describe(ServerId id) const {
  const ServerInfo* server = Find(id);
  if (server == nullptr) return ToString(id);
  return ToString(id) + " (" + (server->name.empty() ? "" : server->name + ", ") + server->address + ")";
}

std::string ServerRegistry::DownReason(ServerId id, int64_t now_ns) const {
  const ServerInfo* server = Find(id);
  if (server == nullptr) return ToString(id) + " is not known";
  if (server->up) return "";
  std::string reason = ToString(id) + " down since " + FormatSeconds(now_ns - server->down_since_ns);
  if (!server->loading.since_ns) return reason;
  const proto::LoadingProgress& progress = server->loading.progress;
  return fmt::format("{}, {}: {} of {} disks open, {} of {} replicas listed", reason,
                     now_ns < server->loading.until_ns ? "loading" : "did not finish loading in time", progress.opened_disks(),
                     progress.disks(), progress.listed_chunks(), progress.chunks());
}

std::vector<PlacementServer> ServerRegistry::ForPlacement(const std::string& storage_class, const ServerSet& allowed) const {
  std::vector<PlacementServer> result;
  for (const auto& [id, server] : servers_) {
    if (server.mode != proto::SERVER_REMOVED) result.push_back(PlacementOf(server, storage_class, allowed));
  }
  return result;
}

proto::ServerAddress ServerRegistry::Address(const ServerInfo& server) const {
  proto::ServerAddress address;
  address.set_server(server.id.value());
  address.set_address(server.address);
  address.set_host_id(server.host_id);
  address.set_zone(server.zone);
  address.set_rack(server.rack);
  address.set_alive(server.up);
  address.set_load(server.load);
  address.set_features(server.features.bits());
  return address;
}

std::vector<proto::ServerAddress> ServerRegistry::Addresses() const {
  std::vector<proto::ServerAddress> result;
  for (const auto& [id, server] : servers_) {
    if (server.mode != proto::SERVER_REMOVED) result.push_back(Address(server));
  }
  return result;
}

std::vector<PlacementServer> ServerRegistry::ForPlacement(const std::vector<ServerId>& ids, const std::string& storage_class,
                                                          const ServerSet& allowed) const {
  std::vector<PlacementServer> result;
  result.reserve(ids.size());
  for (const ServerId id : ids) {
    const ServerInfo* server = Find(id);
    if (server != nullptr && server->mode != proto::SERVER_REMOVED) result.push_back(PlacementOf(*server, storage_class, allowed));
  }
  return result;
}

void ServerRegistry::NoteChange(ServerInfo& server) {
  by_change_.erase(server.changed);
  server.changed = ++version_;
  by_change_[version_] = server.id;
}

std::vector<proto::ServerAddress> ServerRegistry::AddressesChangedAfter(uint64_t version) const {
  std::vector<proto::ServerAddress> result;
  for (auto it = by_change_.upper_bound(version); it != by_change_.end(); ++it) {
    const ServerInfo& server = servers_.at(it->second);
    if (server.mode != proto::SERVER_REMOVED) result.push_back(Address(server));
  }
  return result;
}

ClusterSpace ServerRegistry::Space() const {
  std::map<std::string, ClusterSpace> by_file_system;
  for (const auto& [id, server] : servers_) {
    if (server.mode == proto::SERVER_REMOVED) continue;
    for (const proto::DiskInfo& disk : server.disks) {
      if (disk.failed()) continue;
      by_file_system[FileSystemKey(server, disk)] = {disk.total_bytes(), FreeAboveReserve(disk)};
    }
  }
  ClusterSpace space;
  for (const auto& [key, one] : by_file_system) {
    space.total_bytes += one.total_bytes;
    space.free_bytes += one.free_bytes;
  }
  return space;
}

}  // namespace cairn::master
