// An inode's attributes as programs on this mount must see them: those from the cache or the master, plus the
// writes that are buffered here. It also decides how long the kernel may keep attributes and names.
//
// Thread-safety: any thread; it has no mutable state of its own.
#pragma once

#include <cstdint>
#include <string>

#include "client/cache/lease_cache.h"
#include "client/files/client_rules.h"
#include "client/files/commit_sender.h"
#include "client/files/lease_gate.h"
#include "client/files/master_calls.h"
#include "client/files/open_file_table.h"
#include "client/ops/removed_inodes.h"
#include "client/session/session.h"

namespace cairn::client {

class AttributeReader {
 public:
  static constexpr uint64_t kNotSure = UINT64_MAX;

  AttributeReader(Session* session, LeaseCache* cache, MasterCalls* master, OpenFileTable* files,
                  LeaseGate* gate, CommitSender* commits, RemovedInodes* removed, ClientRules rules);

  // As in Client.
  Result<Entry> GetAttr(const Caller& caller, InodeId inode);
  Status Access(const Caller& caller, InodeId inode, uint32_t mask);
  int64_t NegativeValidNanos(InodeId parent);

  // As GetAttr, but fails for an inode that was removed.
  Result<Entry> CachedOrFetched(const Caller& caller, InodeId inode);
  // From the cache if it is there (with the time that the kernel may keep it), otherwise `fallback`, which is
  // good for now only. With neither, the entry's inode is zero.
  Entry EntryOf(InodeId inode, const proto::Attr* fallback);
  // The same, with the time that the kernel may keep the name.
  Entry NamedEntry(InodeId parent, const std::string& name, InodeId inode, const proto::Attr* fallback);
  // The inode after a reply that told these attributes of it. `detached_before` is
  // OpenFileTable::lease_ends from before the request, or kNotSure.
  Entry EntryAfter(const Caller& caller, InodeId inode, const proto::Attr& told, uint64_t detached_before);
  // Notes that the kernel is given the name, and returns for how many nanoseconds it may keep it.
  int64_t ExposeName(InodeId parent, const std::string& name, InodeId inode);

 private:
  Entry UnbufferedEntry(InodeId inode, const proto::Attr* fallback);
  bool MayBelieve(const proto::Attr& told, uint64_t detached_before) const;

  Session* const session_;
  LeaseCache* const cache_;
  MasterCalls* const master_;
  OpenFileTable* const files_;
  LeaseGate* const gate_;
  CommitSender* const commits_;
  RemovedInodes* const removed_;
  const ClientRules rules_;
};

}  // namespace cairn::client
