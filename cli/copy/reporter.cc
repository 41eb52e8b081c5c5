#include "cli/copy/reporter.h"

#include <ostream>

#include "common/escape.h"
#include "common/terminal.h"

namespace cairn::cli {

void CopyReporter::Report(const Status& status) {
  if (status.ok() || (status.code() == StatusCode::kInterrupted && Interrupted())) return;
  progress_.Interject([&] { context_.Fail(status.WithContext("cp")); });
}

void CopyReporter::Warn(const std::string& message) {
  progress_.Interject([&] { PrintMessage(*context_.err, "cp", message); });
}

void CopyReporter::List(const std::string& source, const std::string& destination) {
  progress_.Interject([&] {
    *context_.out << '\'' << EscapeLine(source) << "' -> '" << EscapeLine(destination) << '\'' << std::endl;
  });
}

}  // namespace cairn::cli
