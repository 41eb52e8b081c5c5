// Files as S3 objects, in the state machine.

#include <random>
#include <set>

#include "common/content_history.h"
#include "common/features.h"
#include "master/state/records.h"
#include "master/state/tenants/quotas.h"
#include "master/state/tenants/usage_ledger.h"
#include "master/state/transactions/objects.h"
#include "master/store/feature_level.h"
#include "tests/state/state_fixture.h"

namespace cairn::master {
namespace {

std::vector<std::string> ListInPages(FileSystem& fs, proto::ObjectRequest request) {
  request.set_root(kRootInode.value());
  std::vector<std::string> listed;
  do {
    const proto::ObjectReply page = *QueryObjects(fs.txn(), request, fs.caller);
    for (const proto::ObjectEntry& entry : page.entries()) listed.push_back(entry.name());
    request.mutable_list()->set_from(page.next());
  } while (!request.list().from().empty());
  return listed;
}

std::string WordOf(std::mt19937& random, std::string_view letters, size_t least, size_t most) {
  std::string word(least + random() % (most - least + 1), 0);
  for (char& c : word) c = letters[random() % letters.size()];
  return word;
}

// Returns the keys.
std::set<std::string> GrowObjectTree(FileSystem& fs, std::mt19937& random) {
  std::set<std::string> all;
  std::vector<std::pair<InodeId, std::string>> directories{{kRootInode, ""}};
  for (int count = 0; count < 80; ++count) {
    const auto [parent, path] = directories[random() % (random() % directories.size() + 1)];
    const std::string name = WordOf(random, "aa.-0", 1, 3);  // around '/'
    const bool directory = random() % 2 == 0;
    const ApplyResult made = directory ? fs.Mkdir(parent, name) : fs.Create(parent, name);
    if (!made.ok()) continue;
    all.erase(path);
    all.insert(path + name + (directory ? "/" : ""));
    if (directory) directories.emplace_back(InodeId(made.reply.entry().attr().inode()), path + name + "/");
  }
  return all;
}

TEST(Objects, ListingsEqualASortedModelAtEveryPageSize) {
  for (unsigned seed = 0; seed < 40; ++seed) {
    std::mt19937 random(seed);
    FileSystem fs;
    const std::set<std::string> all = GrowObjectTree(fs, random);
    for (int query = 0; query < 100; ++query) {
      proto::ObjectRequest request;
      proto::ListObjects& op = *request.mutable_list();
      op.set_prefix(WordOf(random, "aa.-/", 0, query % 4));
      op.set_delimiter(WordOf(random, "a.-0//", 0, 2));
      op.set_from(WordOf(random, "aa.-0/", 0, query % 7));
      std::set<std::string> expected;
      for (const std::string& key : all) {
        const size_t at =
            op.delimiter().empty() ? std::string::npos : key.find(op.delimiter(), op.prefix().size());
        const std::string shown = at == std::string::npos ? key : key.substr(0, at + op.delimiter().size());
        if (key.starts_with(op.prefix()) && shown >= op.from()) expected.insert(shown);
      }
      for (uint32_t size = 1; size <= expected.size() + 1; ++size) {
        op.set_max_entries(size);
        ASSERT_EQ(ListInPages(fs, request), std::vector(expected.begin(), expected.end()))
            << seed << " " << op.ShortDebugString();
      }
    }
  }
}

TEST(Objects, AListingGoesOnPastAnyNumberOfHiddenEntries) {
  FileSystem fs;
  for (int number = 0; number < 9000; ++number)
    ASSERT_TRUE(fs.Mknod(kRootInode, "a-" + std::to_string(number), proto::FIFO).ok());
  ASSERT_TRUE(fs.Create(kRootInode, "a-z").ok());
  proto::ObjectRequest request;
  request.mutable_list()->set_max_entries(10);
  EXPECT_EQ(ListInPages(fs, request), std::vector<std::string>{"a-z"});
  request.mutable_list()->set_delimiter("z");
  EXPECT_EQ(ListInPages(fs, request), std::vector<std::string>{"a-z"});
}

TEST(Objects, AHistoryForgetsNoOverwrite) {
  proto::ContentHistory then;
  proto::ContentHistory now;
  for (uint64_t generation = 1; generation < 10; ++generation)
    Explain(generation, generation, generation + 1, &now);
  for (uint64_t at = 0; at <= 10; ++at) EXPECT_EQ(KeptBytes({0, then}, {9, now}, at, at + 1), at % 10 == 0);
  EXPECT_FALSE(KeptBytes({0, then}, {10, now}, 0, 1));
}

TEST(Objects, ARefundFollowsThePartsAndEndsWithItsHolder) {
  FileSystem fs;
  SetFeatureLevel(&fs.txn(), kMaxFeatureLevel);
  UsageLedger::Start(&fs.txn());
  const InodeId parts(fs.Mkdir(kRootInode, "parts").reply.entry().attr().inode());
  ASSERT_TRUE(SetQuota(&fs.txn(), kRootInode, 1000, {}).ok());
  for (const auto& [parent, name] : {std::pair(parts, "1"), {parts, "2"}, {kRootInode, "other"}}) {
    const InodeId file(fs.Create(parent, name).reply.entry().attr().inode());
    proto::InodeRecord record = *LoadInode(fs.txn(), file);
    record.set_allocated_bytes(100);
    SaveInode(&fs.txn(), file, record);
  }
  proto::LogCommand command = fs.Command(kSession);
  command.mutable_create()->set_parent(parts.value());
  command.mutable_create()->set_staged(true);
  const InodeId voucher(fs.Apply(command).reply.entry().attr().inode());
  ApplyResult result;
  Context context(command, &fs.txn(), &result, /*preview=*/false);
  for (int round = 0; round < 2; ++round) {
    ASSERT_TRUE(RefundParts(context, parts, voucher).ok());
    EXPECT_EQ(QuotaOf(fs.txn(), kRootInode).used_bytes(), 100U);
    fs.Unlink(parts, "1");
  }
  command = fs.Command(kSession);
  command.mutable_close_orphans()->add_inodes(voucher.value());
  ASSERT_TRUE(fs.Apply(command).ok());
  EXPECT_EQ(QuotaOf(fs.txn(), kRootInode).used_bytes(), 200U);
}

TEST(Objects, TheContentTagOutlivesNothingThatCanChangeTheContent) {
  FileSystem fs;
  const InodeId file(fs.Create(kRootInode, "file").reply.entry().attr().inode());
  const auto survives = [&](const auto& fill) {
    proto::InodeRecord record = *LoadInode(fs.txn(), file);
    record.set_content_tag("tag");
    SaveInode(&fs.txn(), file, record);
    proto::LogCommand command = fs.Command(SessionId());
    command.mutable_set_attr()->set_inode(file.value());
    fill(command);
    EXPECT_TRUE(fs.Apply(command).ok());
    return !LoadInode(fs.txn(), file)->content_tag().empty();
  };
  EXPECT_TRUE(survives([](auto& command) { command.mutable_set_attr()->set_mode(0600); }));
  EXPECT_FALSE(survives([](auto& command) { command.mutable_set_attr()->set_size(1); }));
  EXPECT_FALSE(survives([&](auto& command) {
    command.mutable_grant_write_lease()->set_inode(file.value());
    command.mutable_grant_write_lease()->set_session(kSession.value());
  }));
}

}  // namespace

}  // namespace cairn::master
