#include "master/state/feed/feed_capture.h"

#include <algorithm>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "master/state/chunk_queries.h"
#include "master/state/feed/feed_log.h"
#include "master/state/feed/feed_places.h"

namespace cairn::master {
namespace {

using proto::FeedChange;

// Empty if absent or damaged.
template <typename Record>
Record ParsedForFeed(const std::optional<std::string>& value) {
  Record record;
  if (value && !record.ParseFromString(*value)) record.Clear();
  return record;
}

// What one operation changed in one volume.
class FeedCapture {
 public:
  FeedCapture(Context& c, uint64_t volume, const MetaTxn::Changes& earlier_inodes)
      : c_(c),
        volume_(volume),
        earlier_inodes_(earlier_inodes),
        before_(c.txn(), &earlier_inodes),
        after_(c.txn()) {}

  std::vector<proto::FeedEntry> Run() {
    FindNames();
    FindWrites();
    FindXattrs();
    AddNames();
    for (const auto& [key, value] : earlier_inodes_) AddInode(InodeId(keys::NumberAt(key, 0)));
    if (before_.overflowed() || after_.overflowed()) AddRescanOfVolume();
    return std::move(entries_);
  }

  std::vector<proto::FeedEntry> OnlyRescan() {
    AddRescanOfVolume();
    return std::move(entries_);
  }

 private:
  struct Name {
    InodeId inode;
    FeedPlace place;
  };

  void FindNames() {
    for (const auto& [key, value] : c_.txn().ValuesAtSavepoint(Family::kDentries)) {
      const InodeId was(ParsedForFeed<proto::DentryRecord>(value).inode());
      const InodeId is(ParsedForFeed<proto::DentryRecord>(c_.txn().Get(Family::kDentries, key)).inode());
      if (was == is) continue;
      relisted_.emplace(keys::NumberAt(key, 0));
      if (was) FindName(before_, key, was, &removed_);
      if (is) FindName(after_, key, is, &added_);
    }
    for (const Name& name : added_) added_paths_.insert(name.place.path);
  }

  // The names of volumes are in no feed: not every user of "/" may know them.
  void FindName(FeedPlaces& places, std::string_view key, InodeId inode, std::vector<Name>* names) const {
    const InodeId directory(keys::NumberAt(key, 0));
    for (const InodeId end : {directory, inode}) {
      if (const auto record = places.Record(end); record && record->volume() != volume_) return;
    }
    if (auto place = places.OfName(directory, key.substr(sizeof(uint64_t))))
      names->push_back({inode, *std::move(place)});
  }

  // Size and mtime may be as before a write. A live writer still sends an mtime, often ahead of its seal; of
  // a dead one there is only the seal that recovery makes.
  void FindWrites() {
    for (const proto::InodeCommit& commit : c_.command().write_back().commits()) {
      if (commit.has_mtime()) written_.emplace(commit.inode());
    }
    if (c_.command().has_write_back()) return;
    for (const auto& [key, value] : c_.txn().ValuesAtSavepoint(Family::kChunks)) {
      const auto was = ParsedForFeed<proto::ChunkRecord>(value);
      const auto is = ParsedForFeed<proto::ChunkRecord>(c_.txn().Get(Family::kChunks, key));
      if (was.writer_lease() != 0 && was.sealed().seq() != is.sealed().seq()) written_.emplace(is.inode());
    }
  }

  void FindXattrs() {
    for (const auto& [key, value] : c_.txn().ValuesAtSavepoint(Family::kXattrs)) {
      if (value != c_.txn().Get(Family::kXattrs, key)) xattrs_changed_.emplace(keys::NumberAt(key, 0));
    }
  }

  // The old and the new name, if exactly one name moved. An exchange cannot be told as two renames.
  std::pair<const Name*, const Name*> FindRename() const {
    std::pair<const Name*, const Name*> rename{};
    for (const Name& from : removed_) {
      const auto to = std::ranges::find(added_, from.inode, &Name::inode);
      if (to == added_.end()) continue;
      if (rename.first != nullptr) return {};
      rename = {&from, &*to};
    }
    return rename;
  }

