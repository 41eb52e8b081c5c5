// Which slots of restored metadata may still take a fork that was made after the backup. One that has changed
// since the restore may not: the fork would replace acknowledged writes.
//
// Thread-safety: as the reader or transaction given.
#pragma once

#include "master/state/context.h"
#include "master/state/records.h"

namespace cairn::master {

// Part of a restore. All inodes of the backup are below `inodes_below`.
void BeginAdoption(MetaTxn* txn, uint64_t inodes_below);
bool AdoptionIsOpen(const MetaReader& reader);
// Differs for each restore; 0: no file adopts anything.
uint64_t AdoptionId(const MetaReader& reader);
// One slice. Call it until adoption is no longer open.
void EndAdoption(MetaTxn* txn);

void CloseSlotToAdoption(MetaTxn* txn, InodeId inode, uint64_t index);
bool SlotMayAdopt(const MetaReader& reader, ChunkId fork, InodeId inode, uint64_t index);
// EndOfFollowedForks, as it was before the file adopted its first fork.
uint64_t FixEndOfAdoption(MetaTxn* txn, InodeId inode, const std::function<bool(uint64_t)>& has_fork);

Status ApplyAdoptChunk(Context& c, const proto::AdoptChunkCmd& op);

}  // namespace cairn::master
