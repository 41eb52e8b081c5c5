// Runs one background job of the real master over JobsHardware. Only the chunks that the job concerns exist,
// and the master takes no virtual time, so the result is the limit that the disks, links and schedulers set.
#pragma once

#include <cstdint>

namespace cairn::full_size {

enum class ModelledJob : uint8_t { kRepairDisk, kRepairServer, kDrain, kFill };

struct JobsModelOptions {
  ModelledJob job = ModelledJob::kRepairDisk;
  uint32_t servers = 20;
  uint64_t chunks = 0;
  uint64_t large_one_in = 14;  // have 64 MiB, the others 16 KiB
  double client_load = 0.5;    // see JobsHardware
};

struct JobsModelResult {
  bool finished = false;
  uint64_t copies = 0;
  uint64_t needless_copies = 0;  // kFill: further moves, among the old servers
  double seconds = 0;
  double planned_seconds = 0;     // kFill only
  double time_left_ratio = 0;     // what the status said halfway, to what it then took
  double client_speed = 0;        // to that before the job
  double worst_client_speed = 0;  // at one server
};

JobsModelResult RunJobsModel(const JobsModelOptions& options);

}  // namespace cairn::full_size
