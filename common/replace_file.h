// Writes a small file so that readers, and a loss of power, find all of the old content or all of the new:
// write a temporary file beside it, sync that, rename it, sync the directory.
//
// Thread-safety: any thread; writers of one path need different temporary names.
#pragma once

#include <sys/types.h>

#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "common/status.h"

namespace cairn {

struct ReplaceFileOptions {
  struct Temporary {
    std::string suffix;  // appended to the path
    mode_t mode;         // before the umask
  };
  // A fixed name, which the next write reuses after a crash. Default: an unused name and mode 0600, which is
  // also safe in another user's directory.
  std::optional<Temporary> temporary;
  // If the file exists, leave it and succeed. Of concurrent writers, the first wins.
  bool keep_existing = false;

  // These return 0, or -1 and set errno.
  std::function<int(int fd)> prepare;    // before the content is written, to set an owner or mode
  std::function<int(int fd)> sync_file;  // default: fsync(2)
  std::function<int(const std::string& directory)> sync_directory;  // likewise
};

// The file is durable on success. An error leaves no temporary file, and the old content unless only the
// directory's sync failed.
Status ReplaceFile(const std::string& path, std::string_view content, const ReplaceFileOptions& options = {});

}  // namespace cairn
