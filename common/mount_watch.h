// Stores address their files by path. If a disk is mounted over a directory that is in use, the next
// compaction or shutdown would delete and overwrite the files of the store on that disk.
//
// Thread-safety: any thread.
#pragma once

#include <functional>
#include <string>

namespace cairn {

// Starts a thread that ends the process, without any cleanup, as soon as a change of the mount table makes
// `directory` lead to another directory that holds data.
// The watch ends once `in_use` returns false.
void ExitWhenMountedOver(const std::string& directory, std::function<bool()> in_use = [] { return true; });

}  // namespace cairn
