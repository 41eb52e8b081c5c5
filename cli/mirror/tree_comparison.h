// Compares two trees that do not change, by walking and reading them. It shares no code with sending, so that
// it finds that code's mistakes. It holds one page of names per level.
//
// Thread-safety: one thread, whose InterruptScope ends the work.
#pragma once

#include <functional>
#include <string>

#include "cli/copy/progress.h"
#include "cli/copy/throttle.h"
#include "client/client.h"

namespace cairn::cli {

struct TreeComparison {
  client::Client& source;
  client::Client& target;
  Progress& progress;
  Throttle& throttle;
  // Called on the calling thread, with a path that begins with ".".
  std::function<void(const std::string& path, const std::string& difference)> found;
  // The same for what cannot be read. Only an outage or the removal of a tree ends the comparison.
  std::function<void(const std::string& path, const Status& failure)> failed;
};

Status CompareTrees(const TreeComparison& comparison, InodeId source_root, InodeId target_root);

}  // namespace cairn::cli
