// The errors, warnings and -v lines of a copy, kept apart from one another and from the progress bar.
//
// Thread-safety: any thread.
#pragma once

#include <string>

#include "cli/copy/progress.h"
#include "cli/copy/tree.h"
#include "cli/core/context.h"

namespace cairn::cli {

class CopyReporter {
 public:
  CopyReporter(Context& context, Progress& progress, const char* command = "cp")
      : context_(context), progress_(progress), command_(command) {}

  // Prints a failure and sets the exit code. An interruption is left to the command, which reports it once.
  void Report(const Status& status);
  // The same, but a failure that each further file would wait for too stops the copy.
  void Report(const Status& status, Tree& from, Tree& to);
  // True after a fatal error or a signal.
  bool stopped() const { return gave_up_ || Interrupted(); }
  void Stop() { gave_up_ = true; }
  void Warn(const std::string& message);
  // Of a hard link that had to become a file of its own.
  void WarnUnlinked(const Tree& tree, const std::string& path, const std::string& first);
  void List(const std::string& source, const std::string& destination);

 private:
  Context& context_;
  Progress& progress_;
  const char* const command_;
  std::atomic<int> outages_{0};
  std::atomic<bool> gave_up_{false};
};

}  // namespace cairn::cli
