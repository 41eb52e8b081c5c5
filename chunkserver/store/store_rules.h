// The rules of the chunk store, each of which can be broken on purpose: a test in tests/store must then see a promise broken.
// Those that are a sync are SyncPoints (store_env.h). No flag or setting reaches these.
//
// Thread-safety: values.
#pragma once

#include <cstdint>

namespace cairn::chunkserver {

enum class StoreRule : uint8_t {
  kNone,
  kTornTailIsCut,          // behind the last sync a record counts only if its data matches its checksums
  kPowerLossIsTold,        // after an unclean boot the disk is amnesic
  kCheckpointBeforeSpace,  // bytes go only after the index on disk has forgotten them
  kReadersBeforeSpace,     // and after those who looked them up have read them
  kVerifyBeforeMerge,      // a partial write gives no new checksum to a damaged block
  kReserveIsKept,          // writes leave room for deletes
  kSharedBlocksAreKept,    // no hole is punched where a relative of the chunk that wrote it has blocks
  kMapsNameTheFamily,      // also those of compaction, so that a rebuilt index knows who shares
  kForksInheritSegments,   // the loss of a segment is noticed for those who only borrowed from it
  kCount,
};

struct StoreRules {
  StoreRule broken = StoreRule::kNone;
  constexpr bool Hold(StoreRule rule) const { return broken != rule; }
};

}  // namespace cairn::chunkserver
