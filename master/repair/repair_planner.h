// What to do for one chunk that is not healthy, and which chunks come first. Pure: facts in, a plan out.
//
// Priorities: fewest valid copies first, then chunks below W, then chunks below N. A missing or down member
// is given `grace` before it is replaced as long as W valid copies exist; a stale or corrupt member on a
// server that is up is synced at once. Where one member cannot be helped, the next one is.
//
// Thread-safety: pure functions and values; RepairQueue is owned by one thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "common/ids.h"
#include "master/placement/placement.h"

namespace cairn::master {

enum class ReplicaCondition : uint8_t {
  kCurrent,  // carries the sealed stamp
  kStale,    // has an older or other state, its server is up
  kMissing,  // its server is up and does not have it
  kCorrupt,  // holds a block that failed its checksum
  kDown,     // its server is down; what it carries is what was last known
  kReadOnly,  // carries the sealed stamp on a read-only disk: a source, which has to be replaced
};
std::string ConditionName(ReplicaCondition condition);

struct MemberFacts {
  ServerId server;
  ReplicaCondition condition = ReplicaCondition::kCurrent;
  bool carried = false;       // kDown: it was a carrier when last heard of
  int64_t down_since_ns = 0;  // kDown
  bool leaving = false;       // its server is being drained or was removed
  // kDown: an administrator announced that it is away until then (maintenance); 0: the usual grace. Removed
  // servers: no grace.
  int64_t away_until_ns = 0;
  bool removed = false;
  bool failed_last = false;  // the last copy of this chunk was for it, and came to nothing
  bool lost_disk = false;    // kMissing, and its server has a failed, missing or forgotten disk
  bool loading = false;      // away_until_ns is that of a server that reads its disks
  bool arriving = false;     // disks of its server are being compared in servers that have adopted them
};

struct ChunkFacts {
  ChunkId chunk;
  bool open = false;          // a writer has it open
  bool recovering = false;    // its configuration is being changed
  uint32_t replicas = 3;      // N of the policy
  uint32_t write_quorum = 2;  // W of the configuration
  uint32_t wanted_quorum = 0;  // W of the policy; 0: as write_quorum
  uint32_t scatter_width = 0;  // of the policy
  FailureDomain domain = FailureDomain::kServer;
  std::string storage_class;  // of the policy; for whoever lists the servers
  ServerSet allowed = {};     // likewise
  std::vector<MemberFacts> members;
  uint64_t family = 0;           // as in master/state/chunks/chunk_families.h
  bool seal_is_last = false;     // as in replication::ReconfigureInput: one current copy is enough to change the configuration
  std::vector<ServerId> spares;  // servers that are up and hold the seal without being members
  std::vector<ServerId> spares_ahead;  // likewise, under a newer epoch: they neither send nor take a copy of the seal
  std::optional<std::string> warm_class = std::nullopt;  // takes a missing copy if the cold class, storage_class, cannot
  // Of an erasure-coded chunk. Then `replicas` is k + m, and `write_quorum` fragments survive as many losses as W replicas.
  uint32_t data_fragments = 0;
  struct Fragment {
    ServerId holder;
    ServerId spare;
  };
  std::vector<Fragment> fragments = {};  // by position
  Levels attainable = 0;  // where no domain needs to have more fragments than may be lost
  uint64_t bytes = 0;     // of one copy
  bool was_whole = false;  // it has as many members as its own N, whatever the policy has become
  ServerId paced_by = {};  // the member that leaves next, if its drain has limits
};

enum class RepairAction : uint8_t {
  kNothing,      // healthy
  kWait,         // not healthy; the reason says what it waits for
  kSyncMember,   // bring `target`, a member, to the sealed stamp
  kReplace,      // copy to `target`, then make `members` the configuration
  kConfigure,    // nothing to copy: make `members` and `write_quorum` the configuration
  kLowerWriter,  // open with a dropped member: recall the write lease so that it can be sealed and repaired
  kCopySpare,    // copy to `target`, which becomes no member yet: a new configuration lacks answers or further copies
};

struct RepairPlan {
  RepairAction action = RepairAction::kNothing;
  ServerId target;
  std::vector<ServerId> sources;  // valid copies on servers that are up; failing those, copies with bad blocks
  std::vector<ServerId> members;  // kReplace, kConfigure: the configuration afterwards
  uint32_t write_quorum = 0;      // kReplace, kConfigure: W afterwards; 0: as now
  bool wish = false;  // the chunk has all the copies it is entitled to; this only moves or renames them
                      // (drain, policy)
  std::string reason;
  int64_t not_before_ns = 0;  // kWait: when to look again
  bool stuck = false;         // kWait: nothing can be done before somebody comes back, or room is made or added
  uint32_t valid_copies = 0;  // on servers that are up
  uint64_t bytes_per_second = 0;  // of this copy; 0: no limit of its own
  bool coded = false;
  uint32_t position = 0;          // of the fragment that `target` gets, in place of its holder
  // The planner leaves these as they are.
  std::string_view job = "repair";  // CopyFlow.kind
  bool present = false;             // as in RepairSteps::MoveOptions
  Stamp same_bytes = {};
};

struct RepairOptions {
  int64_t grace_ns = 30'000'000'000;
  int64_t retry_ns = 1'000'000'000;  // kWait without a known time
  int64_t wish_retry_ns = 10'000'000'000;  // kWait of a chunk that lacks nothing
};

// Order: copies that are missing or wrong first; then surplus members are dropped (a lower N); then members
// that leave are replaced, copy first; then members in a wrong failure domain or storage class; then W.
RepairPlan PlanRepair(const ChunkFacts& chunk, const std::vector<PlacementServer>& servers,
                      const RepairOptions& options, uint64_t seed, int64_t now_ns);

// Chunks waiting for repair, most endangered first. Bounded: when full, the least endangered ones are
// dropped.
//
// What cannot be started stands in nobody's way, however urgent it is and however much of it there is: a chunk that waits for a server to
// return, for room or for a time is not tried but looked at again (Waited), and one whose server is busy comes when that has a place (Park).
class RepairQueue {
 public:
  static constexpr uint32_t kStuck = 30'000;  // ranks from here on: no time is known at which it can go on
  static constexpr uint32_t kWaits = 20'000;  // ranks from here on: not to be tried
  static constexpr uint32_t kPaced =
      15'000;  // from here on: of a drain with limits, which must not crowd out other moves
  static constexpr uint32_t kWishes = 10'000;  // from here on: no copy is missing
  static constexpr uint32_t kSafe = 5;         // from here on: two copies and a quorum, or more copies

