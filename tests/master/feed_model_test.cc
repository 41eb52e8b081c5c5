// The change feed over the state machine alone.
#include <gtest/gtest.h>

#include <map>
#include <random>
#include <string>
#include <tuple>
#include <vector>

#include "master/feed/feed_cursor.h"
#include "master/feed/feed_view.h"
#include "master/state/feed/feed_log.h"
#include "master/state/records.h"
#include "tests/state/state_fixture.h"

namespace cairn::master::feed_model {
namespace {

using proto::FeedChange;
using Tree = std::map<std::string, std::tuple<uint64_t, uint32_t, uint64_t>>;  // path -> inode, mode, size

bool Within(const std::string& path, const std::string& top) {
  return path == top || path.starts_with(top + "/");
}

void EnableFeed(FileSystem& fs, uint64_t max_bytes = 1 << 20, uint64_t max_age_seconds = 1000) {
  proto::FeedRecord feed;
  feed.set_history(7);
  feed.set_max_bytes(max_bytes);
  feed.set_max_age_seconds(max_age_seconds);
  SaveFeed(&fs.txn(), feed);
}

Result<proto::FeedReply> ReadSince(FileSystem& fs, const std::string& since, const std::string& path = "/",
                                   uint32_t uid = 0) {
  return FeedView(path, User(uid, uid)).ReadPage(fs.txn(), *FeedOf(fs.txn(), 0), since);
}

void Chmod(FileSystem& fs, InodeId inode, uint32_t mode) {
  proto::SetAttrOp op;
  op.set_inode(inode.value());
  op.set_mode(mode);
  EXPECT_TRUE(fs.SetAttr(op).ok());
}

// Keeps a tree by the feed, and looks at the file system only where it is told to rescan.
struct Follower {
  // Root owns everything, so the last three bits of a mode decide for the others.
  void List(FileSystem& fs, Tree* into, InodeId inode = kRootInode, const std::string& path = "") const {
    const proto::Attr attr = fs.Attr(inode);
    const bool directory = attr.type() == proto::DIRECTORY;
    if (Within(path, top)) (*into)[path] = {inode.value(), attr.mode(), directory ? 0 : attr.size()};
    const uint32_t needed = Within(path, top) ? 05 : 01;
    if (!directory || (uid != 0 && (attr.mode() & needed) != needed)) return;
    for (const std::string& name : fs.Names(inode)) {
      if (const auto dentry = LoadDentry(fs.txn(), inode, name))
        List(fs, into, InodeId(dentry->inode()), path + "/" + name);
    }
  }

  void Graft(const Tree& source, const std::string& from, const std::string& to) {
    std::erase_if(tree,
                  [&](const auto& entry) { return Within(entry.first, from) || Within(entry.first, to); });
    for (const auto& [path, value] : source) {
      if (Within(path, from)) tree[to + path.substr(from.size())] = value;
    }
  }

  void Apply(const FeedChange& change, const Tree& real) {
    const std::string path = change.path() == "/" ? "" : change.path();
    ++(change.rescan() ? rescans : exact);
    if (change.rescan()) return Graft(real, path, path);
    if (change.kind() != FeedChange::CREATED && change.inode() != 0) {
      EXPECT_TRUE(tree.contains(change.old_path().empty() ? path : change.old_path()))
          << change.ShortDebugString();
    }
    if (change.kind() == FeedChange::REMOVED) return Graft({}, path, path);
    if (change.kind() == FeedChange::RENAMED) Graft(Tree(tree), change.old_path(), path);
    tree[path] = {change.inode(), change.mode(), change.size()};
  }

