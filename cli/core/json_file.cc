#include "cli/core/json_file.h"

#include <cmath>
#include <nlohmann/json.hpp>
#include <stdexcept>

#include "common/input_text.h"

namespace cairn::cli {
namespace {

// Copying and printing a value recurse, so depth is stack.
constexpr int kMaxJsonDepth = 64;
// Callers convert numbers to 64-bit integers.
constexpr double kMaxJsonNumber = 9e18;

// NOLINTNEXTLINE(misc-no-recursion): as deep as the example
Status CheckJsonTypes(const nlohmann::json& value, const nlohmann::json& example, const std::string& where) {
  const std::string subject = where.empty() ? "the top level" : where;
  if (std::string_view(value.type_name()) != example.type_name())
    return {StatusCode::kMalformed,
            subject + " must be of type " + example.type_name() + ", not " + value.type_name()};
  if (value.is_number() && std::abs(value.get<double>()) > kMaxJsonNumber)
    return {StatusCode::kMalformed, subject + " is out of range"};
  if (example.is_array()) {
    for (size_t i = 0; i < value.size(); ++i)
      CAIRN_RETURN_IF_ERROR(CheckJsonTypes(value[i], example.front(), where + "[" + std::to_string(i) + "]"));
  } else if (example.is_object()) {
    const std::string prefix = where.empty() ? where : where + ".";
    for (const auto& [key, member] : example.items()) {
      if (value.contains(key)) CAIRN_RETURN_IF_ERROR(CheckJsonTypes(value[key], member, prefix + key));
    }
  }
  return Status::Ok();
}

}  // namespace

Result<nlohmann::json> ParseJsonLike(const std::string& text, const char* example) {
  CAIRN_RETURN_IF_ERROR(CheckJsonSize(text));
  const auto limit_depth = [](int depth, nlohmann::json::parse_event_t /*event*/, nlohmann::json& /*value*/) {
    if (depth > kMaxJsonDepth) throw std::length_error("values are nested too deeply");
    return true;
  };
  try {
    auto value =
        nlohmann::json::parse(text, limit_depth, /*allow_exceptions=*/true, /*ignore_comments=*/true);
    CAIRN_RETURN_IF_ERROR(CheckJsonTypes(value, nlohmann::json::parse(example), ""));
    return value;
  } catch (const std::exception& error) {
    std::string message = error.what();
    if (message.starts_with("[json.")) message.erase(0, message.find(' ') + 1);
    return Status(StatusCode::kMalformed, ShortenMessage(message.substr(0, message.find("; last read"))));
  }
}

}  // namespace cairn::cli
