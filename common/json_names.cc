#include "common/json_names.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <string_view>

#include "common/escape.h"

namespace cairn {
namespace {

using nlohmann::json;

constexpr std::string_view kBase64Digits = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

std::string CompanionKey(const std::string& key) { return key + "_base64"; }

// RFC 4648, section 4.
std::string ToBase64(std::string_view bytes) {
  std::string text;
  for (size_t at = 0; at < bytes.size(); at += 3) {
    const std::string_view group = bytes.substr(at, 3);
    size_t bits = 0;
    for (size_t i = 0; i < 3; ++i)
      bits = (bits << 8U) | (i < group.size() ? static_cast<unsigned char>(group[i]) : 0U);
    for (size_t i = 0; i < 4; ++i)
      text += i <= group.size() ? kBase64Digits[(bits >> (18 - 6 * i)) & 63U] : '=';
  }
  return text;
}

// Stops at the first character that is not a digit.
std::string FromBase64(std::string_view text) {
  std::string bytes;
  size_t bits = 0;
  size_t count = 0;
  for (const char digit : text.substr(0, text.find_first_not_of(kBase64Digits))) {
    bits = (bits << 6U) | kBase64Digits.find(digit);
    count += 6;
    if (count < 8) continue;
    count -= 8;
    bytes += static_cast<char>((bits >> count) & 0xFFU);
  }
  return bytes;
}

std::string DumpReplacing(const json& value, int indent = -1) {
  return value.dump(indent, ' ', false, json::error_handler_t::replace);
}

// `decode` gives the bytes that a string stands for. Companions that exist are kept.
void AddCompanions(json& node, std::string (*decode)(std::string_view)) {
  if (!node.is_structured()) return;
  for (json& child : node) AddCompanions(child, decode);
  if (!node.is_object()) return;
  const auto inexact = [decode](const json& value) {
    const auto* text = value.get_ptr<const std::string*>();
    return text != nullptr && (!IsUtf8(*text) || decode(*text) != *text);
  };
  const auto companion = [decode](const json& value) {
    return value.is_string() ? json(ToBase64(decode(value.get_ref<const std::string&>()))) : json();
  };
  auto& members = node.get_ref<json::object_t&>();
  json::object_t added;
  for (const auto& [key, value] : members) {
    if (inexact(value)) {
      added[CompanionKey(key)] = companion(value);
    } else if (value.is_array() && std::any_of(value.begin(), value.end(), inexact)) {
      for (const json& item : value) added[CompanionKey(key)].push_back(companion(item));
    }
  }
  members.merge(added);
}

void RestoreString(json& value, const json& companion) {
  if (!value.is_string() || !companion.is_string()) return;
  json exact = FromBase64(companion.get_ref<const std::string&>());
  if (DumpReplacing(exact) == DumpReplacing(value)) value = std::move(exact);
}

}  // namespace

std::string JsonText(json value, int indent) {
  AddCompanions(value, [](std::string_view bytes) { return std::string(bytes); });
  return EscapeJsonControls(DumpReplacing(value, indent));
}

void RestoreExactNames(json& document) {
  if (!document.is_structured()) return;
  for (json& child : document) RestoreExactNames(child);
  if (!document.is_object()) return;
  for (auto& [key, value] : document.get_ref<json::object_t&>()) {
    const auto companion = document.find(CompanionKey(key));
    if (companion == document.end()) continue;
    RestoreString(value, *companion);
    if (!value.is_array() || !companion->is_array()) continue;
    for (size_t i = 0; i < std::min(value.size(), companion->size()); ++i)
      RestoreString(value[i], (*companion)[i]);
  }
}

void AddDecodedNames(json& document) { AddCompanions(document, DecodeName); }

void SetShownName(json& object, const std::string& key, const std::string& shown, const std::string& exact) {
  object[key] = shown;
  if (exact != shown) object[CompanionKey(key)] = ToBase64(exact);
}

}  // namespace cairn
