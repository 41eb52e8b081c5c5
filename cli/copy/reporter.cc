#include "cli/copy/reporter.h"

#include <ostream>

namespace cairn::cli {

void CopyReporter::Report(const Status& status) {
  if (status.ok() || (status.code() == StatusCode::kInterrupted && Interrupted())) return;
  progress_.Interject([&] { context_.Fail(status.WithContext("cp")); });
}

void CopyReporter::Warn(const std::string& message) {
  progress_.Interject([&] { *context_.err << "cp: " << message << std::endl; });
}

void CopyReporter::List(const std::string& source, const std::string& destination) {
  progress_.Interject(
      [&] { *context_.out << '\'' << source << "' -> '" << destination << '\'' << std::endl; });
}

}  // namespace cairn::cli
