#include "tests/sim/service/copy_disks.h"

#include <fmt/format.h>

#include <tuple>

#include "common/copies/copy_files.h"
#include "common/escape.h"
#include "master/copies/change_journal.h"
#include "master/copies/copy_restore.h"
#include "master/runtime/conversions.h"
#include "master/store/memory_store.h"
#include "tests/sim/service/cluster.h"

namespace cairn::sim::service {
namespace {

master::NextPiece PiecesFrom(const std::vector<std::string>& pieces) {
  return [&pieces, next = size_t{0}]() mutable -> Result<std::string> {
    if (next == pieces.size()) return Status(StatusCode::kNotFound, "the end");
    return pieces[next++];
  };
}

// A key of `store` that `other` lacks or has with another value.
std::string FirstDifference(const master::MetaReader& store, const master::MetaReader& other) {
  for (size_t number = 0; number < master::kFamilyCount; ++number) {
    const auto family = static_cast<master::Family>(number);
    for (const auto record = store.Scan(family, "", ""); record->Valid(); record->Next()) {
      const std::string_view key = record->key();
      if (master::BelongsInCopies(family, key) && std::ranges::count(master::kKeysOfEveryPiece, key) == 0 &&
          other.Get(family, key) != record->value())
        return fmt::format("{} {}", master::FamilyName(family), EscapeLine(key));
    }
  }
  return "";
}

}  // namespace

proto::ChunkResult CopyDisks::Run(NodeId server, const proto::MetadataCopyCommand& command) {
  World& world = cluster_.world;
  cluster_.kernel.threads().Sleep(world.Between(0, faulty_ && world.Chance(20) ? 3'000 : 10));
  proto::ChunkResult result;
  if (command.kind() == proto::MetadataCopyCommand::APPEND) {
    *result.mutable_status() = master::ToProto(Append(server, command));
  } else if (command.kind() == proto::MetadataCopyCommand::REMOVE) {
    copies_[server].erase(command.copy());
  } else {
    proto::KeptCopies kept;
    for (const auto& [id, copy] : copies_[server]) {
      proto::KeptCopies::Copy* listed = kept.add_copies();
      listed->set_copy(id);
      listed->set_bytes(copy.bytes);
      listed->set_label(copy.label);
      listed->set_disk("/simulated-disk");
    }
    result.set_data(kept.SerializeAsString());
  }
  return result;
}

Status CopyDisks::Append(NodeId server, const proto::MetadataCopyCommand& command) {
  World& world = cluster_.world;
  if (faulty_ && world.Chance(30)) return {StatusCode::kNoSpace, "the disk is full"};
  std::map<uint64_t, Copy>& copies = copies_[server];
  if ((copies.contains(command.copy()) ? copies[command.copy()].bytes : 0) != command.offset())
    return {StatusCode::kFailedPrecondition, "another length"};
  Copy& copy = copies[command.copy()];
  copy.pieces.push_back(command.piece());
  copy.bytes += kCopyFrameBytes + command.piece().size();
  copy.label = command.label();

  proto::CopyPieceHeader header;
  header.ParseFromString(copy.label);
  if (!header.whole()) world.Mark("a copy of the metadata got a piece that is not whole");
  const bool went_back = cluster_.timeline.restored || cluster_.options.focus == Focus::kStaleMaster;
  if (cluster_.single && !went_back &&
      header.log_index() > master::AppliedIndex(*cluster_.single->disk().Latest()))
    world.Fail("a copy of the metadata has changes that are not on the master's disk");
  return Status::Ok();
}

std::unique_ptr<master::MetaStore> CopyDisks::Unpack(const Copy& copy) const {
  const master::CheckedCopy checked = master::CheckCopy(PiecesFrom(copy.pieces), "");
  if (!checked.stopped.ok()) cluster_.world.Fail("a copy of the metadata: " + checked.stopped.ToString());
  Uuid cluster;
  if (!checked.whole || !Uuid::Parse(checked.whole->cluster(), &cluster)) return nullptr;
  std::unique_ptr<master::MetaStore> store = master::NewMemoryStore(cluster);
  const Status applied = master::ApplyCopy(PiecesFrom(copy.pieces), "", checked, store.get());
  if (!applied.ok()) cluster_.world.Fail("a copy of the metadata: " + applied.ToString());
  return store;
}

std::unique_ptr<master::MetaStore> CopyDisks::Newest(NodeId server) const {
  std::unique_ptr<master::MetaStore> newest;
  if (!copies_.contains(server)) return newest;
  for (const auto& [id, copy] : copies_.at(server)) {
    std::unique_ptr<master::MetaStore> store = Unpack(copy);
    if (store &&
        (!newest || master::AppliedIndex(*store->Latest()) > master::AppliedIndex(*newest->Latest())))
      newest = std::move(store);
  }
  return newest;
}

std::string CopyDisks::CompareCurrentCopies() {
  if (!cluster_.masters.up() || cluster_.masters.committing()) return "no master is at rest";
  master::TestMaster& core = *cluster_.masters.core();
  const master::CopyTable& table = core.parts().copies.table();
  std::vector<const Copy*> current;
  for (const uint32_t holder : table.history.holders()) {
    if (cluster_.servers[holder - 1]->destroyed()) continue;
    auto& held = copies_[static_cast<int>(holder)];
    const auto host = table.hosts.find(ServerId(holder));
    if (host == table.hosts.end()) return "a holder was not listed";
    const auto known = std::ranges::find_if(host->second.copies, [&](const auto& one) {
      return table.IsCurrent(one.second) && held.contains(one.first);
    });
    if (known == host->second.copies.end()) return fmt::format("cs{} has no current copy", holder);
    current.push_back(&held[known->first]);
  }
  if (current.empty()) return "nobody is to keep a copy";
  const auto store = core.store().Latest();
  for (const Copy* copy : current) {
    const std::unique_ptr<master::MetaStore> restored = Unpack(*copy);
    if (!restored) return "a current copy is not complete";
    const std::string key =
        FirstDifference(*store, *restored->Latest()) + FirstDifference(*restored->Latest(), *store);
    if (!key.empty()) cluster_.world.Fail("a current copy of the metadata differs from the store at " + key);
  }
  cluster_.world.Mark("the copies of the metadata equal the store");
  return "";
}

void CopyDisks::AwaitAndCompare() {
  bool compared = false;
  cluster_.Await("the copies of the metadata catch up", 90'000, [&] {
    std::string why = compared ? "" : CompareCurrentCopies();
    compared = why.empty();
    return why;
  });
}

}  // namespace cairn::sim::service
