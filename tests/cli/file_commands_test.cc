// What tests/coreutils cannot compare with GNU's programs: formats, guards, suggestions and requests made.
#include <gtest/gtest.h>

#include <iterator>
#include <random>

#include "cli/core/find_expression.h"
#include "tests/cli/commands_fixture.h"

namespace cairn::cli {
namespace {

std::vector<std::string> WordsOfLine(const std::string& line) {
  std::istringstream stream(line);
  return {std::istream_iterator<std::string>(stream), std::istream_iterator<std::string>()};
}

class FileCommandsTest : public CommandsTest {
 protected:
  std::string Output(const std::string& line) {
    EXPECT_EQ(Run(WordsOfLine(line)), kExitOk) << line << ": " << Err();
    return Out();
  }
  void ExpectOutput(const std::string& line, const std::string& part) {
    EXPECT_NE(Output(line).find(part), std::string::npos) << line << ": " << Out();
  }
  void ExpectError(const std::string& line, int code, const std::string& part) {
    EXPECT_EQ(Run(WordsOfLine(line)), code) << line;
    EXPECT_NE(Err().find(part), std::string::npos) << line << ": " << Err();
  }
  void Upload(const std::string& name, size_t bytes) {
    WriteLocal(name, std::string(bytes, 'x'));
    Output("cp " + Local(name) + " cairn:/" + name);
  }
};

TEST_F(FileCommandsTest, SizesAreScaledAndSorted) {
  Upload("a", 1536);
  Upload("b", 3000);
  ExpectOutput("ls -lh /a", " 1.5K ");
  ExpectOutput("ls -lH /a", " 1.5K ");
  ExpectOutput("ls -n /a", " 1536 ");
  EXPECT_EQ(Output("ls -S"), "b\na\n");
  EXPECT_EQ(Output("du -sb /"), "4536\t/\n");
  EXPECT_EQ(Output("du -sh --apparent-size /a"), "1.5K\t/a\n");
  EXPECT_EQ(Output("find / -type f -size +1.5KiB"), "/b\n");
  ExpectError("du -B0", kExitUsage, "-B");
}

TEST_F(FileCommandsTest, DfShowsTheChosenUnitOrInodes) {
  const auto space = *cairn::testing::FakeClient(cluster_).StatFs(kRootInode);
  EXPECT_EQ(WordsOfLine(Output("df -B1")).at(6), std::to_string(space.total_bytes));
  EXPECT_EQ(WordsOfLine(Output("df -Pm")).at(6), std::to_string(space.total_bytes >> 20));
  EXPECT_EQ(WordsOfLine(Output("df -i")).at(8), std::to_string(space.files_free));
  EXPECT_EQ(WordsOfLine(Output("df -hT")).at(7), "cairn");
  EXPECT_EQ(Output("df -h"), Output("df -H"));
}

TEST_F(FileCommandsTest, ALiteralNameIsNoPattern) {
  Output("mkdir /[d] /d");
  Output("touch /a* /ab /[d]/x /d/y");
  EXPECT_EQ(Output("ls /[d]/*"), "/[d]/x\n");
  Output("rm -rf /a* /a* /[d]");
  Output("rm -f --no-glob /a*");
  EXPECT_EQ(Output("ls"), "ab\nd\n");
}

TEST_F(FileCommandsTest, BracketsAloneChangeNothingUnlessAskedFor) {
  Output("touch /r1");
  for (const char* line : {"rm -f /r[1]", "mv /r[1] /s", "chmod 0 /r[1]", "find /r[1] -delete"}) {
    ExpectError(line, kExitFailure, "--glob");
  }
  EXPECT_EQ(Output("ls /r[1]"), "/r1\n");
  Output("rm --glob /r[1]");
  EXPECT_EQ(Output("ls"), "");
}

TEST_F(FileCommandsTest, APatternNeverSuppliesTheDestinationOrHidesAnOutage) {
  Output("touch /a1 /a2");
  ExpectError("mv /a?", kExitUsage, "destination");
  ExpectError("mv /a? /new", kExitFailure, "target directory");
  cluster_->Fail("readdir", {StatusCode::kUnavailable, "no master"});
  ExpectError("rm -f /a?", kExitUnavailable, "no master");
  Output("mkdir /d");
  EXPECT_EQ(Output("mv -v /a? /d"), "renamed /a1 -> /d/a1\nrenamed /a2 -> /d/a2\n");
}

TEST_F(FileCommandsTest, RmRefusesTheRootAndDots) {
  Output("mkdir -p /d/e");
  Output("ln -s / /root");
  for (const char* path : {"/", "//", "/.", "/root/", "/d/..", "/d/./", "/d/e/../"}) {
    EXPECT_EQ(Run({"rm", "-rf", path}), kExitFailure) << path;
  }
  EXPECT_EQ(Output("ls /d"), "e\n");
}

TEST_F(FileCommandsTest, RmOfALinkWithATrailingSlashLeavesItsTargetAlone) {
  Output("mkdir -p /d/e");
  Output("ln -s d /link");
  Output("rm -r /link/");
  EXPECT_EQ(Output("ls /"), "d\n");
  EXPECT_EQ(Output("ls /d"), "e\n");
}

TEST_F(FileCommandsTest, RemovalStopsWhenTheMasterIsGone) {
  Output("mkdir /d");
  Output("touch /d/a /d/b");
  for (const char* line : {"rm -r /d", "find /d -delete"}) {
    cluster_->Fail("unlink", {StatusCode::kUnavailable, "no master"});
    ExpectError(line, kExitUnavailable, "no master");
  }
  EXPECT_EQ(Output("ls /d"), "a\nb\n");
}

TEST_F(FileCommandsTest, AModeMayBeginWithAMinus) {
  Output("mkdir -m 700 /d");
  Output("chmod -R -w /d");
  ExpectOutput("ls -ld /d", "dr-x------");
}

TEST_F(FileCommandsTest, FindAsksOnlyForTheAttributesThatDecide) {
  Output("touch /a /b /c");
  cluster_->attributes_in_listings = false;
  const auto requests = [&](const std::string& line) {
    const int before = cluster_->Calls("getattr") + cluster_->Calls("lookup");
    Output(line);
    return cluster_->Calls("getattr") + cluster_->Calls("lookup") - before;
  };
  const int for_root = requests("stat /");
  EXPECT_EQ(requests("find /"), for_root);
  EXPECT_EQ(requests("find / -type f -name a"), for_root);
  EXPECT_EQ(requests("find / -name a -size 0 -mtime -1"), for_root + 1);
  EXPECT_EQ(requests("find / --name a --json"), for_root + 1);
  EXPECT_EQ(requests("find / -size 0"), for_root + 3);
}

TEST_F(FileCommandsTest, FindDeletesNothingInDoubt) {
  Output("touch /a");
  ExpectError("find -name a -delete", kExitUsage, "needs a path");
  ExpectError("find / -name a -prune -o -delete", kExitUsage, "-prune");
  ExpectError("find / -delete -nmae b", kExitUsage, "'-name'");
  EXPECT_EQ(Run({"find", "/", "--name", "", "-delete"}), kExitUsage);
  EXPECT_EQ(Run({"find", "/", "-name", "", "-delete"}), kExitOk);
  cluster_->Fail("lookup", {StatusCode::kUnavailable, "no master"});
  ExpectError("find / -type f ! -mtime -7 -delete", kExitUnavailable, "no master");
  EXPECT_EQ(Output("ls"), "a\n");
}

TEST_F(FileCommandsTest, FindMixesOptionsWithItsExpression) {
  Output("mkdir -p /d/--json");
  Output("touch /f");
  EXPECT_EQ(Output("find -name --json"), "/d/--json\n");
  EXPECT_EQ(Output("find / -name d -o -name f --type d"), "/d\n");
  EXPECT_EQ(Output("find /d /f -depth -print -quit"), "/d/--json\n");
  ExpectOutput("find /d -ls", " drwx");
}

TEST_F(FileCommandsTest, FindRoundsAgesAsGnuFindDoes) {
  Output("touch /f");
  cairn::testing::FakeClient client(cluster_);
  client::SetAttributes change;
  change.mtime = client::TimeSpec{time(nullptr) - 3601, 0};
  ASSERT_TRUE(client.SetAttr({}, client.Lookup({}, kRootInode, "f")->attr.inode, change).ok());
  EXPECT_EQ(Output("find /f -mmin 61 -mmin +60 -mmin -61 -mtime 0 -mtime +1h -mtime -1h5m"), "/f\n");
  EXPECT_EQ(Output("find /f -mmin 60 -o -mmin +61 -o -mtime +0 -o -mtime -1h -o -cmin +5"), "");
}

TEST_F(FileCommandsTest, LsAndListAreOneCommand) {
  for (const std::string group :
       {"", "server", "disk", "session", "lock", "trash", "loss", "quarantine", "xattr"}) {
    ExpectOutput(group + " ls --help", "--json");
    EXPECT_EQ(Output(group + " list --help"), Output("help " + group + " ls"));
  }
  Output("xattr set / user.a list");
  EXPECT_EQ(Output("xattr ls -l /"), "user.a=list\n");
}

TEST_F(FileCommandsTest, WrongNamesGetASuggestion) {
  ExpectError("stauts", kExitUsage, "mean 'status'");
  ExpectError("stauts --help", kExitUsage, "mean 'status'");
  ExpectError("help stauts", kExitUsage, "mean 'status'");
  ExpectError("sever list", kExitUsage, "mean 'server'");
  ExpectError("server drian cs1", kExitUsage, "mean 'drain'");
  ExpectError("drain cs1", kExitUsage, "'server drain'");
  ExpectError("rm --recursve /a", kExitUsage, "mean '--recursive'");
  ExpectError("rm -recursive /a", kExitUsage, "'-recursive'; did you mean '--recursive'");
  ExpectError("ls --mastr=x", kExitUsage, "mean '--master'");
  ExpectError("--json ls", kExitUsage, "after `cairn ls`");
  ExpectError("chown -h root /a", kExitUsage, "nothing was done");
  ExpectError("xyzzy", kExitUsage, "'xyzzy' (see");
  ExpectOutput("chown -h", "Usage");
  EXPECT_EQ(sessions_, 0);
}

TEST(FindExpressionTest, AcceptsExactlyTheWellFormedSequences) {
  const std::vector<std::string> vocabulary = {"-true", "-empty", "-print", "!", "(", ")", "-a", "-o"};
  std::mt19937 random(1);
  int accepted = 0;
  for (int round = 0; round < 20'000; ++round) {
    std::vector<std::string> words(1 + random() % 8);
    bool valid = true;
    bool after_test = false;
    int open = 0;
    for (std::string& word : words) {
      word = vocabulary[random() % vocabulary.size()];
      if (word == ")" || word == "-a" || word == "-o") valid &= after_test;
      if (word == "(") ++open;
      if (word == ")") valid &= --open >= 0;
      after_test = word.size() > 2 || word == ")";
    }
    valid &= after_test && open == 0;
    ASSERT_EQ(ParseFindExpression(words, {}).ok(), valid) << ::testing::PrintToString(words);
    accepted += valid ? 1 : 0;
  }
  EXPECT_GT(accepted, 1000);
}

TEST(FindExpressionTest, RefusesBadValuesAndDeepNesting) {
  for (const char* line :
       {"-name", "-type fd", "-type f,", "-size +", "-size 1x", "-mtime 2h", "-mtime --1", "-perm 9",
        "-maxdepth -1", "-links 99999999999999999999", "-name a b", "-exec rm"}) {
    EXPECT_EQ(ParseFindExpression(WordsOfLine(line), {}).code(), StatusCode::kInvalidArgument) << line;
  }
  EXPECT_FALSE(ParseFindExpression(std::vector<std::string>(200'000, "("), {}).ok());
}

}  // namespace
}  // namespace cairn::cli
