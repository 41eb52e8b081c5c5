#include "cli/admin/cold_text.h"

#include <fmt/format.h>

#include "cli/core/format.h"

namespace cairn::cli {
namespace {

std::string SavingText(int64_t bytes) {
  return HumanBytes(static_cast<uint64_t>(std::abs(bytes))) + (bytes < 0 ? " more" : " saved");
}

}  // namespace

nlohmann::json ColdPolicyJson(const client::ColdPolicy& cold) {
  const auto value = [](const auto& field) {
    return field ? nlohmann::json(*field) : nlohmann::json(nullptr);
  };
  return {{"after_seconds", value(cold.after_seconds)},
          {"storage_class", value(cold.storage_class)},
          {"data_fragments", value(cold.data_fragments)},
          {"parity_fragments", cold.parity_fragments},
          {"compress", value(cold.compress)}};
}

std::string ColdStatusText(const proto::ColdStatus& cold) {
  std::string text =
      fmt::format("{} in {} coded chunks takes {} ({})", HumanBytes(cold.data_bytes()), cold.coded_chunks(),
                  HumanBytes(cold.stored_bytes()), SavingText(cold.saved_bytes()));
  if (cold.cooling_chunks() != 0)
    text += fmt::format("; {} to code ({})", cold.cooling_chunks(), HumanBytes(cold.cooling_bytes()));
  if (cold.warming_chunks() != 0) text += fmt::format("; {} to turn into replicas", cold.warming_chunks());
  if (cold.kept_chunks() != 0)
    text += fmt::format("; {} stay replicas (`cairn chunk explain` says why)", cold.kept_chunks());
  return text;
}

std::string ColdPreviewText(const proto::ColdPreview& cold) {
  std::string text;
  if (!cold.survives().empty()) {
    text =
        fmt::format("To code now: {} chunks, {}. When old enough: {} more, {}. Compression is not counted.\n",
                    cold.chunks_now(), SavingText(cold.saved_bytes_now()), cold.chunks_later(),
                    SavingText(cold.saved_bytes_later()));
  }
  if (cold.kept_chunks() != 0)
    text += fmt::format(
        "{} chunks are too small, share blocks or are barred by their volume, and stay replicas\n",
        cold.kept_chunks());
  for (const std::string& line : cold.survives()) text += Printable(line) + "\n";
  for (const std::string& line : cold.warnings()) text += "warning: " + Printable(line) + "\n";
  return text;
}

}  // namespace cairn::cli
