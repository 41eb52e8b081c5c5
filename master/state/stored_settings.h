// The cluster's settings, one record in Family::kMeta. Older masters ignore it.
//
// Thread-safety: as the reader.
#pragma once

#include <string_view>

#include "master/store/meta_store.h"
#include "proto/cairn/settings.pb.h"

namespace cairn::master {

inline constexpr std::string_view kSettingsKey = "settings";
// Written for a new cluster. One that was upgraded keeps its guarantee until an administrator changes it.
inline constexpr std::string_view kTailsByDefaultKey = "tails_by_default";

inline bool TailsAreDefault(const MetaReader& reader) {
  return reader.Get(Family::kMeta, kTailsByDefaultKey).has_value();
}

inline proto::ClusterSettings StoredSettings(const MetaReader& reader) {
  proto::ClusterSettings settings;
  if (!settings.ParseFromString(reader.Get(Family::kMeta, kSettingsKey).value_or(""))) settings.Clear();
  return settings;
}

}  // namespace cairn::master
