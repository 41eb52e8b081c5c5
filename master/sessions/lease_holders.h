// The leases on one inode. Most inodes have one holder; the root directory has as many as there are clients.
//
// Thread-safety: none.
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <unordered_map>
#include <utility>
#include <vector>

#include "common/ids.h"

namespace cairn::master {

enum class LeaseMode : uint8_t { kNone = 0, kRead = 1, kWrite = 2 };

struct HeldLease {
  SessionId session;
  LeaseMode mode = LeaseMode::kNone;
  Epoch number;
  bool recalled = false;
  bool recalled_by_master = false;  // for repair or the like, and not only for a client's request
  bool recalled_for_room = false;   // and for nothing else
  bool covers = false;              // a whole snapshot, so it is never recalled for room
  bool deleting = false;
  LeaseMode recall_to = LeaseMode::kNone;  // valid while recalled
  int64_t recall_deadline_ns = 0;
  uint64_t dirty_bytes = UINT64_MAX;  // last progress reported; only less of it extends the deadline
};

class LeaseHolders {
 public:
  const HeldLease* Find(SessionId session) const {
    const size_t at = PositionOf(session);
    return at == leases_.size() ? nullptr : &leases_[at];
  }
  SessionId writer() const {
    return !leases_.empty() && leases_.front().mode == LeaseMode::kWrite ? leases_.front().session
                                                                         : SessionId{};
  }

  // Precondition: its session holds none.
  void Add(const HeldLease& lease) {
    leases_.push_back(lease);
    if (crowd_ == nullptr && leases_.size() > kSearched) {
      crowd_ = std::make_unique<Crowd>();
      for (size_t at = 0; at < leases_.size(); ++at) crowd_->positions[leases_[at].session] = at;
    }
    if (crowd_ != nullptr) crowd_->recalled.reset();
    Swap(lease.mode == LeaseMode::kWrite ? 0 : leases_.size() - 1, leases_.size() - 1);
  }
  // Precondition: it holds one.
  void Remove(SessionId session) {
    Swap(PositionOf(session), leases_.size() - 1);
    leases_.pop_back();
    if (crowd_ != nullptr) crowd_->positions.erase(session);
  }

  struct Recall {
    SessionId spared;
    LeaseMode leave = LeaseMode::kNone;
    bool deleting = false;
    bool operator==(const Recall&) const = default;
  };
  // True if all present holders have had this recall. A waiter asks again after every answer.
  bool Repeats(const Recall& recall) {
    return crowd_ != nullptr && std::exchange(crowd_->recalled, recall) == recall;
  }

  // The writer first. A caller may lower a mode, but neither raise it nor change the session.
  auto begin() { return leases_.begin(); }
  auto end() { return leases_.end(); }
  auto begin() const { return leases_.begin(); }
  auto end() const { return leases_.end(); }
  size_t size() const { return leases_.size(); }

 private:
  static constexpr size_t kSearched = 16;
  struct Crowd {
    std::unordered_map<SessionId, size_t> positions;
    std::optional<Recall> recalled;
  };

  size_t PositionOf(SessionId session) const {
    if (crowd_ == nullptr)
      return static_cast<size_t>(std::ranges::find(leases_, session, &HeldLease::session) - leases_.begin());
    const auto found = crowd_->positions.find(session);
    return found == crowd_->positions.end() ? leases_.size() : found->second;
  }
  void Swap(size_t one, size_t other) {
    std::swap(leases_[one], leases_[other]);
    if (crowd_ == nullptr) return;
    for (const size_t at : {one, other}) crowd_->positions[leases_[at].session] = at;
  }

  std::vector<HeldLease> leases_;
  std::unique_ptr<Crowd> crowd_;
};

}  // namespace cairn::master
