// Decides for which writes the mount has to look up the flags of pwritev2(2).
//
// RWF_APPEND arrives as an ordinary write at the size that the kernel believes in. That overwrites data if
// another mount has moved the end, so every write at an offset that could be such a size is checked. A write
// at the true end is in the right place either way; one of those per handle is checked, to learn whether its
// calls must be kept whole. RWF_NOAPPEND shows as an append at an offset that cannot be the kernel's size.
//
// FUSE passes neither flag (fuse_write_flags), so the mount reads /proc/TID/syscall, and does so for every
// write once a handle has used one. If that fails, the write goes to its offset: moving or refusing a pwrite
// would harm programs that never append. It is refused only on such a handle, or with -o append_guard.
//
// Thread-safety: any thread.
#pragma once

#include <cstdint>

#include "client/files/open_file.h"
#include "client/write_origin.h"

namespace cairn::client {

// As the kernel sent it.
struct RequestedWrite {
  uint64_t offset = 0;
  uint64_t length = 0;
  bool append = false;
};

// `held` is the file's current lease. A "no" is final only inside the gate, under the write lease.
bool NeedsPlacement(OpenHandle& handle, const RequestedWrite& write, const HeldLease& held);
// Asks `origin` whether the write appends. Call it outside the gate.
Result<bool> AskWhetherAppends(OpenHandle& handle, const RequestedWrite& write, WriteOrigin& origin);
// Inside the gate. kStaleHandle if the write may have RWF_APPEND unseen, and would then overwrite another
// mount's data. Only for a handle that has used the flag, unless `origin` suspects all.
Status CheckHiddenAppend(OpenHandle& handle, const RequestedWrite& write, WriteOrigin& origin);
// Inside the gate, after the write went to `offset`.
void NotePlaced(OpenHandle& handle, const RequestedWrite& write, uint64_t offset);

}  // namespace cairn::client
