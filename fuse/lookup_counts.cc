#include "fuse/lookup_counts.h"

#include "client/session/convert.h"
#include "proto/cairn/handover.pb.h"

namespace cairn::fuse {

void LookupCounts::Add(InodeId inode, uint64_t count) {
  Shard& shard = shards_[IndexOf(inode)];
  const auto now = std::chrono::steady_clock::now();
  const std::lock_guard lock(shard.mu);
  Told& told = shard.counts[inode];
  told.times += count;
  told.last = now;
}

bool LookupCounts::Remove(InodeId inode, uint64_t count) {
  Shard& shard = shards_[IndexOf(inode)];
  const std::lock_guard lock(shard.mu);
  const auto it = shard.counts.find(inode);
  if (it == shard.counts.end()) return false;
  if (it->second.times > count) {
    it->second.times -= count;
    return false;
  }
  shard.counts.erase(it);
  return true;
}

bool LookupCounts::ToldWithin(InodeId inode, std::chrono::steady_clock::duration time) const {
  const Shard& shard = shards_[IndexOf(inode)];
  const std::lock_guard lock(shard.mu);
  const auto it = shard.counts.find(inode);
  return it != shard.counts.end() && std::chrono::steady_clock::now() - it->second.last < time;
}

template <typename Visit>
void LookupCounts::VisitShown(uint64_t node, const Visit& visit) {
  constexpr uint64_t kRootNode = 1;  // FUSE_ROOT_ID; every other node id is the inode's
  Shard& shard = shards_[IndexOf(InodeId{node})];
  const std::lock_guard lock(shard.mu);
  if (node == kRootNode) {
    visit(root_shown_);
  } else if (const auto it = shard.counts.find(InodeId{node}); it != shard.counts.end()) {
    visit(it->second.shown);
  }
}

void LookupCounts::OfferShown(uint64_t node, const client::Attributes& attr) {
  VisitShown(node, [&](ShownPermissions& shown) { shown.Offer(attr); });
}

void LookupCounts::ReplaceShown(uint64_t node, const client::Attributes& attr) {
  VisitShown(node, [&](ShownPermissions& shown) { shown.Replace(attr); });
}

ShownPermissions LookupCounts::Shown(uint64_t node) {
  ShownPermissions result;
  VisitShown(node, [&](const ShownPermissions& shown) { result = shown; });
  return result;
}

void LookupCounts::Keep(const client::Attributes& attr) {
  if (!KeptInode::Wanted(attr)) return;
  Shard& shard = shards_[IndexOf(attr.inode)];
  const std::lock_guard lock(shard.mu);
  const auto it = shard.counts.find(attr.inode);
  if (it == shard.counts.end()) return;
  std::unique_ptr<KeptInode>& kept = it->second.kept;
  if (!kept) kept = std::make_unique<KeptInode>();
  kept->attr = attr;
  kept->attr.nlink = 0;
}

void LookupCounts::KeepLinkTarget(InodeId inode, const std::string& target) {
  if (target.empty()) return;
  Shard& shard = shards_[IndexOf(inode)];
  const std::lock_guard lock(shard.mu);
  if (const auto it = shard.counts.find(inode); it != shard.counts.end() && it->second.kept) it->second.kept->link_target = target;
}

std::optional<KeptInode> LookupCounts::Kept(InodeId inode) const {
  const Shard& shard = shards_[IndexOf(inode)];
  const std::lock_guard lock(shard.mu);
  const auto it = shard.counts.find(inode);
  if (it == shard.counts.end() || !it->second.kept) return std::nullopt;
  return *it->second.kept;
}

bool LookupCounts::KeepPages(InodeId inode, uint64_t version) {
  Shard& shard = shards_[IndexOf(inode)];
  const std::lock_guard lock(shard.mu);
  const auto it = shard.counts.find(inode);
  if (it == shard.counts.end() || !keeps_pages_) return false;
  if (it->second.kept_pages == 0) it->second.kept_pages = version;
  return it->second.kept_pages == version;
}

uint64_t LookupCounts::KeptPages(InodeId inode) const {
  const Shard& shard = shards_[IndexOf(inode)];
  const std::lock_guard lock(shard.mu);
  const auto it = shard.counts.find(inode);
  return it == shard.counts.end() ? 0 : it->second.kept_pages;
}

void LookupCounts::ClearKeptPages(InodeId inode) {
  Shard& shard = shards_[IndexOf(inode)];
  const std::lock_guard lock(shard.mu);
  if (const auto it = shard.counts.find(inode); it != shard.counts.end()) it->second.kept_pages = 0;
}

std::vector<InodeId> LookupCounts::StopKeepingPages() {
  keeps_pages_ = false;
  std::vector<InodeId> inodes;
  for (const Shard& shard : shards_) {
    const std::lock_guard lock(shard.mu);
    for (const auto& [inode, told] : shard.counts) {
      if (told.kept_pages != 0) inodes.push_back(inode);
    }
  }
  return inodes;
}

size_t LookupCounts::size() const {
  size_t total = 0;
  for (const Shard& shard : shards_) {
    const std::lock_guard lock(shard.mu);
    total += shard.counts.size();
  }
  return total;
}

void LookupCounts::Export(proto::KernelHandover* record) {
  const auto add = [&](InodeId inode, uint64_t times, ShownPermissions::Packed shown) {
    for (const uint64_t number : {inode.value(), times, shown[0], shown[1]}) record->add_lookups(number);
  };
  add(InodeId(), 0, Shown(1).Pack());  // the root
  for (const Shard& shard : shards_) {
    const std::lock_guard lock(shard.mu);
    for (const auto& [inode, told] : shard.counts) {
      add(inode, told.times, told.shown.Pack());
      if (!told.kept) continue;
      proto::KernelHandover::KeptInode* kept = record->add_kept_inodes();
      *kept->mutable_attr() = client::ToProto(told.kept->attr);
      kept->set_link_target(told.kept->link_target);
    }
  }
}

void LookupCounts::Import(const proto::KernelHandover& record) {
  for (int at = 0; at + 4 <= record.lookups_size(); at += 4) {
    const InodeId inode(record.lookups(at));
    if (inode) Add(inode, record.lookups(at + 1));
    VisitShown(inode ? inode.value() : 1, [&](ShownPermissions& shown) { shown.Unpack({record.lookups(at + 2), record.lookups(at + 3)}); });
  }
  for (const auto& kept : record.kept_inodes()) {
    Keep(client::FromProto(kept.attr()));
    KeepLinkTarget(InodeId(kept.attr().inode()), kept.link_target());
  }
}

}  // namespace cairn::fuse
