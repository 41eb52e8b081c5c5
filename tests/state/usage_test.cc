// The usage ledger against sums over the inode records.
#include <functional>
#include <map>
#include <random>

#include "master/state/fsck_plan.h"
#include "master/state/ops/repair_ahead.h"
#include "master/state/records.h"
#include "master/state/tenants/quotas.h"
#include "master/state/tenants/usage_ledger.h"
#include "master/store/feature_level.h"
#include "tests/state/state_fixture.h"

namespace cairn::master {
namespace {

class RandomTree {
 public:
  explicit RandomTree(uint32_t seed) : random_(seed) {}

  // As a store of feature level 3 would be.
  void ForgetLedger() {
    SetFeatureLevel(&fs.txn(), kTenantFeatureLevel - 1);
    fs.txn().Delete(Family::kMeta, "usage/state");
    fs.txn().Delete(Family::kMeta, keys::Key(kTotalsPrefix, kRootInode));
  }

  void Write(InodeId file, uint64_t length) {
    const ApplyResult granted = fs.Grant(file, kSession, Below(3), 1);
    if (granted.reply.layout().chunks().empty()) return;  // refused, or a directory
    const ChunkId chunk(granted.reply.layout().chunks(0).chunk());
    proto::InodeCommit commit;
    commit.set_inode(file.value());
    commit.set_lease(granted.reply.leases(0).number());
    proto::ChunkSeal* seal = commit.add_seals();
    seal->set_chunk(chunk.value());
    *seal->mutable_stamp() = MakeStamp(commit.lease(), commit.lease());
    seal->set_length(length);
    for (const uint32_t server : fs.servers) seal->add_carriers(server);
    ASSERT_TRUE(fs.WriteBack({commit}).ok());
  }

