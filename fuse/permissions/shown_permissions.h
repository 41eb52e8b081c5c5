// The owner and mode that the kernel was given for an inode, and whether it may still go by earlier ones.
//
// The kernel silently drops attributes that race with another update (fuse_change_attributes), and checks
// chmod and chown without refreshing them (fuse_setattr). So once another mount has changed the owner or
// removed a right, the kernel's verdict proves nothing until it has certainly taken new attributes.
//
// Thread-safety: a value.
#pragma once

#include <array>
#include <cstdint>

#include "client/types.h"

namespace cairn::fuse {

class ShownPermissions {
 public:
  // The kernel is sent these attributes, and may or may not take them.
  void Offer(const client::Attributes& attr) {
    const bool doubtful = state_ != State::kNeverShown && !Current(attr);
    Replace(attr);
    if (doubtful) state_ = State::kDoubtful;
  }
  // The kernel takes these attributes for certain.
  void Replace(const client::Attributes& attr) {
    uid_ = attr.uid;
    gid_ = attr.gid;
    mode_ = static_cast<uint16_t>(attr.mode & 0777);
    has_acl_ = attr.has_acl;
    state_ = State::kKnown;
  }
  // Whether `attr` allows everything that the kernel's attributes do.
  bool Current(const client::Attributes& attr) const {
    return state_ == State::kKnown && uid_ == attr.uid && gid_ == attr.gid && (mode_ & ~attr.mode) == 0 &&
           has_acl_ == attr.has_acl;
  }

  // For a restart of the mount: do not change the layout.
  using Packed = std::array<uint64_t, 2>;
  Packed Pack() const {
    return {uint64_t{uid_} << 32 | gid_,
            static_cast<uint64_t>(state_) << 17 | (has_acl_ ? 1U << 16 : 0U) | mode_};
  }
  void Unpack(Packed packed) {
    uid_ = static_cast<uint32_t>(packed[0] >> 32);
    gid_ = static_cast<uint32_t>(packed[0]);
    mode_ = static_cast<uint16_t>(packed[1]);
    has_acl_ = (packed[1] >> 16 & 1) != 0;
    state_ = static_cast<State>(packed[1] >> 17);
  }

 private:
  enum class State : uint8_t { kNeverShown, kKnown, kDoubtful };

  uint32_t uid_ = 0;
  uint32_t gid_ = 0;
  uint16_t mode_ = 0;
  bool has_acl_ = false;
  State state_ = State::kNeverShown;
};

}  // namespace cairn::fuse
