// Snapshots against full copies of the metadata, under random commands and overlapping removals.
#include <algorithm>
#include <map>
#include <random>
#include <set>

#include "master/state/chunks/chunk_refs.h"
#include "master/state/snapshots/history_count.h"
#include "master/state/snapshots/history_removal.h"
#include "master/state/snapshots/snapshot_reader.h"
#include "master/state/snapshots/snapshots.h"
#include "master/state/streams/changes.h"
#include "master/state/streams/live_changes.h"
#include "tests/state/state_fixture.h"

namespace cairn::master {
namespace {

using HistoryRows = std::map<std::pair<Family, std::string>, std::string>;
using InodeChanges = std::map<InodeId, proto::InodeChange>;
constexpr uint64_t kHistoryChunkBytes = 64 << 20;

InodeId OwnerOfRow(const HistoryRows::value_type& row) {
  return InodeId(keys::NumberAt(row.first.second, 0));
}

HistoryRows VersionedRows(const MetaReader& reader, std::string_view lower = "",
                          std::string_view upper = "") {
  HistoryRows rows;
  for (const Family family : {Family::kInodes, Family::kDentries, Family::kDirIndex, Family::kLinks,
                              Family::kXattrs, Family::kInodeChunks}) {
    for (auto it = reader.Scan(family, lower, upper); it->Valid(); it->Next())
      EXPECT_TRUE(rows.try_emplace({family, std::string(it->key())}, it->value()).second);
  }
  return rows;
}

class HistoryTest : public testing::Test {
 protected:
  uint64_t Take(uint64_t volume = 0) {
    proto::SnapshotRecord record;
    record.set_volume(volume);
    record.set_state(proto::SNAPSHOT_READY);
    return AddSnapshot(&fs_.txn(), record).id();
  }
  void MarkRemoving(uint64_t id) {
    proto::SnapshotRecord record = *SnapshotById(fs_.txn(), 0, id);
    record.set_state(proto::SNAPSHOT_REMOVING);
    SaveSnapshot(&fs_.txn(), record);
  }
  // True: the snapshot is gone.
  bool DropSlice(uint64_t id) {
    proto::LogCommand command = fs_.Command(SessionId(0));
    command.mutable_drop_history()->set_snapshot(id);
    EXPECT_TRUE(fs_.Apply(command).ok());
    return !SnapshotById(fs_.txn(), 0, id);
  }
  void Remove(uint64_t id) {
    MarkRemoving(id);
    for (int slices = 0; !DropSlice(id); ++slices) ASSERT_LT(slices, 1000);
  }
  InodeId ChangeVolume(proto::VolumesRequest::Action action, const std::string& name) {
    proto::LogCommand command = fs_.Command(SessionId(0));
    command.mutable_change_volume()->set_action(action);
    command.mutable_change_volume()->set_name(name);
    EXPECT_TRUE(fs_.Apply(command).ok());
    return InodeId(command.new_inode());
  }
  // As the master itself, which needs no lease.
  ApplyResult Cut(InodeId file, uint64_t chunks) {
    proto::LogCommand command = fs_.Command(SessionId(0));
    command.mutable_set_attr()->set_inode(file.value());
    command.mutable_set_attr()->set_size(chunks * kHistoryChunkBytes);
    return fs_.Apply(command);
  }
  // Replaces the file's chunks from `first` on with `count` new ones.
  void Rewrite(InodeId file, uint64_t first, uint32_t count = 1) {
    ASSERT_TRUE(Cut(file, first).ok());
    ASSERT_TRUE(fs_.Grant(file, kSession, first, count).ok());
    proto::InodeCommit commit;
    commit.set_inode(file.value());
    commit.set_size((first + count) * kHistoryChunkBytes);
    for (const ChunkAt& at : ChunksOfInode(fs_.txn(), file, first, count)) {
      commit.set_lease(LoadChunk(fs_.txn(), at.chunk)->writer_lease());
      proto::ChunkSeal* seal = commit.add_seals();
      seal->set_chunk(at.chunk.value());
      *seal->mutable_stamp() = MakeStamp(commit.lease(), 1);
      seal->set_length(kHistoryChunkBytes);
      for (const uint32_t server : fs_.servers) seal->add_carriers(server);
    }
    ASSERT_TRUE(fs_.WriteBack({commit}).ok());
  }
  size_t RowsWith(std::string_view prefix) {
    size_t rows = 0;
    for (auto it = fs_.txn().Scan(Family::kMeta, prefix, keys::After(prefix)); it->Valid(); it->Next())
      ++rows;
    return rows;
  }
  InodeChanges Changes(uint64_t from, uint64_t to, const std::string& cursor = "") {
    proto::ChangesRequest request;
    request.set_from(from);
    request.set_to(to);
    request.set_cursor(cursor);
    for (InodeChanges changes;;) {
      const auto page = ListChanges(fs_.txn(), 0, request);
      EXPECT_TRUE(page.ok()) << page.status().ToString();
      if (!page.ok()) return changes;
      for (const proto::InodeChange& change : page->changes()) {
        const InodeId inode = std::max(kRootInode, InodeId(keys::NumberAt(change.image().key(), 8)));
        EXPECT_TRUE(changes.emplace(inode, change).second) << "listed twice";
      }
      if (page->end()) return changes;
      request.set_cursor(page->cursor());
    }
  }
  proto::FsckResponse Fsck() { return *CheckPage(fs_.txn(), kRootInode, "", UINT32_MAX); }

