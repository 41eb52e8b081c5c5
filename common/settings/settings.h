// The rates and limits that `cairn config set` changes in a running cluster. Each overrides the flag of the
// same name, at every master or every chunkserver.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "common/flag_value.h"
#include "common/status.h"
#include "proto/cairn/settings.pb.h"

namespace cairn {

struct Setting {
  enum class Unit : uint8_t { kCount, kRate, kDuration, kSwitch };

  // kInvalidArgument, with what it takes.
  Result<uint64_t> Parse(std::string_view text) const;
  std::string Format(uint64_t value) const;

  std::string_view name;
  Unit unit;
  uint64_t minimum;
  uint64_t maximum;
  uint64_t bare_unit = 1;  // of a number without one, as for the flag
};

std::span<const Setting> AllSettings();
Result<const Setting*> FindSetting(std::string_view name);
// None if it is not set, or outside the bounds that this release knows. `name` must be a setting's.
std::optional<uint64_t> SettingValue(const proto::ClusterSettings& settings, std::string_view name);
// The flags of a process, with the settings in place of those that they override.
proto::ProcessReport FlagsInForce(std::span<const FlagValue> flags, const proto::ClusterSettings& settings);

}  // namespace cairn
