// Works out the capabilities of a request's sender over the inodes that the request touches.
//
// FUSE passes no capabilities, but the kernel has checked the request with the sender's full credentials. If
// it did so against the inodes' present owners and modes, its verdict stands and becomes the capabilities
// that the request needs. Otherwise only what /proc shows counts. Either way a capability is tied to the
// inode's owner and group, so it lapses if another mount changes them before the master applies the request.
//
// Neither source would do alone. /proc does not show the credentials that overlayfs uses. The kernel's
// attributes may be outdated, which would let a former owner make the new owner's file set-user-id.
//
// Thread-safety: belongs to the thread that serves the request.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <optional>

#include "client/thread_credentials.h"
#include "fuse/file_system.h"

namespace cairn::fuse {

class CallerRights {
 public:
  // An inode, and the capabilities that the request may need for it.
  struct Target {
    InodeId inode;
    uint32_t needs = 0;
    const char* removed = nullptr;  // an entry of this directory that is removed, moved or replaced
  };
  using Targets = std::initializer_list<Target>;

  CallerRights(FileSystem& fs, const client::Caller& caller) : fs_(fs), caller_(caller) {}

  // The caller, with all that was established so far.
  const client::Caller& caller() const { return caller_; }

  // Adds the capabilities that the sender has over the targets. False if there are none to add.
  Result<bool> Establish(Targets targets);
  // Sets a capability on which the kernel has decided without looking at an inode.
  void Set(uint32_t capability, bool held);

  // For what the kernel leaves unchecked: the capabilities according to /proc, or else to the user id.
  uint32_t Everywhere();
  uint32_t Over(const client::Attributes& attr);
  // Gives the caller CAP_FSETID over this inode if Over does, and none otherwise.
  void EstablishFsetid(const client::Attributes& attr);

  // Whether the kernel's checks of this inode are as strict as its attributes demand.
  bool KernelIsCurrent(const client::Attributes& attr) const;

 private:
  // Null if the thread is hidden or acts with other credentials than its own.
  const client::ThreadCredentials* Thread();
  bool Overridden() { return Thread() == nullptr && thread_.has_value(); }
  void Grant(const client::Attributes& attr, uint32_t capabilities);
  Status EstablishForEntry(const client::Attributes& directory, const char* name, bool kernel_is_current);

  FileSystem& fs_;
  client::Caller caller_;
  bool thread_read_ = false;
  std::optional<client::ThreadCredentials> thread_;
};

}  // namespace cairn::fuse
