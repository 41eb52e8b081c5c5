// `cairn`: file commands, administration, and the local cluster.
#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <iostream>

#include "cli/core/app.h"
#include "cli/core/context.h"
#include "common/daemon.h"
#include "common/terminal.h"
#include "common/version/version.h"

namespace {

// Otherwise a socket would get the number. Opened the wrong way round, so that using them still fails.
void OccupyClosedStreams() {
  // Not inherited: while it is loaded, gRPC tries out an eventfd, and leaks it if its number is 0.
  if (fcntl(STDIN_FILENO, F_GETFD) == FD_CLOEXEC) close(STDIN_FILENO);
  for (const int fd : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) {
    if (fcntl(fd, F_GETFD) < 0) (void)open("/dev/null", fd == STDIN_FILENO ? O_WRONLY : O_RDONLY);
  }
}

}  // namespace

int main(int argc, char** argv) {
  OccupyClosedStreams();
  cairn::FilterStandardStreams();
  cairn::cli::Context context;
  context.connect = [](cairn::client::ClientOptions options) {
    options.version = cairn::BuildVersion();
    return cairn::client::Client::Connect(options);
  };
  context.out = &std::cout;
  context.err = &std::cerr;
  context.out_is_terminal = isatty(STDOUT_FILENO) != 0;
  context.err_is_terminal = isatty(STDERR_FILENO) != 0;
  cairn::cli::InstallInterruptHandler();
  const int code = cairn::cli::RunCommandLine(context, argc, argv);
  // A network file system reports a failed write at close, and nobody would see the one at exit.
  const auto closes = [] {
    const int output = dup(STDOUT_FILENO);
    return output < 0 || close(output) == 0 || errno == EINTR;
  };
  if ((std::cout.flush() && closes()) || code != 0) return code;
  // A script must not take half a list for the whole. Whoever reads from a pipe and has enough needs no message.
  pollfd output{STDOUT_FILENO, POLLOUT, 0};
  const bool nobody_reads = poll(&output, 1, 0) > 0 && (output.revents & POLLERR) != 0;
  if (!nobody_reads) std::cerr << "cairn: the output could not be written; is the disk full?" << std::endl;
  return cairn::kExitFailure;
}
