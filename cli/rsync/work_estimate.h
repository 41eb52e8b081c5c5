// Tells the progress of a run how many bytes it has to go through, by a dry run beside it. That begins only
// once bytes have been copied for a moment, so a pass without changes does not walk its trees twice.
//
// Thread-safety: construct it before the run begins, and destroy it after; from one thread.
#pragma once

#include <ostream>
#include <thread>

#include "cli/rsync/tree_updater.h"

namespace cairn::cli {

class WorkEstimate {
 public:
  WorkEstimate(const RsyncRun& run, RsyncItem top);
  ~WorkEstimate() { reporter_.Stop(); }
  WorkEstimate(const WorkEstimate&) = delete;
  WorkEstimate& operator=(const WorkEstimate&) = delete;

 private:
  void Count(const RsyncRun& real, RsyncItem top);

  const RsyncOptions options_;
  std::ostream nowhere_{nullptr};  // the real run reports the same errors
  Context context_{.out = &nowhere_, .err = &nowhere_};
  Progress progress_{context_, true, ""};
  CopyReporter reporter_{context_, progress_};
  RsyncRun dry_;
  TreeUpdater updater_{dry_};
  std::jthread thread_;
};

}  // namespace cairn::cli
