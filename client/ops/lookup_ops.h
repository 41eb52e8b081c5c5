// Reads the namespace: lookups, listings and symbolic links. Under a lease the answers come from the cache,
// after the permission check that the master would make.
//
// Thread-safety: any thread; it has no mutable state of its own.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "client/cache/lease_cache.h"
#include "client/files/master_calls.h"
#include "client/ops/attribute_reader.h"
#include "client/permission.h"
#include "client/session/session.h"

namespace cairn::client {

// kNameTooLong beyond 255 bytes.
Status CheckName(const std::string& name);

class LookupOps {
 public:
  LookupOps(Session* session, LeaseCache* cache, MasterCalls* master, AttributeReader* attributes);

  // As in Client.
  Result<Entry> Lookup(const Caller& caller, InodeId parent, const std::string& name);
  Result<std::string> ReadLink(const Caller& caller, InodeId inode);
  Result<InodeId> ParentOf(const Caller& caller, InodeId directory);
  Status CheckWithin(InodeId inode, InodeId directory);
  Result<std::string> ShownPath(InodeId inode);
  Result<std::vector<DirectoryEntry>> ReadDirectory(const Caller& caller, InodeId inode, uint64_t cursor,
                                                    size_t max, bool with_attributes);

 private:
  // Checks x (and more) on a directory for an answer from the cache. kAskMaster when the cache cannot tell.
  Verdict CheckCached(InodeId inode, const Caller& caller, uint32_t mask);
  // What the cache says about a name; empty: nothing.
  std::optional<Result<Entry>> CachedName(InodeId parent, const std::string& name);
  // Fetches a part of a directory of which several names were asked for. False: not worth it, or it failed.
  bool FetchAhead(const Caller& caller, InodeId directory, const std::string& name);
  std::vector<DirectoryEntry> FromReply(InodeId directory, const proto::ReadDirResult& result,
                                        bool with_attributes);

  Session* const session_;
  LeaseCache* const cache_;
  MasterCalls* const master_;
  AttributeReader* const attributes_;
};

}  // namespace cairn::client
