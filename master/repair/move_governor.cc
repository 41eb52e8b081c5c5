#include "master/repair/move_governor.h"

#include <algorithm>
#include <cstdio>
#include <ctime>

#include "common/clock.h"
#include "common/quantity.h"
#include "master/repair/copy_slots.h"

namespace cairn::master {
namespace {

// Up to the first moves go at full rate, from the second on at a tenth.
constexpr double kQuietBusy = 300, kBusy = 900;
constexpr double kQuietSlowdown = 2, kSlowdown = 6;
constexpr double kLeastShare = 0.1;
constexpr double kBurstSeconds = 1.0;

double ShareAt(double value, double quiet, double most) {
  return 1 - std::clamp((value - quiet) / (most - quiet), 0.0, 1.0) * (1 - kLeastShare);
}

bool ParseWindow(const std::string& window, int* from, int* to) {
  int from_hour = 0, from_minute = 0, to_hour = 0, to_minute = 0, length = 0;
  // NOLINTNEXTLINE(bugprone-unchecked-string-to-number-conversion): two digits cannot overflow
  if (std::sscanf(window.c_str(), "%2d:%2d-%2d:%2d%n", &from_hour, &from_minute, &to_hour, &to_minute,
                  &length) != 4 ||
      static_cast<size_t>(length) != window.size()) {
    return false;
  }
  const auto valid = [](int hour, int minute) {
    return hour >= 0 && hour < 24 && minute >= 0 && minute < 60;
  };
  if (!valid(from_hour, from_minute) || !valid(to_hour, to_minute)) return false;
  *from = from_hour * 60 + from_minute;
  *to = to_hour * 60 + to_minute;
  return true;
}

}  // namespace

Status CheckWindow(const std::string& window) {
  int from = 0, to = 0;
  if (window.empty() || ParseWindow(window, &from, &to)) return Status::Ok();
  return {StatusCode::kInvalidArgument, "'" + window + "' is no window; for example 22:00-06:00"};
}

bool InWindow(const std::string& window, int minute) {
  int from = 0, to = 0;
  if (window.empty() || !ParseWindow(window, &from, &to) || from == to) return true;
  return from < to ? minute >= from && minute < to : minute >= from || minute < to;
}

int MinuteOfDay(int64_t wall_ns) {
  const std::time_t seconds = wall_ns / kNanosPerSecond;
  std::tm local{};
  localtime_r(&seconds, &local);
  return local.tm_hour * 60 + local.tm_min;
}

std::string LimitsText(const proto::DrainPace& pace) {
  return (pace.bytes_per_second() == 0 ? "" : ", at most " + ExactRate(pace.bytes_per_second())) +
         (pace.window().empty() ? "" : ", only " + pace.window());
}

ForegroundLoad LoadOfClients(const ServerRegistry& servers) {
  ForegroundLoad load;
  if (!ClientsAreServed(servers)) return load;
  for (const auto& [id, server] : servers.all()) {
    if (!server.up) continue;
    load.busy = std::max(load.busy, server.load);
    const LatencyWatch::Slowdown slowdown = server.latency.Now();
    if (slowdown.times <= load.slowdown) continue;
    load.slowdown = slowdown.times;
    load.slowest = ToString(id) + ": " + slowdown.text;
  }
  return load;
}

double MoveGovernor::Share(const ForegroundLoad& load) {
  return std::min(ShareAt(load.busy, kQuietBusy, kBusy), ShareAt(load.slowdown, kQuietSlowdown, kSlowdown));
}

uint64_t MoveGovernor::Update(uint64_t bytes_per_second, const ForegroundLoad& load, int64_t now_ns) {
  const double rate = static_cast<double>(bytes_per_second) * Share(load);
  const double passed = updated_ns_ == 0 ? 0 : static_cast<double>(now_ns - updated_ns_) / 1e9;
  updated_ns_ = now_ns;
  tokens_ = std::min(tokens_ + rate * passed, rate * kBurstSeconds);
  return static_cast<uint64_t>(rate);
}

}  // namespace cairn::master
