// Runs another program in place of the mount's, with a record and the descriptors that it names. execve keeps
// the process id, so service managers, containers and pid files notice nothing.
//
// The successor gets the mount's arguments and, last, --handover=FD: a memory file with one binary
// MountHandover, without header or checksum. In a rehearsal it prints "ready to take over" and exits with 0.
// These encodings must stay the same between releases:
//
//   identity            "ROLE 'NAME' of cluster ID", which the successor's must equal
//   handles.flags       in the order of FlagsOf; missing ones keep their defaults
//   a kernel's handle   Handle.number; bit 63: bypasses the page cache; bit 62: opened to append
//   saved requests      as read from /dev/fuse, with fuse_in_header; init_reply is fuse_init_out alone
//   lookups             inode (0: the root), count, uid << 32 | gid, state << 17 | has_acl << 16 | mode;
//                       state 0: never shown, 1: known, 2: doubtful. "7 2 0 0x201a4" is root's inode 7
//                       with mode 644, looked up twice
//   sizes.permissions   ((uid + 1) * P + gid) * P + mode modulo 2^64, with P = 1099511628211; 0: unknown
//
// Thread-safety: one thread.
#pragma once

#include <optional>
#include <string>

#include "common/status.h"
#include "proto/cairn/handover.pb.h"

namespace cairn::fuse {

inline constexpr uint32_t kHandoverFormat = 1;
// The start of the answer to `cairn mount restart`, before the pause in milliseconds and the new version.
inline constexpr std::string_view kRestarted = "ok ";

// Runs record.program() as a child, which must end with success within some seconds.
Status Rehearse(const proto::MountHandover& record);
// Returns only if it fails.
Status ExecSuccessor(const proto::MountHandover& record);

// In the new program, first of all: what `--handover=FD` names, which must be the last argument and is
// removed.
Result<std::optional<proto::MountHandover>> TakeInheritance(int* argc, char** argv);
// Runs the former program again. Returns only if that fails, or this is the former program.
void GiveBack(proto::MountHandover record, const std::string& why);
// Tells whoever asked for the restart, and closes what only served the handover.
void ConcludeSuccession(const proto::MountHandover& record, const std::string& version);

// The path by which this process was started. Symbolic links are kept, since an upgrade may change them.
std::string OwnProgram();

}  // namespace cairn::fuse
