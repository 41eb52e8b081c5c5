// Which of the extended attributes that the kernel and `ls -l` keep probing an inode is known not to have.
// Anybody may read these, so one caller's answer holds for all.
//
// Thread-safety: a plain value.
#pragma once

#include <cstdint>
#include <string_view>

namespace cairn::client {

class AbsentXattrs {
 public:
  static constexpr std::string_view kAccessAcl = "system.posix_acl_access";

  // Other names are ignored, and never contained.
  void Add(std::string_view name) { bits_ |= Bit(name); }
  void AddAll() { bits_ = UINT32_MAX; }
  void Remove(std::string_view name) { bits_ &= ~Bit(name); }
  bool Contains(std::string_view name) const { return (bits_ & Bit(name)) != 0; }

 private:
  static uint32_t Bit(std::string_view name) {
    if (name == "security.capability") return 1;
    if (name == "security.selinux") return 2;
    if (name == "system.posix_acl_default") return 4;
    return name == kAccessAcl ? 8 : 0;
  }

  uint32_t bits_ = 0;
};

}  // namespace cairn::client
