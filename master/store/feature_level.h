// The cluster's feature level (common/features.h). It is stored as the format number of the metadata, which
// every release checks before it serves, so that none runs on records that it does not understand.
//
// Thread-safety: as the reader or transaction.
#pragma once

#include <charconv>
#include <optional>
#include <string>
#include <string_view>

#include "common/features.h"
#include "master/store/meta_txn.h"

namespace cairn::master {

inline constexpr std::string_view kFeatureLevelKey = "store/format";  // in family kMeta; decimal

// nullopt: not a level that this program knows.
inline std::optional<uint32_t> ParseFeatureLevel(std::string_view text) {
  uint32_t level = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), level);
  if (error != std::errc() || end != text.data() + text.size()) return std::nullopt;
  if (level < kFirstFeatureLevel || level > kMaxFeatureLevel) return std::nullopt;
  return level;
}

// A store in memory has no format, and counts as a new cluster.
inline uint32_t FeatureLevel(const MetaReader& reader) {
  const auto text = reader.Get(Family::kMeta, kFeatureLevelKey);
  return text ? ParseFeatureLevel(*text).value_or(kFirstFeatureLevel) : kMaxFeatureLevel;
}

inline void SetFeatureLevel(MetaTxn* txn, uint32_t level) {
  txn->Put(Family::kMeta, kFeatureLevelKey, std::to_string(level));
}

inline bool HasSharing(const MetaReader& reader) { return FeatureLevel(reader) >= kSharingFeatureLevel; }

}  // namespace cairn::master
