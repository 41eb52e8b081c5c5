#include "csi/rpc/volume_id.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <openssl/sha.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <charconv>
#include <cstdint>

#include "common/input_text.h"

namespace cairn::csi {
namespace {

constexpr size_t kMaxItemNameBytes = 45;  // "snapshot-" and a UUID; an id has at most 128 bytes

std::vector<std::string> SplitId(std::string_view id, char separator) {
  std::vector<std::string> parts;
  for (size_t start = 0; !id.empty() && start <= id.size(); start += parts.back().size() + 1)
    parts.emplace_back(id.substr(start, id.find(separator, start) - start));
  return parts;
}

}  // namespace

std::string Item::Id() const { return fmt::format("{}:{}:{:x}", volume, name, inode.value()); }

std::string Item::Path(const std::string& snapshot) const {
  return fmt::format("/{}{}/{}/{}/{}", volume, snapshot.empty() ? "" : "/.snapshots/" + snapshot,
                     kDriverDirectory, shelf, name);
}

bool IsVolumeName(std::string_view name) {
  const auto letter = [](unsigned char c) { return std::isalnum(c) != 0; };
  return !name.empty() && name.size() <= 63 && letter(name[0]) &&
         std::ranges::all_of(name, [&](char c) { return letter(c) || c == '.' || c == '_' || c == '-'; });
}

std::string DirectoryNameFor(std::string_view name) {
  if (name.size() <= kMaxItemNameBytes && IsVolumeName(name)) return std::string(name);
  std::array<unsigned char, SHA256_DIGEST_LENGTH> hash{};
  SHA256(reinterpret_cast<const unsigned char*>(name.data()), name.size(), hash.data());
  return fmt::format("{:02x}", fmt::join(hash.begin(), hash.begin() + 16, ""));
}

Result<Item> ParseItemId(std::string_view id, const std::string& shelf) {
  std::vector<std::string> parts = SplitId(id, ':');
  parts.resize(3);
  uint64_t inode = 0;
  (void)std::from_chars(parts[2].data(), parts[2].data() + parts[2].size(), inode, 16);
  Item item{parts[0], shelf, parts[1], InodeId(inode)};
  if (IsVolumeName(item.volume) && IsVolumeName(item.name) && item.inode && item.Id() == id) return item;
  return Status(
      StatusCode::kNotFound,
      QuoteInput(id) +
          " was not made by this driver; a static volume is named /VOLUME/PATH, and can only be mounted");
}

Result<std::vector<std::string>> ParseStaticId(std::string_view id) {
  std::vector<std::string> names = SplitId(id, '/');
  std::erase(names, "");
  if (id.starts_with('/') && !names.empty() && id.find('\0') == std::string_view::npos &&
      std::ranges::none_of(names, [](const std::string& name) { return name == "." || name == ".."; }))
    return names;
  return Status(StatusCode::kInvalidArgument,
                "a static volume is named /VOLUME/PATH, without . or .., unlike " + QuoteInput(id));
}

}  // namespace cairn::csi
