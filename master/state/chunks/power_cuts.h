// When each chunkserver last came back from a power cut, as an epoch: it may have forgotten unsynced writes
// of lower ones. Its replicas say so too, but only until an attempt at recovery has touched them.
//
// Thread-safety: as the transaction.
#pragma once

#include <algorithm>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "common/ids.h"
#include "master/state/keys.h"
#include "master/store/meta_store.h"
#include "master/store/meta_txn.h"
#include "proto/cairn/state.pb.h"

namespace cairn::master {

struct PowerCut {
  Epoch floor;          // none: it never had one
  bool checked = true;  // every seal that it lost has been found
};

// In family kMeta, from feature level 11. The value is floor:8 checked:8.
inline std::string PowerCutKey(ServerId server) {
  return keys::Key(std::string_view("state/power-cut/"), server);
}

inline void SavePowerCut(MetaTxn* txn, ServerId server, PowerCut cut) {
  txn->Put(Family::kMeta, PowerCutKey(server), keys::Key(cut.floor.value(), uint64_t{cut.checked}));
}

inline PowerCut LastPowerCut(const MetaReader& reader, ServerId server) {
  const auto stored = reader.Get(Family::kMeta, PowerCutKey(server));
  if (!stored) return {};
  return {Epoch(keys::NumberAt(*stored, 0)), keys::NumberAt(*stored, sizeof(uint64_t)) != 0};
}

// Whether an open chunk may have lost a write from all W members that confirmed it. `others` are
// members that may have lost it without a power cut.
inline bool QuorumLostPower(const MetaReader& reader, const proto::ChunkRecord& chunk,
                            std::span<const uint32_t> others = {}) {
  if (chunk.lost_power()) return true;  // its epoch and members are newer than the cut
  if (chunk.writer_lease() == 0) return false;
  const auto forgetful = std::ranges::count_if(chunk.members(), [&](uint32_t member) {
    return std::ranges::count(others, member) != 0 ||
           LastPowerCut(reader, ServerId(member)).floor > Epoch(chunk.epoch());
  });
  return std::cmp_greater_equal(forgetful, chunk.write_quorum());
}

}  // namespace cairn::master
