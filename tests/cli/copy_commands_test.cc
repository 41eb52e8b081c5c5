// `cairn cp` against an in-memory cluster.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <functional>
#include <nlohmann/json.hpp>
#include <sstream>
#include <thread>

#include "tests/cli/commands_fixture.h"

namespace cairn::cli {
namespace {

namespace fs = std::filesystem;
using cairn::testing::FakeClient;
using cairn::testing::FakeCluster;

TEST_F(CommandsTest, AFileGoesInAndComesBack) {
  const std::string content = "line\n" + std::string(3'000'000, 'x') + "end";
  WriteLocal("a", content);
  ASSERT_EQ(Run({"cp", Local("a"), "cairn:/copy"}), kExitOk) << Err();
  ::testing::internal::CaptureStdout();  // cat writes to descriptor 1, without a copy through a stream
  EXPECT_EQ(Run({"cat", "/copy"}), kExitOk);
  EXPECT_TRUE(::testing::internal::GetCapturedStdout() == content);
  ASSERT_EQ(Run({"cp", "cairn:/copy", Local("back")}), kExitOk) << Err();
  EXPECT_TRUE(ReadLocal("back") == content);
  EXPECT_EQ(Names("/"), (std::vector<std::string>{"copy"})) << "no temporary name may stay";
}

TEST_F(CommandsTest, WithinTheClusterTheChunkserversCopy) {
  const std::string content = "line\n" + std::string(3'000'000, 'x') + "end";
  WriteLocal("a", content);
  ASSERT_EQ(Run({"cp", Local("a"), "cairn:/first"}), kExitOk) << Err();
  EXPECT_EQ(cluster_->copied_bytes(), 0u);
  ASSERT_EQ(Run({"cp", "--verify", "cairn:/first", "cairn:/second"}), kExitOk) << Err();
  EXPECT_EQ(cluster_->copied_bytes(), content.size());
  ASSERT_EQ(Run({"cp", "cairn:/second", Local("back")}), kExitOk) << Err();
  EXPECT_TRUE(ReadLocal("back") == content);
  EXPECT_EQ(cluster_->copied_bytes(), content.size());
  // Over a longer file, and of an empty one.
  WriteLocal("b", "short");
  ASSERT_EQ(Run({"cp", Local("b"), "cairn:/b"}), kExitOk) << Err();
  ASSERT_EQ(Run({"cp", "cairn:/b", "cairn:/second"}), kExitOk) << Err();
  ASSERT_EQ(Run({"cp", "cairn:/second", Local("back")}), kExitOk) << Err();
  EXPECT_EQ(ReadLocal("back"), "short");
  WriteLocal("c", "");
  ASSERT_EQ(Run({"cp", Local("c"), "cairn:/c"}), kExitOk) << Err();
  ASSERT_EQ(Run({"cp", "cairn:/c", "cairn:/second"}), kExitOk) << Err();
  ASSERT_EQ(Run({"cp", "cairn:/second", Local("back")}), kExitOk) << Err();
  EXPECT_EQ(ReadLocal("back"), "");
}

TEST_F(CommandsTest, ATreeGoesInAndComesBackWithModesTimesAndLinks) {
  WriteLocal("tree/a", "A");
  WriteLocal("tree/sub/b", "B");
  WriteLocal("tree/sub/odd \xff name\n", "odd");
  fs::create_symlink("sub/b", Local("tree/link"));
  ASSERT_EQ(chmod(Local("tree/a").c_str(), 0640), 0);
  const timespec times[2] = {{.tv_sec = 1'000'000'000, .tv_nsec = 5},
                             {.tv_sec = 1'000'000'000, .tv_nsec = 5}};
  ASSERT_EQ(utimensat(AT_FDCWD, Local("tree/a").c_str(), times, 0), 0);
  ASSERT_EQ(Run({"cp", "-a", Local("tree"), "cairn:/in"}), kExitOk) << Err();
  ASSERT_EQ(Run({"cp", "-a", "cairn:/in", Local("out")}), kExitOk) << Err();
  EXPECT_EQ(ReadLocal("out/a"), "A");
  EXPECT_EQ(ReadLocal("out/sub/b"), "B");
  EXPECT_EQ(ReadLocal("out/sub/odd \xff name\n"), "odd");
  EXPECT_EQ(fs::read_symlink(Local("out/link")), "sub/b");
  struct stat info {};
  ASSERT_EQ(stat(Local("out/a").c_str(), &info), 0);
  EXPECT_EQ(info.st_mode & 07777, 0640U);
  EXPECT_EQ(info.st_mtim.tv_sec, 1'000'000'000);
}

TEST_F(CommandsTest, IntoAnExistingDirectoryTheNameIsKept) {
  WriteLocal("a", "A");
  ASSERT_EQ(Run({"mkdir", "/dir"}), kExitOk) << Err();
  ASSERT_EQ(Run({"cp", Local("a"), "cairn:/dir"}), kExitOk) << Err();
  EXPECT_EQ(Names("/dir"), (std::vector<std::string>{"a"}));
  EXPECT_NE(Run({"cp", Local("a"), "cairn:/absent/"}), kExitOk) << "a trailing slash names a directory";
  EXPECT_NE(Run({"cp", Local("a"), "cairn:/absent/b"}), kExitOk);
}

TEST_F(CommandsTest, ZerosAreWrittenWhereNothingReadsAsZeros) {
  const std::string content = std::string(300'000, '\0') + "middle" + std::string(300'000, '\0');
  WriteLocal("a", content);
  ASSERT_EQ(Run({"cp", Local("a"), "cairn:/a"}), kExitOk) << Err();
  ASSERT_EQ(mkfifo(Local("pipe").c_str(), 0600), 0);
  for (const std::string& source : {std::string("cairn:/a"), Local("a")}) {
    std::string got;
    std::thread reader([&] { got = ReadLocal("pipe"); });
    EXPECT_EQ(Run({"cp", source, Local("pipe")}), kExitOk) << Err();
    reader.join();
    EXPECT_TRUE(got == content) << source << ": " << got.size() << " bytes";
  }
}

TEST_F(CommandsTest, AReadOnlyFileIsCopiedAndStaysOne) {
  WriteLocal("a", "A");
  ASSERT_EQ(chmod(Local("a").c_str(), 0444), 0);
  ASSERT_EQ(Run({"cp", Local("a"), "cairn:/a"}), kExitOk) << Err();
  FakeClient client(cluster_);
  EXPECT_EQ(client::ResolvePath(client, {}, "/a", true)->attr.mode & 0777, 0444u);
  ASSERT_EQ(Run({"cp", "cairn:/a", Local("back")}), kExitOk) << Err();
  EXPECT_EQ(fs::status(Local("back")).permissions(), fs::perms(0444));
}

TEST_F(CommandsTest, StandardInputIsCopiedLikeAFile) {
  WriteLocal("in", "from standard input");
  WriteLocal("old", "old");
  ASSERT_EQ(chmod(Local("old").c_str(), 0600), 0);
  const auto copy = [&](std::vector<std::string> arguments) {
    const int kept = dup(STDIN_FILENO);
    const int file = open(Local("in").c_str(), O_RDONLY);
    dup2(file, STDIN_FILENO);
    const int code = Run(std::move(arguments));
    dup2(kept, STDIN_FILENO);
    close(file);
    close(kept);
    return code;
  };
  ASSERT_EQ(copy({"cp", "-n", "-", Local("old")}), kExitOk) << Err();
  EXPECT_EQ(ReadLocal("old"), "old") << "-n";
  ASSERT_EQ(copy({"cp", "-", Local("old")}), kExitOk) << Err();
  EXPECT_EQ(ReadLocal("old"), "from standard input");
  EXPECT_EQ(fs::status(Local("old")).permissions(), fs::perms(0600)) << "it was private";
  ASSERT_EQ(copy({"cp", "-", "cairn:/new"}), kExitOk) << Err();
  ASSERT_EQ(Run({"cp", "cairn:/new", Local("back")}), kExitOk) << Err();
  EXPECT_EQ(ReadLocal("back"), "from standard input");
}

TEST_F(CommandsTest, AFileThatIsReplacedKeepsItsAclAndAttributes) {
  const std::string acl = "system.posix_acl_access";
  WriteLocal("a", "A");
  ASSERT_EQ(Run({"cp", Local("a"), "cairn:/a"}), kExitOk) << Err();
  FakeClient client(cluster_);
  const auto inode = [&](const std::string& path) { return client::ResolvePath(client, {}, path, true)->attr.inode; };
  const InodeId old = inode("/a");
  ASSERT_TRUE(client.SetXattr({}, old, acl, "bob may", 0).ok());
  ASSERT_TRUE(client.SetXattr({}, old, "user.note", "mine", 0).ok());
  ASSERT_TRUE(client.SetXattr({}, old, "security.capability", "of the old program", 0).ok());
  ASSERT_EQ(Run({"cp", Local("a"), "cairn:/a"}), kExitOk) << Err();
  ASSERT_NE(inode("/a"), old);
  EXPECT_EQ(*client.ListXattr({}, inode("/a")), (std::vector<std::string>{acl, "user.note"}));
  EXPECT_EQ(*client.GetXattr({}, inode("/a"), acl), "bob may");
  // The mode alone would give the group what the ACL's mask has.
  ASSERT_EQ(Run({"cp", "-p", "cairn:/a", "cairn:/b"}), kExitOk) << Err();
  EXPECT_EQ(*client.ListXattr({}, inode("/b")), std::vector<std::string>{acl});
  ASSERT_EQ(Run({"ln", "-s", "a", "/link"}), kExitOk) << Err();
  ASSERT_EQ(Run({"cp", "-p", "cairn:/link", "cairn:/c"}), kExitOk) << Err();
  EXPECT_EQ(*client.ListXattr({}, inode("/c")), std::vector<std::string>{acl}) << "of what the link leads to";
}

// The parser of the command line takes brackets for a list.
TEST_F(CommandsTest, NamesInSquareBracketsAreTakenAsTheyAre) {
  WriteLocal("[1999]", "album");
  WriteLocal("[1999] Foo [FLAC]", "another");
  WriteLocal("1999", "a year");
  const fs::path before = fs::current_path();
  fs::current_path(local_);
  EXPECT_EQ(Run({"cp", "1999", "[1999]", "[1999] Foo [FLAC]", "cairn:/"}), kExitOk) << Err();
  fs::current_path(before);
  EXPECT_EQ(Names("/"), (std::vector<std::string>{"1999", "[1999]", "[1999] Foo [FLAC]"}));
  EXPECT_EQ(Run({"rm", "[/1999]"}), kExitFailure) << "no absolute path";
  EXPECT_EQ(Names("/").size(), 3u);
  ASSERT_EQ(Run({"xattr", "set", "/1999", "user.tags", "[1, 2]"}), kExitOk) << Err();
  ASSERT_EQ(Run({"xattr", "get", "/1999", "user.tags"}), kExitOk) << Err();
  EXPECT_NE(Out().find("[1, 2]"), std::string::npos) << Out();
  ASSERT_EQ(Run({"find", "/", "--name", "[12]*"}), kExitOk) << Err();
  EXPECT_EQ(Out(), "/1999\n");
}

// Data that was moved, with links left where it was.
TEST_F(CommandsTest, ALinkIsNotCopiedOverWhatItLeadsTo) {
  WriteLocal("a", "A");
  ASSERT_EQ(Run({"mkdir", "/from", "/to"}), kExitOk) << Err();
  ASSERT_EQ(Run({"cp", Local("a"), "cairn:/to/x"}), kExitOk) << Err();
  ASSERT_EQ(Run({"ln", "-s", "../to/x", "/from/x"}), kExitOk) << Err();
  EXPECT_EQ(Run({"cp", "-r", "cairn:/from/x", "cairn:/to"}), kExitFailure);
  EXPECT_NE(Err().find("same file"), std::string::npos) << Err();
  ASSERT_EQ(Run({"cp", "cairn:/to/x", Local("back")}), kExitOk) << Err();
  EXPECT_EQ(ReadLocal("back"), "A");
}

TEST_F(CommandsTest, ASlashBehindADirectoryChangesNothing) {
  ASSERT_EQ(Run({"mkdir", "/from", "/from/inner", "/copied", "/moved"}), kExitOk) << Err();
  ASSERT_EQ(Run({"cp", "-r", "cairn:/from/", "cairn:/copied"}), kExitOk) << Err();
  EXPECT_EQ(Run({"ls", "/copied/from/inner"}), kExitOk) << Err();
  ASSERT_EQ(Run({"mv", "/from/", "/moved"}), kExitOk) << Err();
  EXPECT_EQ(Run({"ls", "/moved/from/inner"}), kExitOk) << Err();
}

TEST_F(CommandsTest, SourcesOfOneNameDoNotReplaceEachOther) {
  ASSERT_EQ(Run({"mkdir", "/a", "/b", "/all"}), kExitOk) << Err();
  WriteLocal("one", "one");
  WriteLocal("two", "two");
  ASSERT_EQ(Run({"cp", Local("one"), "cairn:/a/log"}), kExitOk) << Err();
  ASSERT_EQ(Run({"cp", Local("two"), "cairn:/b/log"}), kExitOk) << Err();
  EXPECT_EQ(Run({"cp", "cairn:/a/log", "cairn:/b/log", Local("")}), kExitFailure);
  EXPECT_EQ(ReadLocal("log"), "one");
  EXPECT_EQ(Run({"mv", "/a/log", "/b/log", "/all"}), kExitFailure);
  EXPECT_EQ(Names("/all"), (std::vector<std::string>{"log"}));
  EXPECT_EQ(Names("/b"), (std::vector<std::string>{"log"})) << Err();
}

TEST_F(CommandsTest, AFailedCopyLeavesNothingBehind) {
  WriteLocal("a", "A");
  cluster_->Fail("write", {StatusCode::kNoSpace, "the cluster is full"}, 100);
  EXPECT_NE(Run({"cp", Local("a"), "cairn:/copy"}), kExitOk);
  EXPECT_NE(Err().find("the cluster is full"), std::string::npos) << Err();
  EXPECT_TRUE(Names("/").empty());
}

TEST_F(CommandsTest, AnOldFileStaysWholeWhenItsReplacementFails) {
  WriteLocal("a", "old");
  ASSERT_EQ(Run({"cp", Local("a"), "cairn:/copy"}), kExitOk) << Err();
  WriteLocal("a", "new content");
  cluster_->Fail("close", {StatusCode::kNoQuorum, "1 of 2 confirmations"}, 100);
  cluster_->Fail("flush", {StatusCode::kNoQuorum, "1 of 2 confirmations"}, 100);
  EXPECT_NE(Run({"cp", Local("a"), "cairn:/copy"}), kExitOk);
  cluster_->Fail("close", {StatusCode::kIoError, ""}, 0);
  cluster_->Fail("flush", {StatusCode::kIoError, ""}, 0);
  ASSERT_EQ(Run({"cp", "cairn:/copy", Local("back")}), kExitOk) << Err();
  EXPECT_EQ(ReadLocal("back"), "old");
}

TEST_F(CommandsTest, VerifyReadsInASessionOfItsOwn) {
  WriteLocal("a", "A");
  ASSERT_EQ(Run({"cp", "--verify", Local("a"), "cairn:/copy"}), kExitOk) << Err();
  EXPECT_GE(sessions_, 2);
}

TEST_F(CommandsTest, VerifyNeedsSidesThatCanBeReadAgain) {
  WriteLocal("a", "A");
  EXPECT_EQ(Run({"cp", "--verify", Local("a"), "-"}), kExitUsage);
  EXPECT_EQ(Run({"cp", "--verify", "-", "cairn:/copy"}), kExitUsage);
  EXPECT_NE(Err().find("not possible with -"), std::string::npos) << Err();
  EXPECT_TRUE(Names("/").empty());
}

TEST_F(CommandsTest, WhatWasLeftAsItIsIsNotVerified) {
  WriteLocal("tree/a", "ours");
  WriteLocal("tree/b", "ours");
  ASSERT_EQ(Run({"cp", "-r", Local("tree"), "cairn:/tree"}), kExitOk) << Err();
  WriteLocal("tree/a", "changed");
  WriteLocal("tree/c", "new");
  ASSERT_EQ(Run({"cp", "-r", "-n", "--verify", Local("tree/."), "cairn:/tree"}), kExitOk) << Err();
  EXPECT_NE(Err().find("verified: 1 files"), std::string::npos) << Err();
}

TEST_F(CommandsTest, QuietCopiesSayNothing) {
  WriteLocal("a", "A");
  progress_line_ms_ = 1;
  cluster_->Hold("write");
  cluster_->Hold("read");
  std::thread copy([&] { EXPECT_EQ(Run({"cp", "-q", "--verify", Local("a"), "cairn:/copy"}), kExitOk); });
  for (const char* held : {"write", "read"}) {
    cluster_->AwaitHeld(held);
    usleep(50'000);  // for lines that must not come
    cluster_->Release(held);
  }
  copy.join();
  EXPECT_EQ(Err(), "");
}

TEST_F(CommandsTest, ADirectoryThatDoesNotNameItsCopyGivesWhatIsInIt) {
  using Strings = std::vector<std::string>;
  WriteLocal("tree/sub/x", "x");
  int number = 0;
  for (const std::string source : {"tree/.", "tree/./", "tree/sub/.."}) {
    const std::string to = "/to" + std::to_string(++number);
    ASSERT_EQ(Run({"cp", "-r", Local(source), "cairn:" + to}), kExitOk) << Err();
    EXPECT_EQ(Names(to), Strings{"sub"}) << "it was made";
    ASSERT_EQ(Run({"cp", "-r", Local(source), "cairn:" + to}), kExitOk) << Err();
    EXPECT_EQ(Names(to), Strings{"sub"}) << "it was there";
  }
  ASSERT_EQ(Run({"cp", "-r", "cairn:/to1/.", "cairn:/"}), kExitOk) << Err();
  EXPECT_EQ(Names("/sub"), Strings{"x"}) << "the root can be filled too";
  ASSERT_EQ(Run({"cp", "-r", "cairn:/", Local("all")}), kExitOk) << Err();
  ASSERT_EQ(Run({"cp", "-r", "cairn:/", Local("all")}), kExitOk) << Err();
  EXPECT_EQ(ReadLocal("all/to1/sub/x"), "x");
}

TEST_F(CommandsTest, ResumeDoesNotGuessWhichDirectoryIsMeant) {
  using Strings = std::vector<std::string>;
  WriteLocal("tree/x", "x");
  ASSERT_EQ(Run({"cp", "-r", "--resume", Local("tree"), "cairn:/to"}), kExitOk) << Err();
  EXPECT_EQ(Run({"cp", "-r", "--resume", Local("tree"), "cairn:/to"}), kExitUsage);
  EXPECT_NE(Err().find("name the source " + Local("tree/.")), std::string::npos) << Err();
  EXPECT_EQ(Names("/to"), Strings{"x"});
  WriteLocal("tree/y", "y");
  ASSERT_EQ(Run({"cp", "-r", "--resume", Local("tree/."), "cairn:/to"}), kExitOk) << Err();
  EXPECT_EQ(Names("/to").size(), 2u);
  ASSERT_EQ(Run({"mkdir", "/to/tree"}), kExitOk) << Err();
  ASSERT_EQ(Run({"cp", "-r", "--resume", Local("tree"), "cairn:/to"}), kExitOk) << Err();
  EXPECT_EQ(Names("/to/tree").size(), 2u);
}

TEST_F(CommandsTest, ResumeGoesOnWithAPartInTheClusterThatNobodyElseHas) {
  WriteLocal("new", "new content");
  FakeClient other(cluster_);
  const auto part = other.Create(CurrentCaller(), kRootInode, ".copy.cairn-part", {.mode = 0600}, {.write = true});
  ASSERT_TRUE(part.ok());
  ASSERT_TRUE(other.Write(part->handle, 0, std::as_bytes(std::span("a longer beginning of something else"))).ok());
  const client::LockRequest lock{.handle = part->handle, .flock = true, .kind = client::LockKind::kExclusive, .owner = 7};
  other.RunLock(other.BeginLock(lock, [](const Status& status) { EXPECT_TRUE(status.ok()); }));
  std::thread copy([&] { EXPECT_EQ(Run({"cp", "--resume", Local("new"), "cairn:/copy"}), kExitOk) << Err(); });
  while (other.WaitingLocks() == 0) usleep(1000);
  EXPECT_EQ(Names("/"), std::vector<std::string>{".copy.cairn-part"});
  other.ReleaseHandleLocks(part->handle, 7);
  copy.join();
  EXPECT_EQ(Names("/"), std::vector<std::string>{"copy"});
  ASSERT_EQ(Run({"cp", "cairn:/copy", Local("back")}), kExitOk) << Err();
  EXPECT_EQ(ReadLocal("back"), "new content");
}

TEST_F(CommandsTest, ResumeKnowsItsPartWhereRootIsNobody) {
  if (getuid() != 0) GTEST_SKIP() << "needs root";
  cluster_->squash_root = true;
  WriteLocal("a", "A");
  FakeClient client(cluster_);
  ASSERT_TRUE(client.Create(CurrentCaller(), kRootInode, ".copy.cairn-part", {.mode = 0600}, {.write = true}).ok());
  ASSERT_EQ(Run({"cp", "--resume", Local("a"), "cairn:/copy"}), kExitOk) << Err();
  EXPECT_EQ(Names("/"), std::vector<std::string>{"copy"});
  client::Caller other = CurrentCaller();
  other.uid = 1000;
  ASSERT_TRUE(client.Create(other, kRootInode, ".b.cairn-part", {.mode = 0666}, {.write = true}).ok());
  EXPECT_EQ(Run({"cp", "--resume", Local("a"), "cairn:/b"}), kExitFailure);
  EXPECT_NE(Err().find("remove it"), std::string::npos) << Err();
}

}  // namespace
}  // namespace cairn::cli
