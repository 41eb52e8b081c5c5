// Names in JSON. A name is any bytes and a JSON string is Unicode, so a member KEY whose string is not exact
// gets a companion KEY_base64 with the bytes; for an array of strings it is an array of the same length
// (docs/reference/names.md).
//
// Thread-safety: pure functions.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>

namespace cairn {

// Strings may hold any bytes: what is not UTF-8 becomes U+FFFD and gets a companion. Control characters are
// written as JSON escapes. An indent of -1 gives one line.
std::string JsonText(nlohmann::json value, int indent = 2);
// The inverse of that replacement, for a parsed document. A string that was edited since is left alone.
void RestoreExactNames(nlohmann::json& document);

// Adds the companions to a document whose strings went through EncodeName, as those of protobuf messages did.
void AddDecodedNames(nlohmann::json& document);
// Sets object[key] to `shown`, and its companion if `exact` differs.
void SetShownName(nlohmann::json& object, const std::string& key, const std::string& shown,
                  const std::string& exact);

}  // namespace cairn
