#include "client/io/server_directory.h"

#include <algorithm>

namespace cairn::client {

void ServerDirectory::Update(const std::vector<ServerEntry>& servers) {
  std::lock_guard lock(mu_);
  for (const ServerEntry& entry : servers) servers_[entry.server] = entry;
  any_down_ = std::ranges::any_of(servers_, [](const auto& known) { return !known.second.alive; });
}

std::optional<ServerEntry> ServerDirectory::Find(ServerId server) const {
  std::lock_guard lock(mu_);
  auto it = servers_.find(server);
  if (it == servers_.end()) return std::nullopt;
  return it->second;
}

std::string ServerDirectory::AddressOf(ServerId server) const {
  std::lock_guard lock(mu_);
  const auto found = servers_.find(server);
  return found == servers_.end() ? "" : found->second.address;
}

std::vector<ServerEntry> ServerDirectory::All() const {
  std::vector<ServerEntry> all;
  {
    std::lock_guard lock(mu_);
    all.reserve(servers_.size());
    for (const auto& [id, entry] : servers_) all.push_back(entry);
  }
  std::sort(all.begin(), all.end(),
            [](const ServerEntry& a, const ServerEntry& b) { return a.server < b.server; });
  return all;
}

std::string ServerDirectory::Describe(ServerId server) const {
  const std::string address = AddressOf(server);
  return address.empty() ? ToString(server) : ToString(server) + " (" + address + ")";
}

replication::ReadCandidate ServerDirectory::AsCandidate(ServerId server, const FileDataOptions& client, int64_t now_ns) const {
  replication::ReadCandidate candidate{.server = server};
  candidate.suspect = trust_.Distrusted(server, now_ns);
  std::lock_guard lock(mu_);
  const auto found = servers_.find(server);
  if (found == servers_.end()) return candidate;
  const ServerEntry& entry = found->second;
  candidate.same_host = !entry.host_id.empty() && entry.host_id == client.host_id;
  candidate.same_zone = !entry.zone.empty() && entry.zone == client.zone;
  candidate.same_rack = !entry.rack.empty() && entry.rack == client.rack && (client.zone.empty() || entry.zone.empty() || candidate.same_zone);
  candidate.alive = entry.alive;
  candidate.load = entry.load;
  return candidate;
}

}  // namespace cairn::client
