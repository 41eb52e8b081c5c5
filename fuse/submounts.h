// Whether anything is mounted on a name of this file system: a volume of a container in another, /proc in a chroot. The kernel takes such
// mounts away when it is told to drop its names (kernel_cache.h), and tells nobody that they are there.
//
// Root asks the kernel for all mount namespaces (mount_namespaces.h). Others can find them only through the
// processes that they may inspect. That takes milliseconds, so an answer is given again for a moment.
// Thread-safety: any thread.
#pragma once

#include <chrono>
#include <mutex>
#include <optional>
#include <string>

namespace cairn::fuse {

// Text of /proc/PID/mountinfo -> the place of a mount that stands on one of `device` ("0:53").
std::optional<std::string> SubmountIn(const std::string& mountinfo, const std::string& device);

class Submounts {
 public:
  // The place of one of them, as its own namespace calls it.
  std::optional<std::string> Any(const std::string& device);

 private:
  std::mutex mu_;
  // Guarded by mu_:
  std::optional<std::string> found_;
  std::chrono::steady_clock::time_point good_until_;
};

}  // namespace cairn::fuse
