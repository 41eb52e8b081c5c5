// The cluster's settings, one record in Family::kMeta. Older masters ignore it.
//
// Thread-safety: as the reader.
#pragma once

#include <string_view>

#include "master/store/meta_store.h"
#include "proto/cairn/settings.pb.h"

namespace cairn::master {

inline constexpr std::string_view kSettingsKey = "settings";

inline proto::ClusterSettings StoredSettings(const MetaReader& reader) {
  proto::ClusterSettings settings;
  if (!settings.ParseFromString(reader.Get(Family::kMeta, kSettingsKey).value_or(""))) settings.Clear();
  return settings;
}

}  // namespace cairn::master
