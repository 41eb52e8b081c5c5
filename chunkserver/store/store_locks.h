// Names for a store's two shared locks, for clang's thread-safety analysis. It cannot tell that two classes
// refer to one mutex, so annotations name these, and WriteGuard and CheckpointGuard acquire them.
//
// Lock order: the checkpoint lock, the write lock, then any mutex that is private to a class.
//
// Thread-safety: they have no state.
#pragma once

#include "common/mutex.h"

namespace cairn::chunkserver {

struct CAIRN_THREAD_ANNOTATION(capability("lock")) StoreLockName {};

// Owned by RecordWriter. Makes checking a change, appending it and indexing it one step.
inline constexpr StoreLockName write_lock;
// Owned by Checkpointer. One checkpoint, reclaim round, defragmenting step or search for losses at a time.
inline constexpr StoreLockName checkpoint_lock;

}  // namespace cairn::chunkserver
