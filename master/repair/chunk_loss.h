// Tells whether a chunk is beyond automatic repair: it stays as it is until a server returns or an operator
// accepts the loss (AcceptLoss in master/admin/admin_chunk.h).
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "common/ids.h"
#include "proto/cairn/state.pb.h"

namespace cairn::master {

class Reconfigurations;
class RepairManager;
class ServerRegistry;

enum class LossKind : uint8_t {
  kNoCopy,       // no member that is up has any of it; accepting leaves zeros
  kStaleCopies,  // only older copies are left; accepting goes back to the newest of them
  kUndecided,    // too few members answer to rule out a newer write; accepting takes the best copy
  kBadBlocks,    // some block is bad in every copy; accepting replaces it with zeros
};
// "no-copy", "stale-copies", "undecided" or "bad-blocks".
std::string_view LossKindName(LossKind kind);

struct ChunkLoss {
  LossKind kind;
  std::string reason;  // for people
};

class LossFinder {
 public:
  struct Deps {
    const ServerRegistry& servers;
    Reconfigurations& reconfigurations;
    const RepairManager& repair;
  };

  explicit LossFinder(const Deps& deps) : deps_(deps) {}

  // Nothing if the chunk is whole, can be repaired or only lacks room, and while repair is waiting for
  // servers after an outage. Changes nothing.
  std::optional<ChunkLoss> LossOf(ChunkId chunk, const proto::ChunkRecord& record);

 private:
  const Deps deps_;
};

}  // namespace cairn::master
