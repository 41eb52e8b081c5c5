// A real file system on a sparse image, mounted for the life of the object. The loop device goes with the
// mount.
#pragma once

#include <sys/mount.h>
#include <unistd.h>

#include <cstdlib>
#include <string>
#include <utility>

namespace cairn::chunkserver {

class LoopDisk {
 public:
  static constexpr const char* kWhySkipped =
      "needs root, loop devices, and mkfs and a driver for this file system";

  LoopDisk(std::string path, const std::string& type, int size_mib) : path_(std::move(path)) {
    mounted_ = Run("mkdir -p \"$d\" && truncate -s " + std::to_string(size_mib) + "M \"$d.image\" && mkfs." +
                   type + (type == "ext4" ? " -m0 -b 4096" : "") +
                   R"( -q "$d.image" >/dev/null && mount -o loop "$d.image" "$d")");
  }
  ~LoopDisk() {
    Thaw();
    if (mounted_) umount2(path_.c_str(), MNT_DETACH);
    unlink((path_ + ".image").c_str());
  }
  LoopDisk(const LoopDisk&) = delete;
  LoopDisk& operator=(const LoopDisk&) = delete;

  bool mounted() const { return mounted_; }
  const std::string& path() const { return path_; }
  // Runs a shell command in which $d is the mount point.
  bool Run(const std::string& command) const {
    // NOLINTNEXTLINE(bugprone-command-processor): the commands are fixed text of the tests
    return std::system(("d='" + path_ + "'; " + command).c_str()) == 0;
  }
  bool Freeze() {
    frozen_ = mounted_ && Run("fsfreeze -f \"$d\"");
    return frozen_;
  }
  void Thaw() { frozen_ = frozen_ && !Run("fsfreeze -u \"$d\""); }

 private:
  const std::string path_;
  bool mounted_ = false;
  bool frozen_ = false;
};

}  // namespace cairn::chunkserver
