#include "fuse/inodes/file_handles.h"

#include "common/clock.h"

namespace cairn::fuse {

uint32_t HandleGeneration(const client::Attributes& attr) {
  const uint64_t born_ns =
      static_cast<uint64_t>(attr.btime.seconds) * uint64_t{kNanosPerSecond} + attr.btime.nanos;
  return static_cast<uint32_t>(born_ns % UINT32_MAX) + 1;
}

Result<client::Entry> LookupByHandle(client::Client& client, const client::Caller& caller, InodeId root,
                                     InodeId inode, std::string_view name) {
  if (name == ".." && inode != root) {
    CAIRN_ASSIGN_OR_RETURN(inode, client.ParentOf(caller, inode));
  }
  // Comes first, so that a file outside the mount does not even have its lease recalled.
  if (root != kRootInode && inode != root) CAIRN_RETURN_IF_ERROR(client.CheckWithin(inode, root));
  CAIRN_ASSIGN_OR_RETURN(client::Entry entry, client.GetAttr(caller, inode));
  if (entry.attr.nlink == 0) {  // in the trash, or open on another mount
    return Status(StatusCode::kStaleHandle, "inode " + ToString(inode) + " was deleted");
  }
  return entry;
}

}  // namespace cairn::fuse