  FileSystem fs_;
};

TEST_F(HistoryTest, SlotsThatChangedBackAreComparedInPages) {
  constexpr uint64_t kSlots = 10'000;
  const InodeId file = fs_.MustCreate(kRootInode, "image");
  const uint64_t snapshot = Take();
  const auto change = [&](uint64_t index, uint64_t before) {
    PutKept(&fs_.txn(), {Family::kInodeChunks, keys::InodeChunk(file, index), snapshot},
            keys::Chunk(ChunkId(before)));
    fs_.txn().Put(Family::kInodeChunks, keys::InodeChunk(file, index), keys::Chunk(ChunkId(1)));
  };
  for (uint64_t index = 0; index < kSlots; ++index) change(index, 1);
  proto::ChangesRequest request;
  request.set_from(snapshot);
  const uint64_t before = fs_.txn().keys_touched();
  EXPECT_FALSE(ListChanges(fs_.txn(), 0, request)->end());
  EXPECT_LT(fs_.txn().keys_touched() - before, kSlots);
  EXPECT_TRUE(Changes(snapshot, 0).empty());

  change(kSlots, 2);
  EXPECT_EQ(Changes(snapshot, 0).at(file).ranges(0).begin(),
            kSlots * LoadInode(fs_.txn(), file)->chunk_bytes());
  proto::StagingRecord staging;
  staging.set_base(snapshot);
  Result<LiveChanges> page = LiveChanges();
  while (page.ok() && !page->end) page = NextLiveChanges(fs_.txn(), &staging);
  EXPECT_EQ(page.code(), StatusCode::kFailedPrecondition);
}

class HistoryModelTest : public HistoryTest, public testing::WithParamInterface<uint64_t> {
 protected:
  uint64_t Below(uint64_t bound) { return random_() % bound; }
  template <typename Range>
  auto AnyOf(const Range& range) {
    return *std::next(range.begin(), static_cast<ptrdiff_t>(Below(range.size())));
  }
  // Some are prefixes of others, which tests the order of kept keys.
  std::string AnyName() { return AnyOf(std::vector<std::string>{"a", "a\1", "aa", "b", "\xff"}); }

  // Many of these commands are refused, and must then leave no history.
  void ChangeSomething() {
    for (auto* inodes : {&directories_, &files_})
      std::erase_if(*inodes, [&](InodeId inode) { return !InodeExists(fs_.txn(), inode); });
    const InodeId directory = AnyOf(directories_);
    const InodeId other = AnyOf(directories_);
    const InodeId file = files_.empty() ? InodeId() : AnyOf(files_);
    const std::string name = AnyName();
    switch (file ? Below(12) : 0) {
      case 0:
      case 1:
        if (const ApplyResult made = fs_.Create(directory, name); made.ok())
          files_.push_back(FileSystem::InodeOf(made));
        break;
      case 2:
        if (directories_.size() > 4) {
          fs_.Rmdir(directory, name);
        } else if (const ApplyResult made = fs_.Mkdir(directory, name); made.ok()) {
          directories_.push_back(FileSystem::InodeOf(made));
        }
        break;
      case 3:
        fs_.Link(file, directory, name);
        break;
      case 4:
        fs_.Rename(directory, name, other, AnyName());
        break;
      case 5:
        fs_.SetXattr(file, "user." + name, AnyName().substr(1));
        break;
      case 6:
        fs_.RemoveXattr(file, "user." + name);
        break;
      case 7:
        Rewrite(file, Below(3), 2);
        break;
      case 8:
        Clone(AnyOf(files_), file);
        break;
      default:
        fs_.Unlink(directory, name, /*open_here=*/Below(8) == 0);
    }
  }
  void Clone(InodeId source, InodeId target) {
    proto::LogCommand command = fs_.Command(SessionId(0));
    command.mutable_clone_slots()->set_source(source.value());
    command.mutable_clone_slots()->set_target(target.value());
    command.mutable_clone_slots()->set_count(8);
    EXPECT_EQ(fs_.Apply(command).ok(), source != target);
  }
  HistoryRows NamedRows() {
    HistoryRows rows = VersionedRows(fs_.txn());
    std::erase_if(rows, [&](const auto& row) { return fs_.Attr(OwnerOfRow(row)).nlink() == 0; });
    return rows;
  }

