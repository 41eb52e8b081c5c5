// Copies of the metadata as a recovery finds them: in the files of data disks, with no cluster running.
//
// Thread-safety: functions over the file system.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "common/copies/copy_files.h"
#include "common/status.h"
#include "master/runtime/options.h"
#include "master/store/meta_store.h"

namespace cairn::master {

// The JSON of --show-copies, with the usable ones first and the newest at the top. Reads every copy whole,
// and changes nothing. A disk or key that cannot be read is an error, since the best copy may be among them.
Result<std::string> DescribeCopies(const std::vector<std::string>& disks, const SecurityOptions& security);

// Makes a store in `directory`, which must not exist or be empty. Nothing is created for a copy that is of no
// use, or with a wrong key.
Status UnpackCopy(const CopyFiles& copy, const SecurityOptions& security, const std::string& directory);
// A store in memory with the keys of family kMeta that begin with one of `prefixes`. Decodes all of the copy.
Result<std::unique_ptr<MetaStore>> PeekIntoCopy(const CopyFiles& copy, const SecurityOptions& security,
                                                const std::vector<std::string>& prefixes);

}  // namespace cairn::master
