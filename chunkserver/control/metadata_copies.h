// Keeps copies of the metadata for the master (common/copies/copy_files.h), each on one disk. Every listing
// also reads on through their checksums, so that a copy that has rotted is replaced before anybody needs it.
//
// Thread-safety: any thread. A command waits only for the disks that it uses, and not for one known to hang.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "chunkserver/disks/disk_table.h"
#include "common/clock.h"
#include "common/copies/copy_files.h"
#include "common/mutex.h"
#include "proto/cairn/cluster.pb.h"

namespace cairn::chunkserver {

class MetadataCopies {
 public:
  MetadataCopies(std::function<std::vector<DiskStatus>()> disks, const Clock* clock)
      : disks_(std::move(disks)), clock_(*clock) {}

  proto::ChunkResult Run(const proto::MetadataCopyCommand& command);

 private:
  struct Check {
    uint64_t offset = 0;
    int64_t due_ns = 0;
    bool damaged = false;
  };

  // Without those that cannot be read.
  std::vector<DiskStatus> Disks() const;
  // Runs `work` while no other command uses the disk.
  Status OnDisk(const DiskStatus& disk, const std::function<Status()>& work) CAIRN_EXCLUDES(mu_);
  proto::KeptCopies List(const std::vector<std::string>& places);
  bool FindsDamage(const CopyFiles& copy, uint64_t bytes) CAIRN_EXCLUDES(mu_);
  Status Append(const proto::MetadataCopyCommand& command);
  Status Remove(uint64_t copy);

  const std::function<std::vector<DiskStatus>()> disks_;
  const Clock& clock_;

  Mutex mu_;
  CondVar freed_;
  std::set<std::string> busy_disks_ CAIRN_GUARDED_BY(mu_);
  std::map<std::string, Check> checks_ CAIRN_GUARDED_BY(mu_);  // by path
};

}  // namespace cairn::chunkserver