  // Many of these are refused, which must leave no trace either.
  void Change() {
    const InodeId directory = Pick(directories_);
    const InodeId other = Pick(directories_);
    const InodeId file = Pick(files_);
    const std::string name = std::to_string(Below(4));
    const std::string new_name = std::to_string(Below(4));
    proto::LogCommand command = fs.Command(kSession);
    const std::function<void()> changes[] = {
        [&] { Keep(fs.Mkdir(directory, name, Below(2) == 0 ? 0700 : 0755), &directories_); },
        [&] { Keep(fs.Create(directory, name), &files_); },
        [&] { Keep(fs.Symlink(directory, name, "target"), &files_); },
        [&] { fs.Link(file, directory, name); },
        [&] { fs.Unlink(directory, name, /*open_here=*/Below(2) == 0); },
        [&] { fs.Rmdir(directory, name); },
        [&] { fs.Rename(directory, name, other, new_name); },
        [&] { fs.Rename(directory, name, other, new_name, 1U << Below(3)); },
        [&] { Write(file, 1 + Below(100'000)); },
        [&] { (void)SetQuota(&fs.txn(), directory, Below(2), 0); },
        [&] { command.mutable_close_orphans()->add_inodes(file.value()); },
        [&] { command.mutable_reclaim_inode()->set_inode(file.value()); },
        [&] { command.mutable_undelete()->set_inode((Below(2) == 0 ? file : directory).value()); },
        [&] {
          command.mutable_set_policy()->set_inode(directory.value());
          command.mutable_set_policy()->mutable_policy()->set_trash_seconds(Below(2) * 1000);
        },
    };
    changes[Below(std::size(changes))]();
    command.clear_request_number();
    if (command.op_case() != proto::LogCommand::OP_NOT_SET) fs.Apply(command);
  }

  proto::FsckResponse Check() { return *CheckPage(fs.txn(), kRootInode, "", UINT32_MAX); }

  void ExpectExact() {
    EXPECT_EQ(Check().problems_size(), 0) << Check().ShortDebugString();
    std::map<InodeId, QuotaAmount> amounts;
    std::map<InodeId, uint64_t> sizes;
    for (auto it = fs.txn().Scan(Family::kInodes, "", ""); it->Valid(); it->Next()) {
      const InodeId inode(keys::NumberAt(it->key(), 0));
      const proto::Attr attr = fs.Attr(inode);
      if (attr.nlink() == 0) continue;
      const bool directory = attr.type() == proto::DIRECTORY;
      for (InodeId at = directory ? inode : ParentOf(inode); at; at = ParentOf(at)) {
        amounts[at] = amounts[at] + QuotaAmount{attr.blocks_512() * 512, 1};
        sizes[at] += directory ? 0 : attr.size();
      }
    }
    for (const InodeId quota : LedgerInodes(fs.txn(), kQuotaPrefix))
      EXPECT_EQ(LoadQuota(fs.txn(), quota).value_or(QuotaRecord()).named, amounts.at(quota)) << quota.value();
    UsageLedger(&fs.txn()).PassAllUp();
    EXPECT_EQ(LedgerInodes(fs.txn(), kTotalsPrefix).size(), amounts.size());
    for (const auto& [directory, amount] : amounts) {
      const Usage total = LoadTotals(fs.txn(), directory).total;
      EXPECT_EQ(QuotaAmount::Of(total), amount) << directory.value();
      EXPECT_EQ(total[Usage::kBytes], sizes[directory]) << directory.value();
    }
  }

  FileSystem fs;

 private:
  uint64_t Below(uint64_t bound) { return random_() % bound; }
  InodeId Pick(const std::vector<InodeId>& inodes) { return inodes[Below(inodes.size())]; }
  InodeId ParentOf(InodeId inode) {
    return InodeId(inode == kRootInode ? 0 : LoadInode(fs.txn(), inode)->parent());
  }
  static void Keep(const ApplyResult& made, std::vector<InodeId>* inodes) {
    if (made.ok()) inodes->push_back(FileSystem::InodeOf(made));
  }

  std::mt19937 random_;
  std::vector<InodeId> directories_ = {kRootInode};
  std::vector<InodeId> files_ = {kRootInode};
};

TEST(UsageTest, TotalsFollowRandomChanges) {
  for (uint32_t seed = 1; seed <= 6; ++seed) {
    SCOPED_TRACE(seed);
    RandomTree tree(seed);
    for (int step = 1; step <= 1200 && !HasFailure(); ++step) {
      tree.Change();
      if (step % 200 == 0) tree.ExpectExact();
    }
    EXPECT_GT(QuotaOf(tree.fs.txn(), kRootInode).used_bytes(), 0U);
  }
}

TEST(UsageTest, AnExistingTreeIsCountedWhileItChangesAndBatchesAreLost) {
  for (uint32_t seed = 1; seed <= 3; ++seed) {
    SCOPED_TRACE(seed);
    RandomTree tree(seed);
    MetaTxn& txn = tree.fs.txn();
    tree.ForgetLedger();
    for (int step = 0; step < 600; ++step) {
      tree.Change();
      tree.fs.MustCreate(kRootInode, "old" + std::to_string(step));
    }
    UsageLedger::Start(&txn);
    EXPECT_EQ(SetQuota(&txn, kRootInode, 1, 1).code(), StatusCode::kFailedPrecondition);
    ASSERT_FALSE(txn.Scan(Family::kMeta, "usage/", "usage0")->Valid()) << "stored below its feature level";

    proto::IdLimits ids;
    ids.set_inodes_below(tree.fs.Command(SessionId()).new_inode() + 300);
    Save(&txn, Family::kMeta, keys::kIds, ids);
    SetFeatureLevel(&txn, kTenantFeatureLevel);
    UsageLedger::Start(&txn);
    uint64_t progress = 0;
    do {
      EXPECT_TRUE(UsageCountOf(txn).counting());
      EXPECT_GT(UsageCountOf(txn).counted_inodes(), progress);
      progress = UsageCountOf(txn).counted_inodes();
      for (int step = 0; step < 150; ++step) tree.Change();
      tree.fs.Commit();
      UsageLedger(&txn).Count();
      txn.Clear();
    } while (UsageLedger(&txn).Count());
    tree.ExpectExact();
  }
}

TEST(UsageTest, ACreateWritesTheSameRecordsAtAnyDepth) {
  FileSystem fs;
  ASSERT_TRUE(SetQuota(&fs.txn(), kRootInode, 0, 10'000).ok());
  InodeId at = kRootInode;
  std::vector<size_t> written;
  for (const int levels : {1, 1000}) {
    for (int level = 0; level < levels; ++level) at = fs.MustMkdir(at, "d");
    fs.Commit();
    fs.MustCreate(at, "f");
    written.push_back(fs.txn().change_count());
  }
  EXPECT_EQ(written[0], written[1]);
  EXPECT_EQ(QuotaOf(fs.txn(), kRootInode).used_inodes(), 1004U);
}

TEST(UsageTest, FsckFindsAndRepairsWrongTotals) {
  RandomTree tree(1);
  MetaTxn& txn = tree.fs.txn();
  const InodeId top = tree.fs.MustMkdir(kRootInode, "top");
  const InodeId inner = tree.fs.MustMkdir(top, "inner");
  tree.Write(tree.fs.MustCreate(inner, "f"), 10'000);
  ASSERT_TRUE(SetQuota(&txn, top, 1 << 20, 0).ok());
  DirectoryTotals inflated = LoadTotals(txn, inner);
  inflated.total[Usage::kAllocated] += 4096;
  const std::function<void()> damages[] = {
      [&] { SaveTotals(&txn, inner, inflated); },
      [&] { txn.Delete(Family::kMeta, keys::Key(kTotalsPrefix, top)); },
      [&] { txn.Put(Family::kMeta, keys::Key(kTotalsPrefix, kRootInode), std::string(40, '\xff')); },
      [&] { SaveQuota(&txn, top, {.limit = {1 << 20, 0}, .named = {5, 5}, .unlinked = {7, 1}}); },
  };
  for (const auto& damage : damages) {
    damage();
    MetadataRepairs plan;
    ASSERT_GT(tree.Check().problems_size(), 0);
    plan.Add(tree.Check());
    for (const PlannedRepair& repair : plan.Take(txn)) {
      EXPECT_EQ(repair.problem.kind(), "wrong-usage");
      proto::LogCommand command = tree.fs.Command(SessionId());
      *command.mutable_repair_metadata() = repair.command;
      if (NeedsCountingAhead(txn, repair.command)) {
        tree.fs.Commit();
        MetaTxn trial(tree.fs.store().Snapshot());
        if (CountAhead(&trial, command.mutable_repair_metadata()).status().code() != 0) continue;
      }
      tree.fs.Apply(command);
    }
    tree.ExpectExact();
    EXPECT_EQ(QuotaOf(txn, top).used_bytes(), 12'288U);
  }
}

}  // namespace
}  // namespace cairn::master
