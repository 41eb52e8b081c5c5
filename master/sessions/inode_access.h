// Decides what a session may do with an inode (docs/design/security.md).
//
// A host is trusted to check modes itself, so only the inode's volume counts. For a user, the master also
// checks what a kernel would: search permission on the path, and the mode for the file's data.
//
// Thread-safety: core thread only; use an object for one message.
#pragma once

#include <cstdint>

#include "master/sessions/session_registry.h"
#include "proto/cairn/state.pb.h"

namespace cairn::master {

class BatchWriter;
class LeaseTable;
class MetaReader;

enum class Need : uint8_t {
  kSee,     // names and attributes; granted to administrators everywhere, and to everybody for `/`
  kRead,    // the operation checks the mode itself
  kChange,  // likewise
  kOpen,    // may read or write the data
  kReadData,
  kWriteData,
};

inline bool Unrestricted(const Rights& rights) {
  return rights.all_volumes == proto::ACCESS_WRITE && !rights.pinned;
}

struct InodeAccess {
  // kStaleHandle if the inode does not exist: it might be another tenant's by the time a request runs.
  Status Check(uint64_t inode, Need need) const;
  // As Check, without regard to path and mode.
  Status CheckVolume(uint64_t inode, Need need) const;
  // Ok if the inode does not exist.
  Status CheckVolumeIfPresent(uint64_t inode, Need need) const;
  bool ActsAsOwnerOf(uint64_t inode) const;

  const MetaReader& meta;
  const LeaseTable& leases;
  const Session& session;
};

// A change of mode or owner recalls the file's leases first. A user who has it open then keeps the rights
// of that moment, in the metadata, until the file is closed.
void NoteOpenRights(BatchWriter& batch, const Session& session, InodeId inode, bool still_open);
// False if `limit` was reached.
bool ForgetOpenRights(BatchWriter& batch, SessionId session, size_t limit = SIZE_MAX);

}  // namespace cairn::master
