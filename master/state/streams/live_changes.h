// What a restore or a receive would overwrite: the inodes in which the live volume differs from the base.
//
// Thread-safety: as the reader.
#pragma once

#include <vector>

#include "master/state/streams/staging.h"

namespace cairn::master {

struct LiveChanges {
  std::vector<InodeId> inodes;
  bool end = false;
};
// The next page, which may be empty; advances the staging's cursor. Without `force`, any change is an error.
Result<LiveChanges> NextLiveChanges(const MetaReader& live, proto::StagingRecord* staging);

}  // namespace cairn::master
