// Stores the locks that an administrator broke. The notice to their holder may be lost with the master, and
// the holder would then reclaim them from the next one, ahead of whoever has them now.
//
// Thread-safety: core thread only.
#pragma once

#include <algorithm>
#include <set>
#include <string>
#include <string_view>

#include "master/log/commit_pipeline.h"
#include "master/state/keys.h"
#include "master/state/records.h"
#include "proto/cairn/session.pb.h"

namespace cairn::master {

class BrokenLocks {
 public:
  BrokenLocks(CommitPipeline& pipeline, SessionId holder)
      : pipeline_(pipeline), prefix_(keys::Key(std::string_view("master/broken-locks/"), holder)) {}

  void Add(const proto::FileLock& lock) {
    proto::FileLockList list = Of(lock.inode());
    *list.add_locks() = lock;
    pipeline_.Put(Family::kMeta, KeyOf(lock.inode()), list.SerializeAsString());
  }

  std::set<uint64_t> Inodes() const {
    std::set<uint64_t> inodes;
    for (auto it = pipeline_.reader().Scan(Family::kMeta, prefix_, keys::After(prefix_)); it->Valid();
         it->Next())
      inodes.insert(keys::NumberAt(it->key(), prefix_.size()));
    return inodes;
  }

  bool Contains(const proto::FileLock& claim) const {
    const proto::FileLockList list = Of(claim.inode());
    return std::any_of(list.locks().begin(), list.locks().end(), [&](const proto::FileLock& lock) {
      return lock.owner() == claim.owner() && lock.space() == claim.space() && lock.start() <= claim.end() &&
             claim.start() <= lock.end();
    });
  }

  // When the holder asks about the file again: the notice precedes the reply.
  void Forget(InodeId inode) {
    const std::string key = KeyOf(inode.value());
    if (pipeline_.reader().Get(Family::kMeta, key)) pipeline_.Delete(Family::kMeta, key);
  }

  void ForgetAll() {
    for (const uint64_t inode : Inodes()) pipeline_.Delete(Family::kMeta, KeyOf(inode));
  }

 private:
  std::string KeyOf(uint64_t inode) const { return prefix_ + keys::Key(inode); }
  proto::FileLockList Of(uint64_t inode) const {
    return Load<proto::FileLockList>(pipeline_.reader(), Family::kMeta, KeyOf(inode))
        .value_or(proto::FileLockList());
  }

  CommitPipeline& pipeline_;
  const std::string prefix_;
};

}  // namespace cairn::master
