// RepairManager: storage classes within servers. Which disk has a copy only its server knows, so it is told
// the class and moves the copy itself.
#include "master/repair/repair_manager.h"
#include "master/servers/commander.h"
#include "master/servers/spread.h"
#include "master/state/chunks/chunk_files.h"
#include "master/state/chunks/cold.h"
#include "master/state/queries.h"

namespace cairn::master {

void RepairManager::TellClasses(ChunkId chunk, const proto::ChunkRecord& record) {
  std::optional<Result<proto::Policy>> policy;
  for (const uint32_t member : record.members()) {
    const ServerInfo* server = deps_.servers.Find(ServerId(member));
    if (server == nullptr || !server->mixed) continue;
    if (!policy) policy.emplace(PolicyOfChunk(deps_.meta, record));
    if (policy->ok())
      deps_.commander.TellClass(server, StoredIdAt(chunk, record, server->id), (*policy)->storage_class());
  }
}

void RepairManager::OnStranded(ServerId server, ChunkId stored) {
  const ChunkId chunk = WholeChunkOf(stored);
  const auto record = ChunkRecordOf(deps_.meta, chunk);
  if (!settled() || deps_.time.overloaded() || !record || !IsRecordedCopy(*record, server, stored)) return;
  const ChunkFacts facts = FactsOf(chunk, *record);
  const Survival form{MembersToRead(*record), static_cast<uint32_t>(record->members_size())};
  PlacementRequest request{
      .replicas = form.intact, .write_quorum = form.intact, .domain = facts.domain, .exclude = {server}};
  request.scatter_width = IsCoded(*record) ? 0 : facts.scatter_width;
  request.most_per_domain = IsCoded(*record) ? form.losses() : 0;
  for (const MemberFacts& member : facts.members) {
    if (member.server != server) request.keep.push_back(member.server);
  }
  std::vector<PlacementServer> others = deps_.servers.ForPlacement(facts.storage_class, facts.allowed);
  for (PlacementServer& other : others) other.full = !other.first_choice() || other.free_bytes < facts.bytes;
  const auto placed = Place(request, others, facts.family != 0 ? facts.family : chunk.value());
  if (!placed.ok() || (Spread(deps_.servers).Exposed(*placed, form) & facts.attainable) != 0) return;
  Move(chunk, server, placed->back(), ToString(server) + " has no room on a disk of the storage class", {},
       [](bool) {});
}

}  // namespace cairn::master
