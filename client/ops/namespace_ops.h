// Changes the namespace: makes, removes and renames names. A removal tells the master whether the file is
// open here, which decides whether its chunks survive. Regular files are created by OpenOps.
//
// Thread-safety: any thread; it has no mutable state of its own.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "client/cache/lease_cache.h"
#include "client/files/master_calls.h"
#include "client/files/open_file_table.h"
#include "client/files/written_file_set.h"
#include "client/ops/attribute_reader.h"
#include "client/ops/lookup_ops.h"
#include "client/ops/removed_inodes.h"
#include "client/ops/rename_sync.h"

namespace cairn::client {

class NamespaceOps {
 public:
  NamespaceOps(LeaseCache* cache, MasterCalls* master, WrittenFileSet* written, OpenFileTable* files,
               AttributeReader* attributes, LookupOps* lookups, RemovedInodes* removed,
               RenameSync* rename_sync);

  // As in Client.
  Result<Entry> Mkdir(const Caller& caller, InodeId parent, const std::string& name, uint32_t mode);
  Result<Entry> Mknod(const Caller& caller, InodeId parent, const std::string& name, FileType type,
                      uint32_t mode, uint64_t rdev);
  Result<Entry> Symlink(const Caller& caller, InodeId parent, const std::string& name,
                        const std::string& target);
  Result<Entry> Link(const Caller& caller, InodeId inode, InodeId new_parent, const std::string& new_name);
  Status Unlink(const Caller& caller, InodeId parent, const std::string& name);
  Status Rmdir(const Caller& caller, InodeId parent, const std::string& name);
  Status Rename(const Caller& caller, InodeId parent, const std::string& name, InodeId new_parent,
                const std::string& new_name, uint32_t flags);

  // After an unlink or rename that took the name of a regular file.
  void FileRemoved(const proto::RemoveResult& result);

 private:
  using RemovalRequest = std::function<proto::Request(InodeId checked, bool open_here)>;

  Result<Entry> MakeEntry(const Caller& caller, proto::Request request, InodeId parent,
                          const std::string& name);
  // Sends an unlink or rename that removes `name`. `request` builds it for the inode that has the name. A
  // rename passes `before_replacing`, which runs if the name exists.
  Result<proto::Reply> RemoveName(const Caller& caller, InodeId parent, const std::string& name,
                                  const std::function<Status()>& before_replacing,
                                  const RemovalRequest& request);
  void NameRemoved(const proto::RemoveResult& result, const Attributes& cached, const std::string& target);

  LeaseCache* const cache_;
  MasterCalls* const master_;
  WrittenFileSet* const written_;
  OpenFileTable* const files_;
  AttributeReader* const attributes_;
  LookupOps* const lookups_;
  RemovedInodes* const removed_;
  RenameSync* const rename_sync_;
};

}  // namespace cairn::client
