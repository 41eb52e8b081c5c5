#include "master/admin/admin_settings.h"

#include <cstdint>

#include "common/escape.h"
#include "common/features.h"
#include "common/settings/settings.h"
#include "master/log/batch_writer.h"
#include "master/log/event_log.h"
#include "master/runtime/conversions.h"
#include "master/runtime/round_clock.h"
#include "master/servers/commander.h"
#include "master/servers/server_registry.h"
#include "master/state/stored_settings.h"
#include "master/store/feature_level.h"

namespace cairn::master {

void SettingsAdmin::Answer(const proto::SettingsRequest& request,
                           const std::function<void(proto::SettingsResponse)>& done) const {
  proto::SettingsResponse response;
  if (!request.name().empty()) {
    const Result<std::string> outcome = Change(request);
    *response.mutable_status() = ToProto(outcome.status());
    if (outcome.ok()) response.set_outcome(*outcome);
  }
  *response.mutable_settings() = StoredSettings(deps_.batch.reader());
  done(std::move(response));
}

Result<std::string> SettingsAdmin::Change(const proto::SettingsRequest& request) const {
  CAIRN_ASSIGN_OR_RETURN(const Setting* const setting, FindSetting(request.name()));
  const std::string name(setting->name);
  const proto::ClusterSettings before = StoredSettings(deps_.batch.reader());
  proto::ClusterSettings after;
  for (const auto& entry : before.entries()) {
    if (entry.name() != name) *after.add_entries() = entry;
  }
  std::string outcome = name + " follows each server's flag, or its default";
  if (request.has_value()) {
    CAIRN_ASSIGN_OR_RETURN(const uint64_t value, setting->Parse(request.value()));
    auto& entry = *after.add_entries();
    entry.set_name(name);
    entry.set_value(value);
    entry.set_by(EscapeInvalidUtf8(request.operator_().substr(0, 200)));
    entry.set_unix_seconds(deps_.time.wall() / kNanosPerSecond);
    outcome = name + " is " + setting->Format(value) + " in the whole cluster";
    if (name == "synced-tails" && value != 0 && FeatureLevel(deps_.batch.reader()) < kScaleFeatureLevel)
      outcome += ", but has no effect before `cairn feature-level raise`";
  }
  if (SettingValue(before, name) == SettingValue(after, name)) return outcome;
  deps_.batch.Put(Family::kMeta, kSettingsKey, after.SerializeAsString());
  deps_.events.Add(Severity::kInfo, "config.changed", outcome, {.by = request.operator_()});
  deps_.changed();
  return outcome;
}

void SettingsAdmin::Inspect(const proto::InspectRequest& request,
                            std::function<void(proto::InspectResponse)> done) {
  const auto answer = [done = std::move(done)](const CommandOutcome& outcome) {
    proto::InspectResponse response;
    const bool readable = response.mutable_report()->ParseFromString(outcome.data);
    if (!readable) response.clear_report();
    *response.mutable_status() =
        ToProto(readable ? outcome.status : Status(StatusCode::kMalformed, "its answer cannot be read"));
    done(std::move(response));
  };
  const ServerId server(request.server());
  if (!deps_.servers.IsUp(server)) return answer({.status = {StatusCode::kNotFound, "it is down"}});
  proto::ChunkCommand command;
  command.mutable_inspect()->set_with_log(request.with_log());
  deps_.commander.Send(server, std::move(command), deps_.time.now() + 10 * kNanosPerSecond, answer);
}

}  // namespace cairn::master
