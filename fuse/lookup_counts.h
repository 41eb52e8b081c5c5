// How many times the kernel was told of each inode, and when. Only when its count returns to zero may the client forget
// the inode: until then the kernel may have attributes and pages cached that rest on the client's lease.
// Thread-safety: any thread.
#pragma once

#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <unordered_map>
#include <vector>

#include "common/ids.h"
#include "fuse/inodes/kept_inode.h"
#include "fuse/permissions/shown_permissions.h"

namespace cairn::proto {
class KernelHandover;
}

namespace cairn::fuse {

class LookupCounts {
 public:
  void Add(InodeId inode, uint64_t count = 1);
  // True if the kernel does not know the inode any more.
  [[nodiscard]] bool Remove(InodeId inode, uint64_t count);
  // Whether the kernel was told of it in this last while, and has not taken leave of it since.
  bool ToldWithin(InodeId inode, std::chrono::steady_clock::duration time) const;
  bool Knows(InodeId inode) const { return ToldWithin(inode, std::chrono::steady_clock::duration::max()); }
  size_t size() const;

  // The permissions that the kernel knows, kept for as long as it knows the inode. `node` is its FUSE node id.
  void OfferShown(uint64_t node, const client::Attributes& attr);
  void ReplaceShown(uint64_t node, const client::Attributes& attr);
  ShownPermissions Shown(uint64_t node);

  // Likewise kept for as long as the kernel knows the inode. An empty target leaves the known one.
  void Keep(const client::Attributes& attr);
  void KeepLinkTarget(InodeId inode, const std::string& target);
  std::optional<KeptInode> Kept(InodeId inode) const;

  // The version of pages that rest on no lease (client::CacheListener::KeepPages).
  bool KeepPages(InodeId inode, uint64_t version);
  uint64_t KeptPages(InodeId inode) const;
  void ClearKeptPages(InodeId inode);
  // Returns the inodes that have such pages. KeepPages refuses until ResumeKeepingPages.
  std::vector<InodeId> StopKeepingPages();
  void ResumeKeepingPages() { keeps_pages_ = true; }

  // For a restart of the mount.
  void Export(proto::KernelHandover* record);
  void Import(const proto::KernelHandover& record);

 private:
  struct Told {
    uint64_t times = 0;
    std::chrono::steady_clock::time_point last;
    ShownPermissions shown;
    uint64_t kept_pages = 0;
    std::unique_ptr<KeptInode> kept;
  };
  struct Shard {
    mutable std::mutex mu;
    std::unordered_map<InodeId, Told> counts;  // guarded by mu
  };
  static constexpr size_t kShards = 32;
  static size_t IndexOf(InodeId inode) { return std::hash<InodeId>{}(inode) >> 32 & (kShards - 1); }

  template <typename Visit>
  void VisitShown(uint64_t node, const Visit& visit);

  std::array<Shard, kShards> shards_;
  std::atomic<bool> keeps_pages_{true};
  ShownPermissions root_shown_;  // the root is never looked up; guarded by the mutex of its shard
};

}  // namespace cairn::fuse
