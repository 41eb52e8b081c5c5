// The keys by which streams name inodes. A key is the same in every volume that has received the inode, and
// leads to one inode number for as long as the volume or any of its snapshots has that inode.
//
// Thread-safety: as the reader or transaction given.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "common/ids.h"
#include "master/store/meta_txn.h"
#include "proto/cairn/state.pb.h"

namespace cairn::master {

inline constexpr size_t kImageKeyBytes = 16;

std::string ImageKeyOf(const MetaReader& reader, InodeId inode, const proto::InodeRecord& record);
// Never an inode of another volume. None if the key is unknown. Precondition: it has kImageKeyBytes.
InodeId InodeOfImageKey(const MetaReader& live, uint64_t volume, std::string_view key);
// The live record, or else one that history keeps.
std::optional<proto::InodeRecord> AnyRecordOf(const MetaReader& live, InodeId inode);

void RememberOrigin(MetaTxn* txn, InodeId inode, const proto::InodeRecord& record);
// Call after a live or kept record was dropped.
void ForgetOriginIfUnused(MetaTxn* txn, InodeId inode, const proto::InodeRecord& record);

}  // namespace cairn::master
