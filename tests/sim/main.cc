// cairn-sim: runs the protocol simulator, or with --service the whole service (docs/development/simulator.md).
#include <fmt/ranges.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <charconv>
#include <chrono>
#include <cinttypes>
#include <cmath>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <map>
#include <optional>
#include <set>
#include <sstream>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "common/check.h"
#include "common/log.h"
#include "tests/sim/canaries.h"
#include "tests/sim/service/simulation.h"
#include "tests/sim/simulation.h"

namespace {

using cairn::sim::Canary;
using cairn::sim::CaseCounts;
using cairn::sim::kCanaries;
using cairn::sim::SimulationResult;

// What is to be run: single chunks or the whole service.
struct SimulationOptions {
  bool service = false;
  uint64_t seed = 1;
  bool trace = false;
  std::string broken;  // rule
  bool intact = false;  // only the faults and features of that canary
  cairn::sim::service::Focus focus = cairn::sim::service::Focus::kAny;
  bool all_foci = false;
  uint64_t jobs = std::max(1u, std::thread::hardware_concurrency());
  int64_t away_ms = 0;
  std::optional<cairn::sim::service::Mix> mix;
  bool keep_going = false;  // past broken promises, each of which is printed
};

SimulationResult Simulate(const SimulationOptions& options) {
  if (!options.service) {
    return cairn::sim::Simulate({.seed = options.seed,
                                 .rules = {cairn::sim::RuleByName(options.intact ? "" : options.broken)},
                                 .trace = options.trace});
  }
  cairn::sim::service::ServiceOptions service{.focus = options.focus, .mix = options.mix, .away_ms = options.away_ms};
  for (const auto& canary : cairn::sim::service::ServiceCanaries()) {
    if (options.broken == canary.name) service = canary.options;
  }
  if (options.all_foci) service.focus = cairn::sim::service::FocusOfSeed(options.seed);
  if (options.intact) service = WithAllRules(service);
  service.seed = options.seed;
  service.trace = options.trace;
  service.trace_messages = options.trace && cairn::LogEnabled(cairn::LogLevel::kDebug);
  return cairn::sim::service::SimulateService(service);
}

std::vector<Canary> Canaries(bool service) {
  if (!service) return {std::begin(kCanaries), std::end(kCanaries)};
  std::vector<Canary> canaries;
  for (const auto& canary : cairn::sim::service::ServiceCanaries())
    canaries.push_back({canary.name, canary.within_seeds});
  return canaries;
}

constexpr double kDayMs = 24.0 * 3600 * 1000;

int Usage() {
  fmt::print(R"(usage: cairn-sim [--service] [OPTION ...]
  --service            simulate the whole service instead of single chunks
  --seed S             one run, with its trace
  --seeds N, --days D  N runs, or enough for D simulated days; stops at a broken promise
  --from S             the first seed of that range (default 1)
  --jobs N             processes for that range (default: one per core)
  --keep-going         print every failing seed of the range
  --canary RULE        break one rule, and find a seed that notices
  --canaries, --list   do that for every rule, or list the rules
  --intact             with --canary and --seed: the same run without breaking the rule
  --log LEVEL          debug adds the masters' messages to a trace
With --service:
  --with LIST          none, or some of {}
  --focus N            concentrate the faults, 0 to {} (below); with `all`, each seed chooses one
  --away-days D        a chunkserver returns after D days
Exit status: 1 for a broken promise, 2 for bad usage. With --service, {} seeds or more also give 1 if a
checker judged less than its floor, unless --with or --focus N narrows the run. A search for a canary
(without --seed or --keep-going) instead gives 1 if it is not caught, or if a seed fails with all rules intact.
Foci:
   0 general faults only                     19 several masters, one drill per seed
   1 master power loss                       20 as 12, with snapshots
   2 partitions                              21 appending clients freeze inside calls
   3 hung clients                            22 stalled relays and connections; no write may fail
   4 one kind, chosen by the seed (default)  23 no faults; no call may fail
   5 rejoining replicas                      24 writes that are applied but not confirmed
   6 full and slow disks                     25 a restore after snapshots rotated; no write may be lost
   7 sessions that end before a power loss   26 connections close only at the master
   8 a writer and the master die together    27 as 24, while records are trimmed
   9 lost answers to recalls                 28 two volumes, a missing client, a tiny lease budget
  10 drains and policy changes               29 faults in cooling and warming, a wrong encoder
  11 a server loses unsynced writes          30 a write whose lease the master has forgotten
  12 all kinds together                      31 a power cut between a write and its sync
  13 writers die between truncations         32 power cuts under programs that do not sync
  14 destroyed servers                       33 a writer with a wrong clock dies
  15 permanently full disks                  34 disks turn read-only, and work again
  16 rolled-back and cloned masters          35 a server crashes while it adopts a disk
  17 lapsed sessions and master restarts     36 a data set beyond the lease limit
  18 several masters and their faults        37 two clients take turns at a file
                                             38 a server returns after its replicas were replaced
)",
             fmt::join(cairn::sim::service::kIngredientNames, ","), static_cast<int>(cairn::sim::service::kLastFocus),
             CaseCounts::kShortRunSeeds);
  return 0;
}

