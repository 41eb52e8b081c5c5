// Where host file systems differ in ways that matter to the store.
//
// Thread-safety: any thread.
#pragma once

#include <string>

namespace cairn::chunkserver {

// Equal for directories of this host that draw on the same free space, also through bind mounts and btrfs
// subvolumes. Empty when the directory cannot be examined.
std::string FileSystemId(const std::string& directory);

// Whether nothing but `lost+found` lies beside the directory, up to its mount point.
bool HasFileSystemToItself(const std::string& directory);

// btrfs frees an extent only when all of it is unused, so holes between record heads free nothing. Its free
// space may not reflect writes, even synced ones, or deletions before the next commit (30 s).
bool IsBtrfs(const std::string& directory);

// Whether the kernel says that the directory's block device does not rotate. Tests pass another `sysfs`.
bool IsSolidState(const std::string& directory, const std::string& sysfs = "/sys");

// Makes recent allocations and deletions show in the free space. Best effort.
void SettleFreeSpace(const std::string& directory);

}  // namespace cairn::chunkserver
