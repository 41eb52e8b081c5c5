#include "cli/rsync/work_estimate.h"

#include <chrono>
#include <utility>

namespace cairn::cli {
namespace {

RsyncOptions ForCounting(RsyncOptions options) {
  options.copy.dry_run = true;
  options.copy.small_jobs = 8;
  options.checksum = options.deletes = options.removes_sources = options.keeps_modes = false;
  options.backup.reset();
  return options;
}

}  // namespace

WorkEstimate::WorkEstimate(const RsyncRun& run, RsyncItem top)
    : options_(ForCounting(run.options)),
      dry_{options_,    run.from, run.to, {&progress_}, reporter_, [](EntryChange, const std::string&) {},
           run.operands},
      thread_([this, &run, top = std::move(top)] { Count(run, top); }) {}

void WorkEstimate::Count(const RsyncRun& real, RsyncItem top) {
  Progress& shown = *real.meters.progress;
  while (!reporter_.stopped() && (shown.bytes() == 0 || shown.Seconds() < 0.3))
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
  if (reporter_.stopped()) return;
  const uint64_t done_bytes = real.copied_bytes;  // the dry run finds those equal
  updater_.Run(std::move(top));
  if (reporter_.stopped()) return;
  shown.ExpectMore(0, real.options.checksum ? dry_.total_bytes.load() : done_bytes + dry_.copied_bytes);
  shown.ExpectedIsComplete();
}

}  // namespace cairn::cli
