// Brings the staged inodes of a volume into their wanted state, in two passes over all of them.
//
// Detach frees the names that go, and *parks* each inode whose names change: it then counts as a child of the
// root, without an entry. Update may therefore attach in any order: every parent exists, every name is free,
// and the usage ledger never sees a cycle. Nothing here fails once staging_checks.h has passed.
//
// Thread-safety: one thread per context.
#pragma once

#include <string>

#include "master/state/context.h"
#include "master/state/streams/wanted_tree.h"

namespace cairn::master {

bool DetachInode(Context& c, const WantedTree& tree, InodeId inode, std::string* cursor);

// These do a bounded part, and return false to be called again with `cursor`, which begins empty.
bool UpdateInode(Context& c, const WantedTree& tree, InodeId inode, std::string* cursor);
// Makes the file share the source's chunks, and have no others.
bool SyncSlots(Context& c, SlotSource source, InodeId file, std::string* cursor);
// Does nothing unless it is a staged file.
bool DiscardStagedFile(Context& c, InodeId file, std::string* cursor);

}  // namespace cairn::master
