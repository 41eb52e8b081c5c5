#include "tests/sim/service/cold_watch.h"

#include <fmt/format.h>

#include "common/stripes/erasure_code.h"
#include "master/state/chunks/cold.h"

namespace cairn::sim::service {

ColdWatch::ColdWatch(Cluster* cluster) : cluster_(*cluster), world_(cluster->world) {
  if (!cluster->Has(kCold)) return;
  cluster->gateway.to_server.emplace_back([this](Connection& end, proto::MasterToChunkserver& message) {
    if (message.has_stripe()) world_.Mark("a coded chunk was read");
    if (!cluster_.masters.up()) return true;
    CheckWarmed();
    for (const auto& command : message.command().chunks()) OnCommand(end.peer(), command);
    return true;
  });
}

void ColdWatch::OnCommand(NodeId server, const proto::ChunkCommand& command) {
  const ChunkId stored(command.chunk());
  const auto record = master::ChunkRecordOf(cluster_.masters.core()->txn(), WholeChunkOf(stored));
  if (!record || record->state() != proto::CHUNK_SEALED) return;
  if (command.has_erase()) CheckErasure(stored, *record);
  if (command.has_prepare_delete() && IsFragment(stored)) world_.Mark("a coded chunk was deleted");
  if (command.cold().kind() == proto::ColdCommand::DECODE) warming_[stored] = command.cold().epoch();
  if (command.cold().kind() == proto::ColdCommand::DESCRIBE) world_.Mark("a forgotten stripe was found");
  if (command.cold().kind() == proto::ColdCommand::FETCH && master::IsCoded(*record))
    world_.Mark("a fragment was rebuilt or moved");
  if (!command.has_begin() || !IsFragment(stored)) return;
  const std::pair place(command.begin().epoch(), cluster_.servers[server - 1]->host());
  if (placed_.try_emplace(place, stored).first->second != stored)
    world_.Fail("two fragments of chunk " + ToString(WholeChunkOf(stored)) + " are on one host");
}

void ColdWatch::CheckErasure(ChunkId stored, const proto::ChunkRecord& record) {
  if (IsFragment(stored) || !master::IsCoded(record)) return;
  world_.Mark("a chunk was cooled");
  CheckParities(stored, record);
  // A command leaves some time after it was decided: up to two writes of the store later, or any time later
  // with several masters.
  if (!cluster_.single) return void(world_.cases.Judge(Checked::kErasures, Excuse::kSeveralMasters));
  master::TestMaster& core = *cluster_.masters.core();
  const int64_t decided_ns = core.now() - 2 * MasterNode::kLongestWriteMs * kNanosPerMilli;
  bool all_up = true;
  for (const uint32_t holder : record.holders()) {
    const master::ServerInfo* server = core.servers().Find(ServerId(holder));
    if (server == nullptr || (!server->up && server->down_since_ns < decided_ns))
      world_.Fail("a replica of chunk " + ToString(stored) + " is erased while a fragment is out of reach");
    all_up &= server != nullptr && server->up;
  }
  world_.cases.Judge(Checked::kErasures, ExcuseIf(!all_up, Excuse::kHolderJustDown));
}

// Of the first block of each fragment.
void ColdWatch::CheckParities(ChunkId chunk, const proto::ChunkRecord& record) {
  static constexpr StoredBlock kHole;
  const size_t block = FragmentHeaderBytes(record.length()) / kBlockBytes;
  KnownPieces known{};
  for (int position = 0; position < record.holders_size(); ++position) {
    const uint32_t holder = record.holders(position);
    const StoredReplica* fragment =
        holder == 0 ? nullptr : cluster_.servers[holder - 1]->disk().Find(FragmentId(chunk, position));
    if (fragment == nullptr || fragment->HasDamage() || block >= fragment->blocks.size())
      return void(world_.cases.Judge(Checked::kParities, Excuse::kFragmentMissing));
    known[position] = (fragment->blocks[block] ? *fragment->blocks[block] : kHole).bytes.data();
  }
  world_.cases.Judge(Checked::kParities);
  const size_t last = record.holders_size() - 1;
  StoredBlock parity;
  WantedPieces wanted{};
  wanted[last] = parity.bytes.data();
  ComputePieces(record.stripe().data_fragments(), known, wanted, kBlockBytes);
  if (!std::equal(parity.bytes.begin(), parity.bytes.end(), known[last]))
    world_.Fail("a replica of chunk " + ToString(chunk) + " is erased although a parity is wrong");
}

void ColdWatch::CheckWarmed() {
  std::erase_if(warming_, [this](const auto& each) {
    const auto& [chunk, epoch] = each;
    const auto record = master::ChunkRecordOf(cluster_.masters.core()->txn(), chunk);
    if (!record || record->sealed().epoch() != epoch) return !record || record->sealed().epoch() > epoch;
    world_.Mark("a chunk was warmed");
    const size_t copies = cluster_.replicas.CopiesOf(chunk, master::FromProto(record->sealed()));
    if (copies < cluster_.replicas.least_write_quorum)
      world_.Fail(fmt::format("chunk {} is warm with {} replicas", chunk.value(), copies));
    return true;
  });
}

}  // namespace cairn::sim::service
