// All that can be wrong with a received image, and with the tree that the staged inodes would make. What
// passes can be applied without a failure. Inodes that are not staged stay as they are, so only the staged
// are visited.
//
// Thread-safety: as the reader or transaction given.
#pragma once

#include <string>

#include "master/state/streams/wanted_tree.h"

namespace cairn::master {

// kInvalidArgument, naming the image.
Status BadImage(const proto::InodeImage& image, const std::string& problem);
// What can be seen without the other images.
Status CheckReceivedImage(const proto::InodeImage& image);

// Checks one staged inode against the others, and adds up its usage. False: call again.
Result<bool> CheckStagedInode(MetaTxn* txn, const WantedTree& tree, InodeId inode,
                              proto::StagingRecord* staging);
// After all inodes.
Status CheckStagedUsage(const MetaReader& live, InodeId root, const proto::StagingRecord& staging);
// Ends a transfer early if what has arrived exceeds the volume's quota by itself.
Status CheckReceivedSoFar(const MetaReader& live, InodeId root, const proto::StagingRecord& staging);

}  // namespace cairn::master
