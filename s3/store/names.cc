#include "s3/store/names.h"

#include <algorithm>

#include "common/escape.h"
#include "common/input_text.h"
#include "common/object_names.h"
#include "s3/wire/errors.h"
#include "s3/wire/text.h"

namespace cairn::s3 {
namespace {

constexpr size_t kMaxComponentBytes = 255;

bool IsPathText(std::string_view text) { return IsUtf8(text) && text.find('\0') == std::string_view::npos; }

}  // namespace

ObjectName SplitObjectName(std::string_view path) {
  const size_t slash = path.find('/');
  return {std::string(path.substr(0, slash)),
          std::string(slash == std::string_view::npos ? "" : path.substr(slash + 1))};
}

bool MayBeBucket(std::string_view name) {
  return !name.empty() && name.size() <= kMaxComponentBytes && name[0] != '.' &&
         name.find('/') == std::string_view::npos && IsPathText(name);
}

Status CheckBucketName(std::string_view name) {
  const auto labels = Split(name, '.');
  const auto valid = [](std::string_view label) {
    return !label.empty() && Trim(label, "-") == label &&
           Trim(label, "abcdefghijklmnopqrstuvwxyz0123456789-").empty();
  };
  const bool address = labels.size() == 4 && Trim(name, "0123456789.").empty();
  if (name.size() >= 3 && name.size() <= 63 && std::ranges::all_of(labels, valid) && !address)
    return Status::Ok();
  return Refuse(
      kInvalidBucketName,
      QuoteInput(name) + " is not a host name of 3 to 63 lower-case letters, digits, dots and hyphens");
}

Status CheckKey(std::string_view key) {
  if (key.size() > kMaxObjectKeyBytes) return Refuse(kKeyTooLongError, "a key has at most 1024 bytes");
  if (key.empty() || !IsPathText(key)) return Refuse(kInvalidArgument, "a key is UTF-8 text without NUL");
  auto names = Split(key, '/');
  if (key.ends_with('/')) names.pop_back();
  if (names.front() == kUploadsDirectory || std::ranges::any_of(names, IsPartsDirectory))
    return Refuse(kInvalidArgument, "the name .cairn-s3 is reserved for multipart uploads");
  for (const std::string_view name : names) {
    if (name.size() > kMaxComponentBytes)
      return Refuse(kKeyTooLongError, "a key is a path, with at most 255 bytes between slashes");
    if (name.empty() || name == "." || name == "..")
      return Refuse(kInvalidArgument, "a key is a path: it cannot begin with /, or contain //, /./ or /../");
  }
  return Status::Ok();
}

}  // namespace cairn::s3
