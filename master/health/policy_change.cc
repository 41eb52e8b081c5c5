#include "master/health/policy_change.h"

#include <map>

#include "common/quantity.h"

namespace cairn::master {
namespace {

std::map<std::string, std::string> PolicyValues(const proto::Policy& policy) {
  const auto value = [](bool set, const std::string& text) { return set ? text : "inherit"; };
  const proto::ColdPolicy& cold = policy.cold();
  const std::string parity =
      cold.parity_fragments() == 0 ? "" : "+" + std::to_string(cold.parity_fragments());
  return {
      {"replicas", value(policy.replicas() != 0, std::to_string(policy.replicas()))},
      {"write_quorum", value(policy.write_quorum() != 0, std::to_string(policy.write_quorum()))},
      {"chunk_bytes", value(policy.chunk_bytes() != 0, ExactSize(policy.chunk_bytes()))},
      {"failure_domain", value(!policy.failure_domain().empty(), policy.failure_domain())},
      {"storage_class", value(!policy.storage_class().empty(), policy.storage_class())},
      {"cold_after",
       value(cold.has_after_seconds(),
             cold.after_seconds() == 0 ? "off" : ExactDuration(cold.after_seconds() * kMillisPerSecond))},
      {"cold_class",
       value(cold.has_storage_class(), cold.storage_class().empty() ? "off" : cold.storage_class())},
      {"cold_code",
       value(cold.has_data_fragments(),
             cold.data_fragments() == 0 ? "off" : std::to_string(cold.data_fragments()) + parity)},
      {"cold_compress", value(cold.has_compress(), cold.compress() ? "zstd" : "off")},
      {"trash",
       value(policy.has_trash_seconds(),
             policy.trash_seconds() == 0 ? "off" : ExactDuration(policy.trash_seconds() * kMillisPerSecond))},
      {"scatter_width", value(policy.has_scatter_width(),
                              policy.scatter_width() == 0 ? "off" : std::to_string(policy.scatter_width()))},
  };
}

}  // namespace

std::string PolicyChangeText(const proto::Policy& before, const proto::Policy& after) {
  const auto old = PolicyValues(before);
  std::string text;
  for (const auto& [key, value] : PolicyValues(after)) {
    if (value != old.at(key))
      text += (text.empty() ? "" : ", ") + key + "=" + value + " (was " + old.at(key) + ")";
  }
  return text.empty() ? "unchanged" : text;
}

}  // namespace cairn::master
