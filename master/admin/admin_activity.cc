#include "master/admin/admin_activity.h"

#include <algorithm>
#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "common/escape.h"
#include "master/runtime/conversions.h"
#include "master/servers/server_registry.h"
#include "master/sessions/activity_meter.h"
#include "master/state/queries.h"

namespace cairn::master {
namespace {

constexpr size_t kBusiestListed = 10;
constexpr size_t kSlowestListed = 5;
// A slow disk takes so many times as long as its peers, and so much longer.
constexpr double kSlowDiskTimes = 5;
constexpr double kSlowDiskMs = 100;

using RatesByName = std::map<std::pair<uint64_t, std::string>, Use>;

void ListBusiest(const RatesByName& rates, google::protobuf::RepeatedPtrField<proto::Activity>* list) {
  using Row = const RatesByName::value_type*;
  std::vector<Row> all, busiest;
  for (const auto& row : rates) all.push_back(&row);
  const auto take = [&](auto measure) {
    const std::span first = std::span(all).first(std::min(all.size(), kBusiestListed));
    std::ranges::partial_sort(all, all.begin() + std::ssize(first), std::greater(), measure);
    for (const Row row : first) {
      if (std::ranges::count(busiest, row) == 0) busiest.push_back(row);
    }
  };
  take([](Row row) { return std::pair(row->second.bytes(), row->second.weight()); });
  take([](Row row) { return std::pair(row->second.requests, row->second.weight()); });
  std::ranges::sort(busiest, std::greater(), [](Row row) { return row->second.weight(); });
  for (const Row row : busiest) {
    proto::Activity& shown = *list->Add();
    shown.set_id(row->first.first);
    shown.set_name(EncodeName(row->first.second));
    shown.set_read_bytes_per_second(row->second.read_bytes);
    shown.set_written_bytes_per_second(row->second.written_bytes);
    shown.set_data_calls_per_second(row->second.data_calls);
    shown.set_requests_per_second(row->second.requests);
  }
}

void ListSlowestDisks(const ServerRegistry& servers, proto::ActivityResponse* response) {
  std::map<std::string, std::vector<proto::DiskLatency>> by_tags;
  for (const auto& [id, server] : servers.all()) {
    for (const proto::DiskInfo& disk : server.disks) {
      const uint64_t took_us = std::max(disk.probe_us(), disk.hung_ms() * 1000);
      if (!server.up || disk.failed() || took_us == 0) continue;
      proto::DiskLatency& shown = by_tags[disk.storage_class()].emplace_back();
      shown.set_server(id.value());
      shown.set_path(disk.path());
      shown.set_sync_ms(static_cast<double>(took_us) / 1000);
      shown.set_queued(disk.queued_writes());
    }
  }
  std::vector<proto::DiskLatency> all;
  for (auto& [tags, disks] : by_tags) {
    std::ranges::sort(disks, {}, &proto::DiskLatency::sync_ms);
    const double median_ms = disks[(disks.size() - 1) / 2].sync_ms();
    for (proto::DiskLatency& disk : disks) {
      disk.set_peers_ms(median_ms);
      disk.set_slow(disk.sync_ms() > std::max(kSlowDiskTimes * median_ms, median_ms + kSlowDiskMs));
      all.push_back(disk);
    }
  }
  std::ranges::sort(all, std::greater(),
                    [](const auto& disk) { return std::pair(disk.slow(), disk.sync_ms()); });
  for (size_t i = 0; i < all.size() && (i < kSlowestListed || all[i].slow()); ++i)
    *response->add_disks() = all[i];
}

// A user sees its own sessions. A host also sees those that can use nothing but its volumes.
bool TenantSees(const security::Principal& tenant, const Rights& rights, const ActivityMeter::Period& other) {
  if (other.principal.role == tenant.role && other.principal.id == tenant.id) return true;
  if (rights.pinned) return false;
  if (rights.all_volumes != proto::ACCESS_NONE) return true;
  return other.rights.all_volumes == proto::ACCESS_NONE && other.rights.admin == proto::ADMIN_NONE &&
         !other.rights.volumes.empty() && std::ranges::all_of(other.rights.volumes, [&](const auto& volume) {
           return rights.To(volume.first) != proto::ACCESS_NONE;
         });
}

}  // namespace

void ActivityAdmin::Answer(const proto::ActivityRequest& request,
                           const std::function<void(proto::ActivityResponse)>& done) const {
  const security::Principal tenant{.role = static_cast<security::Role>(request.tenant().role()),
                                   .id = request.tenant().id()};
  const Result<Rights> rights = RightsOf(deps_.shown, tenant);
  RatesByName clients, users, files;
  for (const auto& [session, period] : deps_.meter.periods()) {
    if (request.has_tenant() && !(rights.ok() && TenantSees(tenant, *rights, period))) continue;
    Use& client = clients[{session.value(), period.client_name}];
    for (const auto& [key, use] : period.rows) {
      client.Add(use, 1 / period.seconds);
      if (key.inode != 0) files[{key.inode, ""}].Add(use, 1 / period.seconds);
      if (key.uid != UseTable::kNoUser)
        users[{key.uid, period.rights.pinned ? period.rights.name : ""}].Add(use, 1 / period.seconds);
    }
  }
  proto::ActivityResponse response;
  ListBusiest(clients, response.mutable_clients());
  ListBusiest(users, response.mutable_users());
  ListBusiest(files, response.mutable_files());
  for (proto::Activity& file : *response.mutable_files())
    file.set_name(PathOf(deps_.shown, InodeId(file.id())));
  for (proto::Activity& user : *response.mutable_users())
    user.set_name("uid " + std::to_string(user.id()) + (user.name().empty() ? "" : " (" + user.name() + ")"));
  if (!request.has_tenant()) ListSlowestDisks(deps_.servers, &response);
  done(std::move(response));
}

}  // namespace cairn::master