  void CheckSnapshot(uint64_t id, const HistoryRows& copy) {
    const SnapshotReader reader(fs_.txn(), 0, id);
    ASSERT_EQ(VersionedRows(reader), copy) << "snapshot " << id;
    for (const auto& [place, value] : copy) {
      ASSERT_EQ(reader.Get(place.first, place.second), value);
      if (place.first != Family::kInodeChunks) continue;
      const ChunkId chunk(keys::NumberAt(value, 0));
      const auto record = LoadChunk(fs_.txn(), chunk);
      ASSERT_TRUE(record && record->state() == proto::CHUNK_SEALED && IsFrozen(fs_.txn(), *record));
      ASSERT_FALSE(IsReleased(fs_.txn(), chunk));
    }
    for (const auto& [place, value] : VersionedRows(fs_.txn()))
      ASSERT_EQ(reader.Get(place.first, place.second).has_value(), copy.contains(place));
    const std::string lower = AnyOf(copy).first.second + '\0';
    const std::string upper = AnyOf(copy).first.second + '\0';
    HistoryRows part = copy;
    std::erase_if(part,
                  [&](const auto& row) { return row.first.second < lower || row.first.second >= upper; });
    ASSERT_EQ(VersionedRows(reader, lower, upper), part);
  }

  void CheckChanges(uint64_t from, uint64_t to) {
    const HistoryRows before = from == 0 ? HistoryRows() : copies_.at(from);
    const HistoryRows after = to == 0 ? NamedRows() : copies_.at(to);
    const InodeChanges changes = Changes(from, to);
    HistoryRows differing;
    std::ranges::set_symmetric_difference(before, after, std::inserter(differing, differing.end()));
    std::set<InodeId> expected;
    for (const auto& row : differing) {
      const InodeId inode = *expected.insert(OwnerOfRow(row)).first;
      ASSERT_TRUE(changes.contains(inode)) << ToString(inode) << " from " << from << " to " << to;
      const proto::InodeChange& change = changes.at(inode);
      ASSERT_EQ(change.old_inode() != 0, before.contains({Family::kInodes, keys::Inode(inode)}));
      ASSERT_NE(change.image().removed(), after.contains({Family::kInodes, keys::Inode(inode)}));
      if (row.first.first != Family::kInodeChunks || change.image().removed()) continue;
      const uint64_t offset = keys::NumberAt(row.first.second, 8) * kHistoryChunkBytes;
      const auto covers = [&](const auto& range) { return range.begin() <= offset && offset < range.end(); };
      ASSERT_TRUE(change.content_changed());
      ASSERT_TRUE(change.old_inode() == 0 ||
                  std::any_of(change.ranges().begin(), change.ranges().end(), covers));
    }
    ASSERT_EQ(changes.size(), expected.size());
  }

  void CheckAll() {
    ASSERT_EQ(Fsck().problems_size(), 0) << Fsck().DebugString();
    for (const auto& [id, copy] : copies_) CheckSnapshot(id, copy);
    if (copies_.empty()) return;
    const uint64_t one = AnyOf(copies_).first;
    CheckChanges(one, AnyOf(copies_).first);
    CheckChanges(one, 0);
    CheckChanges(0, one);
  }

