#include "master/state/chunks/replica_sets.h"

#include <algorithm>
#include <string>
#include <string_view>

#include "common/features.h"
#include "master/state/chunks/chunk_cursor.h"
#include "master/state/chunks/cold.h"
#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

// N:1 W:1 k:1 shares_blocks:1 (server:4 current:1)... -> chunks:8 bytes:8
constexpr std::string_view kReplicaSetPrefix = "sets/";
constexpr std::string_view kCountedThroughKey = "state/sets-through";  // chunk:8
constexpr size_t kChunksCountedAtOnce = 64;

uint64_t CountedThrough(const MetaReader& reader) {
  const auto value = reader.Get(Family::kMeta, kCountedThroughKey);
  return value ? keys::NumberAt(*value, 0) : 0;
}

// Empty if the chunk counts nowhere.
std::string ReplicaSetKey(const proto::ChunkRecord* record) {
  if (record == nullptr || record->state() == proto::CHUNK_DELETING) return {};
  const ReplicaSet set = ReplicaSet::Of(*record);
  keys::KeyBuilder key;
  key.Add(kReplicaSetPrefix);
  for (const uint32_t number :
       {set.replicas, set.write_quorum, set.data_fragments, uint32_t{set.shares_blocks}})
    key.Add(static_cast<char>(number));
  for (const ReplicaSet::Member& member : set.members)
    key.Add(member.server).Add(static_cast<char>(member.current));
  return key.Take();
}

ReplicaSet ParseReplicaSet(std::string_view key) {
  const auto at = [key](size_t index) -> uint32_t { return static_cast<unsigned char>(key[index]); };
  ReplicaSet set{at(0), at(1), at(2), at(3) != 0, {}};
  for (size_t i = 4; i + 5 <= key.size(); i += 5)
    set.members.push_back(
        {ServerId(at(i) << 24 | at(i + 1) << 16 | at(i + 2) << 8 | at(i + 3)), at(i + 4) != 0});
  return set;
}

ChunkCount ParseChunkCount(std::string_view value) {
  return {keys::NumberAt(value, 0), keys::NumberAt(value, 8)};
}

void ChangeChunkCount(MetaTxn* txn, const std::string& key, ChunkCount less, ChunkCount more) {
  if (key.empty() || (less.chunks == more.chunks && less.bytes == more.bytes)) return;
  const auto stored = txn->Get(Family::kMeta, key);
  const ChunkCount was = stored ? ParseChunkCount(*stored) : ChunkCount{};
  const uint64_t chunks = was.chunks - std::min(was.chunks, less.chunks) + more.chunks;
  if (chunks == 0) return txn->Delete(Family::kMeta, key);
  txn->Put(Family::kMeta, key, keys::Key(chunks, was.bytes - std::min(was.bytes, less.bytes) + more.bytes));
}

bool DropSomeCounts(MetaTxn* txn) {
  std::vector<std::string> rows;
  for (auto it = txn->Scan(Family::kMeta, kReplicaSetPrefix, keys::After(kReplicaSetPrefix));
       it->Valid() && rows.size() < 4 * kChunksCountedAtOnce; it->Next())
    rows.emplace_back(it->key());
  for (const std::string& row : rows) txn->Delete(Family::kMeta, row);
  return !rows.empty();
}

}  // namespace

ReplicaSet ReplicaSet::Of(const proto::ChunkRecord& record) {
  ReplicaSet set{record.replicas(),
                 record.write_quorum(),
                 record.stripe().data_fragments(),
                 record.lineage().family() != 0,
                 {}};
  set.members.reserve(record.members_size());
  for (const uint32_t member : record.members()) {
    const bool carries = std::count(record.carriers().begin(), record.carriers().end(), member) != 0;
    set.members.push_back({ServerId(member), carries || record.state() == proto::CHUNK_OPEN});
  }
  std::ranges::sort(set.members);
  return set;
}

uint64_t StoredBytesPerMember(const proto::ChunkRecord& record) {
  return IsCoded(record) ? BytesPerMember(record) : std::min(record.length(), AllocatedBytes(record));
}

void CountChunkChange(MetaTxn* txn, ChunkId chunk, const proto::ChunkRecord* after) {
  if (chunk.value() > CountedThrough(*txn)) return;
  const auto before = LoadChunk(*txn, chunk);
  const std::string from = ReplicaSetKey(before ? &*before : nullptr);
  const std::string to = ReplicaSetKey(after);
  const ChunkCount less{1, before ? StoredBytesPerMember(*before) : 0};
  const ChunkCount more{1, after != nullptr ? StoredBytesPerMember(*after) : 0};
  if (from == to) return ChangeChunkCount(txn, from, less, more);
  ChangeChunkCount(txn, from, less, {});
  ChangeChunkCount(txn, to, {}, more);
}

bool CountOlderChunks(MetaTxn* txn) {
  if (AllChunksCounted(*txn) || FeatureLevel(*txn) < kPowerCutFeatureLevel) return false;
  if (CountedThrough(*txn) == 0 && DropSomeCounts(txn)) return true;
  ChunkCursor cursor({}, ChunkId(CountedThrough(*txn)));
  for (const ChunkId chunk : cursor.NextPage(*txn, kChunksCountedAtOnce)) {
    if (const auto record = LoadChunk(*txn, chunk))
      ChangeChunkCount(txn, ReplicaSetKey(&*record), {}, {1, StoredBytesPerMember(*record)});
  }
  txn->Put(Family::kMeta, kCountedThroughKey,
           keys::Key(cursor.done() ? UINT64_MAX : cursor.position().value()));
  return !cursor.done();
}

void DistrustChunkCounts(MetaTxn* txn) {
  if (CountedThrough(*txn) != 0) txn->Delete(Family::kMeta, kCountedThroughKey);
}

bool AllChunksCounted(const MetaReader& reader) { return CountedThrough(reader) == UINT64_MAX; }

ChunkCount CountOfServer(const MetaReader& reader, ServerId server) {
  ChunkCount sum;
  ForEachReplicaSet(reader, [&](const ReplicaSet& set, ChunkCount count) {
    if (std::ranges::count(set.members, server, &ReplicaSet::Member::server) != 0)
      sum = {sum.chunks + count.chunks, sum.bytes + count.bytes};
  });
  return sum;
}

void ForEachReplicaSet(const MetaReader& reader,
                       const std::function<void(const ReplicaSet&, ChunkCount)>& visit) {
  for (auto it = reader.Scan(Family::kMeta, kReplicaSetPrefix, keys::After(kReplicaSetPrefix)); it->Valid();
       it->Next())
    visit(ParseReplicaSet(it->key().substr(kReplicaSetPrefix.size())), ParseChunkCount(it->value()));
}

}  // namespace cairn::master
