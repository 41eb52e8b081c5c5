// The releases of cairn-mount on a node, through which a new image reaches a container that keeps running:
//
//   HASH/bin/cairn-mount, HASH/lib/    wanted, a file with one such path
//
// Thread-safety: any thread or process.
#pragma once

#include <filesystem>
#include <string>
#include <utility>

#include "common/status.h"

namespace cairn::csi {

class Programs {
 public:
  explicit Programs(std::filesystem::path directory) : directory_(std::move(directory)) {}

  // Copies the cairn-mount beside this program, with its libraries, and returns the copy. With `wanted`, it
  // is the one that should run.
  Result<std::string> InstallOwn(bool wanted) const;
  // Lets the copies run although their file system is mounted noexec, as /var is on hardened nodes.
  Status AllowExecution() const;
  // Empty if there is none.
  std::string Wanted() const;
  // Keeps the wanted one too.
  void RemoveAllBut(const std::string& running) const;

 private:
  const std::filesystem::path directory_;
};

}  // namespace cairn::csi
