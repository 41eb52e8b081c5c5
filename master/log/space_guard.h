// Refuses mutations before the master's disk is full, so that deletes and recovery can still be logged.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>

#include "common/status.h"

namespace cairn::master {

class MetadataLog;
struct CoreOptions;

class SpaceGuard {
 public:
  struct Deps {
    const CoreOptions& options;
    const MetadataLog& log;
  };

  explicit SpaceGuard(const Deps& deps) : deps_(deps) {}

  // Reads the free space again.
  void Measure();
  // Why mutations are refused at present (the master's disk is nearly full), or ok.
  Status MutationsAllowed() const;

 private:
  const Deps deps_;
  uint64_t free_bytes_ = UINT64_MAX;
};

}  // namespace cairn::master