void PrintReplay(const SimulationOptions& options, uint64_t seed) {
  std::string command = options.service ? "cairn-sim --service" : "cairn-sim";
  if (!options.broken.empty()) command += " --canary " + options.broken + (options.intact ? " --intact" : "");
  if (options.focus != SimulationOptions().focus) command += fmt::format(" --focus {}", static_cast<int>(options.focus));
  if (options.all_foci) command += " --focus all";
  if (options.mix) command += " --with " + cairn::sim::service::MixName(*options.mix);
  if (options.away_ms != 0) command += fmt::format(" --away-days {}", static_cast<double>(options.away_ms) / kDayMs);
  fmt::print("replay with: {} --seed {}\n", command, seed);
}

void ShowProgress(uint64_t seed, uint64_t from) {
  static auto shown = std::chrono::steady_clock::now();
  const auto now = std::chrono::steady_clock::now();
  if (now - shown < std::chrono::seconds(15)) return;
  shown = now;
  fmt::print(stderr, "running seed {}, after about {} others\n", seed, seed - from);
}

std::optional<cairn::sim::service::Mix> ParseMix(const std::string& list) {
  using cairn::sim::service::kIngredientNames;
  cairn::sim::service::Mix mix = 0;
  std::istringstream names(list == "none" ? "" : list);
  for (std::string name; std::getline(names, name, ',');) {
    const auto known = std::ranges::find(kIngredientNames, name);
    if (known == std::end(kIngredientNames)) {
      fmt::print(stderr, "there is no feature \"{}\"; choose from {}\n", name, fmt::join(kIngredientNames, ","));
      return std::nullopt;
    }
    mix |= 1u << (known - std::begin(kIngredientNames));
  }
  return mix;
}

int RunOne(SimulationOptions options) {
  options.trace = true;
  const SimulationResult result = Simulate(options);
  for (const std::string& line : result.trace) std::printf("%s\n", line.c_str());
  if (options.service) fmt::print("{}", result.cases.Report());
  std::printf("seed %" PRIu64 ": %" PRIu64 " events, %" PRIu64 " operations, %" PRId64 " virtual ms: %s\n",
              options.seed, result.events, result.operations, result.virtual_ms,
              result.failure.empty() ? "every promise kept" : result.failure.c_str());
  return result.failure.empty() ? 0 : 1;
}

// What a number of runs came to.
struct Totals {
  std::map<std::string, uint64_t> marks;
  std::map<std::string, uint64_t> faults;
  CaseCounts cases;
  uint64_t events = 0;
  uint64_t operations = 0;
  uint64_t seeds = 0;
  int64_t virtual_ms = 0;
  std::map<uint64_t, std::string> failures;  // by seed
};

// Every `jobs`th seed: `count` altogether, or as many as make `days`. *running: the seed at work. `failed`: a seed at which all jobs end, or 0.
Totals RunShare(SimulationOptions options, uint64_t from, uint64_t count, double days, uint64_t job, uint64_t jobs, uint64_t* running,
                std::atomic_ref<uint64_t> failed) {
  Totals totals;
  for (uint64_t i = job; days > 0 ? static_cast<double>(totals.virtual_ms) < days * kDayMs / static_cast<double>(jobs) : i < count; i += jobs) {
    if (failed != 0 && from + i > failed) break;
    *running = options.seed = from + i;
    if (job == 0) ShowProgress(options.seed, from);
    const SimulationResult result = Simulate(options);
    for (const auto& [mark, times] : result.marks) totals.marks[mark] += times;
    for (const auto& [kind, times] : result.faults) totals.faults[kind] += times;
    totals.cases += result.cases;
    totals.events += result.events;
    totals.operations += result.operations;
    totals.virtual_ms += result.virtual_ms;
    ++totals.seeds;
    if (result.failure.empty()) continue;
    totals.failures[options.seed] = "after " + std::to_string(result.virtual_ms) + " virtual ms: " + result.failure;
    if (!options.keep_going) {
      failed = options.seed;
      break;
    }
    std::fprintf(stderr, "seed %" PRIu64 " %s\n", options.seed, totals.failures[options.seed].c_str());
  }
  return totals;
}

