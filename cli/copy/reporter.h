// The errors, warnings and -v lines of a copy, kept apart from one another and from the progress bar.
//
// Thread-safety: any thread.
#pragma once

#include <string>

#include "cli/copy/progress.h"
#include "cli/core/context.h"

namespace cairn::cli {

class CopyReporter {
 public:
  CopyReporter(Context& context, Progress& progress) : context_(context), progress_(progress) {}

  // Prints a failure and sets the exit code. An interruption is left to the command, which reports it once.
  void Report(const Status& status);
  void Warn(const std::string& message);
  void List(const std::string& source, const std::string& destination);

 private:
  Context& context_;
  Progress& progress_;
};

}  // namespace cairn::cli
