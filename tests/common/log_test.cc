#include "common/log.h"

#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdlib>

namespace cairn {
namespace {

// The child's standard error is what the death test captures.
[[noreturn]] void LogWithJournalStream(uint64_t inode_offset) {
  struct stat own{};
  fstat(STDERR_FILENO, &own);
  const std::string stream = std::to_string(own.st_dev) + ":" + std::to_string(own.st_ino + inode_offset);
  setenv("JOURNAL_STREAM", stream.c_str(), 1);  // NOLINT(concurrency-mt-unsafe)
  (void)SetUpLogging({.program = "test"});
  CAIRN_LOG(Error, "one");
  CAIRN_LOG(Warning, "two");
  CAIRN_LOG(Info, "three");
  _exit(RecentLog().find('<') == std::string::npos ? 0 : 1);
}

TEST(LogDeathTest, OnlyTheJournalGetsPriorities) {
  EXPECT_EXIT(LogWithJournalStream(0), ::testing::ExitedWithCode(0), "^<3>2.*one\n<4>2.*two\n<6>2.*three\n$");
  EXPECT_EXIT(LogWithJournalStream(1), ::testing::ExitedWithCode(0), "^[^<]*three\n$");
}

}  // namespace
}  // namespace cairn
