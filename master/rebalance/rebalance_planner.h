// Which copies to move so that servers fill up evenly. Pure: a snapshot of use in, moves out; the same object plans a preview over
// a view of the metadata and drives the moves that are carried out.
//
//   BalanceModel model(servers, threshold);
//   while (auto source = model.Source()) {
//     chunk = next chunk that `source` holds;            // none left: model.Exhausted(source)
//     if (auto target = model.Target(*source, chunk)) model.Move(*source, *target, chunk.bytes);
//   }
//
// Balanced means: no server is more than `threshold` percent of its capacity above or below what it would hold if all were
// equally full. Every move brings that closer (the target stays emptier than the source was), so there is an end.
// Where chunks cannot go everywhere, servers have goals of their own (goal_survey.h), and moves bring them within the threshold of those.
//
// Thread-safety: none; one owner.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "common/ids.h"
#include "master/placement/placement.h"

namespace cairn::master {

struct BalanceServer {
  PlacementServer place;
  uint64_t capacity_bytes = 0;
  uint64_t used_bytes = 0;
  bool in_scope = true;  // false: neither gives nor takes, but is known where its copies are in the way
  size_t disks = 0;
  // Of moves that used_bytes may or may not reflect.
  uint64_t arriving_bytes = 0;
  uint64_t leaving_bytes = 0;
};

struct BalanceGoal {
  size_t pool = 0;           // servers of one pool end equally full; higher pools end fuller
  double gain_bytes = 0;     // what the server still gets; negative: gives
  std::set<ServerId> reach;  // where its chunks may go
};

struct BalanceChunk {
  ChunkId chunk;
  uint64_t bytes = 0;
  std::vector<ServerId> members;
  FailureDomain domain = FailureDomain::kServer;
  // Servers that may take it by storage class (they have room in it); nullopt: all.
  std::optional<std::set<ServerId>> may_take;
  // All servers of its storage class, with room or not, of which its copysets are made; nullopt: all.
  std::optional<std::set<ServerId>> in_class = std::nullopt;
  uint32_t scatter_width = 0;  // of its policy; not 0: only to the server that keeps it in a copyset (copysets.h)
  uint32_t parities = 0;
};

// Why a copy stays where it is, in the order of the checks.
enum class MoveObstacle : uint8_t {
  kOutOfScope, kOwnClass, kNotSealed, kHasCopy, kFailureDomain, kLessSpread, kStorageClass, kNoSpace, kCopyset, kTooLarge, kBusy, kNone
};

class BalanceModel {
 public:
  struct Use {
    uint64_t capacity = 0;
    uint64_t before = 0;
    uint64_t used = 0;
    uint64_t moves_out = 0;
    uint64_t moves_in = 0;
    size_t disks = 0;
    BalanceGoal goal;
    double goal_ratio = 0;
    uint64_t stayed = 0;  // chunks since the last that moved
  };

  BalanceModel(const std::vector<BalanceServer>& servers, double threshold_percent);

  // Corrects the model as far as the reports contradict it. Precondition: SameServers.
  void Update(const std::vector<BalanceServer>& servers);
  // Until then, every goal is the mean.
  void SetGoals(const std::map<ServerId, BalanceGoal>& goals);
  void set_threshold_percent(double percent) { threshold_ = percent / 100; }
  // The servers that may have the copy, however full they are.
  std::vector<ServerId> Reach(ServerId source, const BalanceChunk& chunk) const;

  // The fullest server from which something should go; nullopt: balanced, or nothing more can be done.
  std::optional<ServerId> Source() const;
  // Nothing (more) that is on this server can be moved.
  void Exhausted(ServerId server) { exhausted_.insert(server); }
  // Where a copy on `source` should go: the emptiest server that is in nobody's way. nullopt: this chunk stays.
  std::optional<ServerId> Target(ServerId source, const BalanceChunk& chunk);
  // Counts a chunk that the caller leaves on `source`, for LimitedBy. Target counts its own.
  void Stays(ServerId source, MoveObstacle why);
  void Move(ServerId source, ServerId target, uint64_t bytes, uint64_t times = 1);
  // The move did not take place.
  void Undo(ServerId source, ServerId target, uint64_t bytes);

  bool Balanced() const;
  bool AtGoals() const;
  bool surveyed() const { return surveyed_; }
  // The least that must move until it is at its goals.
  uint64_t BytesToBalance() const;
  // Fullest minus emptiest, percent of capacity.
  double SpreadPercent() const;
  // Whether it is about these servers still: one that came up, went down, changed its disks or is drained asks for a new model.
  bool SameServers(const std::vector<BalanceServer>& servers) const;
  const std::map<ServerId, Use>& use() const { return use_; }
  // Why it is not balanced although there is no Source(): the most frequent obstacle on the fullest server. Empty otherwise.
  std::string LimitedBy() const;
  // One that is down or is emptied anyway neither gives nor takes, and its bytes are not there to be shared out.
  static bool TakesPart(const BalanceServer& server) {
    return server.in_scope && server.place.up && server.place.reachable && server.place.accepting && server.capacity_bytes > 0;
  }

 private:
  double Ratio(ServerId server) const;
  double OverGoal(ServerId server) const { return Ratio(server) - use_.at(server).goal_ratio; }
  void UpdateGoals();
  double Mean() const { return capacity_ == 0 ? 0 : static_cast<double>(total_) / static_cast<double>(capacity_); }

  // Whether a copy may go there from `source` as far as the places of the others are concerned: never into one failure domain with one of
  // them, nor closer to them (machine, rack, zone) than it was. Those of the first chunks would else all go to the machine that is new.
  MoveObstacle Apart(const PlacementServer& target, ServerId source, const BalanceChunk& chunk) const;
  // `copyset`: the result of CopysetTarget.
  MoveObstacle Obstacle(ServerId source, ServerId target, const BalanceChunk& chunk, std::optional<ServerId> copyset) const;
  // Whether the move brings the two closer to where they should be, without passing it.
  bool Improves(ServerId source, ServerId target, uint64_t bytes) const;
  std::optional<ServerId> CopysetTarget(ServerId source, const BalanceChunk& chunk) const;

  double threshold_;
  bool surveyed_ = false;
  std::map<ServerId, PlacementServer> places_;  // all servers
  std::map<ServerId, Use> use_;                 // those that take part
  // By scatter width, replicas, domain and servers of the class; made when they are first asked for.
  mutable std::map<std::tuple<uint32_t, size_t, FailureDomain, std::optional<std::set<ServerId>>>, std::vector<std::vector<ServerId>>> copysets_;
  std::set<ServerId> exhausted_;
  std::map<ServerId, std::map<MoveObstacle, uint64_t>> obstacles_;
  uint64_t capacity_ = 0;
  uint64_t total_ = 0;
};

struct DiskUse {
  uint64_t used_bytes = 0;
  uint64_t free_bytes = 0;
  bool accepting = true;  // not being drained
};
// About how full each disk of a server is when `change` bytes came (or went): chunks go where most is free, and leave where they are.
std::vector<uint64_t> UseAfter(std::vector<DiskUse> disks, int64_t change);

}  // namespace cairn::master
