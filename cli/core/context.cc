#include "cli/core/context.h"

#include <unistd.h>

#include <iostream>

#include "common/terminal.h"

namespace cairn::cli {

std::string Describe(const Status& status) {
  std::string text = status.message();
  if (text.empty()) text = std::string(StatusCodeName(status.code()));
  return text;
}

void Context::Fail(const Status& status) { FailWith(ExitCodeOf(status), Describe(status)); }

void Context::FailWith(int code, const std::string& message) {
  PrintMessage(*err, "cairn", message);
  exit_code = code;
}

void Context::Report(const Status& status) {
  if (status.code() == StatusCode::kInvalidArgument) {
    FailWith(kExitUsage, Describe(status));
  } else if (!status.ok()) {
    Fail(status);
  }
}

Status Confirm(Context& context, const std::string& what) {
  if (isatty(STDIN_FILENO) == 0) {
    const size_t last_line = what.rfind('\n') + 1;  // an error message is a single line
    *context.err << what.substr(0, last_line);
    return {StatusCode::kInvalidArgument, what.substr(last_line) + " Without a terminal to ask at, confirm with --yes."};
  }
  *context.out << what << "\nType yes to go on: " << std::flush;
  std::string answer;
  std::getline(std::cin, answer);
  if (answer != "yes") return {StatusCode::kCancelled, "not confirmed; nothing was changed"};
  return Status::Ok();
}

}  // namespace cairn::cli
