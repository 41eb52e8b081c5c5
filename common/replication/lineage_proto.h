// A chunk's lineage in messages.
//
// Thread-safety: pure functions.
#pragma once

#include "common/replication/types.h"
#include "proto/cairn/types.pb.h"

namespace cairn {

inline replication::Lineage LineageOf(const proto::Lineage& from) {
  return {ChunkId(from.family()), InodeId(from.inode()), from.index(), from.seq()};
}

inline void StoreLineage(const replication::Lineage& from, proto::Lineage* to) {
  to->set_family(from.family.value());
  to->set_inode(from.inode.value());
  to->set_index(from.index);
  to->set_seq(from.seq);
}

}  // namespace cairn
