#include "master/state/chunks/chunk_files.h"

#include <algorithm>
#include <array>
#include <optional>
#include <string_view>
#include <tuple>
#include <utility>

#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_refs.h"
#include "master/state/chunks/cold.h"
#include "master/state/queries.h"
#include "master/state/records.h"
#include "master/state/snapshots/past_policies.h"
#include "master/state/snapshots/shown_ids.h"
#include "master/state/snapshots/shown_reader.h"
#include "master/state/snapshots/snapshot_reader.h"
#include "master/state/snapshots/snapshots.h"
#include "master/state/state_machine.h"

namespace cairn::master {
namespace {

std::vector<ChunkRef> RefsOfRecord(const MetaReader& reader, const proto::ChunkRecord& record) {
  return RefsOfChunk(reader, ChunkId(record.shared_id()), record);
}

// Newest first.
bool AnySnapshotFile(const MetaReader& reader, const ChunkRef& ref, ChunkAt at,
                     const std::function<bool(InodeId)>& visit) {
  const std::vector<proto::SnapshotRecord> snapshots = SnapshotsOf(reader, ref.volume);
  for (auto it = snapshots.rbegin(); it != snapshots.rend(); ++it) {
    if (it->state() != proto::SNAPSHOT_READY || (ref.snapshot != 0 && it->id() > ref.snapshot)) continue;
    const InodeId shown = ShownInode(reader, it->id(), ref.inode);
    if (!shown || !InodeExists(ShownReader(reader), shown)) continue;
    if (ChunkAtIndex(ShownReader(reader), shown, at.index) != at.chunk) return false;
    if (visit(shown)) return true;
  }
  return false;
}

InodeId RootOrVolumeRoot(const MetaReader& reader, uint64_t volume) {
  return InodeExists(reader, InodeId(volume)) ? InodeId(volume) : kRootInode;
}

// The file, or the nearest directory above it that has outlived it.
InodeId LivePlaceOf(const MetaReader& reader, const ChunkRef& ref) {
  InodeId at = ref.inode;
  for (int depth = 0; depth < kMaxDepth && at; ++depth) {
    if (InodeExists(reader, at)) return at;
    const auto then = InodeRecordOf(SnapshotReader(reader, ref.volume, ref.snapshot), at);
    at = InodeId(then ? then->parent() : 0);
  }
  return RootOrVolumeRoot(reader, ref.volume);
}

bool HasName(const MetaReader& reader, InodeId inode) {
  const auto file = InodeRecordOf(reader, inode);
  return file && file->nlink() != 0;
}

auto StrengthOf(const proto::Policy& policy) {
  static constexpr std::array<std::string_view, 4> kWidths = {"server", "host", "rack", "zone"};
  return std::tuple(policy.replicas(), std::ranges::find(kWidths, policy.failure_domain()) - kWidths.begin(),
                    policy.write_quorum(), !policy.servers().empty(), !policy.storage_class().empty());
}

// The cold part that serves all of `policies`, which is not empty. Nullopt if only replicas do.
std::optional<proto::ColdPolicy> CommonColdPart(const std::vector<proto::Policy>& policies,
                                                const proto::Stripe& present) {
  const proto::Policy& strongest = *std::ranges::max_element(policies, {}, StrengthOf);
  const ColdCode code = CodeOf(strongest);
  proto::ColdPolicy cold = strongest.cold();
  const bool cools = cold.after_seconds() != 0;
  cold.set_data_fragments(code.data);
  for (const proto::Policy& policy : policies) {
    const ColdCode other = CodeOf(policy);
    if (cools != (policy.cold().after_seconds() != 0) || (cools && other.data != code.data))
      return std::nullopt;
    cold.set_after_seconds(std::max(cold.after_seconds(), policy.cold().after_seconds()));
    cold.set_parity_fragments(std::max(cold.parity_fragments(), other.parity));
    // Compression promises nothing, so a dispute about it is not worth a conversion.
    if (other.compressed != code.compressed) cold.set_compress(present.compressed());
  }
  return cools ? cold : strongest.cold();
}

}  // namespace

bool AnyFileOfChunk(const MetaReader& reader, ChunkId chunk, const proto::ChunkRecord& record,
                    const std::function<bool(InodeId)>& visit) {
  if (std::ranges::any_of(LiveFilesOfChunk(reader, record), visit)) return true;
  return IsFrozen(reader, record) &&
         std::ranges::any_of(RefsOfRecord(reader, record), [&](const ChunkRef& ref) {
           return AnySnapshotFile(reader, ref, {record.index(), chunk}, visit);
         });
}

std::vector<InodeId> LiveFilesOfChunk(const MetaReader& reader, const proto::ChunkRecord& record) {
  if (!record.shared()) return {InodeId(record.inode())};
  std::vector<InodeId> files;
  for (const ChunkRef& ref : RefsOfRecord(reader, record)) {
    if (ref.snapshot == 0) files.push_back(ref.inode);
  }
  return files;
}

std::vector<InodeId> FilesOfChunk(const MetaReader& reader, const proto::ChunkRecord& record, size_t limit) {
  if (!record.shared()) return {InodeId(record.inode())};
  std::vector<InodeId> files;
  const auto add = [&files](InodeId file) {
    files.push_back(file);
    return true;
  };
  for (const ChunkRef& ref : RefsOfRecord(reader, record)) {
    if (files.size() >= limit) break;
    if (ref.snapshot == 0) {
      add(ref.inode);
    } else {
      AnySnapshotFile(reader, ref, {record.index(), ChunkId(record.shared_id())}, add);
    }
  }
  return files;
}

std::string PathOfChunk(const MetaReader& reader, const proto::ChunkRecord& record) {
  const std::vector<InodeId> files = FilesOfChunk(reader, record, 1);
  return files.empty() ? "(no file any more)" : PathOf(ShownReader(reader), files.front());
}

bool IsNameless(const MetaReader& reader, const proto::ChunkRecord& record) {
  return std::ranges::none_of(RefsOfRecord(reader, record),
                              [&](const ChunkRef& ref) { return HasName(reader, ref.inode); });
}

bool ChunkIsBelow(const MetaReader& reader, const proto::ChunkRecord& record, InodeId directory) {
  if (!record.shared()) return IsBelow(reader, InodeId(record.inode()), directory);
  return std::ranges::any_of(RefsOfRecord(reader, record), [&](const ChunkRef& ref) {
    return IsBelow(reader, LivePlaceOf(reader, ref), directory);
  });
}

Result<proto::Policy> PolicyOfChunk(const MetaReader& reader, const proto::ChunkRecord& record) {
  Result<proto::Policy> policy = WarmPolicyOfChunk(reader, record);
  if (!policy.ok() || !record.aged() || SharesBlocks(reader, record)) return policy;
  if (policy->cold().after_seconds() != 0) return OnColdClass(*std::move(policy));
  if (IsNameless(reader, record)) policy->clear_storage_class();  // a delete moves nothing back to fast disks
  return policy;
}

Result<proto::Policy> WarmPolicyOfChunk(const MetaReader& reader, const proto::ChunkRecord& record,
                                        bool* cold_differs) {
  if (!IsFrozen(reader, record)) return EffectivePolicy(reader, InodeId(record.inode()));
  if (!PoliciesDiffer(reader)) return EffectivePolicy(reader, kRootInode);
  proto::Policy strongest;
  std::vector<proto::Policy> for_cold;
  const auto consider = [&](proto::Policy& policy, bool with_cold) {
    if (with_cold) for_cold.push_back(policy);
    if (StrengthOf(policy) > StrengthOf(strongest)) strongest = std::move(policy);
  };
  for (const ChunkRef& ref : RefsOfRecord(reader, record)) {
    CAIRN_ASSIGN_OR_RETURN(proto::Policy policy, EffectivePolicy(reader, LivePlaceOf(reader, ref)));
    // The cold policy of a deleted file may have gone with its directory. The snapshots still have it.
    consider(policy, HasName(reader, ref.inode));
    for (proto::Policy& past : PastPolicies(reader, ref, record.index())) consider(past, true);
  }
  if (!for_cold.empty()) {
    const auto cold = CommonColdPart(for_cold, record.stripe());
    strongest.clear_cold();
    if (cold && cold->ByteSizeLong() != 0) *strongest.mutable_cold() = *cold;
    if (cold_differs != nullptr) *cold_differs = !cold;
  }
  if (strongest.replicas() != 0) return strongest;
  // Until it is deleted, a released chunk stays on its last volume's servers.
  const auto released = reader.Get(Family::kMeta, keys::Key(kReleasedPrefix, record.shared_id()));
  return EffectivePolicy(reader, RootOrVolumeRoot(reader, released ? keys::NumberAt(*released, 0) : 0));
}

}  // namespace cairn::master
