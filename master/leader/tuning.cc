#include "master/leader/tuning.h"

#include <string_view>

#include "common/settings/settings.h"

namespace cairn::master {

void ApplySettings(const CoreOptions& flags, const proto::ClusterSettings& settings, CoreOptions* in_force) {
  const auto take = [&]<typename Value>(std::string_view name, Value CoreOptions::* option) {
    const auto value = SettingValue(settings, name);
    const uint64_t number = value.value_or(0);
    in_force->*option = value ? static_cast<Value>(number) : flags.*option;
  };
  take("max-repairs", &CoreOptions::max_repairs);
  take("max-repairs-per-server", &CoreOptions::max_repairs_per_server);
  take("repair-bytes-per-second", &CoreOptions::repair_bytes_per_second);
  take("repair-grace-ms", &CoreOptions::repair_grace_ms);
  take("max-sessions", &CoreOptions::max_sessions);
  take("max-sessions-per-host", &CoreOptions::max_sessions_per_host);
  take("max-write-leases", &CoreOptions::max_write_leases_per_session);
  take("lease-budget", &CoreOptions::lease_budget);
}

}  // namespace cairn::master
