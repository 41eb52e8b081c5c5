// File handles, as used by name_to_handle_at(2) and NFS servers.
//
// The kernel's handle holds a node id and a 32-bit generation. To open one whose inode is not cached, it
// looks up "." in that node, whatever its type, and compares the generations (fuse_get_dentry). It then
// connects a directory to the root by looking up ".." (fuse_get_parent). Path walks never send these two
// names.
//
// Node ids are the cluster's inode numbers, so handles need no table. A mount of a subdirectory asks the
// master whether any name of an uncached inode lies inside it, which costs a round trip.
//
// Thread-safety: stateless.
#pragma once

#include <cstdint>
#include <string_view>

#include "client/client.h"

namespace cairn::fuse {

// Derived from the birth time, which tells apart files of the same number in different clusters, or in
// different histories of one. Never 0, which is the generation of a mount's root.
uint32_t HandleGeneration(const client::Attributes& attr);

inline bool IsHandleLookup(std::string_view name) { return name == "." || name == ".."; }

// Answers such a lookup in `inode`, on a mount of the directory `root`. kStaleHandle if the result is deleted
// or outside the mount. Checks no permission: the kernel decides who may open handles.
Result<client::Entry> LookupByHandle(client::Client& client, const client::Caller& caller, InodeId root,
                                     InodeId inode, std::string_view name);

}  // namespace cairn::fuse
