// The index of the files that have a name and an InodeRecord.rollback, and their number.
//
// Thread-safety: as the transaction.
#pragma once

#include <cstdint>
#include <vector>

#include "common/ids.h"
#include "master/store/meta_store.h"
#include "proto/cairn/state.pb.h"

namespace cairn::master {

// Files per page and per command. Each costs a key for every directory above it.
inline constexpr size_t kRollbacksPage = 256;

// SaveInode calls this, so a file leaves the list with its last name and returns with it from the trash.
void SetRollbackListed(MetaTxn* txn, InodeId inode, bool listed);
// The caller saves or deletes the record.
void ForgetRollback(MetaTxn* txn, InodeId inode, proto::InodeRecord* file);

uint64_t CountRolledBackFiles(const MetaReader& reader);

struct RollbackPage {
  struct File {
    InodeId inode;
    proto::InodeRecord record;  // empty if it was lost
  };
  std::vector<File> files;
  InodeId next;  // none: this is the last page
};
// Those that are `top` or have a name below it.
RollbackPage RolledBackFiles(const MetaReader& reader, InodeId top, InodeId after);

}  // namespace cairn::master
