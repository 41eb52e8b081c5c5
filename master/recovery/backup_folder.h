// The scheduled backups of one cluster in one directory, named CLUSTER-NUMBER-TIME:
//
//   3f9a01c2-000042-20261227T110000Z
//
// The number orders them, so that a wrong clock cannot make the newest one look old. Nothing with another
// name is ever removed.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "master/store/meta_store.h"

namespace cairn::master {

class BackupFolder {
 public:
  struct Backup {
    uint64_t number = 0;
    int64_t unix_seconds = 0;
    std::string path;
  };

  BackupFolder(MetaStore* store, std::string directory, size_t keep);

  std::vector<Backup> List() const { return WithSuffix(""); }  // oldest first
  // Creates the directory and clears away unfinished backups. Like List, it does not use the store.
  Status Prepare() const;
  // Makes one, and only then removes the oldest beyond `keep`.
  Status Add(int64_t unix_seconds);

 private:
  std::vector<Backup> WithSuffix(const std::string& suffix) const;
  std::string Name(uint64_t number, int64_t unix_seconds) const;

  MetaStore* const store_;
  const std::string directory_;
  const std::string prefix_;
  const size_t keep_;
};

}  // namespace cairn::master
