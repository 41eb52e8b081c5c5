// Keeps from a session what a permitted request would show of other volumes, or of files that it cannot open.
//
// Thread-safety: core thread only.
#pragma once

#include "master/sessions/inode_access.h"

namespace cairn::master {

// As Lookup and ReadDir of state/queries.h, but other tenants' entries of `/` do not exist.
Result<proto::EntryResult> LookupVisible(const InodeAccess& access, const proto::LookupOp& op,
                                         const proto::Credentials& caller);
Result<proto::ReadDirResult> ReadDirVisible(const InodeAccess& access, proto::ReadDirOp op,
                                            const proto::Credentials& caller);
// Must see every reply that may hold a layout: capabilities are minted for those that remain.
void FilterReply(const InodeAccess& access, proto::Reply* reply);

}  // namespace cairn::master
