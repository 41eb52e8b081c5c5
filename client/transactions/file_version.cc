#include <charconv>
#include <string>

#include "client/transactions/transactions.h"

namespace cairn::client {
namespace {

bool ParseVersionPart(std::string_view text, uint64_t* number) {
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), *number);
  return error == std::errc() && end == text.data() + text.size();
}

}  // namespace

std::string FormatFileVersion(const FileVersion& version) {
  if (!version.inode) return "absent";
  return std::to_string(version.inode.value()) + "." + std::to_string(version.generation);
}

Result<FileVersion> ParseFileVersion(std::string_view text) {
  if (text == "absent") return FileVersion();
  const size_t dot = text.find('.');
  uint64_t inode = 0;
  uint64_t generation = 0;
  if (dot != std::string_view::npos && ParseVersionPart(text.substr(0, dot), &inode) && inode != 0 &&
      ParseVersionPart(text.substr(dot + 1), &generation))
    return FileVersion{InodeId(inode), generation};
  return Status(StatusCode::kInvalidArgument,
                "'" + std::string(text.substr(0, 48)) +
                    "' is not a version: give 'absent', or what `cairn version-of` prints");
}

}  // namespace cairn::client