  using OnDropped = std::function<void(ChunkId chunk, uint32_t rank, int64_t not_before_ns)>;
  explicit RepairQueue(size_t capacity, OnDropped on_dropped = [](ChunkId, uint32_t, int64_t) {})
      : capacity_(capacity), on_dropped_(std::move(on_dropped)) {}

  // rank: lower is more urgent (RankOf); those of one rank are tried in the order in which they were added, or `first` of them. A chunk that
  // is queued already keeps the more urgent rank and the earlier time.
  void Add(ChunkId chunk, uint32_t rank, int64_t not_before_ns, bool first = false);
  void Remove(ChunkId chunk);
  bool Contains(ChunkId chunk) const { return entries_.contains(chunk); }
  bool Waits(ChunkId chunk) const;
  // kWaits if it is not queued.
  uint32_t Rank(ChunkId chunk) const { return Contains(chunk) ? entries_.at(chunk).rank : kWaits; }
  // Whether one more chunk of this rank would be kept.
  bool Admits(uint32_t rank) const { return entries_.size() < capacity_ || rank < by_rank_.rbegin()->first.first; }
  // The chunk takes `weight` places (RepairLimits) at `server`, which has not got them: Due passes it over
  // until has_room says otherwise. With a weight of 0 it waits for the pace of that server's drain instead.
  void Park(ChunkId chunk, ServerId server, uint32_t weight);
  // The most urgent chunks whose time has come; they stay queued until Remove or Add.
  using HasRoom = std::function<bool(ServerId server, uint32_t weight)>;
  std::vector<ChunkId> Due(int64_t now_ns, size_t count, const HasRoom& has_room = {});
  // Those that wait and are to be looked at again, the longest overdue first; they stay queued, too.
  std::vector<ChunkId> Waited(int64_t now_ns, size_t count) const;
  size_t waiting() const { return waiting_.size(); }
  // When the chunk is tried next; nullopt when it is not queued.
  std::optional<int64_t> NotBefore(ChunkId chunk) const;
  size_t size() const { return entries_.size(); }

