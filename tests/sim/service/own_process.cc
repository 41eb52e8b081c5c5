#include "tests/sim/service/own_process.h"

#include <execinfo.h>
#include <openssl/ssl.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <csignal>
#include <cstring>
#include <iomanip>
#include <sstream>
#include <string>

#include "common/check.h"
#include "common/log.h"

namespace cairn::sim::service {
namespace {

constexpr unsigned kStandstillSeconds = 1200;  // of real time, for one virtual second, also on a busy machine

int report_fd = -1;

[[noreturn]] void ReportAndExit(uint64_t operations) {
  const World& world = Kernel::Get()->world();
  std::ostringstream out;
  out << world.events() << ' ' << operations << ' ' << world.now() << std::quoted(world.failure());
  for (const auto& [mark, times] : world.marks()) out << 'm' << times << std::quoted(mark);
  for (const auto& [fault, times] : world.fault_counts()) out << 'f' << times << std::quoted(fault);
  out << "c0" << std::quoted(world.cases.Encode());
  for (const std::string& line : world.trace()) out << "t0" << std::quoted(line);
  _exit(write(report_fd, out.view().data(), out.view().size()) == std::ssize(out.view()) ? 0 : 1);
}

SimulationResult ParseReport(std::istream& in) {
  SimulationResult result;
  in >> result.events >> result.operations >> result.virtual_ms >> std::quoted(result.failure);
  char kind = 0;
  uint64_t times = 0;
  for (std::string text; in >> kind >> times >> std::quoted(text);) {
    if (kind == 'm') result.marks[text] = times;
    if (kind == 'f') result.faults[text] = times;
    if (kind == 'c') result.cases = CaseCounts::Decode(text);
    if (kind == 't') result.trace.push_back(text);
  }
  return result;
}

// Not safe in a signal handler, but at worst the trace is lost.
void OnFatalSignal(int number) {
  World& world = Kernel::Get()->world();
  std::array<void*, 40> frames{};
  if (world.tracing())
    backtrace_symbols_fd(frames.data(), backtrace(frames.data(), frames.size()), STDERR_FILENO);
  world.Fail(number == SIGALRM ? "virtual time stands still"
                               : std::string("the program stopped: ") + strsignal(number));
  ReportAndExit(0);
}

void PutOffAlarm(World* world) {
  alarm(kStandstillSeconds);
  world->At(world->now() + 1'000, [world] { PutOffAlarm(world); });
}

}  // namespace

SimulationResult RunInOwnProcess(uint64_t seed, bool trace, const std::function<uint64_t(Kernel*)>& run) {
  [[maybe_unused]] static SSL_CTX* const loaded =
      SSL_CTX_new(TLS_method());  // OpenSSL starts once, not per seed
  std::array<int, 2> ends{};
  CAIRN_CHECK(pipe(ends.data()) == 0, "no pipe");
  const pid_t child = fork();
  CAIRN_CHECK(child >= 0, "no process");
  if (child == 0) {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    report_fd = ends[1];
    World world(seed, trace);
    auto* kernel = new Kernel(&world);
    struct sigaction action{};
    action.sa_handler = OnFatalSignal;
    for (const int number : {SIGABRT, SIGSEGV, SIGALRM}) sigaction(number, &action, nullptr);
    PutOffAlarm(&world);
    SetLogLevel("debug");  // always: the arguments of a log line may take locks, where threads switch
    ReportAndExit(run(kernel));
  }
  close(ends[1]);
  std::stringstream report;
  std::array<char, 4096> buffer{};
  for (ssize_t bytes = 0; (bytes = read(ends[0], buffer.data(), buffer.size())) > 0;)
    report.write(buffer.data(), bytes);
  close(ends[0]);
  int status = 0;
  if (waitpid(child, &status, 0) != child || status != 0) return {.failure = "the simulation's process died"};
  return ParseReport(report);
}

}  // namespace cairn::sim::service