  // Children go before their directory, and come after it.
  void AddNames() {
    std::ranges::sort(removed_, [](const Name& a, const Name& b) { return a.place.path > b.place.path; });
    std::ranges::sort(added_, [](const Name& a, const Name& b) { return a.place.path < b.place.path; });
    const auto [from, to] = FindRename();
    for (const Name& name : removed_) {
      // A path that is replaced atomically is never missing.
      const bool replaced = added_paths_.contains(name.place.path) && !HadEntries(name.inode);
      if (&name != from && !replaced) Add(FeedChange::REMOVED, name);
    }
    if (from != nullptr) {
      proto::FeedEntry& entry = Add(FeedChange::RENAMED, *to);
      entry.mutable_change()->set_old_path(from->place.path);
      *entry.mutable_old_guards() = from->place.guards;
    }
    for (const Name& name : added_) {
      if (&name != to) Add(FeedChange::CREATED, name);
    }
  }

  void AddInode(InodeId inode) {
    const auto was = before_.Record(inode);
    const auto is = after_.Record(inode);
    if (!was || !is || is->volume() != volume_) return;
    const bool modified = IsRegular(*is) && ContentChanged(inode, *was, *is);
    if (!modified && !AttributesChanged(inode, *was, *is)) return;
    for (FeedPlace& place : after_.OfInode(inode, *is)) {
      if (added_paths_.contains(place.path)) continue;
      proto::FeedEntry& entry =
          Add(modified ? FeedChange::MODIFIED : FeedChange::ATTRIBUTES, {inode, std::move(place)});
      if (!IsDirectory(*is) || (was->size() == 0 && is->size() == 0)) continue;
      *entry.mutable_before() = FeedGuardOf(*was);
      *entry.mutable_after() = FeedGuardOf(*is);
    }
  }

  bool ContentChanged(InodeId inode, const proto::InodeRecord& was, const proto::InodeRecord& is) const {
    const proto::LogCommand& command = c_.command();
    if (was.size() != is.size() || written_.contains(inode) || command.has_clone_slots()) return true;
    // A restore replaces the chunks over several commands, and advances the generation in the last.
    if (command.has_staging()) return was.generation() != is.generation();
    if (!command.has_set_attr()) return MtimeChanged(was, is);
    // A writer that sets the mtime this way will send none for its earlier writes.
    const proto::SetAttrOp& op = command.set_attr();
    return op.has_size() || ((op.has_mtime() || op.mtime_now()) && WriteLeaseOf(c_.txn(), inode));
  }

  bool AttributesChanged(InodeId inode, const proto::InodeRecord& was, const proto::InodeRecord& is) const {
    return was.mode() != is.mode() || was.uid() != is.uid() || was.gid() != is.gid() ||
           was.access_acl() != is.access_acl() || was.default_acl() != is.default_acl() ||
           was.symlink_target() != is.symlink_target() || xattrs_changed_.contains(inode) ||
           (MtimeChanged(was, is) && !relisted_.contains(inode));
  }

  static bool MtimeChanged(const proto::InodeRecord& was, const proto::InodeRecord& is) {
    return was.mtime().seconds() != is.mtime().seconds() || was.mtime().nanos() != is.mtime().nanos();
  }

  bool HadEntries(InodeId inode) const {
    const auto record = before_.Record(inode);
    return record && IsDirectory(*record) && record->size() > 0;
  }

  void AddRescanOfVolume() {
    Name root{kRootInode, {}};
    if (volume_ != 0) root = {InodeId(volume_), {FeedVolumeName(c_.txn(), volume_), {}}};
    Add(FeedChange::ATTRIBUTES, root).mutable_change()->set_rescan(true);
  }

  proto::FeedEntry& Add(FeedChange::Kind kind, const Name& name) {
    const FeedPlaces& state = kind == FeedChange::REMOVED ? before_ : after_;
    const proto::InodeRecord record = state.Record(name.inode).value_or(proto::InodeRecord());
    proto::FeedEntry& entry = entries_.emplace_back();
    *entry.mutable_guards() = name.place.guards;
    entry.set_has_entries(IsDirectory(record) && HadEntries(name.inode));
    FeedChange& change = *entry.mutable_change();
    change.set_kind(kind);
    change.set_path(name.place.path);
    change.set_inode(name.inode.value());
    change.set_type(record.type());
    change.set_size(IsDirectory(record) ? 0 : record.size());
    change.set_mode(record.mode());
    change.set_uid(record.uid());
    change.set_gid(record.gid());
    *change.mutable_time() = c_.now();
    return entry;
  }