  static uint32_t RankOf(const RepairPlan& plan, const ChunkFacts& chunk);

 private:
  using Place = std::pair<ServerId, uint32_t>;  // and its weight
  using ByRank = std::map<std::pair<uint32_t, int64_t>, ChunkId>;
  struct Entry {
    uint32_t rank;
    int64_t not_before_ns;
    int64_t order;
    Place place;  // that it waits for; zero: none
  };
  static constexpr size_t kOffers = 16;  // chunks per round that are offered one server's places
  bool TakeFromReady(const Entry& entry);

  const size_t capacity_;
  const OnDropped on_dropped_;
  int64_t next_order_ = 0;
  int64_t first_order_ = 0;
  std::unordered_map<ChunkId, Entry> entries_;
  ByRank by_rank_;                                // all
  std::map<Place, ByRank> ready_;                 // to be tried, their time has come
  std::set<std::pair<int64_t, ChunkId>> later_;   // to be tried later, by time
  std::set<std::pair<int64_t, ChunkId>> waiting_;  // not to be tried; by the time when they are looked at again
};

// Concurrency limits of repair: per server (as source or target) and for the cluster. A small chunk costs
// round trips and syncs rather than bandwidth, so a batch of them takes the place of a large one.
class RepairLimits {
 public:
  static constexpr uint32_t kFull = 128;           // what one large chunk takes
  static constexpr uint32_t kAlone = kFull / 4;    // the least that a copy outside a batch takes
  static uint32_t WeightOf(uint64_t chunk_bytes) {
    if (chunk_bytes >= (1u << 20)) return chunk_bytes >= (4u << 20) ? kFull : kFull / 2;
    return std::min(kAlone, 1 + static_cast<uint32_t>(chunk_bytes >> 14));
  }

  RepairLimits(uint32_t per_server, uint32_t cluster)
      : per_server_(per_server * kFull), cluster_(cluster * kFull) {}
  void SetClusterLimit(uint32_t repairs) { cluster_ = repairs * kFull; }
  void SetServerLimit(ServerId server, uint32_t repairs) { own_limits_[server] = repairs * kFull; }
  // Of copies, however small.
  void SetMostRunning(uint32_t copies) { most_running_ = copies; }
  uint32_t Limit(ServerId server) const {
    const auto it = own_limits_.find(server);
    return it == own_limits_.end() ? per_server_ : it->second;
  }
  bool HasRoom() const { return taken_ < cluster_ && running_ < most_running_; }
  bool HasRoom(ServerId server, uint32_t weight) const { return Taken(server) + weight <= Limit(server); }
  // The first of them that has no room; zero: all have.
  ServerId Full(const std::vector<ServerId>& servers, uint32_t weight) const;
  uint32_t Taken(ServerId server) const {
    auto it = by_server_.find(server);
    return it == by_server_.end() ? 0 : it->second;
  }
  // Takes a place for the servers, or answers false and takes nothing.
  bool Start(const std::vector<ServerId>& servers, uint32_t weight);
  void Finish(const std::vector<ServerId>& servers, uint32_t weight);
  uint32_t running() const { return running_; }

 private:
  const uint32_t per_server_;
  uint32_t cluster_;
  uint32_t most_running_ = UINT32_MAX;
  std::unordered_map<ServerId, uint32_t> own_limits_;
  uint32_t taken_ = 0;
  uint32_t running_ = 0;
  std::unordered_map<ServerId, uint32_t> by_server_;
};

}  // namespace cairn::master
