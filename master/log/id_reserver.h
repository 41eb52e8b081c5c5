// Keeps the IdAllocator supplied with ranges that are durably reserved in the log.
//
// Thread-safety: core thread only.
#pragma once

#include "common/status.h"

namespace cairn::master {

class CommitPipeline;
class IdAllocator;
struct CoreOptions;

class IdReserver {
 public:
  struct Deps {
    const CoreOptions& options;
    CommitPipeline& pipeline;
    IdAllocator& ids;
  };

  explicit IdReserver(const Deps& deps) : deps_(deps) {}

  // Reserves new ranges and waits for the disk.
  Status ReserveNow();
  // Call before each unit of work. Reserves ahead of use, and blocks only if the ids have run out. An error
  // fails the pipeline.
  void EnsureIds();

 private:
  void ApplyReservation();

  const Deps deps_;
};

}  // namespace cairn::master