  Context& c_;
  const uint64_t volume_;
  const MetaTxn::Changes& earlier_inodes_;
  FeedPlaces before_;
  FeedPlaces after_;
  std::vector<Name> removed_;
  std::vector<Name> added_;
  std::set<std::string> added_paths_;
  std::set<InodeId> relisted_;  // directories whose entries changed, and their mtime with them
  std::set<InodeId> written_;
  std::set<InodeId> xattrs_changed_;
  std::vector<proto::FeedEntry> entries_;
};

// Without the client's word, as in a recovery, writes are those of whoever took the lease.
std::vector<std::optional<uint32_t>> FeedUids(const proto::LogCommand& command, const FeedChange& change,
                                              const proto::WriteLeaseRecord& lease) {
  constexpr int kMostWriters = 8;
  for (const proto::InodeCommit& commit : command.write_back().commits()) {
    if (commit.inode() == change.inode() && !commit.writers().empty())
      return {commit.writers().begin(),
              commit.writers().begin() + std::min(commit.writers_size(), kMostWriters)};
  }
  if (command.has_credentials() && !command.has_write_back()) return {command.credentials().uid()};
  return {lease.has_uid() ? std::optional(lease.uid()) : std::nullopt};
}

// A change that several users made is told once for each.
std::vector<proto::FeedEntry> WithActors(Context& c, const std::vector<proto::FeedEntry>& entries) {
  constexpr size_t kMostClientBytes = 200;
  const MetaTxn::Changes earlier_leases = c.txn().ValuesAtSavepoint(Family::kWriteLeases);
  std::vector<proto::FeedEntry> named;
  for (const proto::FeedEntry& entry : entries) {
    const std::string key = keys::Inode(InodeId(entry.change().inode()));
    const auto earlier = earlier_leases.find(key);  // the command may have ended it
    const auto lease = ParsedForFeed<proto::WriteLeaseRecord>(
        earlier != earlier_leases.end() ? earlier->second : c.txn().Get(Family::kWriteLeases, key));
    const SessionId session(c.command().session() != 0 ? c.command().session() : lease.session());
    const auto record =
        ParsedForFeed<proto::SessionRecord>(c.txn().Get(Family::kSessions, keys::Session(session)));
    for (const std::optional<uint32_t> uid : FeedUids(c.command(), entry.change(), lease)) {
      named.push_back(entry);
      if (!session && !c.command().has_clone_slots()) continue;
      proto::FeedActor& actor = *named.back().mutable_change()->mutable_actor();
      if (uid) actor.set_uid(*uid);
      actor.set_identity(record.identity_name());
      actor.set_address(record.address());
      actor.set_client(record.client_name().substr(0, kMostClientBytes));
    }
  }
  return named;
}

// The records before a repair contradict each other, so they tell neither a path nor a volume.
void RecordRepairInFeeds(Context& c) {
  if (c.txn().ValuesAtSavepoint(Family::kInodes).empty() &&
      c.txn().ValuesAtSavepoint(Family::kDentries).empty() &&
      c.txn().ValuesAtSavepoint(Family::kDirIndex).empty())
    return;
  const MetaTxn::Changes none;
  for (const proto::FeedRecord& feed : LiveFeeds(c.txn()))
    AppendToFeed(&c.txn(), feed, FeedCapture(c, feed.volume(), none).OnlyRescan());
}

}  // namespace

void RecordFeedChanges(Context& c) {
  if (c.preview() || c.command().has_accessed() || !AnyFeedIsStored(c.txn())) return;
  if (c.command().has_repair_metadata()) return RecordRepairInFeeds(c);
  const MetaTxn::Changes earlier_inodes = c.txn().ValuesAtSavepoint(Family::kInodes);
  std::set<uint64_t> volumes;
  for (const auto& [key, value] : earlier_inodes) {
    if (value) volumes.insert(ParsedForFeed<proto::InodeRecord>(value).volume());
  }
  for (const uint64_t volume : volumes) {
    auto feed = FeedOf(c.txn(), volume);
    if (!feed) continue;
    std::vector<proto::FeedEntry> entries = FeedCapture(c, volume, earlier_inodes).Run();
    if (feed->audit()) entries = WithActors(c, entries);
    AppendToFeed(&c.txn(), *std::move(feed), entries);
  }
}

}  // namespace cairn::master