// Lines of a kind, a number and a text.
void Write(const Totals& totals, std::FILE* out) {
  for (const auto& [mark, times] : totals.marks) std::fprintf(out, "mark %" PRIu64 " %s\n", times, mark.c_str());
  for (const auto& [kind, times] : totals.faults) std::fprintf(out, "fault %" PRIu64 " %s\n", times, kind.c_str());
  fmt::print(out, "cases 0 {}\n", totals.cases.Encode());
  std::fprintf(out, "events %" PRIu64 " \noperations %" PRIu64 " \nseeds %" PRIu64 " \nvirtual_ms %" PRId64 " \n", totals.events,
               totals.operations, totals.seeds, totals.virtual_ms);
  for (auto [seed, failure] : totals.failures) {
    std::replace(failure.begin(), failure.end(), '\n', ' ');
    std::fprintf(out, "failed %" PRIu64 " %s\n", seed, failure.c_str());
  }
}

void Add(const std::string& line, Totals* totals) {
  const size_t number = line.find(' ');
  const size_t text = line.find(' ', number + 1);
  if (number == std::string::npos || text == std::string::npos) return;
  const std::string kind = line.substr(0, number);
  const std::string name = line.substr(text + 1);
  const uint64_t value = std::strtoull(line.c_str() + number, nullptr, 10);
  if (kind == "mark") totals->marks[name] += value;
  if (kind == "fault") totals->faults[name] += value;
  if (kind == "cases") totals->cases += CaseCounts::Decode(name);
  if (kind == "events") totals->events += value;
  if (kind == "operations") totals->operations += value;
  if (kind == "seeds") totals->seeds += value;
  if (kind == "virtual_ms") totals->virtual_ms += static_cast<int64_t>(value);
  if (kind == "failed") totals->failures[value] = name;
}

// A process per core: a run has one thread.
Totals RunShares(const SimulationOptions& options, uint64_t from, uint64_t count, double days) {
  const uint64_t jobs = options.jobs;
  // Shared, so that a run that ends its process can be named.
  auto* running = static_cast<uint64_t*>(mmap(nullptr, (jobs + 1) * sizeof(uint64_t), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0));
  CAIRN_CHECK(running != MAP_FAILED, "no memory");
  std::vector<std::pair<pid_t, std::FILE*>> children;
  for (uint64_t job = 0; job < jobs; ++job) {
    int ends[2];
    CAIRN_CHECK(pipe(ends) == 0, "no pipe");
    const pid_t child = fork();
    CAIRN_CHECK(child >= 0, "no process");
    if (child == 0) {
      prctl(PR_SET_PDEATHSIG, SIGKILL);
      close(ends[0]);
      std::FILE* out = fdopen(ends[1], "w");
      Write(RunShare(options, from, count, days, job, jobs, &running[job], std::atomic_ref(running[jobs])), out);
      std::fclose(out);
      std::_Exit(0);
    }
    close(ends[1]);
    children.emplace_back(child, fdopen(ends[0], "r"));
  }
  Totals totals;
  for (uint64_t job = 0; job < jobs; ++job) {
    const auto& [child, out] = children[job];
    char* line = nullptr;
    size_t size = 0;
    for (ssize_t length; (length = getline(&line, &size, out)) > 0;) Add(std::string(line, static_cast<size_t>(length - 1)), &totals);
    std::free(line);
    std::fclose(out);
    int status = 0;
    if (waitpid(child, &status, 0) != child || status != 0) Add("failed " + std::to_string(running[job]) + " ended its process", &totals);
  }
  return totals;
}

