// No id or name from Kubernetes leads out of its directory.

#include <algorithm>
#include <filesystem>

#include "common/check.h"
#include "csi/rpc/volume_id.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace csi = cairn::csi;
  const std::string_view input(reinterpret_cast<const char*>(data), size);
  const csi::Item named{"v", csi::kClaims, csi::DirectoryNameFor(input), cairn::InodeId(1)};
  CAIRN_CHECK(csi::ParseItemId(named.Id(), csi::kClaims).ok(), "a name gave no valid id");
  std::string path;
  if (const auto item = csi::ParseItemId(input, csi::kClaims); item.ok()) {
    path = item->Path();
    CAIRN_CHECK(std::ranges::count(path, '/') == 4, "an id leads to another depth");
  } else if (const auto names = csi::ParseStaticId(input); names.ok()) {
    for (const std::string& name : *names) path += "/" + name;
  }
  CAIRN_CHECK(
      std::filesystem::path(path).lexically_normal().string() == path && path.find('\0') == std::string::npos,
      "an id leads elsewhere");
  return 0;
}
