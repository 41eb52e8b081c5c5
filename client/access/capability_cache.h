// The chunk capabilities of one client, and its requests to the master for more.
//
//   ticket = Want(needs) -> ask(ticket, chunks) -> Take(grant) -> OnAnswered(ticket) -> Answered(ticket)
//
// One request is outstanding at a time. After a key rotation the cache is also refreshed in the background,
// so that cached layouts stay usable while no master runs.
//
// Thread-safety: all methods may be called from any thread, and none blocks.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <span>
#include <unordered_map>
#include <vector>

#include "common/mutex.h"
#include "common/wire/capabilities.h"

namespace cairn::client {

class CapabilityCache {
 public:
  // Mirrors proto Capabilities.
  struct Grant {
    uint64_t generation = 0;
    std::vector<wire::Capability> granted;
    std::vector<ChunkId> replaced;
  };
  // Called with the lock held: must not block or call back.
  using Ask = std::function<void(uint64_t ticket, std::span<const ChunkId> chunks)>;

  static constexpr size_t kMaxChunks = 1 << 18;

  // Null ends the calls.
  void SetAsk(Ask ask);
  // Called without the lock after each answer.
  void SetListener(std::function<void()> answered);

  void Take(const Grant& grant);
  void OnAnswered(uint64_t ticket);
  // The outstanding request failed. The next renewal repeats it.
  void OnUnanswered();
  void OnRenewed();

  std::optional<wire::Capability> cluster_wide() const;
  // One capability for each need that has one, in order.
  std::vector<wire::Capability> Find(std::span<const wire::Need> needs);
  // Asks the master anew. Nothing if too much is waiting to be asked for.
  std::optional<uint64_t> Want(std::span<const wire::Need> needs);
  bool Answered(uint64_t ticket) const;

 private:
  struct Entry {
    wire::Capability last;
    // A writer learns of a new epoch a moment after this cache does.
    std::optional<wire::Capability> earlier_epoch;
  };
  using Entries = std::unordered_map<ChunkId, Entry>;

  Entry* Use(ChunkId chunk) CAIRN_REQUIRES(mu_);
  Entry& Insert(const Entry& entry) CAIRN_REQUIRES(mu_);
  uint64_t Enqueue(ChunkId chunk) CAIRN_REQUIRES(mu_);
  void AskNext() CAIRN_REQUIRES(mu_);

  mutable Mutex mu_;
  Ask ask_ CAIRN_GUARDED_BY(mu_);
  std::function<void()> listener_ CAIRN_GUARDED_BY(mu_);
  uint64_t generation_ CAIRN_GUARDED_BY(mu_) = 0;
  std::optional<wire::Capability> cluster_wide_ CAIRN_GUARDED_BY(mu_);
  // When young_ is full it replaces old_, which drops what was not used meanwhile.
  Entries young_ CAIRN_GUARDED_BY(mu_);
  Entries old_ CAIRN_GUARDED_BY(mu_);
  std::vector<ChunkId> outdated_ CAIRN_GUARDED_BY(mu_);  // refreshed from the back

  uint64_t answered_ CAIRN_GUARDED_BY(mu_) = 0;                          // the last ticket
  std::deque<std::vector<ChunkId>> batches_ CAIRN_GUARDED_BY(mu_);       // of the following tickets
  std::unordered_map<ChunkId, uint64_t> unasked_ CAIRN_GUARDED_BY(mu_);  // their chunks' tickets, until sent
  uint64_t asked_ CAIRN_GUARDED_BY(mu_) = 0;                             // the last ticket that was sent
  bool outstanding_ CAIRN_GUARDED_BY(mu_) = false;
};

}  // namespace cairn::client