// The floors are those of runs whose seeds choose faults and features. A narrowed run has other shares.
std::vector<std::string> Shortfalls(const SimulationOptions& options, const Totals& totals) {
  const bool narrowed = options.mix || options.focus != SimulationOptions().focus || !options.broken.empty();
  if (!options.service || narrowed) return {};
  return totals.cases.Shortfalls({.seeds = totals.seeds, .all_foci = options.all_foci});
}

int RunMany(const SimulationOptions& options, uint64_t from, uint64_t count, double days) {
  const auto start = std::chrono::steady_clock::now();
  const Totals totals = RunShares(options, from, count, days);
  rusage used{};
  getrusage(RUSAGE_CHILDREN, &used);
  const double cpu = static_cast<double>(used.ru_utime.tv_sec + used.ru_stime.tv_sec) + static_cast<double>(used.ru_utime.tv_usec + used.ru_stime.tv_usec) / 1e6;
  const double seconds = std::chrono::duration<double>(std::chrono::steady_clock::now() - start).count();
  std::printf("rare paths reached:\n");
  for (const auto& [mark, times] : totals.marks) std::printf("%10" PRIu64 "  %s\n", times, mark.c_str());
  std::printf("faults injected:\n");
  for (const auto& [kind, times] : totals.faults) std::printf("%10" PRIu64 "  %s\n", times, kind.c_str());
  if (options.service) fmt::print("checkers:\n{}", totals.cases.Report());
  std::printf("%" PRIu64 " seeds, %" PRIu64 " events, %" PRIu64
              " operations, %.2f simulated days in %.0f s (%.0f s of CPU, %.1f per 1,000 seeds): ",
              totals.seeds, totals.events, totals.operations, static_cast<double>(totals.virtual_ms) / kDayMs, seconds, cpu,
              cpu * 1000 / static_cast<double>(std::max<uint64_t>(totals.seeds, 1)));
  const std::vector<std::string> shortfalls = Shortfalls(options, totals);
  if (totals.failures.empty() && shortfalls.empty()) {
    std::puts("every promise kept");
    return 0;
  }
  fmt::print("{} failed\n", totals.failures.size());
  for (const std::string& shortfall : shortfalls) fmt::print("too little was judged: {}\n", shortfall);
  if (totals.failures.empty()) return 1;
  for (const auto& [seed, failure] : totals.failures) fmt::print("seed {} {}\n", seed, failure);
  PrintReplay(options, totals.failures.begin()->first);
  return 1;
}

// 0: caught.
int RunCanary(SimulationOptions options, const std::string& name, uint64_t from, uint64_t count) {
  options.broken = name;
  const auto runs = [&options, from](bool intact) {
    return [&options, from, intact](uint64_t seed) {
      options.seed = seed;
      options.intact = intact;
      ShowProgress(seed, from);
      return Simulate(options).failure;
    };
  };
  const auto found = cairn::sim::SearchCanary(from, count, runs(false), runs(true));
  std::printf("%-28s %s\n", name.c_str(), found.verdict.c_str());
  std::fflush(stdout);
  return found.caught ? 0 : 1;
}

int RunCanaries(const SimulationOptions& options) {
  int escaped = 0;
  for (const Canary& canary : Canaries(options.service)) escaped += RunCanary(options, canary.rule, 1, canary.within_seeds);
  return escaped == 0 ? 0 : 1;
}

struct CommandLine {
  SimulationOptions options;
  std::set<std::string> flags;
  uint64_t from = 1;
  uint64_t count = 0;
  double days = 0;

  bool Has(const char* flag) const { return flags.contains(flag); }
};

[[noreturn]] void Refuse(const std::string& why) {
  fmt::print(stderr, "cairn-sim: {}\n", why);
  std::exit(2);
}

template <typename Number>
Number ParseNumber(const std::string& flag, std::string_view text, Number least, Number most) {
  Number number{};
  const auto [end, error] = std::from_chars(text.begin(), text.end(), number);
  if (error != std::errc() || end != text.end() || !(number >= least && number <= most))
    Refuse(fmt::format("{} needs a number from {} to {}, not {:?}", flag, least, most, text));
  return number;
}

