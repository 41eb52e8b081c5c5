#include "cli/copy/reporter.h"

#include <ostream>

#include "common/escape.h"
#include "common/terminal.h"

namespace cairn::cli {

void CopyReporter::Report(const Status& status) {
  if (status.ok() || (status.code() == StatusCode::kInterrupted && stopped())) return;
  progress_.Interject([&] { context_.Fail(status.WithContext(command_)); });
}

void CopyReporter::Report(const Status& status, Tree& from, Tree& to) {
  const auto is_outage = [](const Status& failure) { return ExitCodeOf(failure) == kExitUnavailable; };
  if (status.ok() || !is_outage(status)) return Report(status);
  // A source whose servers are down says nothing about the next one.
  const auto lacks_master = [&](Tree& tree) {
    return tree.IsCluster() && is_outage(tree.FreeBytes("/").status());
  };
  constexpr int kOutagesWithoutAnyData = 64;  // as behind a firewall, of which the master knows nothing
  const bool unreachable = ++outages_ > kOutagesWithoutAnyData && progress_.bytes() == 0;
  const bool lasting =
      gave_up_ || unreachable || from.AllChunkserversAreDown() || to.AllChunkserversAreDown() ||
      (status.code() == StatusCode::kNoQuorum && to.IsCluster()) || lacks_master(to) || lacks_master(from);
  if (!lasting) return Report(status);
  if (!gave_up_.exchange(true)) Report({status.code(), status.message() + "; nothing more is tried"});
}

void CopyReporter::Warn(const std::string& message) {
  progress_.Interject([&] { PrintMessage(*context_.err, command_, message); });
}

void CopyReporter::WarnUnlinked(const Tree& tree, const std::string& path, const std::string& first) {
  Warn(tree.Name(path) + ": copied instead of linked, since " + tree.Name(first) +
       " is in another volume or file system");
}

void CopyReporter::List(const std::string& source, const std::string& destination) {
  progress_.Interject([&] {
    *context_.out << '\'' << EscapeLine(source) << "' -> '" << EscapeLine(destination) << '\'' << std::endl;
  });
}

}  // namespace cairn::cli
