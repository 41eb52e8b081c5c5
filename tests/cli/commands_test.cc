// Whole commands against an in-memory cluster; cp has copy_commands_test.cc.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <pthread.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <functional>
#include <nlohmann/json.hpp>
#include <sstream>

#include "cli/admin/admin.h"
#include "cli/admin/status_text.h"
#include "tests/cli/commands_fixture.h"

namespace cairn::cli {
namespace {

namespace fs = std::filesystem;
using cairn::testing::FakeClient;
using cairn::testing::FakeCluster;

TEST_F(CommandsTest, WrongUsageIsTold) {
  EXPECT_EQ(Run({}), kExitUsage);
  EXPECT_EQ(Run({"no-such-command"}), kExitUsage);
  EXPECT_EQ(Run({"help", "no-such-command"}), kExitUsage);
  EXPECT_EQ(Run({"help", "cp"}), kExitOk);
  EXPECT_NE(Out().find("--verify"), std::string::npos);
  EXPECT_EQ(Run({"version"}), kExitOk);
  EXPECT_EQ(Out().rfind("cairn ", 0), 0U);
}

TEST_F(CommandsTest, ALinkReplacesANameOnlyWhenThereIsSomethingToLinkTo) {
  ASSERT_EQ(Run({"touch", "/a", "/b"}), kExitOk) << Err();
  EXPECT_EQ(Run({"ln", "-f", "/typo", "/b"}), kExitFailure);
  EXPECT_EQ(Run({"ln", "-f", "/b", "/b"}), kExitFailure);
  EXPECT_EQ(Run({"ln", "-s", "-f", "/b", "/b"}), kExitFailure);
  EXPECT_EQ(Run({"ln", "-s", "-f", "b", "/b"}), kExitFailure);
  EXPECT_EQ(Run({"ln", "/a", "/b"}), kExitFailure) << "it is there";
  EXPECT_EQ(Names("/"), (std::vector<std::string>{"a", "b"}));
  ASSERT_EQ(Run({"ln", "-f", "/a", "/b"}), kExitOk) << Err();
  FakeClient client(cluster_);
  const auto inode = [&](const std::string& path) { return client::ResolvePath(client, {}, path, true)->attr.inode; };
  EXPECT_EQ(inode("/a"), inode("/b"));
  ASSERT_EQ(Run({"touch", "/c"}), kExitOk) << Err();
  ASSERT_EQ(Run({"ln", "-s", "-f", "c", "/b"}), kExitOk) << Err();
  EXPECT_EQ(inode("/b"), inode("/c"));
  EXPECT_EQ(Names("/").size(), 3u) << "no temporary name may stay";
}

TEST_F(CommandsTest, NamesAreListedMadeMovedAndRemoved) {
  ASSERT_EQ(Run({"mkdir", "-p", "/a/b/c"}), kExitOk) << Err();
  ASSERT_EQ(Run({"touch", "/a/file"}), kExitOk) << Err();
  ASSERT_EQ(Run({"ln", "-s", "file", "/a/soft"}), kExitOk) << Err();
  ASSERT_EQ(Run({"ln", "/a/file", "/a/hard"}), kExitOk) << Err();
  ASSERT_EQ(Run({"chmod", "600", "/a/file"}), kExitOk) << Err();
  ASSERT_EQ(Run({"ls", "/a"}), kExitOk) << Err();
  for (const char* name : {"b", "file", "soft", "hard"})
    EXPECT_NE(Out().find(name), std::string::npos) << Out();
  ASSERT_EQ(Run({"ls", "--json", "/a"}), kExitOk) << Err();
  EXPECT_TRUE(nlohmann::json::accept(Out())) << Out();
  ASSERT_EQ(Run({"stat", "--json", "/a/file"}), kExitOk) << Err();
  EXPECT_TRUE(nlohmann::json::accept(Out())) << Out();
  ASSERT_EQ(Run({"mv", "/a/file", "/a/b/moved"}), kExitOk) << Err();
  EXPECT_EQ(Names("/a/b"), (std::vector<std::string>{"c", "moved"}));
  EXPECT_EQ(Run({"rmdir", "/a"}), kExitFailure);
  EXPECT_EQ(Run({"rm", "/a/b"}), kExitFailure) << "a directory needs -r";
  ASSERT_EQ(Run({"find", "/a"}), kExitOk) << Err();
  EXPECT_NE(Out().find("/a/b/moved"), std::string::npos) << Out();
  ASSERT_EQ(Run({"du", "/a"}), kExitOk) << Err();
  ASSERT_EQ(Run({"df", "/"}), kExitOk) << Err();
  ASSERT_EQ(Run({"rm", "-r", "/a"}), kExitOk) << Err();
  EXPECT_TRUE(Names("/").empty());
  EXPECT_EQ(Run({"ls", "/a"}), kExitFailure);
  EXPECT_EQ(Run({"rm", "-f", "/a"}), kExitOk);
}

TEST_F(CommandsTest, FilesThatAnotherSessionWritesAreListedAndCopiedToo) {
  WriteLocal("tree/a", "A");
  ASSERT_EQ(Run({"cp", "-r", Local("tree"), "cairn:/tree"}), kExitOk) << Err();
  cluster_->attributes_in_listings = false;
  ASSERT_EQ(Run({"ls", "/tree"}), kExitOk) << Err();
  EXPECT_EQ(Out(), "a\n");
  ASSERT_EQ(Run({"cp", "-r", "cairn:/tree", Local("out")}), kExitOk) << Err();
  EXPECT_EQ(ReadLocal("out/a"), "A");
}

// Anybody can make such a tree, so no command may need a stack, or memory for all its paths, that grows with it.
TEST_F(CommandsTest, TreesDeeperThanTheStackAllowsAreWalked) {
  const auto chain = [&](const std::string& name, int levels) {
    FakeClient client(cluster_);
    const client::Caller root{};
    InodeId at = client.Mkdir(root, kRootInode, name, 0755)->attr.inode;
    for (int i = 0; i < levels; ++i) at = client.Mkdir(root, at, "d", 0755)->attr.inode;
    ASSERT_TRUE(client.Symlink(root, at, "leaf", "target").ok());
  };
  chain("deep", 6'000);
  chain("deeper", 10'000);
  chain("a", 2'000);  // as deep as a path can name
  int exit_code = -1;
  const auto run = [&](std::vector<std::string> arguments) {
    pthread_attr_t attributes;
    pthread_attr_init(&attributes);
    pthread_attr_setstacksize(&attributes, 1 << 20);
    std::function<void()> work = [&] { exit_code = Run(arguments); };
    pthread_t thread;
    ASSERT_EQ(pthread_create(&thread, &attributes,
                             [](void* argument) -> void* {
                               (*static_cast<std::function<void()>*>(argument))();
                               return nullptr;
                             },
                             &work),
              0);
    pthread_join(thread, nullptr);
    pthread_attr_destroy(&attributes);
  };
  run({"find", "/deeper", "--name", "leaf"});
  EXPECT_EQ(exit_code, kExitOk) << Err().substr(0, 500);
  EXPECT_EQ(Out().size(), std::string("/deeper/leaf\n").size() + 2 * 10'000);
  run({"du", "-s", "/deeper"});
  EXPECT_EQ(exit_code, kExitOk) << Err().substr(0, 500);
  run({"chmod", "-R", "700", "/deeper"});
  EXPECT_EQ(exit_code, kExitOk) << Err().substr(0, 500);
  run({"ls", "-R", "/deep"});
  EXPECT_EQ(exit_code, kExitOk) << Err().substr(0, 500);
  EXPECT_NE(Out().find("leaf"), std::string::npos);
  run({"cp", "-r", "cairn:/a", "cairn:/b"});
  EXPECT_EQ(exit_code, kExitOk) << Err().substr(0, 500);
  run({"find", "/b", "--name", "leaf"});
  EXPECT_EQ(Out().size(), std::string("/b/leaf\n").size() + 2 * 2'000);
  run({"cp", "-r", "cairn:/deep", "cairn:/copy"});
  EXPECT_EQ(exit_code, kExitFailure) << "its paths are too long";
  EXPECT_NE(Err().find("4096"), std::string::npos) << Err().substr(0, 500);
  for (const char* name : {"/a", "/b", "/deep", "/deeper", "/copy"}) {
    run({"rm", "-r", name});
    EXPECT_EQ(exit_code, kExitOk) << name << Err().substr(0, 500);
  }
  EXPECT_TRUE(Names("/").empty());
}

TEST_F(CommandsTest, ACopyAndASyncWithoutAFileWaitForAllDisks) {
  WriteLocal("a", "content");
  ASSERT_EQ(Run({"cp", Local("a"), "cairn:/a"}), kExitOk) << Err();
  EXPECT_EQ(cluster_->Calls("sync_everything"), 1);
  ASSERT_EQ(Run({"sync"}), kExitOk) << Err();
  EXPECT_EQ(cluster_->Calls("sync_everything"), 2);
  ASSERT_EQ(Run({"sync", "/a"}), kExitOk) << Err();
  EXPECT_EQ(cluster_->Calls("sync_everything"), 2);
  EXPECT_EQ(cluster_->Calls("fsync"), 1);

  cluster_->Fail("sync_everything", {StatusCode::kUnavailable, "cs3 went down"}, 3);
  EXPECT_EQ(Run({"cp", Local("a"), "cairn:/b"}), kExitOk) << Err();
  EXPECT_EQ(cluster_->Calls("fsync"), 2);
  EXPECT_EQ(Run({"sync"}), kExitOk) << Err();
  EXPECT_NE(Err().find("cs3 went down"), std::string::npos) << Err();
  EXPECT_EQ(cluster_->Calls("fsync"), 4);
  cluster_->Fail("fsync", {StatusCode::kNoQuorum, "cs1 and cs3 did not sync"});
  EXPECT_EQ(Run({"cp", Local("a"), "cairn:/c"}), kExitUnavailable);
  EXPECT_NE(Err().find("cs1 and cs3 did not sync"), std::string::npos) << Err();
}

TEST_F(CommandsTest, AFailedDeleteIsToldWithItsReason) {
  ASSERT_EQ(Run({"touch", "/file"}), kExitOk) << Err();
  cluster_->Fail("unlink", {StatusCode::kNoQuorum, "cs1 and cs2 did not confirm the delete"});
  EXPECT_EQ(Run({"rm", "/file"}), kExitUnavailable);
  EXPECT_NE(Err().find("cs1 and cs2 did not confirm"), std::string::npos) << Err();
  EXPECT_EQ(Names("/"), (std::vector<std::string>{"file"}));
}

TEST_F(CommandsTest, PoliciesAreShownSetAndInherited) {
  ASSERT_EQ(Run({"mkdir", "-p", "/a/b"}), kExitOk);
  ASSERT_EQ(Run({"policy", "get", "/a/b", "--json"}), kExitOk) << Err();
  EXPECT_EQ(nlohmann::json::parse(Out())["effective"]["replicas"], 3);
  const int set = Run({"policy", "set", "/a", "replicas=2,write_quorum=2"});
  if (getuid() != 0) {
    EXPECT_EQ(set, kExitFailure);
    return;
  }
  ASSERT_EQ(set, kExitOk) << Err();
  ASSERT_EQ(Run({"policy", "get", "/a/b", "--json"}), kExitOk) << Err();
  const auto json = nlohmann::json::parse(Out());
  EXPECT_EQ(json["own"]["replicas"], 0);
  EXPECT_EQ(json["effective"]["replicas"], 2);
  EXPECT_EQ(json["set_at"]["replicas"], "/a");
  EXPECT_EQ(json["set_at"]["write_quorum"], "/a");
  EXPECT_EQ(json["set_at"]["chunk_bytes"], "/");
  ASSERT_EQ(Run({"policy", "get", "/a/b/"}), kExitOk) << Err();
  EXPECT_NE(Out().find("replicas from /a, write_quorum from /a, chunk_bytes from /"), std::string::npos) << Out();
  FakeClient client(cluster_);
  ASSERT_TRUE(client.Symlink(client::Caller{}, kRootInode, "link", "a/b").ok());
  ASSERT_EQ(Run({"policy", "get", "/link"}), kExitOk) << Err();
  EXPECT_NE(Out().find("replicas from /a, write_quorum from /a, chunk_bytes from /"), std::string::npos) << Out();
  EXPECT_EQ(Run({"policy", "set", "/a", "replicas=1,write_quorum=2"}), kExitUsage);
  // The same as options.
  ASSERT_EQ(Run({"policy", "set", "/a", "--replicas", "4", "--write-quorum", "3", "--domain", "rack", "--trash", "7d", "--json"}), kExitOk) << Err();
  const auto own = nlohmann::json::parse(Out())["own"];
  EXPECT_EQ(own["replicas"], 4);
  EXPECT_EQ(own["write_quorum"], 3);
  EXPECT_EQ(own["failure_domain"], "rack");
  EXPECT_EQ(own["trash_seconds"], 7 * 86400);
  ASSERT_EQ(Run({"policy", "set", "/a", "--domain", "inherit", "--json"}), kExitOk) << Err();
  EXPECT_EQ(nlohmann::json::parse(Out())["own"]["failure_domain"], "");
  EXPECT_EQ(Run({"policy", "set", "/a", "--domain", "planet"}), kExitUsage);
  EXPECT_NE(Err().find("server, rack or zone"), std::string::npos) << Err();
  EXPECT_EQ(Run({"policy", "set", "/a"}), kExitUsage);
  EXPECT_NE(Err().find("for example --replicas 3"), std::string::npos) << Err();
}

TEST_F(CommandsTest, AnUnknownClusterIsUnreachable) {
  Context context;
  context.connect = [](const client::ClientOptions&) -> Result<std::unique_ptr<client::Client>> {
    return Status(StatusCode::kUnavailable, "nobody listens at nowhere:1");
  };
  context.out = &out_;
  context.err = &err_;
  const char* argv[] = {"cairn", "ls", "cairn://nowhere:1/"};
  EXPECT_EQ(RunCommandLine(context, 3, argv), kExitUnavailable);
  EXPECT_NE(Err().find("nobody listens"), std::string::npos);
}

TEST(ScrubTextTest, ADiskThatWasNeverReadToItsEndSaysSo) {
  proto::ScrubStatus scrub;
  scrub.set_rate_bytes_per_s(8 << 20);
  EXPECT_EQ(ScrubText(scrub), "no bad blocks; never complete yet");
}

TEST(ChunkCommandTest, IdsAreDecimalOrHexadecimal) {
  EXPECT_EQ(*ParseChunkId("42"), 42U);
  EXPECT_EQ(*ParseChunkId("0x2A"), 42U);
  for (const char* bad : {"0", "0x", "0x0", "4x", "0x1g", "99999999999999999999", ""})
    EXPECT_FALSE(ParseChunkId(bad).ok()) << bad;
  EXPECT_TRUE(LooksLikeChunkId("0x2a"));
  EXPECT_FALSE(LooksLikeChunkId("/42"));
  EXPECT_FALSE(LooksLikeChunkId("file"));
}

TEST(ChunkCommandTest, AnExplanationNamesReplicasReasonsAndTheNextAttempt) {
  proto::ExplainChunkResponse chunk;
  chunk.set_chunk(42);
  chunk.set_path("/precious");
  chunk.set_state("sealed");
  chunk.set_replicas(3);
  chunk.set_write_quorum(2);
  chunk.mutable_sealed()->set_epoch(7);
  chunk.mutable_sealed()->set_seq(3);
  auto* member = chunk.add_members();
  member->set_server(2);
  member->set_address("127.0.0.1:5");
  member->set_state("corrupt");
  member->set_detail("block 17");
  chunk.add_reasons("2 of 3 copies are current");
  chunk.set_next_attempt("repair of cs2 in 3 s");
  const std::string text = ExplainText(chunk);
  for (const char* part :
       {"/precious", "0x000000000000002a", "7.3", "cs2", "corrupt", "block 17", "2 of 3", "in 3 s"}) {
    EXPECT_NE(text.find(part), std::string::npos) << part << " is missing in\n" << text;
  }
}

}  // namespace
}  // namespace cairn::cli
