// What becomes of a file whose chunks lost unsynced writes in a power cut (docs/design/power-cuts.md). It
// gets an InodeRecord.rollback and a new time, and an appended end that no chunk holds any more is cut off.
// All of this needs feature level 11.
//
// Thread-safety: one thread per context.
#pragma once

#include <cstdint>

#include "common/ids.h"
#include "common/status.h"
#include "master/state/context.h"

namespace cairn::master {

// Before a writer's commit gives `file` this size. Notes which part of it was appended, and takes a rewritten
// file off the list.
void NoteCommittedWrites(Context& c, const proto::InodeCommit& commit, uint64_t size,
                         proto::InodeRecord* file);

// No rollback cuts the file below its present size.
inline void KeepSize(proto::InodeRecord* file) {
  file->clear_appended_begin();
  file->clear_appended_end();
}

// A recovery has sealed a chunk. Does nothing unless writes may be gone. `quorum_forgot`: as QuorumLostPower.
void NoteRecovered(Context& c, const proto::ChunkRecord& before, const proto::ChunkRecord& after,
                   bool quorum_forgot);

// The write lease has ended. Until then its holder could commit the old size again, and open chunks had no
// known length.
void FinishRollback(Context& c, InodeId inode);

Status ApplyMarkRollbacks(Context& c, const proto::MarkRollbacksCmd& op);

}  // namespace cairn::master
