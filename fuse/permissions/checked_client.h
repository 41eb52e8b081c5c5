// The Client's calls that need permission, for requests that the kernel has already checked.
//
// A call is first made with the sender's ids alone, so ordinary requests cost nothing extra. If that is
// refused, it is repeated once with the sender's capabilities (caller_rights.h). Where a capability changes
// the result without a refusal, as with set-id bits, it is established first.
//
// Thread-safety: any thread.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "fuse/file_system.h"

namespace cairn::fuse {

class CheckedClient {
 public:
  using Caller = client::Caller;
  using Entry = client::Entry;

  explicit CheckedClient(FileSystem& fs) : fs_(fs), client_(fs.client()) {}

  // As in client/client.h and retried_paths.h.
  Result<Entry> Lookup(const Caller& caller, InodeId parent, const char* name);
  Result<Entry> LookupAndHold(const Caller& caller, InodeId parent, const char* name);
  // kAlreadyExists without `exclusive`: the kernel has to look the name up and check the file itself.
  Result<client::Created> Create(const Caller& caller, InodeId parent, const char* name,
                                 client::CreateMode mode, client::OpenFlags flags);
  Result<client::Handle> Open(const Caller& caller, InodeId inode, client::OpenFlags flags);
  // Also clears the privileges that a truncation takes away. The result must be the kernel's reply.
  Result<Entry> SetAttr(const Caller& caller, InodeId inode, client::SetAttributes change);
  Result<Entry> Mkdir(const Caller& caller, InodeId parent, const char* name, uint32_t mode);
  Result<Entry> Mknod(const Caller& caller, InodeId parent, const char* name, client::FileType type,
                      uint32_t mode, uint64_t rdev);
  Result<Entry> Symlink(const Caller& caller, InodeId parent, const char* name, const char* target);
  Result<Entry> Link(const Caller& caller, InodeId inode, InodeId new_parent, const char* new_name);
  Status Unlink(const Caller& caller, InodeId parent, const char* name);
  Status Rmdir(const Caller& caller, InodeId parent, const char* name);
  Status Rename(const Caller& caller, InodeId parent, const char* name, InodeId new_parent,
                const char* new_name, uint32_t flags);
  Result<std::string> GetXattr(const Caller& caller, InodeId inode, const std::string& name);
  Result<std::vector<std::string>> ListXattr(const Caller& caller, InodeId inode);
  Status SetXattr(const Caller& caller, InodeId inode, const std::string& name, const std::string& value,
                  uint32_t flags);
  Status RemoveXattr(const Caller& caller, InodeId inode, const std::string& name);

 private:
  FileSystem& fs_;
  client::Client& client_;
};

}  // namespace cairn::fuse
