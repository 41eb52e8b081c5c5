// The part of bench/full-size that runs repair, a drain and a rebalancing over modelled hardware.
#include <sys/resource.h>

#include <charconv>
#include <ctime>
#include <iostream>
#include <nlohmann/json.hpp>
#include <string_view>

#include "bench/full_size/jobs_model.h"
#include "common/log.h"

namespace cairn::full_size {
namespace {

struct Work {
  const char* name;
  ModelledJob job;
  uint64_t reference_copies;
};
constexpr Work kWorks[] = {{"repair-disk", ModelledJob::kRepairDisk, 2'690'000},
                           {"repair-server", ModelledJob::kRepairServer, 32'250'000},
                           {"drain", ModelledJob::kDrain, 32'250'000},
                           {"fill-server", ModelledJob::kFill, 30'700'000}};

template <typename Number>
bool Parse(std::string_view text, Number* number) {
  const auto [end, error] = std::from_chars(text.begin(), text.end(), *number);
  return error == std::errc() && end == text.end();
}

bool Measure(const Work& work, JobsModelOptions options) {
  options.job = work.job;
  const std::clock_t began = std::clock();
  const JobsModelResult result = RunJobsModel(options);
  if (!result.finished) {
    std::cerr << work.name << " stalled after " << result.copies << " copies\n";
    return false;
  }
  rusage usage{};
  getrusage(RUSAGE_SELF, &usage);
  nlohmann::ordered_json line{
      {"work", work.name},
      {"size", options.chunks},
      {"reference_size", work.reference_copies},
      {"cpu_s", static_cast<double>(std::clock() - began) / CLOCKS_PER_SEC},
      {"memory_mib", usage.ru_maxrss / 1024},
      {"copies", result.copies},
      {"modelled_s", result.seconds},
      {"reference_hours", result.seconds / 3600 * static_cast<double>(work.reference_copies) /
                              static_cast<double>(result.copies)},
      {"client_speed_ratio", result.client_speed},
      {"worst_client_speed_ratio", result.worst_client_speed},
      {"time_left_ratio", result.time_left_ratio}};
  if (work.job == ModelledJob::kFill) line["plan_ratio"] = result.planned_seconds / result.seconds;
  std::cout << line << std::endl;
  return true;
}

int Main(int argc, char** argv) {
  JobsModelOptions options;
  std::string_view only;
  bool valid = argc % 2 == 1;
  for (int i = 1; valid && i < argc; i += 2) {
    const std::string_view flag = argv[i];
    const std::string_view value = argv[i + 1];
    if (flag == "--work") only = value;
    valid = (flag == "--size" && Parse(value, &options.chunks)) ||
            (flag == "--client-load" && Parse(value, &options.client_load)) ||
            (flag == "--large-one-in" && Parse(value, &options.large_one_in)) ||
            (flag == "--work" &&
             std::ranges::any_of(kWorks, [&](const Work& work) { return work.name == value; }));
  }
  if (!valid || options.chunks < 100 || options.large_one_in == 0 ||
      !(options.client_load >= 0 && options.client_load <= 1)) {
    std::cerr
        << "usage: full_size_jobs --size CHUNKS (at least 100) [--client-load 0..1] [--large-one-in N]\n"
           "                      [--work repair-disk|repair-server|drain|fill-server]\n";
    return 2;
  }
  SetLogLevel("error");
  for (const Work& work : kWorks) {
    if ((only.empty() || only == work.name) && !Measure(work, options)) return 1;
  }
  return 0;
}

}  // namespace
}  // namespace cairn::full_size

int main(int argc, char** argv) { return cairn::full_size::Main(argc, argv); }
