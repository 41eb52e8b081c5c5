#include "master/state/chunks/cold.h"

#include "master/state/chunks/chunk_families.h"
#include "master/state/chunks/chunk_files.h"
#include "master/state/chunks/chunk_refs.h"
#include "master/state/queries.h"
#include "master/state/snapshots/history.h"
#include "master/state/snapshots/schedules.h"
#include "master/state/snapshots/snapshots.h"

namespace cairn::master {
namespace {

std::string_view ObjectionToCoding(const MetaReader& reader, const proto::ChunkRecord& record,
                                   const proto::Policy& policy) {
  const Survival coded = CodeOf(policy).form();
  if (coded.cost() <= WarmForm(policy).cost() && coded.losses() >= WarmForm(policy).losses()) return {};
  for (const ChunkRef& ref : RefsOfChunk(reader, ChunkId(record.shared_id()), record)) {
    const bool in_snapshot =
        ref.snapshot != 0 || KeepingSnapshotOfSlot(reader, ref.inode, record.index()) != 0;
    if (const auto objection = VolumeObjection(reader, ref.volume, policy, in_snapshot); !objection.empty())
      return objection;
  }
  return {};
}

}  // namespace

ChunkId StoredIdAt(ChunkId chunk, const proto::ChunkRecord& record, ServerId server) {
  const auto& holders = record.holders();
  const auto found = std::find(holders.begin(), holders.end(), server.value());
  return found == holders.end() ? chunk : FragmentId(chunk, static_cast<size_t>(found - holders.begin()));
}

ChunkId StoredIdAt(const MetaReader& reader, ChunkId chunk, ServerId server) {
  const auto record = LoadChunk(reader, chunk);
  return record ? StoredIdAt(chunk, *record, server) : chunk;
}

uint64_t BytesPerMember(const proto::ChunkRecord& record) {
  if (!IsCoded(record)) return record.length();
  return FragmentHeaderBytes(record.length()) +
         RowsIn(record.stripe().payload_bytes(), MembersToRead(record)) * kCellBytes;
}

uint64_t BytesOfStripe(const proto::Stripe& stripe) {
  const uint64_t row = std::max(1U, stripe.data_fragments()) * kCellBytes;
  const uint64_t parity =
      stripe.payload_bytes() / row * kCellBytes + std::min(stripe.payload_bytes() % row, kCellBytes);
  return stripe.payload_bytes() + stripe.parity_fragments() * parity +
         CodeOf(stripe).fragments() * FragmentHeaderBytes(stripe.length());
}

ColdCode CodeOf(const proto::Stripe& stripe) {
  return {stripe.data_fragments(), stripe.parity_fragments(), stripe.compressed()};
}

ColdCode CodeOf(const proto::Policy& policy) {
  const proto::ColdPolicy& cold = policy.cold();
  if (cold.data_fragments() == 0 && !cold.compress()) return {};
  return {std::max(1U, cold.data_fragments()),
          cold.parity_fragments() != 0 ? cold.parity_fragments() : policy.replicas() - 1, cold.compress()};
}

Status CheckCode(const proto::Policy& policy) {
  const ColdCode code = CodeOf(policy);
  if (uint64_t{code.data} + code.parity > kMaxFragments)
    return {StatusCode::kInvalidArgument,
            "cold_code " + code.Text() + " has more than " + std::to_string(kMaxFragments) + " fragments"};
  if (code.data == 0 || code.parity + 1 >= policy.write_quorum()) return Status::Ok();
  return {StatusCode::kInvalidArgument,
          "cold_code " + code.Text() + " survives fewer losses than a write quorum of " +
              std::to_string(policy.write_quorum()) + " promises: it needs at least " +
              std::to_string(policy.write_quorum() - 1) + " parities"};
}

proto::Policy OnColdClass(proto::Policy policy) {
  if (!policy.cold().storage_class().empty()) policy.set_storage_class(policy.cold().storage_class());
  return policy;
}

std::string_view VolumeObjection(const MetaReader& reader, uint64_t volume, const proto::Policy& policy,
                                 bool in_snapshot) {
  const Survival coded = CodeOf(policy).form();
  const auto top = EffectivePolicy(reader, RootOfVolume(volume));
  if (!top.ok()) return {};
  const Survival granted = CodeOf(*top).data != 0 ? CodeOf(*top).form() : WarmForm(policy);
  if (volume != 0 &&
      coded.cost() > std::max({WarmForm(policy).cost(), WarmForm(*top).cost(), granted.cost()}))
    return "its code takes more space than the volume's own policy";
  if (in_snapshot && coded.losses() < std::min(WarmForm(policy).losses(), granted.losses()) &&
      VolumeHasHolds(reader, volume))
    return "its code survives fewer losses than its replicas, and snapshots of the volume are on hold";
  return {};
}

bool SharesBlocks(const MetaReader& reader, const proto::ChunkRecord& record) {
  return ChunksOfFamily(reader, record.lineage().family()).size() > 1;
}

ColdGoal ColdGoalOf(const MetaReader& reader, const proto::ChunkRecord& record, uint64_t min_coded_bytes) {
  bool cold_differs = false;
  Result<proto::Policy> policy = WarmPolicyOfChunk(reader, record, &cold_differs);
  if (!policy.ok()) return {.code = CodeOf(record.stripe())};
  ColdGoal goal{.policy = *std::move(policy)};
  goal.wanted = goal.policy.cold().after_seconds() != 0;
  if (!goal.wanted && (record.aged() || IsCoded(record)) && IsNameless(reader, record)) {
    goal.code = CodeOf(record.stripe());
    goal.deleted = true;
    return goal;
  }
  if (cold_differs) goal.kept = "the files, clones and snapshots that show it differ in their cold policies";
  if (!goal.wanted) return goal;
  if (!record.aged()) {
    // Not mtime, which tar sets back.
    const auto file =
        record.changed_seconds() == 0 ? InodeRecordOf(reader, InodeId(record.inode())) : std::nullopt;
    goal.due_seconds = (file ? file->ctime().seconds() : record.changed_seconds()) +
                       static_cast<int64_t>(goal.policy.cold().after_seconds());
  }
  if (CodeOf(goal.policy).data == 0) return goal;
  if (!CheckCode(goal.policy).ok()) {
    goal.kept = "its code does not fit its replicas and write quorum";
  } else if (AllocatedBytes(record) < min_coded_bytes) {
    goal.kept = "it has under 1 MiB of data";
  } else if (SharesBlocks(reader, record)) {
    goal.kept = "it shares blocks with other versions in snapshots or clones";
  } else if (CodeOf(goal.policy) != CodeOf(record.stripe())) {
    goal.kept = ObjectionToCoding(reader, record, goal.policy);
  }
  if (goal.kept.empty()) goal.code = CodeOf(goal.policy);
  return goal;
}

}  // namespace cairn::master