  std::string top;
  uint32_t uid = 0;
  std::string cursor = "oldest";
  Tree tree = {};
  int exact = 0;
  int rescans = 0;
};

// Many of these are refused, which must leave no entry.
void ChangeSomething(FileSystem& fs, const Tree& all, std::mt19937& random) {
  std::vector<InodeId> inodes;
  std::vector<InodeId> directories;
  for (const auto& [path, value] : all) {
    const InodeId inode = inodes.emplace_back(std::get<0>(value));
    if (path.size() < 6 && fs.Attr(inode).type() == proto::DIRECTORY) directories.push_back(inode);
  }
  const auto pick = [&](const auto& list) { return list[random() % list.size()]; };
  const std::vector<std::string> names = {"a", "ab", "b"};
  const InodeId inode = pick(inodes), from = pick(directories), to = pick(directories);
  const std::string name = pick(names), new_name = pick(names);
  const uint32_t mode = pick(std::vector<uint32_t>{0755, 0755, 0775, 0711, 0744, 0700});
  switch (random() % 12) {
    case 0:
    case 1:
      fs.Mkdir(from, name, mode);
      break;
    case 2:
      fs.Create(from, name);
      break;
    case 3:
      fs.Link(inode, to, name);
      break;
    case 4:
    case 5:
      if (!fs.Unlink(from, name, /*open_here=*/random() % 2 == 0).ok()) fs.Rmdir(from, name);
      break;
    case 6:
      Chmod(fs, inode, mode);
      break;
    case 7:
      if (fs.Grant(inode, kSession).ok()) fs.Truncate(inode, random() % 100);
      break;
    default:
      fs.Rename(from, name, to, new_name,
                pick(std::vector<uint32_t>{0, 0, 0, /*exchange*/ 2, /*whiteout*/ 4}));
  }
}

TEST(FeedModel, EveryCallerRebuildsWhatItCouldList) {
  int exact = 0;
  int rescans = 0;
  for (uint32_t seed = 1; seed <= 12; ++seed) {
    std::mt19937 random(seed);
    FileSystem fs;
    EnableFeed(fs);
    std::vector<Follower> followers = {{"", 0}, {"", 5}, {"/a", 5}, {"/a/b", 0}, {"/b/a", 5}};
    for (Follower& follower : followers) follower.List(fs, &follower.tree);
    for (int step = 0; step < 250; ++step) {
      ChangeSomething(fs, followers.front().tree, random);
      if (step % 3 == 0) fs.Commit();
      for (Follower& follower : followers) {
        Tree real;
        follower.List(fs, &real);
        const auto page = ReadSince(fs, follower.cursor, ShownFeedPath(follower.top), follower.uid);
        ASSERT_TRUE(page.ok());
        follower.cursor = page->cursor();
        for (const FeedChange& change : page->changes()) follower.Apply(change, real);
        ASSERT_EQ(follower.tree, real) << "seed " << seed << ", uid " << follower.uid << " at '"
                                       << follower.top << "' after " << fs.log.back().ShortDebugString();
      }
    }
    for (const Follower& follower : followers) {
      exact += follower.exact;
      rescans += follower.rescans;
    }
  }
  EXPECT_GT(rescans, 20);
  EXPECT_GT(exact, 5 * rescans);
}

TEST(FeedModel, LimitsExpireOnlyCursorsThatWouldMissAChange) {
  FileSystem fs;
  EnableFeed(fs, /*max_bytes=*/500);
  const std::string first = ReadSince(fs, "")->cursor();
  for (int i = 0; i < 30; ++i) {
    fs.MustCreate(kRootInode, std::to_string(i));
    EXPECT_LE(FeedOf(fs.txn(), 0)->bytes(), 500U);
  }
  EXPECT_EQ(ReadSince(fs, first).code(), StatusCode::kCursorExpired);
  const proto::FeedReply kept = *ReadSince(fs, "oldest");
  EXPECT_FALSE(TrimFeeds(&fs.txn(), fs.Tick().seconds(), 2));
  EXPECT_TRUE(ReadSince(fs, kept.start_cursor()).ok());
  EXPECT_TRUE(TrimFeeds(&fs.txn(), fs.Tick().seconds() + 1000, 2));
  EXPECT_FALSE(TrimFeeds(&fs.txn(), fs.Tick().seconds() + 1000, 100));
  EXPECT_EQ(FeedOf(fs.txn(), 0)->bytes(), 0U);
  EXPECT_EQ(ReadSince(fs, kept.changes(kept.changes_size() - 2).cursor()).code(), StatusCode::kCursorExpired);
  EXPECT_TRUE(ReadSince(fs, kept.cursor()).ok());
}

TEST(FeedModel, AnMtimeThatAWriterSetsMayHideWrites) {
  FileSystem fs;
  const InodeId file = fs.MustCreate(kRootInode, "file");
  EnableFeed(fs);
  proto::SetAttrOp op;
  op.set_inode(file.value());
  op.mutable_mtime()->set_seconds(5);
  fs.SetAttr(op);
  fs.Grant(file, kSession);
  fs.SetAttr(op);
  const proto::FeedReply page = *ReadSince(fs, "oldest");
  ASSERT_EQ(page.changes_size(), 2);
  EXPECT_EQ(page.changes(0).kind(), FeedChange::ATTRIBUTES);
  EXPECT_EQ(page.changes(1).kind(), FeedChange::MODIFIED);
}

TEST(FeedModel, ARetiredFeedLeavesNoKey) {
  FileSystem fs;
  EnableFeed(fs);
  for (int i = 0; i < 9; ++i) fs.MustCreate(kRootInode, std::to_string(i));
  RestartFeeds(&fs.txn(), 1);
  fs.MustCreate(kRootInode, "later");
  RetireFeed(&fs.txn(), 0);
  EXPECT_TRUE(TrimFeeds(&fs.txn(), 0, 6));
  EXPECT_FALSE(TrimFeeds(&fs.txn(), 0, 6));
  EXPECT_EQ(Dump(fs.txn()).find("feed/"), std::string::npos);
}

TEST(FeedModel, ACursorOfADivergedStoreExpires) {
  FileSystem one;
  FileSystem other;
  for (FileSystem* fs : {&one, &other}) EnableFeed(*fs);
  one.MustCreate(kRootInode, "one");
  const std::string cursor = ReadSince(one, "")->cursor();
  EXPECT_EQ(ReadSince(other, cursor).code(), StatusCode::kCursorExpired);
  other.MustCreate(kRootInode, "other");
  EXPECT_EQ(ReadSince(other, cursor).code(), StatusCode::kCursorExpired);
}

TEST(FeedModel, WhatIsTooLargeToTellAsksForARescan) {
  FileSystem fs;
  InodeId deep = kRootInode;
  for (int level = 0; level < 16; ++level) deep = fs.MustMkdir(deep, std::string(255, 'd'));
  const InodeId linked = fs.MustCreate(kRootInode, "linked");
  for (uint32_t i = 0; i < kMaxFeedLinks; ++i) fs.Link(linked, kRootInode, std::to_string(i));
  EnableFeed(fs);
  Chmod(fs, deep, 0775);
  fs.MustCreate(deep, "x");
  Chmod(fs, linked, 0600);
  const proto::FeedReply page = *ReadSince(fs, "oldest");
  ASSERT_EQ(page.changes_size(), 3);
  EXPECT_EQ(page.changes(0).path().size(), kMaxFeedPathBytes);
  for (const int i : {1, 2}) EXPECT_TRUE(page.changes(i).rescan() && page.changes(i).path() == "/");
}

TEST(FeedModel, CursorsSurviveAsTextAndNoPartOfOneParses) {
  std::mt19937_64 random(1);
  for (int round = 0; round < 200; ++round) {
    const FeedCursor cursor{random(), random() >> (round % 64), static_cast<uint32_t>(random())};
    const std::string text = cursor.Text();
    EXPECT_EQ(*FeedCursor::Parse(text), cursor);
    EXPECT_FALSE(FeedCursor::Parse(text.substr(0, random() % text.size())).ok());
    EXPECT_FALSE(FeedCursor::Parse(text + "0").ok());
  }
}

}  // namespace
}  // namespace cairn::master::feed_model
