// The small version of full_size_jobs. All times are virtual.
#include "bench/full_size/jobs_model.h"

#include <gtest/gtest.h>

namespace cairn::full_size {
namespace {

JobsModelResult ExpectJobSpeed(ModelledJob job, uint64_t chunks, double least_megabytes_per_second) {
  const JobsModelResult result =
      RunJobsModel({.job = job, .servers = 10, .chunks = chunks, .large_one_in = 1});
  EXPECT_TRUE(result.finished);
  EXPECT_GE(static_cast<double>(result.copies) * 67.1 / result.seconds, least_megabytes_per_second);
  EXPECT_GE(result.client_speed, 0.7);
  EXPECT_GE(result.time_left_ratio, 0.5);
  EXPECT_LE(result.time_left_ratio, 2);
  return result;
}

// The reference cluster needs 870 MB/s, and this is half of it.
TEST(JobsModelTest, AllDisksRepairALostDisk) { ExpectJobSpeed(ModelledJob::kRepairDisk, 800, 435); }
TEST(JobsModelTest, AllDisksRepairALostServer) { ExpectJobSpeed(ModelledJob::kRepairServer, 800, 435); }

TEST(JobsModelTest, ANewServerIsFilledInAboutThePlannedTime) {
  const JobsModelResult result = ExpectJobSpeed(ModelledJob::kFill, 600, 550);
  EXPECT_LE(result.needless_copies, result.copies / 20);
  EXPECT_GE(result.planned_seconds, result.seconds / 2);
  EXPECT_LE(result.planned_seconds, result.seconds * 2);
}

}  // namespace
}  // namespace cairn::full_size
