#include "common/json_names.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <string_view>

#include "common/base64.h"
#include "common/escape.h"

namespace cairn {
namespace {

using nlohmann::json;

std::string CompanionKey(const std::string& key) { return key + "_base64"; }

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
    return value.is_string() ? json(Base64(decode(value.get_ref<const std::string&>()))) : json();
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
  json exact = FromBase64Prefix(companion.get_ref<const std::string&>());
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
  if (exact != shown) object[CompanionKey(key)] = Base64(exact);
}

}  // namespace cairn
