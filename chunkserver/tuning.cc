#include "chunkserver/tuning.h"

#include <string_view>

#include "common/settings/settings.h"

namespace cairn::chunkserver {

ServerOptions WithSettings(ServerOptions options, const proto::ClusterSettings& settings) {
  const auto take = [&]<typename Value>(std::string_view name, Value& option) {
    const auto value = SettingValue(settings, name);
    const uint64_t number = value.value_or(0);
    if (value) option = static_cast<Value>(number);
    return value.has_value();
  };
  take("sync-rate", options.copier.rate_bytes_per_second);
  take("disk-drain-rate", options.disk_drain_bytes_per_second);
  take("defragment-rate", options.reclaim.defragment_bytes_per_second);
  take("scrub-period-hours", options.scrubber.period_ms);
  take("scrub-interval-hours", options.scrubber.pass_interval_ms);
  if (take("scrub-rate", options.scrubber.rate_bytes_per_second)) options.scrubber.fixed_rate = true;
  return options;
}

}  // namespace cairn::chunkserver