  std::mt19937_64 random_{GetParam()};
  std::vector<InodeId> directories_{kRootInode}, files_;
  std::map<uint64_t, HistoryRows> copies_;
  std::set<uint64_t> removing_;
};

TEST_P(HistoryModelTest, SnapshotsNeverChangeAndLeaveNothingBehind) {
  for (int step = 0; step < 600; ++step) {
    SCOPED_TRACE(step);
    ChangeSomething();
    if (Below(20) == 0) copies_[Take()] = NamedRows();
    if (Below(80) < copies_.size()) {
      const uint64_t id = *removing_.insert(AnyOf(copies_).first).first;
      copies_.erase(id);
      MarkRemoving(id);
    }
    std::erase_if(removing_, [&](uint64_t id) { return Below(40) == 0 && DropSlice(id); });
    if (Below(50) == 0) fs_.Commit();
    if (step % 25 == 0) CheckAll();
    if (HasFailure()) return;
  }
  for (const uint64_t id : removing_) Remove(id);
  while (!copies_.empty()) {
    const uint64_t id = copies_.extract(AnyOf(copies_).first).key();
    HistoryCount promised(fs_.txn(), 0);
    while (promised.Step()) {
    }
    const size_t released = RowsWith(kReleasedPrefix);
    Remove(id);
    EXPECT_EQ((RowsWith(kReleasedPrefix) - released) * kHistoryChunkBytes, promised.space().unique_bytes[id]);
    CheckAll();
  }
  EXPECT_EQ(RowsWith(kKeptRowPrefix), 0u);
  EXPECT_EQ(RowsWith("snapshot/"), 1u);  // the last id
  for (const InodeId file : files_) Cut(file, 0);
  EXPECT_EQ(CountersOf(fs_.txn()).chunks, RowsWith(kReleasedPrefix));
}
INSTANTIATE_TEST_SUITE_P(Seeds, HistoryModelTest, testing::Range<uint64_t>(1, 7));

TEST_F(HistoryTest, ReadsAndShortLivedFilesLeaveNoHistory) {
  const InodeId file = fs_.MustCreate(kRootInode, "read");
  Take();
  proto::LogCommand command = fs_.Command(kSession);
  proto::AccessTime* read = command.mutable_accessed()->add_files();
  read->set_inode(file.value());
  *read->mutable_atime() = command.now();
  ASSERT_EQ(fs_.Apply(command).effects.accessed.size(), 1u);
  EXPECT_EQ(RowsWith(kKeptValuePrefix), 0u);

  for (const bool seen_by_a_snapshot : {false, true}) {
    Rewrite(fs_.MustCreate(kRootInode, "brief"), 0);
    const uint64_t hourly = seen_by_a_snapshot ? Take() : 0;
    ASSERT_TRUE(fs_.Unlink(kRootInode, "brief").ok());
    if (seen_by_a_snapshot) Remove(hourly);
    EXPECT_EQ(RowsWith(kKeptValuePrefix), 1u);  // the root's record
  }
}

TEST_F(HistoryTest, AnOpenChunkStaysWritableWhileTheNewestSnapshotGoes) {
  Take();
  const uint64_t newest = Take();
  const InodeId file = FileSystem::InodeOf(fs_.Create(kRootInode, "f", 0644, true, /*want_write=*/true));
  MarkRemoving(newest);
  EXPECT_EQ(KeepingSnapshotOfSlot(fs_.txn(), file, 0), 0u);
  ASSERT_TRUE(DropSlice(newest));
  EXPECT_EQ(KeepingSnapshotOfSlot(fs_.txn(), file, 0), 0u);
}

TEST_F(HistoryTest, ASnapshotNeitherShowsNorKeepsOtherVolumes) {
  const InodeId tenant = ChangeVolume(proto::VolumesRequest::CREATE, "tenant");
  ChangeVolume(proto::VolumesRequest::CREATE, "gone");
  const uint64_t id = Take();
  Rewrite(fs_.MustCreate(tenant, "secret"), 0);
  EXPECT_EQ(RowsWith(kKeptRowPrefix), 0u);
  ChangeVolume(proto::VolumesRequest::REMOVE, "gone");
  EXPECT_EQ(VersionedRows(SnapshotReader(fs_.txn(), 0, id)).size(), 1u);
  EXPECT_EQ(Changes(0, 0).size(), 1u);

  proto::ChangesRequest request;
  for (const std::string& cursor :
       {keys::DirIndex(tenant, 0), std::string("short"), std::string(16, '\xff')}) {
    request.set_cursor(cursor);
    EXPECT_EQ(ListChanges(fs_.txn(), 0, request).code(), StatusCode::kInvalidArgument);
  }
  request.set_to(Take(tenant.value()));
  EXPECT_EQ(ListChanges(fs_.txn(), 0, request).code(), StatusCode::kNotFound);
}

TEST_F(HistoryTest, LongListsResumeInTheMiddleOfARemoval) {
  const uint64_t first = Take();
  const uint64_t middle = Take();
  InodeId directory = kRootInode;
  std::vector<InodeId> files;
  for (int i = 0; i < 600; ++i) {
    if (i >= 300) directory = fs_.MustMkdir(directory, "d");
    files.push_back(fs_.MustCreate(directory, std::to_string(i)));
  }
  const uint64_t last = Take();
  const InodeChanges full = Changes(0, last);
  ASSERT_EQ(full.size(), 901u);
  EXPECT_EQ(Changes(0, last, full.at(files.back()).cursor()).size(), 599u);  // the newest entry comes first
  const std::string cursor = Changes(first, last).at(files[9]).cursor();
  MarkRemoving(middle);
  for (int slice = 0; slice < 8; ++slice) ASSERT_FALSE(DropSlice(middle));
  EXPECT_EQ(Changes(first, last, cursor).size(), 890u);
  Remove(middle);
  EXPECT_EQ(VersionedRows(SnapshotReader(fs_.txn(), 0, first)).size(), 1u);
  ASSERT_TRUE(fs_.Rename(kRootInode, "d", kRootInode, "moved").ok());
  EXPECT_EQ(Changes(last, 0).size(), 2u);
}

TEST_F(HistoryTest, RangesNameOnlyTheChangedChunksAndAreBounded) {
  const InodeId file = fs_.MustCreate(kRootInode, "f");
  Rewrite(file, 0, 3);
  const uint64_t id = Take();
  Rewrite(file, 2);
  const auto one = Changes(id, 0).at(file).ranges();
  ASSERT_EQ(one.size(), 1);
  EXPECT_EQ(one[0].begin(), 2 * kHistoryChunkBytes);
  EXPECT_EQ(one[0].end(), 3 * kHistoryChunkBytes);
  Rewrite(file, 3, 1024);
  const auto many = Changes(id, 0).at(file).ranges();
  ASSERT_EQ(many.size(), 1024);
  EXPECT_EQ(many[1023].end(), UINT64_MAX);
}

TEST_F(HistoryTest, FsckNamesLostRowsAndRestoresThoseThatOthersProve) {
  const InodeId file = fs_.MustCreate(kRootInode, "f");
  Rewrite(file, 0);
  const ChunkId chunk = *ChunkAtIndex(fs_.txn(), file, 0);
  const KeptKey kept{Family::kInodes, keys::Inode(file), Take()};
  ASSERT_TRUE(fs_.Unlink(kRootInode, "f").ok());
  const auto repair = [&](const std::string& kind) {
    const proto::FsckResponse found = Fsck();
    proto::LogCommand command = fs_.Command(SessionId(0));
    command.mutable_repair_metadata()->set_kind(kind);
    for (const proto::FsckProblem& problem : found.problems()) {
      if (problem.kind() == kind) command.mutable_repair_metadata()->set_record(problem.record());
    }
    return CodeOf(fs_.Apply(command));
  };
  fs_.txn().Delete(Family::kMeta, kept.IndexRow());
  EXPECT_EQ(repair("missing-history-index"), StatusCode::kOk);
  fs_.txn().Delete(Family::kMeta, ChunkRefKey(chunk, file, kept.snapshot));
  EXPECT_EQ(repair("missing-reference"), StatusCode::kOk);
  PutKept(&fs_.txn(), {kept.family, kept.key, 99}, std::nullopt);
  EXPECT_EQ(repair("stray-history"), StatusCode::kOk);
  EXPECT_EQ(Fsck().problems_size(), 0);

  fs_.txn().Delete(Family::kMeta, kept.ValueRow());
  EXPECT_EQ(repair("missing-history"), StatusCode::kDamaged);
  fs_.txn().Delete(Family::kChunks, keys::Chunk(chunk));
  EXPECT_EQ(repair("missing-chunk"), StatusCode::kDamaged);
  Remove(kept.snapshot);
  EXPECT_EQ(RowsWith(kKeptRowPrefix), 0u);
}

}  // namespace
}  // namespace cairn::master
