#include "master/access/cluster_key.h"

#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>

#include "common/admin_token.h"
#include "common/durable_files.h"
#include "master/access/seal.h"

namespace cairn::master {
namespace {

// The parent of a data directory may be writable by everybody, like /tmp. A key that somebody else put there
// must not be adopted, so root accepts only its own and that of the parent's owner.
bool TrustsSharedKey(const std::string& path) {
  struct stat file{};
  struct stat folder{};
  if (lstat(path.c_str(), &file) != 0 || !S_ISREG(file.st_mode)) return false;
  if (file.st_uid == geteuid()) return true;
  return geteuid() == 0 && stat(std::filesystem::path(path).parent_path().c_str(), &folder) == 0 &&
         folder.st_uid == file.st_uid;
}

Status SyncFolderOfKey(const std::string& path) {
  const std::string folder = std::filesystem::path(path).parent_path();
  return SyncDirectory(folder.empty() ? "." : folder);
}

}  // namespace

std::string ClusterKeyPath(const SecurityOptions& options) {
  const bool shared =
      ::access(options.key_file.c_str(), F_OK) != 0 && TrustsSharedKey(options.shared_key_file);
  return shared ? options.shared_key_file : options.key_file;
}

Result<std::string> ReadClusterKey(const SecurityOptions& options) {
  const std::string path = ClusterKeyPath(options);
  auto key = ReadAdminToken(path);
  switch (key.code()) {  // the token's own messages advise removing the file
    case StatusCode::kNotFound:
      if (::access(options.shared_key_file.c_str(), F_OK) == 0) {
        return Status(
            key.code(),
            fmt::format(
                "there is no cluster key at {}, and {} is ignored unless it is a regular file of uid {}",
                path, options.shared_key_file, geteuid()));
      }
      return Status(key.code(), "there is no cluster key at " + path);
    case StatusCode::kNotPermitted:
      return Status(key.code(), fmt::format("the cluster key {} must belong to uid {} and have mode 600",
                                            path, geteuid()));
    case StatusCode::kMalformed:
      return Status(key.code(), path + " does not hold a cluster key (64 hexadecimal digits)");
    default:
      return key;
  }
}

Result<std::string> LoadOrMakeClusterKey(const SecurityOptions& options) {
  if (options.key_file.empty())
    return Status(StatusCode::kFailedPrecondition, "this master has no place for a cluster key");
  auto key = ReadClusterKey(options);
  if (key.code() != StatusCode::kNotFound) {
    (void)SyncFolderOfKey(ClusterKeyPath(options));  // it may be new, or on a read-only medium
    return key;
  }
  CAIRN_ASSIGN_OR_RETURN(std::string made, LoadOrMakeAdminToken(options.key_file));
  CAIRN_RETURN_IF_ERROR(SyncFolderOfKey(options.key_file));
  return made;
}

Result<std::string> ReplaceClusterKey(const SecurityOptions& options) {
  const std::string& path = options.key_file;
  const auto former = ReadClusterKey({.key_file = path});
  if (former.code() == StatusCode::kNotPermitted) return former.status();
  if (former.ok()) CAIRN_RETURN_IF_ERROR(ReplaceAdminToken(path + ".old-" + ClusterKeyId(*former), *former));
  CAIRN_ASSIGN_OR_RETURN(std::string key, RandomHex(kAdminTokenDigits / 2));
  CAIRN_RETURN_IF_ERROR(ReplaceAdminToken(path, key));
  return key;
}

std::string ClusterKeyId(const std::string& key) { return HashOfSecret("cairn key id " + key).substr(0, 12); }

std::string ExplainMissingKey(const SecurityOptions& options, const Status& reason) {
  return fmt::format(
      "{}; copy this cluster's key to {} (mode 600), or get it from a running master with `cairn token "
      "create --role master` and "
      "`cairn join`; if every copy is lost, see `cairn-master --new-authority`",
      reason.message(), options.key_file);
}

}  // namespace cairn::master
