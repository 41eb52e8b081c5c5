#include "cli/core/policy_text.h"

#include <algorithm>
#include <bit>
#include <sstream>

#include "common/escape.h"
#include "common/quantity.h"

namespace cairn::cli {
namespace {

constexpr uint64_t kMaxReplicas = 16;
constexpr uint64_t kMaxScatterWidth = 1000;
constexpr uint64_t kMinChunkBytes = 64 << 10;
constexpr uint64_t kMaxChunkBytes = 1ull << 30;

Status InvalidPolicy(const std::string& message) { return {StatusCode::kInvalidArgument, "policy: " + message}; }

Status CheckPolicyKey(const std::string& key) {
  const std::vector<std::string> keys = {"replicas",      "write_quorum",  "chunk_bytes", "failure_domain",
                                         "storage_class", "scatter_width", "trash",
                                         "cold_after", "cold_code", "cold_compress", "cold_class"};
  if (std::find(keys.begin(), keys.end(), key) != keys.end()) return Status::Ok();
  std::string all;
  for (const std::string& each : keys) all += (all.empty() ? "" : ", ") + each;
  return InvalidPolicy("unknown key " + QuoteInput(key) + " (" + all + ")" + DidYouMean(key, keys));
}

// No multiple of 1000 is a valid chunk size, so 64MB can only mean 64MiB. `value` is in lower case.
Result<uint64_t> ParseChunkSize(const std::string& value) {
  if (value.ends_with('b')) {
    auto binary = ParseSize(value.substr(0, value.size() - 1) + "ib");
    if (binary.ok()) return binary;
  }
  return ParseSize(value, {.name = "chunk_bytes"});
}

Status ParseColdCode(const std::string& value, client::ColdPolicy* cold) {
  const size_t plus = value.find('+');
  const Result<uint64_t> data = ParseCount(std::string(TrimPadding(value.substr(0, plus))), {});
  const Result<uint64_t> parity = plus == std::string::npos ? Result<uint64_t>(0) : ParseCount(std::string(TrimPadding(value.substr(plus + 1))), {});
  if (!data.ok() || !parity.ok() || *data == 0 || (*parity == 0 && plus != std::string::npos) || *data > kMaxReplicas || *parity > kMaxReplicas - *data)
    return InvalidPolicy("cold_code is DATA+PARITY, such as 4+2, each from 1 and at most 16 together, or off; not " + QuoteInput(value));
  cold->data_fragments = static_cast<uint32_t>(*data);
  cold->parity_fragments = static_cast<uint32_t>(*parity);
  return Status::Ok();
}

// `value` is `written` in lower case, and empty for "inherit".
Status ParseColdKey(const std::string& key, const std::string& written, const std::string& value, const WarningSink& warn, client::ColdPolicy* cold) {
  const auto off_or_inherited = [&](auto& field) {
    field.reset();
    if (value == "off") field.emplace();
    return value == "off" || value.empty();
  };
  if (key == "cold_class" && !off_or_inherited(cold->storage_class)) cold->storage_class = written;
  if (key == "cold_compress" && !off_or_inherited(cold->compress)) {
    if (value != "zstd" && value != "on") return InvalidPolicy("cold_compress is zstd or off, not " + QuoteInput(written));
    cold->compress = true;
  }
  if (key == "cold_after" && !off_or_inherited(cold->after_seconds)) {
    const auto seconds = ParseSeconds(written, {.name = key, .warn = warn});
    if (!seconds.ok()) return InvalidPolicy(seconds.status().message());
    if (*seconds == 0) return InvalidPolicy("cold_after is at least 1s, or off");
    cold->after_seconds = *seconds;
  }
  if (key != "cold_code") return Status::Ok();
  cold->parity_fragments = 0;
  return off_or_inherited(cold->data_fragments) ? Status::Ok() : ParseColdCode(value, cold);
}

}  // namespace

std::string DurationText(uint64_t seconds) {
  return seconds == 0 ? "off" : ExactDuration(seconds * kMillisPerSecond);
}

Result<client::Policy> ParsePolicy(const std::string& text, const client::Policy& base, const WarningSink& warn) {
  client::Policy policy = base;
  std::stringstream items(text);
  std::string item;
  bool any = false;
  while (std::getline(items, item, ',')) {
    const size_t equals = item.find('=');
    if (equals == std::string::npos) return InvalidPolicy("'" + item + "' is not key=value");
    const std::string key = CanonicalKey(item.substr(0, equals));
    CAIRN_RETURN_IF_ERROR(CheckPolicyKey(key));
    const std::string written(TrimPadding(item.substr(equals + 1)));
    std::string value = key == "storage_class" ? written : AsciiLower(written);
    if (value == "inherit") value.clear();
    any = true;
    if (key.starts_with("cold_")) {
      CAIRN_RETURN_IF_ERROR(ParseColdKey(key, written, value, warn, &policy.cold));
      continue;
    }
    if (key == "failure_domain") {
      if (!value.empty() && value != "host" && value != "server" && value != "rack" && value != "zone") {
        return InvalidPolicy("failure_domain is host, server, rack or zone, not '" + value + "'");
      }
      policy.failure_domain = value;
      continue;
    }
    if (key == "storage_class") {
      policy.storage_class = value;
      continue;
    }
    if (key == "trash") {
      policy.trash_seconds.reset();
      if (value == "off") {
        policy.trash_seconds = 0;
      } else if (!value.empty()) {
        auto seconds = ParseSeconds(written, {.name = key, .warn = warn});
        if (!seconds.ok()) return InvalidPolicy(seconds.status().message());
        policy.trash_seconds = *seconds;
      }
      continue;
    }
    if (key == "scatter_width") {
      policy.scatter_width.reset();
      if (value == "off") {
        policy.scatter_width = 0;
      } else if (!value.empty()) {
        CAIRN_ASSIGN_OR_RETURN(const uint64_t width, ParseCount(value, {.name = key}));
        if (width > kMaxScatterWidth)
          return InvalidPolicy("scatter_width is at most " + std::to_string(kMaxScatterWidth) + ", or off");
        policy.scatter_width = static_cast<uint32_t>(width);
      }
      continue;
    }
    uint64_t number = 0;
    if (!value.empty()) {
      CAIRN_ASSIGN_OR_RETURN(number, key == "chunk_bytes" ? ParseChunkSize(value) : ParseCount(value, {.name = key}));
    }
    if (key == "replicas") {
      if (number > kMaxReplicas) return InvalidPolicy("replicas is at most " + std::to_string(kMaxReplicas));
      policy.replicas = static_cast<uint32_t>(number);
    } else if (key == "write_quorum") {
      if (number > kMaxReplicas) return InvalidPolicy("write_quorum is at most replicas");
      policy.write_quorum = static_cast<uint32_t>(number);
    } else if (key == "chunk_bytes") {
      if (number != 0 &&
          (!std::has_single_bit(number) || number < kMinChunkBytes || number > kMaxChunkBytes)) {
        return InvalidPolicy("chunk_bytes is a power of two from 64KiB to 1GiB");
      }
      policy.chunk_bytes = number;
    }
  }
  if (!any) return InvalidPolicy("nothing to set; for example --replicas 3 --write-quorum 2, or replicas=3,write_quorum=2");
  if (policy.replicas != 0 && policy.write_quorum > policy.replicas) {
    const std::string replicas = std::to_string(policy.replicas);
    return InvalidPolicy("write_quorum " + std::to_string(policy.write_quorum) + " is more than replicas " + replicas +
                         " (a key that is not given keeps its present value); write, for example, replicas=" + replicas +
                         ",write_quorum=" + std::to_string(policy.replicas / 2 + 1));
  }
  return policy;
}

std::vector<std::pair<std::string, std::string>> PolicyFields(const client::Policy& policy) {
  std::vector<std::pair<std::string, std::string>> fields;
  if (policy.replicas != 0) fields.emplace_back("replicas", std::to_string(policy.replicas));
  if (policy.write_quorum != 0) fields.emplace_back("write_quorum", std::to_string(policy.write_quorum));
  if (policy.chunk_bytes != 0) {
    fields.emplace_back("chunk_bytes", policy.chunk_bytes % (1 << 20) == 0 ? std::to_string(policy.chunk_bytes >> 20) + "MiB"
                                                                           : std::to_string(policy.chunk_bytes >> 10) + "KiB");
  }
  if (!policy.failure_domain.empty()) fields.emplace_back("failure_domain", policy.failure_domain);
  if (!policy.storage_class.empty()) fields.emplace_back("storage_class", policy.storage_class);
  if (policy.scatter_width)
    fields.emplace_back("scatter_width", *policy.scatter_width == 0 ? std::string("off") : std::to_string(*policy.scatter_width));
  if (policy.trash_seconds) fields.emplace_back("trash", DurationText(*policy.trash_seconds));
  const client::ColdPolicy& cold = policy.cold;
  const std::string parity = cold.parity_fragments == 0 ? "" : "+" + std::to_string(cold.parity_fragments);
  if (cold.after_seconds) fields.emplace_back("cold_after", DurationText(*cold.after_seconds));
  if (cold.data_fragments) fields.emplace_back("cold_code", *cold.data_fragments == 0 ? "off" : std::to_string(*cold.data_fragments) + parity);
  if (cold.compress) fields.emplace_back("cold_compress", *cold.compress ? "zstd" : "off");
  if (cold.storage_class) fields.emplace_back("cold_class", cold.storage_class->empty() ? "off" : *cold.storage_class);
  return fields;
}

std::string PolicyText(const client::Policy& policy) {
  std::string text;
  for (const auto& [key, value] : PolicyFields(policy)) text += (text.empty() ? "" : ",") + key + "=" + EscapeLine(value);
  return text;
}

}  // namespace cairn::cli
