#include "client/cache/lease_cache.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "client/session/convert.h"
#include "common/features.h"
#include "common/snapshot_inodes.h"

namespace cairn::client {
namespace {

constexpr int64_t kContendedNanos = 10 * kNanosPerSecond;
constexpr size_t kReturnedKept = 65'536;
// Names are small beside leases. A directory that is made entry by entry is known whole until then; beyond, each new name costs a lookup.
constexpr size_t kNamesPerLease = 9;
constexpr size_t kNamesPerCovered = 3;  // its name, its entry in the listing, and an absent name
// What a master allows that does not say so.
constexpr size_t kUsualMasterLimit = 100'000;
constexpr size_t kInterruptedScansKept = 256;

}  // namespace

LeaseCache::LeaseCache(size_t max_leases, const Clock* clock, std::function<int64_t()> valid_until_ns,
                       ServiceRules rules)
    : max_leases_(max_leases),
      clock_(clock),
      valid_until_ns_(std::move(valid_until_ns)),
      rules_(rules),
      max_own_leases_(max_leases) {}

void LeaseCache::SetMaster(const proto::HelloReply& greeting) {
  std::lock_guard lock(mu_);
  const size_t limit = greeting.max_read_leases() != 0 ? greeting.max_read_leases() : kUsualMasterLimit;
  // Below the master's limit leases go back in batches; beyond it each costs a recall.
  max_own_leases_ = std::min(max_leases_, limit - limit / 10);
  master_covers_ = Features::SharedWith(greeting.features()).Has(Feature::kSnapshotLeases);
}

size_t LeaseCache::MaxNamesLocked() const {
  return std::max(max_own_leases_ * kNamesPerLease, covered_.empty() ? 0 : max_leases_ * kNamesPerCovered);
}

LeaseCache::Node* LeaseCache::HeldLocked(InodeId inode) {
  Node* node = nodes_.Peek(inode);
  return node != nullptr ? node : covered_.Peek(inode);
}

LeaseCache::Node* LeaseCache::UsableLocked(InodeId inode) {
  if (!ValidLocked()) return nullptr;
  Node* node = nodes_.Touch(inode);
  return node != nullptr ? node : covered_.Touch(inode);
}

std::optional<NodeView> LeaseCache::Find(InodeId inode) {
  std::lock_guard lock(mu_);
  const Node* node = UsableLocked(inode);
  if (node == nullptr || !node->has_attr || node->doubtful) return std::nullopt;
  return ViewLocked(*node);
}

std::optional<NodeView> LeaseCache::Peek(InodeId inode) {
  std::lock_guard lock(mu_);
  const Node* node = HeldLocked(inode);
  if (node == nullptr || !node->has_attr) return std::nullopt;
  return ViewLocked(*node);
}

NodeView LeaseCache::ViewLocked(const Node& node) const {
  const int64_t left_ns = std::max<int64_t>(0, valid_until_ns_() - clock_->NowNanos());
  NodeView view{node.lease, node.attr, node.has_xattrs, node.recalled ? 0 : left_ns, node.absent_xattrs, node.credit_bytes};
  if (node.accessed) view.attr.atime = std::max(view.attr.atime, *node.accessed);
  return view;
}

HeldLease LeaseCache::Lease(InodeId inode) {
  std::lock_guard lock(mu_);
  const Node* node = HeldLocked(inode);
  return node == nullptr ? HeldLease{} : node->lease;
}

void LeaseCache::BeginChange(InodeId parent, const std::string& name) {
  std::lock_guard lock(mu_);
  changing_.emplace(parent, name);
}

void LeaseCache::EndChange(InodeId parent, const std::string& name) {
  std::lock_guard lock(mu_);
  changing_.erase(changing_.find({parent, name}));
}

bool LeaseCache::ChangingLocked(InodeId directory) const {
  const auto changing = changing_.lower_bound({directory, ""});
  return changing != changing_.end() && changing->first == directory;
}

InodeId LeaseCache::ParentOf(InodeId directory) {
  std::lock_guard lock(mu_);
  const Node* node = UsableLocked(directory);
  if (node == nullptr || !node->has_attr || node->doubtful || ChangingLocked(node->parent)) return {};
  return node->parent;
}

LeaseCache::Name LeaseCache::FindName(InodeId parent, const std::string& name, InodeId* child) {
  std::lock_guard lock(mu_);
  if (!changing_.empty() && changing_.contains({parent, name})) return Name::kUnknown;
  Node* node = UsableLocked(parent);
  if (node == nullptr || node->directory == nullptr) return Name::kUnknown;
  const auto it = node->directory->names.find(name);
  if (it == node->directory->names.end()) {
    if (node->directory->scan.has_fetched() && node->directory->complete) prefetch_.OnHit();
    return node->directory->complete ? Name::kAbsent : Name::kUnknown;
  }
  Named& named = it->second;
  if (!named.inode) return Name::kAbsent;
  *child = named.inode;
  if (named.unused && HeldLocked(named.inode) != nullptr) {
    named.unused = false;
    prefetch_.OnHit();
    node->directory->scan.OnHit(named.cursor);
  }
  return Name::kPresent;
}

std::optional<std::string> LeaseCache::SymlinkTarget(InodeId inode) {
  std::lock_guard lock(mu_);
  const Node* node = UsableLocked(inode);
  return node == nullptr ? std::nullopt : node->symlink;
}

std::vector<ChunkPlace> LeaseCache::Layout(InodeId inode, uint64_t number) {
  std::lock_guard lock(mu_);
  const Node* node = HeldLocked(inode);
  if (node == nullptr || node->layout_lease != number) return {};
  return node->layout;
}

std::vector<SmallFile> LeaseCache::UnreadSmallFiles(InodeId after, InodeId through) {
  std::lock_guard lock(mu_);
  std::vector<SmallFile> files;
  for (uint64_t number = after.value(); number < through.value(); ++number) {
    const InodeId inode(number + 1);
    const Node* node = HeldLocked(inode);
    if (node == nullptr || node->lease.kind != LeaseKind::kRead || node->was_read) continue;
    if (node->layout_lease != node->lease.number || node->layout.empty()) continue;
    const ChunkPlace& first = node->layout.front();
    if (first.index == 0 && first.length == node->attr.size) files.push_back({inode, first});
  }
  return files;
}

std::optional<LeaseCache::Ahead> LeaseCache::BeginAhead(InodeId directory, const std::string& name) {
  std::lock_guard lock(mu_);
  prefetch_.OnMiss();
  const Node* node = UsableLocked(directory);
  if (node == nullptr || node->recalled || node->directory == nullptr) return std::nullopt;
  Directory& dir = *node->directory;
  const auto known = dir.names.find(name);
  const bool listed = known != dir.names.end() && known->second.cursor != 0;
  if (dir.fetching_ahead || (!listed && (dir.complete || known != dir.names.end()))) return std::nullopt;
  // Where others change names, what is fetched may be recalled at once. And a name that was used before may have lost only its own lease.
  if (!dir.scan.OnMiss(clock_->NowNanos() < dir.quiet_from_ns || (listed && !known->second.unused))) return std::nullopt;
  const Ahead ahead{.cursor = listed ? known->second.cursor - 1 : std::max(dir.known_through, dir.scan.resume()), .max_entries = dir.scan.entries()};
  // A mere guess displaces nothing that was asked for.
  const bool covered = master_covers_ && IsSnapshotInode(directory);
  const bool crowded = covered ? covered_.size() + ahead.max_entries > max_leases_ / 2 : nodes_.size() + ahead.max_entries > max_own_leases_ / 2;
  const bool displaces = crowded || names_ + ahead.max_entries > MaxNamesLocked() / 2;
  if (displaces && (!dir.scan.under_way() || ahead.max_entries > max_own_leases_ / 4)) return std::nullopt;
  if (!prefetch_.Take(ahead.max_entries)) return std::nullopt;
  dir.scan.OnFetch();
  dir.fetching_ahead = true;
  return ahead;
}

void LeaseCache::EndAhead(InodeId directory, uint32_t unused, uint64_t next) {
  std::lock_guard lock(mu_);
  prefetch_.Add(unused);
  Node* node = HeldLocked(directory);
  if (node == nullptr || !node->directory) return;
  node->directory->fetching_ahead = false;
  node->directory->scan.OnFetched(next);
}

std::optional<ListingPage> LeaseCache::List(InodeId directory, uint64_t cursor, size_t max) {
  std::lock_guard lock(mu_);
  if (ChangingLocked(directory)) return std::nullopt;
  Node* node = UsableLocked(directory);
  if (node == nullptr || node->directory == nullptr) return std::nullopt;
  const Directory& dir = *node->directory;
  size_t at = 0;
  if (cursor != 0) {
    const auto it = dir.position.find(cursor);
    if (it == dir.position.end()) return std::nullopt;
    at = it->second;
  }
  if (at == dir.listing.size() && !dir.listing_end) return std::nullopt;
  ListingPage page;
  const size_t end = std::min(dir.listing.size(), at + max);
  page.entries.assign(dir.listing.begin() + at, dir.listing.begin() + end);
  page.end = end == dir.listing.size() && dir.listing_end;
  return page;
}

int64_t LeaseCache::ExposeName(InodeId parent, const std::string& name, InodeId child) {
  std::lock_guard lock(mu_);
  Node* node = HeldLocked(parent);
  if (node == nullptr || node->recalled || node->directory == nullptr) return 0;
  const auto it = node->directory->names.find(name);
  if (it == node->directory->names.end() || it->second.inode != child) return 0;
  return ExposeLocked(*node->directory);
}

int64_t LeaseCache::ExposeAbsence(InodeId parent) {
  std::lock_guard lock(mu_);
  Node* node = HeldLocked(parent);
  if (node == nullptr || node->recalled || node->directory == nullptr) return 0;
  return ExposeLocked(*node->directory);
}

void LeaseCache::NoteNamesExposed(InodeId directory) {
  std::lock_guard lock(mu_);
  Node* node = HeldLocked(directory);
  if (node == nullptr) return;
  if (!node->directory) node->directory = std::make_unique<Directory>();
  node->directory->kernel_until_ns = std::max(node->directory->kernel_until_ns, valid_until_ns_());
  written_directories_.insert(directory);
}

std::vector<std::pair<InodeId, uint64_t>> LeaseCache::WrittenDirectories() {
  std::lock_guard lock(mu_);
  std::vector<std::pair<InodeId, uint64_t>> leases;
  std::erase_if(written_directories_, [&](InodeId inode) {
    const Node* node = HeldLocked(inode);
    if (node == nullptr || node->lease.kind != LeaseKind::kWrite) return true;
    leases.emplace_back(inode, node->lease.number);
    return false;
  });
  return leases;
}

int64_t LeaseCache::ExposeLocked(Directory& directory) const {
  const int64_t now = clock_->NowNanos();
  if (now < directory.quiet_from_ns) return 0;
  const int64_t valid_ns = valid_until_ns_() - now;
  if (valid_ns <= 0) return 0;
  directory.kernel_until_ns = std::max(directory.kernel_until_ns, now + valid_ns);
  return valid_ns;
}

void LeaseCache::SetWritten(InodeId inode, uint64_t lease, uint64_t size, std::optional<TimeSpec> mtime,
                            int64_t allocated_change) {
  std::lock_guard lock(mu_);
  Node* node = HeldLocked(inode);
  if (node == nullptr || !node->has_attr || node->lease.number != lease) return;
  const int64_t blocks = static_cast<int64_t>(node->attr.blocks_512) + allocated_change / 512;
  node->attr.blocks_512 = static_cast<uint64_t>(std::max<int64_t>(blocks, 0));
  node->attr.size = size;
  node->written = {size, mtime ? mtime : node->written ? node->written->mtime : std::nullopt};
  if (!mtime) return;
  node->attr.mtime = *mtime;
  node->attr.ctime = std::max(node->attr.ctime, *mtime);
  if (node->held) node->held->mtime.reset();  // written since
}

void LeaseCache::SetHeld(InodeId inode, const HeldAttributes& held) {
  std::lock_guard lock(mu_);
  Node* node = HeldLocked(inode);
  if (node == nullptr || !node->has_attr) return;
  if (held.atime) {  // reads before this do not count any more
    node->accessed.reset();
    accessed_.erase(inode);
  }
  if (held.mtime && node->written) node->written->mtime.reset();
  if (!node->held) node->held.emplace();
  node->held->Merge(held);
  node->held->ApplyTo(&node->attr);
}

void LeaseCache::HeldTold(InodeId inode) {
  std::lock_guard lock(mu_);
  if (Node* node = HeldLocked(inode)) node->held.reset();
}

bool LeaseCache::NoteAccess(InodeId inode, TimeSpec now, TimeSpec written, AccessTimes mode) {
  constexpr int64_t kDaySeconds = 86'400;
  constexpr int64_t kClockSkewSeconds = 60;
  std::lock_guard lock(mu_);
  Node* node = HeldLocked(inode);
  if (node == nullptr || !node->has_attr || mode == AccessTimes::kNever) return false;
  if (node->attr.read_only) return false;
  const TimeSpec atime = node->accessed ? std::max(node->attr.atime, *node->accessed) : node->attr.atime;
  const TimeSpec changed = std::max({node->attr.mtime, node->attr.ctime, written});
  // As Linux: also when they are equal, as after the creation.
  if (mode == AccessTimes::kRelative && atime > changed && now.seconds - atime.seconds < kDaySeconds) return false;
  // The change may have come from a machine whose clock is ahead, and was seen all the same.
  if (now < changed && changed.seconds - now.seconds < kClockSkewSeconds) now = changed;
  if (node->accessed && now <= *node->accessed) return false;
  node->accessed = now;
  node->accessed_told = false;
  accessed_.insert(inode);
  return true;
}

void LeaseCache::NoteData(InodeId inode) {
  std::lock_guard lock(mu_);
  Node* node = HeldLocked(inode);
  if (node == nullptr) return;
  node->may_have_pages = true;
  node->was_read = node->lease.kind == LeaseKind::kRead;
}

bool LeaseCache::MayHavePages(InodeId inode) {
  std::lock_guard lock(mu_);
  const Node* node = HeldLocked(inode);
  return node != nullptr && node->may_have_pages;
}

// Attributes are not enough: a rollback or an accepted loss changes bytes without them, and a metadata restore repeats generations.
// Equal stamps mean equal bytes.
uint64_t LeaseCache::VersionOf(const Node& node) {
  if (node.lease.kind != LeaseKind::kRead || !node.has_attr || node.doubtful || node.layout_lease != node.lease.number) return 0;
  if (node.layout.size() * node.attr.chunk_bytes < node.attr.size) return 0;
  std::vector<uint64_t> words{node.attr.generation, node.attr.size};
  for (uint64_t index = 0; const ChunkPlace& place : node.layout) {
    if (index * node.attr.chunk_bytes >= node.attr.size) break;
    if (place.index != index++ || place.damaged || (place.chunk && !place.sealed.epoch)) return 0;
    for (const uint64_t word : {place.chunk.value(), place.sealed.epoch.value(), place.sealed.seq, place.length}) words.push_back(word);
  }
  return std::hash<std::string_view>()({reinterpret_cast<const char*>(words.data()), words.size() * sizeof(uint64_t)});
}

uint64_t LeaseCache::PagesVersion(InodeId inode) {
  std::lock_guard lock(mu_);
  const Node* node = HeldLocked(inode);
  return node != nullptr && node->may_have_pages ? VersionOf(*node) : 0;
}

bool LeaseCache::AdoptPages(InodeId inode, uint64_t version) {
  std::lock_guard lock(mu_);
  Node* node = UsableLocked(inode);
  if (node == nullptr || node->recalled) return false;
  if (VersionOf(*node) != version && rules_.Hold(ServiceRule::kKeptPagesAreChecked)) return false;
  node->may_have_pages = node->was_read = true;
  return true;
}

std::optional<TimeSpec> LeaseCache::TakeAccessLocked(InodeId inode, Node& node) {
  if (accessed_.erase(inode) == 0 || !node.accessed) return std::nullopt;
  node.accessed_told = true;
  return node.accessed;
}

std::vector<std::pair<InodeId, TimeSpec>> LeaseCache::TakeAccessed(size_t max) {
  std::lock_guard lock(mu_);
  std::vector<std::pair<InodeId, TimeSpec>> taken;
  while (!accessed_.empty() && taken.size() < max) {
    const InodeId inode = *accessed_.begin();
    if (const auto time = TakeAccessLocked(inode, *HeldLocked(inode))) taken.emplace_back(inode, *time);
  }
  return taken;
}

std::optional<TimeSpec> LeaseCache::TakeAccess(InodeId inode) {
  std::lock_guard lock(mu_);
  Node* node = HeldLocked(inode);
  return node == nullptr ? std::nullopt : TakeAccessLocked(inode, *node);
}

void LeaseCache::ApplyAccessed(const proto::AccessedOp& accessed) {
  std::lock_guard lock(mu_);
  for (const proto::AccessTime& file : accessed.files()) {
    Node* node = HeldLocked(InodeId(file.inode()));
    if (node == nullptr || !node->has_attr) continue;
    const TimeSpec time = FromProto(file.atime());
    node->attr.atime = std::max(node->attr.atime, time);
    if (node->accessed && node->accessed_told && *node->accessed <= time) node->accessed.reset();
  }
}

void LeaseCache::Lower(InodeId inode, uint64_t number, std::vector<ChunkPlace> layout) {
  std::lock_guard lock(mu_);
  Node* node = HeldLocked(inode);
  if (node == nullptr || node->lease.number != number) return;
  node->lease.kind = LeaseKind::kRead;
  // `held` went with the lease, and stays here as `written` does: an answer from before that may still come.
  node->recalled = node->recalled_whole;  // the stricter recall may have come already
  node->layout_lease = layout.empty() ? 0 : number;
  node->layout = std::move(layout);
}

bool LeaseCache::MarkRecalled(InodeId inode, uint64_t number, LeaseKind keep) {
  std::lock_guard lock(mu_);
  Node* node = HeldLocked(inode);
  if (node == nullptr || node->lease.number > number) {
    RememberReturnedLocked(inode, number);
    return false;
  }
  node->recalled = true;
  node->recalled_whole |= keep == LeaseKind::kNone;
  return true;
}

bool LeaseCache::Claimed(InodeId inode) {
  std::lock_guard lock(mu_);
  const Node* node = HeldLocked(inode);
  return node != nullptr && node->claimed;
}

void LeaseCache::NoteContended(InodeId inode) {
  std::lock_guard lock(mu_);
  const Node* node = HeldLocked(inode);
  if (node != nullptr && node->directory) return;
  RememberReturnedLocked(inode, 0);
  contended_until_ns_[inode] = clock_->NowNanos() + kContendedNanos;
}

bool LeaseCache::Contended(InodeId inode) {
  std::lock_guard lock(mu_);
  const auto it = contended_until_ns_.find(inode);
  return it != contended_until_ns_.end() && clock_->NowNanos() < it->second;
}

Exposure LeaseCache::Remove(InodeId inode, uint64_t number) {
  std::lock_guard lock(mu_);
  RememberReturnedLocked(inode, number);
  Node* node = HeldLocked(inode);
  if (node == nullptr || node->lease.number > number) return {.inode = inode};
  Exposure exposure = ExposureLocked(inode, *node);
  exposure.accessed = TakeAccessLocked(inode, *node);
  if (!rules_.Hold(ServiceRule::kRecallDropsCache)) return exposure;
  if (node->directory) {
    contended_until_ns_[inode] = clock_->NowNanos() + kContendedNanos;
    interrupted_scans_.Put(inode, node->directory->scan).OnLeaseEnded();
    if (interrupted_scans_.size() > kInterruptedScansKept) interrupted_scans_.PopOldest();
  }
  EraseLocked(inode);
  if (covers_.contains(inode)) DropUncoveredLocked(&uncovered_);
  return exposure;
}

void LeaseCache::DropUncoveredLocked(std::vector<Exposure>* dropped) {
  const auto stays = [this](InodeId cover) { return master_covers_ && nodes_.contains(cover); };
  if (std::ranges::all_of(covers_, [&](const auto& cover) { return stays(cover.first); })) return;
  if (!rules_.Hold(ServiceRule::kCoveredEndsWithCover)) return;
  for (auto it = covered_.begin(); it != covered_.end();) {
    const auto& [inode, node] = *it++;
    if (stays(node.cover)) continue;
    dropped->push_back(ExposureLocked(inode, node));
    EraseLocked(inode);
  }
}

std::vector<Exposure> LeaseCache::TakeUncovered() {
  std::lock_guard lock(mu_);
  return std::exchange(uncovered_, {});
}

Exposure LeaseCache::ExposureOf(InodeId inode) {
  std::lock_guard lock(mu_);
  const Node* node = HeldLocked(inode);
  return node == nullptr ? Exposure{.inode = inode} : ExposureLocked(inode, *node);
}

void LeaseCache::Forget(InodeId inode) {
  std::lock_guard lock(mu_);
  EraseLocked(inode);
}

void LeaseCache::MakeCold(InodeId inode) {
  std::lock_guard lock(mu_);
  if (nodes_.Demote(inode) == nullptr) covered_.Demote(inode);
}

bool LeaseCache::OverBound() {
  std::lock_guard lock(mu_);
  return nodes_.size() > max_own_leases_ || nodes_.size() + covered_.size() > max_leases_ || names_ > MaxNamesLocked();
}

std::vector<std::pair<InodeId, uint64_t>> LeaseCache::Coldest(size_t max,
                                                              const std::function<bool(InodeId)>& keep) {
  std::lock_guard lock(mu_);
  std::vector<std::pair<InodeId, uint64_t>> out;
  size_t names = names_;
  const auto take = [&](const Lru<InodeId, Node>& from, size_t count, size_t bound) {
    for (const auto& [inode, node] : from) {
      if (out.size() >= max) break;
      const bool too_many_nodes = count - out.size() > bound - bound / 16;
      const bool too_many_names = names > MaxNamesLocked();
      if (!too_many_nodes && !too_many_names) break;
      if (!too_many_nodes && !node.directory) continue;
      if (node.recalled || node.lease.kind == LeaseKind::kWrite || inode == kRootInode || covers_.contains(inode) || keep(inode)) continue;
      if (node.directory)
        names -= std::min(names, node.directory->names.size() + node.directory->listing.size());
      out.emplace_back(inode, node.lease.number);
    }
  };
  if (nodes_.size() > max_own_leases_) take(nodes_, nodes_.size(), max_own_leases_);
  // The larger kind makes room, so that a scan of one leaves the other its half.
  const bool mostly_covered = covered_.size() > nodes_.size();
  if (out.empty()) take(mostly_covered ? covered_ : nodes_, nodes_.size() + covered_.size(), max_leases_);
  if (out.empty()) take(mostly_covered ? nodes_ : covered_, nodes_.size() + covered_.size(), max_leases_);
  return out;
}

std::vector<std::pair<InodeId, uint64_t>> LeaseCache::ReadLeases(size_t max) {
  std::lock_guard lock(mu_);
  std::vector<std::pair<InodeId, uint64_t>> out;
  for (const auto& [inode, node] : nodes_) {
    if (out.size() >= max) break;
    if (!node.recalled && node.lease.kind == LeaseKind::kRead) out.emplace_back(inode, node.lease.number);
  }
  return out;
}

std::vector<proto::LeaseClaim> LeaseCache::Claims(size_t max) {
  std::lock_guard lock(mu_);
  std::vector<proto::LeaseClaim> claims;
  const auto add = [&](InodeId inode, Node& node) {
    node.claimed = true;
    proto::LeaseClaim& claim = claims.emplace_back();
    claim.set_inode(inode.value());
    claim.set_mode(node.lease.kind == LeaseKind::kWrite ? proto::LEASE_WRITE : proto::LEASE_READ);
    claim.set_number(node.lease.number);
    claim.set_covers(covers_.contains(inode));
  };
  for (auto& [inode, node] : nodes_) {
    node.claimed = false;
    if (node.lease.kind == LeaseKind::kWrite || covers_.contains(inode)) add(inode, node);
  }
  for (auto it = nodes_.end(); it != nodes_.begin() && claims.size() < max;) {
    auto& [inode, node] = *--it;
    if (!node.claimed) add(inode, node);
  }
  return claims;
}

std::vector<Exposure> LeaseCache::DropExcept(Keep keep, const std::unordered_set<uint64_t>& rejected) {
  std::lock_guard lock(mu_);
  std::vector<Exposure> dropped;
  if (!rules_.Hold(ServiceRule::kForgetfulMasterEndsReads) && keep == Keep::kClaimedWrite) keep = Keep::kClaimed;
  for (auto it = nodes_.begin(); it != nodes_.end();) {
    const auto next = std::next(it);
    const Node& node = it->second;
    const bool stays = keep != Keep::kNothing && node.claimed && !rejected.contains(it->first.value()) &&
                       (keep == Keep::kClaimed || node.lease.kind == LeaseKind::kWrite);
    if (!stays) {
      dropped.push_back(ExposureLocked(it->first, node));
      EraseLocked(it->first);
    }
    it = next;
  }
  DropUncoveredLocked(&dropped);
  // Another life of the master may still have on record what was given back: the answer is on its way again (recall_answers.h).
  if (keep == Keep::kNothing) returned_.Clear();
  return dropped;
}

size_t LeaseCache::leases() {
  std::lock_guard lock(mu_);
  return nodes_.size() + covered_.size();
}

Exposure LeaseCache::ExposureLocked(InodeId inode, const Node& node) const {
  const bool regular = node.has_attr && node.attr.type == FileType::kRegular;
  Exposure exposure{.inode = inode, .type = node.attr.type, .pages = node.may_have_pages || !regular, .covered = node.cover != InodeId()};
  if (node.directory == nullptr) return exposure;
  exposure.type = FileType::kDirectory;
  exposure.names = node.directory->kernel_until_ns > clock_->NowNanos();
  return exposure;
}

void LeaseCache::EraseLocked(InodeId inode) {
  const Node* node = HeldLocked(inode);
  if (node == nullptr) return;
  if (node->directory) names_ -= node->directory->names.size() + node->directory->listing.size();
  accessed_.erase(inode);
  if (!nodes_.Erase(inode)) EraseCoveredLocked(inode, node->cover);
}

void LeaseCache::EraseCoveredLocked(InodeId inode, InodeId cover) {
  covered_.Erase(inode);
  if (--covers_.at(cover) == 0) covers_.erase(cover);
}

void LeaseCache::RememberReturnedLocked(InodeId inode, uint64_t number) {
  const uint64_t* before = returned_.Peek(inode);
  returned_.Put(inode, before == nullptr ? number : std::max(*before, number));
  if (returned_.size() > kReturnedKept) contended_until_ns_.erase(returned_.PopOldest().first);
}

}  // namespace cairn::client
