// Gives a copy its owner, mode, times, ACLs and extended attributes. One writer serves all commands, and
// changes nothing before the source's have been read.
//
// Thread-safety: no state.
#pragma once

#include <cstdint>
#include <string>

#include "cli/copy/destination.h"

namespace cairn::cli {

// As an owner or group to copy: the copy keeps the one that it has.
inline constexpr uint32_t kKeptId = UINT32_MAX;

Status SetMode(Tree& tree, const std::string& path, uint32_t mode);

// What -p and -a do. A copy that cannot be given its owner gets no set-id bits, as with cp(1).
// `source` may be a symbolic link to what `attr` describes; `copy` is not followed.
Status PreserveMetadata(Tree& from, const std::string& source, const client::Attributes& attr, Tree& to,
                        const std::string& copy, Preserve what);

// Makes `replacement` look as `original` would after it was written to. Fails if this user cannot do that.
Status ImitateMetadata(Tree& tree, const std::string& original, const std::string& replacement);

// What rsync does: only root copies owners, and others copy only their own groups and the attributes in
// `user.`. `present` describes the task's destination, which has the type of its source.
Result<bool> MetadataDiffers(Tree& from, Tree& to, const CopyTask& task, const client::Attributes& present,
                             Preserve what);
Status EqualizeMetadata(Tree& from, Tree& to, const CopyTask& task, Preserve what);

// The mode that `path` would get if it were created with that of `attr`: by the umask or a default ACL.
Result<uint32_t> ModeOfNewEntry(Tree& tree, const std::string& path, const client::Attributes& attr,
                                uint32_t umask);

}  // namespace cairn::cli
