// `cairn`: file commands, administration, and the local cluster.
#include <poll.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <iostream>

#include "cli/core/app.h"
#include "cli/core/context.h"
#include "common/daemon.h"
#include "common/terminal.h"

int main(int argc, char** argv) {
  cairn::FilterStandardStreams();
  cairn::cli::Context context;
  context.connect = [](const cairn::client::ClientOptions& options) {
    return cairn::client::Client::Connect(options);
  };
  context.out = &std::cout;
  context.err = &std::cerr;
  context.out_is_terminal = isatty(STDOUT_FILENO) != 0;
  context.err_is_terminal = isatty(STDERR_FILENO) != 0;
  cairn::cli::InstallInterruptHandler();
  const int code = cairn::cli::RunCommandLine(context, argc, argv);
  if (std::cout.flush() || code != 0) return code;
  // A script must not take half a list for the whole. Whoever reads from a pipe and has enough needs no message.
  pollfd output{STDOUT_FILENO, POLLOUT, 0};
  const bool nobody_reads = poll(&output, 1, 0) > 0 && (output.revents & POLLERR) != 0;
  if (!nobody_reads) std::cerr << "cairn: the output could not be written; is the disk full?" << std::endl;
  return cairn::kExitFailure;
}
