// Runs another program in place of the mount's, with a record and the descriptors that it names. execve keeps
// the process id, so service managers, containers and pid files notice nothing.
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
