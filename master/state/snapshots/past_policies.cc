#include "master/state/snapshots/past_policies.h"

#include <algorithm>
#include <iterator>
#include <memory>

#include "master/state/keys.h"
#include "master/state/queries.h"
#include "master/state/records.h"
#include "master/state/snapshots/history.h"
#include "master/state/snapshots/snapshots.h"
#include "master/state/state_machine.h"
#include "master/state/tenants/usage_records.h"

namespace cairn::master {
namespace {

// Just what EffectivePolicy reads.
class PastPlaces final : public MetaReader {
 public:
  PastPlaces(const MetaReader& live, uint64_t snapshot) : live_(live), snapshot_(snapshot) {}

  std::optional<std::string> Get(Family family, std::string_view key) const override {
    const bool past =
        family == Family::kInodes || (family == Family::kPolicies && !live_.Get(Family::kInodes, key));
    return ValueAtSnapshot(live_, family, key, past ? snapshot_ : 0);
  }
  std::unique_ptr<MetaIterator> Scan(Family family, std::string_view lower,
                                     std::string_view upper) const override {
    return live_.Scan(family, lower, upper);
  }
  Status status() const override { return live_.status(); }

 private:
  const MetaReader& live_;
  const uint64_t snapshot_;
};

// An inode in the snapshots from `first` to `last`.
struct Stay {
  InodeId inode;
  uint64_t first = 0;
  uint64_t last = 0;
};

uint64_t SnapshotOfRow(std::string_view row) { return keys::NumberAt(row, row.size() - sizeof(uint64_t)); }

// Its directories in that time. One without an inode: it had no name.
std::vector<Stay> ParentsDuring(const MetaReader& reader, const Stay& stay) {
  std::vector<Stay> parents;
  const std::string key = keys::Inode(stay.inode);
  const auto it = ScanVersions(reader, Family::kInodes, key, stay.first);
  for (uint64_t first = stay.first; first <= stay.last; first = parents.back().last + 1) {
    const auto value = it->Valid() ? DecodeKept(it->value()) : reader.Get(Family::kInodes, key);
    const InodeId parent = value ? ChargeOf(stay.inode, *value).parent : InodeId();
    if (parents.empty() || parents.back().inode != parent) parents.push_back({parent, first});
    parents.back().last = it->Valid() ? std::min(SnapshotOfRow(it->key()), stay.last) : stay.last;
    if (it->Valid()) it->Next();
  }
  return parents;
}

}  // namespace

bool PoliciesDiffer(const MetaReader& reader) {
  if (LoadCounters(reader).policies() > (OwnPolicy(reader, kRootInode) ? 1 : 0)) return true;
  const std::string kept = keys::Key(kKeptValuePrefix, static_cast<char>(Family::kPolicies));
  return reader.Scan(Family::kMeta, kept + keys::Key(kRootInode.value() + 1), keys::After(kept))->Valid();
}

std::vector<proto::Policy> PastPolicies(const MetaReader& reader, const ChunkRef& ref, uint64_t index) {
  Stay shown{ref.inode, 1,
             ref.snapshot != 0 ? ref.snapshot : KeepingSnapshotOfSlot(reader, ref.inode, index)};
  for (auto it = ScanVersions(reader, Family::kInodeChunks, keys::InodeChunk(ref.inode, index), 0);
       it->Valid() && SnapshotOfRow(it->key()) < shown.last; it->Next())
    shown.first = SnapshotOfRow(it->key()) + 1;

  // Splits that time wherever the file or a directory above it moved.
  std::vector<proto::Policy> policies;
  std::vector<Stay> open = ParentsDuring(reader, shown);
  for (int steps = 0; !open.empty() && steps < kMaxDepth; ++steps) {
    const Stay stay = open.back();
    open.pop_back();
    if (stay.inode == RootOfVolume(ref.volume)) {
      if (auto policy = WalkToPolicy(PastPlaces(reader, stay.last), ref.inode); policy.ok())
        policies.push_back(*std::move(policy));
    } else if (stay.inode) {
      std::ranges::copy(ParentsDuring(reader, stay), std::back_inserter(open));
    }
  }
  return policies;
}

}  // namespace cairn::master