CommandLine Parse(int argc, char** argv) {
  using cairn::sim::service::Focus;
  constexpr uint64_t kLastSeed = INT64_MAX;
  CommandLine line;
  SimulationOptions& options = line.options;
  for (int i = 1; i < argc; ++i) {
    const std::string flag = argv[i];
    line.flags.insert(flag);
    const auto value = [&]() -> std::string {
      if (++i == argc) Refuse(flag + " needs a value");
      return argv[i];
    };
    if (flag == "--service") {
      options.service = true;
    } else if (flag == "--keep-going") {
      options.keep_going = true;
    } else if (flag == "--intact") {
      options.intact = true;
    } else if (flag == "--seed") {
      options.seed = ParseNumber<uint64_t>(flag, value(), 1, kLastSeed);
    } else if (flag == "--seeds") {
      line.count = ParseNumber<uint64_t>(flag, value(), 1, kLastSeed);
    } else if (flag == "--from") {
      line.from = ParseNumber<uint64_t>(flag, value(), 1, kLastSeed);
    } else if (flag == "--days") {
      line.days = ParseNumber(flag, value(), 0.0001, 10'000.0);
    } else if (flag == "--jobs") {
      options.jobs = ParseNumber<uint64_t>(flag, value(), 1, 512);
    } else if (flag == "--focus") {
      const std::string focus = value();
      options.all_foci = focus == "all";
      if (!options.all_foci) options.focus = static_cast<Focus>(ParseNumber(flag, focus, 0, static_cast<int>(cairn::sim::service::kLastFocus)));
    } else if (flag == "--with") {
      options.mix = ParseMix(value());
      if (!options.mix) std::exit(2);
    } else if (flag == "--away-days") {
      options.away_ms = std::llround(ParseNumber(flag, value(), 0.0, 10'000.0) * kDayMs);
    } else if (flag == "--log") {
      if (!cairn::SetLogLevel(value())) Refuse("--log needs debug, info, warning or error");
    } else if (flag == "--canary") {
      options.broken = value();
    } else if (flag != "--canaries" && flag != "--list" && flag != "--help" && flag != "-h") {
      Refuse(fmt::format("unknown option {:?}; see --help", flag));
    }
  }
  return line;
}

// An option that was silently ignored would make a run look like proof of what it never tried.
void RefuseContradictions(const CommandLine& line) {
  if (line.Has("--seed") + line.Has("--seeds") + line.Has("--days") + line.Has("--canaries") + line.Has("--list") > 1)
    Refuse("choose one of --seed, --seeds, --days, --canaries and --list");
  if (line.Has("--canary") && (line.Has("--days") || line.Has("--canaries"))) Refuse("--canary goes with --seed or --seeds");
  if (line.Has("--intact") && !(line.Has("--canary") && line.Has("--seed"))) Refuse("--intact goes with --canary and --seed");
  if (line.Has("--from") && (line.Has("--seed") || !(line.Has("--seeds") || line.Has("--days") || line.Has("--canary"))))
    Refuse("--from begins a range of --seeds or --days");
  for (const char* flag : {"--focus", "--with", "--away-days"}) {
    if (!line.Has(flag)) continue;
    if (!line.options.service) Refuse(fmt::format("{} needs --service", flag));
    if (line.Has("--canary") || line.Has("--canaries")) Refuse(fmt::format("a canary has its own faults and features; leave out {}", flag));
  }
}

}  // namespace

int main(int argc, char** argv) {
  cairn::SetLogLevel("error");  // the production master logs what it meets
  CommandLine line = Parse(argc, argv);
  const SimulationOptions& options = line.options;
  if (line.Has("--help") || line.Has("-h")) return Usage();
  RefuseContradictions(line);
  if (line.Has("--canaries")) return RunCanaries(options);
  const std::vector<Canary> canaries = Canaries(options.service);
  if (line.Has("--list")) {
    for (const Canary& each : canaries) std::printf("%-28s caught within %5" PRIu64 " seeds\n", each.rule, each.within_seeds);
    return 0;
  }
  if (line.Has("--canary")) {
    const auto canary = std::ranges::find(canaries, options.broken, &Canary::rule);
    if (canary == canaries.end()) Refuse(fmt::format("there is no rule {:?}; --list and --service --list print their names", options.broken));
    if (line.Has("--seed")) return RunOne(options);
    if (line.count == 0) line.count = canary->within_seeds;
    if (!options.keep_going) return RunCanary(options, options.broken, line.from, line.count);
  }
  if (line.count == 0 && line.days <= 0) return RunOne(options);
  return RunMany(options, line.from, line.count, line.days);
}
