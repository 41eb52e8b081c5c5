#include "common/settings/settings.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <vector>

#include "common/check.h"
#include "common/escape.h"
#include "common/input_text.h"
#include "common/quantity.h"

namespace cairn {
namespace {

using enum Setting::Unit;

constexpr uint64_t kMebibyte = 1 << 20;
constexpr uint64_t kLeastRate = 64 << 10;  // below it, copies time out
constexpr uint64_t kMostRate = 100'000 * kMebibyte;

// master/leader/tuning.cc and chunkserver/tuning.cc apply them.
constexpr auto kSettings = std::to_array<Setting>({
    {"max-repairs", kCount, 1, 1'000'000},
    {"max-repairs-per-server", kCount, 1, 1'000'000},
    {"repair-bytes-per-second", kRate, 0, kMostRate},
    {"repair-grace-ms", kDuration, 0, kMillisPerDay},
    {"max-sessions", kCount, 1, 1'000'000},
    {"max-sessions-per-host", kCount, 1, 1'000'000},
    {"max-write-leases", kCount, 1, 10'000'000},
    {"lease-budget", kCount, 1'000, 1'000'000'000},
    {"synced-tails", kSwitch, 0, 1},  // has no flag; see master/replication/witness_list.cc
    {"sync-rate", kRate, 0, kMostRate, kMebibyte},
    {"disk-drain-rate", kRate, 0, kMostRate, kMebibyte},
    {"defragment-rate", kRate, 0, kMostRate, kMebibyte},
    {"scrub-rate", kRate, 0, kMostRate, kMebibyte},
    {"scrub-period-hours", kDuration, kMillisPerHour, 365 * kMillisPerDay, kMillisPerHour},
    {"scrub-interval-hours", kDuration, kMillisPerHour, 365 * kMillisPerDay, kMillisPerHour},
});

}  // namespace

Result<uint64_t> Setting::Parse(std::string_view text) const {
  const QuantityOptions options{name, bare_unit, minimum, maximum};
  if (unit == kSwitch) {
    if (const std::string word = CanonicalKey(text); word == "on" || word == "off")
      return uint64_t{word == "on"};
    return Status(StatusCode::kInvalidArgument,
                  fmt::format("{}: {} is neither on nor off", name, QuoteInput(text)));
  }
  if (unit == kCount) return ParseCount(text, options);
  if (unit == kDuration) return ParseMilliseconds(text, options);
  CAIRN_ASSIGN_OR_RETURN(const uint64_t rate, ParseRate(text, options));
  if (rate == 0 || rate >= kLeastRate) return rate;
  return Status(StatusCode::kInvalidArgument,
                fmt::format("{}: {} would all but stop the work; give 0, or at least {}", name,
                            ExactRate(rate), ExactRate(kLeastRate)));
}

std::string Setting::Format(uint64_t value) const {
  if (unit == kSwitch) return value != 0 ? "on" : "off";
  if (unit == kCount || value == 0) return std::to_string(value);
  return unit == kRate ? ExactRate(value) : ExactDuration(value);
}

std::span<const Setting> AllSettings() { return kSettings; }

Result<const Setting*> FindSetting(std::string_view name) {
  std::vector<std::string> names;
  for (const Setting& setting : kSettings) {
    if (CanonicalKey(setting.name) == CanonicalKey(name)) return &setting;
    names.emplace_back(setting.name);
  }
  return Status(StatusCode::kInvalidArgument,
                QuoteInput(name) +
                    " is none of the settings that `cairn config show` lists; other flags need a restart" +
                    DidYouMean(name, names));
}

std::optional<uint64_t> SettingValue(const proto::ClusterSettings& settings, std::string_view name) {
  const auto* setting = std::ranges::find(kSettings, name, &Setting::name);
  CAIRN_CHECK(setting != kSettings.end(), "no setting has this name");
  for (const auto& entry : settings.entries()) {
    if (entry.name() == name && entry.value() >= setting->minimum && entry.value() <= setting->maximum)
      return entry.value();
  }
  return std::nullopt;
}

proto::ProcessReport FlagsInForce(std::span<const FlagValue> flags, const proto::ClusterSettings& settings) {
  proto::ProcessReport report;
  for (const FlagValue& flag : flags) {
    const auto* setting = std::ranges::find(kSettings, flag.name, &Setting::name);
    const auto value = setting == kSettings.end() ? std::nullopt : SettingValue(settings, flag.name);
    proto::ProcessReport::Flag& shown = *report.add_flags();
    shown.set_name(flag.name);
    shown.set_value(value ? setting->Format(*value) : EncodeName(flag.value));
    shown.set_source(value ? "cluster" : EncodeName(flag.source));
  }
  return report;
}

}  // namespace cairn
