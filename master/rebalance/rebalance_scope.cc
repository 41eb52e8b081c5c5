#include "master/rebalance/rebalance_scope.h"

#include <algorithm>
#include <iterator>

#include "master/servers/server_selection.h"
#include "master/servers/spare_room.h"
#include "master/state/chunks/chunk_files.h"
#include "master/state/queries.h"

namespace cairn::master {
namespace {

constexpr size_t kMaxNamed = 5;

// Why it cannot take part; empty: it can.
std::string Hindrance(const BalanceServer& server, const std::string& storage_class) {
  if (!server.place.up) return "is down";
  if (!server.place.reachable) return "is unreachable";
  if (!server.place.accepting) return "is " + std::string(server.place.closed_as);
  if (server.capacity_bytes > 0) return "";
  return storage_class.empty() ? "has no working disk with room for chunks" : "has no working disk of class '" + storage_class + "'";
}

}  // namespace

uint64_t CapacityOf(const proto::DiskInfo& disk) {
  return disk.used_bytes() + disk.free_bytes() - std::min(disk.free_bytes(), disk.reserve_bytes());
}

std::vector<proto::DiskInfo> BalanceScope::Disks(const ServerInfo& server) const {
  std::vector<proto::DiskInfo> disks;
  std::copy_if(server.disks.begin(), server.disks.end(), std::back_inserter(disks), [&](const proto::DiskInfo& disk) {
    return !disk.failed() && HasTag(disk.storage_class(), scope_.storage_class());
  });
  return disks;
}

std::vector<DiskFill> BalanceScope::Fills(const ServerInfo& server) const {
  std::vector<DiskFill> fills;
  if (scope_.inode() != 0 || !server.features.Has(Feature::kDiskPlacement)) return fills;
  for (const proto::DiskInfo& disk : Disks(server))
    fills.push_back({disk.storage_class(), disk.file_system_id(), disk.used_bytes(), disk.draining() || IsHung(disk) ? 0 : CapacityOf(disk)});
  if (BalanceGroups(fills).empty()) fills.clear();
  return fills;
}

std::vector<BalanceScope> BalanceScope::Parts(const MetaReader& reader, const ServerRegistry& servers) const {
  const PolicyTraits traits = TraitsOfPolicies(reader);
  std::vector<BalanceScope> parts;
  BalanceScope rest = *this;
  for (const std::string& tag : traits.storage_classes) {
    const auto mixes = [&](const auto& each) { return each.second.mixed && each.second.in_class(tag); };
    if (!storage_class().empty() || std::ranges::none_of(servers.all(), mixes)) continue;
    parts.emplace_back(scope_).scope_.set_storage_class(tag);
    rest.own_classes_.insert(tag);
  }
  parts.push_back(std::move(rest));
  for (BalanceScope& part : parts) part.keeps_trash_ = traits.keeps_trash;
  return parts;
}

std::vector<BalanceServer> BalanceScope::Servers(const ServerRegistry& servers) const {
  std::set<ServerId> chosen;
  // A rack that became empty meanwhile leaves the others.
  (void)SelectServers(servers, scope_.servers(), scope_.racks(), scope_.zones(), &chosen);
  std::vector<BalanceServer> out;
  for (const PlacementServer& place : servers.ForPlacement(scope_.storage_class())) {
    BalanceServer one{.place = place, .in_scope = !limits_servers() || chosen.contains(place.server)};
    one.place.free_bytes = RoomOfServer(*servers.Find(place.server), storage_class(), keeps_trash_);
    for (const proto::DiskInfo& disk : Disks(*servers.Find(place.server))) {
      one.used_bytes += disk.used_bytes();
      if (disk.draining()) continue;
      one.capacity_bytes += CapacityOf(disk);
      ++one.disks;
    }
    out.push_back(std::move(one));
  }
  return out;
}

Status BalanceScope::Check(const MetaReader& reader, const ServerRegistry& servers) const {
  if (scope_.ByteSizeLong() == 0) return Status::Ok();  // a cluster of one server is balanced
  std::set<ServerId> chosen;
  CAIRN_RETURN_IF_ERROR(SelectServers(servers, scope_.servers(), scope_.racks(), scope_.zones(), &chosen));
  if (scope_.inode() != 0 && !InodeExists(reader, InodeId(scope_.inode()))) {
    return {StatusCode::kNotFound,
            "the directory that the rebalancing is limited to (inode " + std::to_string(scope_.inode()) + ") is gone"};
  }
  std::string hindered;
  size_t in_scope = 0;
  size_t taking_part = 0;
  size_t named = 0;
  for (const BalanceServer& server : Servers(servers)) {
    if (!server.in_scope) continue;
    ++in_scope;
    if (BalanceModel::TakesPart(server)) {
      if (!Fills(*servers.Find(server.place.server)).empty()) return Status::Ok();
      ++taking_part;
    } else if (++named <= kMaxNamed) {
      hindered += (hindered.empty() ? ": " : ", ") + ToString(server.place.server) + " " +
                  Hindrance(server, scope_.storage_class());
    }
  }
  if (taking_part >= 2) return Status::Ok();
  if (named > kMaxNamed) hindered += ", and " + std::to_string(named - kMaxNamed) + " more";
  return {StatusCode::kFailedPrecondition,
          "nothing can be evened out: " + std::to_string(taking_part) + " of the " + std::to_string(in_scope) +
              (in_scope == 1 ? " server" : " servers") + " in the scope can take part" + hindered +
              "; moves stay among the servers of the scope, so it needs at least two that are up and in service"};
}

bool BalanceScope::Covers(const MetaReader& reader, const proto::ChunkRecord& record, const proto::Policy& policy) const {
  if (!scope_.storage_class().empty() && policy.storage_class() != scope_.storage_class()) return false;
  return scope_.inode() == 0 || ChunkIsBelow(reader, record, InodeId(scope_.inode()));
}

std::string BalanceScope::Text(const MetaReader& reader) const {
  std::string text;
  const auto part = [&text](const std::string& more, const char* separator) {
    text += (text.empty() ? "" : separator) + more;
  };
  for (const uint32_t server : scope_.servers()) part(ToString(ServerId(server)), ", ");
  for (const std::string& rack : scope_.racks()) part("rack " + rack, ", ");
  for (const std::string& zone : scope_.zones()) part("zone " + zone, ", ");
  if (!text.empty()) text = "between " + text;
  if (scope_.inode() != 0) part("files below " + PathOf(reader, InodeId(scope_.inode())), "; ");
  if (!scope_.storage_class().empty()) part("storage class " + scope_.storage_class(), "; ");
  return text;
}

}  // namespace cairn::master
