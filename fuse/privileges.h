// What a write takes from a file: its capabilities, and from whoever may not keep them (CAP_FSETID) its set-id bits.
//
// Thread-safety: any thread.
#pragma once

#include "fuse/file_system.h"

namespace cairn::fuse {

// Whether the mode has a set-id bit that is a privilege. Set-group-id is one only if the group may execute.
bool HasSetId(uint32_t mode);

// Removes security.capability. The kernel asks for that on behalf of a writer or of a holder of CAP_SETFCAP.
Status DropFileCapabilities(FileSystem& fs, const client::Caller& caller, InodeId inode);

// Before a write. `set_id`: the caller may not keep the set-id bits.
Status DropPrivileges(FileSystem& fs, const client::Caller& caller, InodeId inode, bool set_id);
// The same where the kernel does not say who may.
Status DropPrivileges(FileSystem& fs, const client::Caller& caller, InodeId inode);

// Kernels that do not leave it to the mount (before Linux 5.11) take the bits away with a change of the mode in the writer's name.
// That is no chmod, and needs no right to one. True if `change` is of that kind and was rewritten.
bool RecognizeKillPriv(FileSystem& fs, const client::Caller& caller, InodeId inode, client::SetAttributes& change);

}  // namespace cairn::fuse
