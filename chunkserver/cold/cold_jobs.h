// Carries out the master's ColdCommands on this server's disks.
//
// Thread-safety: Run may be called from any thread. It blocks.
#pragma once

#include "chunkserver/transfer/copier.h"
#include "common/stripes/fragment_reader.h"
#include "proto/cairn/cluster.pb.h"

namespace cairn::chunkserver {

class ColdJobs {
 public:
  ColdJobs(DiskSet* disks, Copier* copier, FragmentReader* fragments)
      : disks_(*disks), copier_(*copier), fragments_(*fragments) {}

  proto::ChunkResult Run(const proto::ChunkCommand& command) const;

 private:
  DiskSet& disks_;
  Copier& copier_;
  FragmentReader& fragments_;
};

}  // namespace cairn::chunkserver
