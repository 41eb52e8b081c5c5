// Compares and equalizes owner, mode, modification time, ACLs and extended attributes. As with rsync, only
// root copies owners, and others copy only their own groups and the attributes in `user.`.
//
// Thread-safety: no state.
#pragma once

#include "cli/copy/destination.h"

namespace cairn::cli {

// `present` describes the task's destination, which has the type of its source.
Result<bool> MetadataDiffers(Tree& from, Tree& to, const CopyTask& task, const client::Attributes& present);
Status EqualizeMetadata(Tree& from, Tree& to, const CopyTask& task);

}  // namespace cairn::cli
