#include <fmt/format.h>
#include <gtest/gtest.h>

#include <random>
#include <string>
#include <utility>

#include "cli/transactions/script.h"

namespace cairn::cli {
namespace {

std::string QuotedForScript(const std::string& word) {
  std::string quoted = "\"";
  for (const char byte : word) {
    const bool special = byte == '"' || byte == '\\' || byte == '\n' || byte == '\0';
    quoted += special ? fmt::format("\\{:03o}", static_cast<int>(byte)) : std::string(1, byte);
  }
  return quoted + '"';
}

TEST(TransactionScriptTest, TakesCommentsQuotesAndWindowsText) {
  const auto lines = ParseTransactionScript(
      "\xef\xbb\xbf# first\r\n\r\n put /a\\ b '1\\n'\"#\\n\" mode=640 # why\r\nsymlink v2 "
      "/now\nrequire-inode /c 7");
  ASSERT_TRUE(lines.ok()) << lines.status().message();
  ASSERT_EQ(lines->size(), 3U);
  EXPECT_EQ(lines->at(0).number, 3U);
  EXPECT_EQ(lines->at(0).step.path, "/a b");
  EXPECT_EQ(lines->at(0).step.argument, "1\\n#\n");
  EXPECT_EQ(lines->at(0).step.mode, 0640U);
  EXPECT_EQ(lines->at(1).step.path, "/now");
  EXPECT_EQ(lines->at(2).step.version.inode, InodeId(7));
}

TEST(TransactionScriptTest, NamesTheLineAndTheMistake) {
  for (const auto& [line, reason] : {std::pair{"mkdri /a", "'mkdir'"},
                                     {"put /a balance 100", "quote"},
                                     {"put /a 'x", "not closed"},
                                     {"put /a \\400", "escape"},
                                     {"mkdir /a mode=9", "not a mode"},
                                     {"rename /a", "NEW-PATH"},
                                     {"require-version /a 7", "not a version"},
                                     {"require-version /a 0.1", "not a version"},
                                     {"require-version /a 1.18446744073709551616", "not a version"}}) {
    const std::string message = ParseTransactionScript(std::string("mkdir /d\n") + line).status().message();
    EXPECT_TRUE(message.starts_with("line 2: ") && message.find(reason) != std::string::npos)
        << line << ": " << message;
  }
}

TEST(TransactionScriptTest, AnyBytesSurviveQuotingAndACutWordIsRefused) {
  std::mt19937_64 random(40);
  for (int round = 0; round < 2000; ++round) {
    std::string content(random() % 40, '\0');
    for (char& byte : content) byte = static_cast<char>(random());
    const client::FileVersion version{InodeId(random() | 1), random()};
    const std::string head = "require-version /f " + client::FormatFileVersion(version) + "\nput /f ";
    const std::string word = QuotedForScript(content);
    const auto lines = ParseTransactionScript(head + word);
    ASSERT_TRUE(lines.ok()) << "round " << round;
    ASSERT_EQ(lines->at(0).step.version, version);
    ASSERT_EQ(lines->at(1).step.argument, content);
    ASSERT_EQ(ParseTransactionScript(head + word.substr(0, random() % word.size())).code(),
              StatusCode::kInvalidArgument);
  }
}

}  // namespace
}  // namespace cairn::cli
