// The part of location.h that knows no cluster.
#include "cli/core/config.h"
#include "cli/files/location.h"

namespace cairn::cli {

Result<Location> ParseLocation(const std::string& text, bool plain_is_cluster) {
  Location location;
  constexpr std::string_view kScheme = "cairn:";
  if (text.compare(0, kScheme.size(), kScheme) != 0) {
    location.cluster = plain_is_cluster;
    location.path = text;
    if (plain_is_cluster && text.empty()) return Status(StatusCode::kInvalidArgument, "the path is empty");
    if (plain_is_cluster && text[0] != '/') {
      return Status(StatusCode::kInvalidArgument, "'" + text +
                                                      "' is not an absolute path of the cluster (write /" +
                                                      text + " or cairn://HOST:PORT/" + text + ")");
    }
    return location;
  }
  location.cluster = true;
  std::string rest = text.substr(kScheme.size());
  if (rest.compare(0, 2, "//") == 0) {
    rest.erase(0, 2);
    const size_t slash = rest.find('/');
    location.masters = rest.substr(0, slash);
    rest = slash == std::string::npos ? "/" : rest.substr(slash);
    if (!location.masters.empty()) {
      CAIRN_RETURN_IF_ERROR(ParseMasters(location.masters).status().WithContext("'" + text + "'"));
    }
  }
  if (rest.empty() || rest[0] != '/') {
    return Status(StatusCode::kInvalidArgument,
                  "'" + text + "' needs an absolute path: cairn:/PATH or cairn://HOST:PORT/PATH");
  }
  location.path = rest;
  return location;
}

}  // namespace cairn::cli
