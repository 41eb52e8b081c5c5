// The text in protobuf messages. A `string` field that is not UTF-8 makes the receiver reject the whole
// message, so names travel in the form of EncodeName (common/escape.h).
//
// Thread-safety: pure functions.
#pragma once

#include <string>
#include <string_view>

namespace google::protobuf {
class Message;
}  // namespace google::protobuf

namespace cairn {

// Applies `rewrite` to each `string` field that is set, at any depth. Leaves `bytes` fields alone.
void RewriteStrings(google::protobuf::Message& message, std::string (*rewrite)(std::string_view));

// With the field names of the .proto file, and with fields that have their default value.
std::string MessageJson(const google::protobuf::Message& message);

}  // namespace cairn
