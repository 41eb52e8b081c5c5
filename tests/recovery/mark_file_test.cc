#include "common/mark_file.h"

#include <gtest/gtest.h>

#include <fstream>
#include <random>

#include "chunkserver/control/history_keeper.h"
#include "common/daemon.h"
#include "tests/state/temp_dir.h"

namespace cairn {
namespace {

TEST(MarkFile, ReadsWhatWasWrittenAndNothingThatWasFlippedOrCut) {
  const master::TempDir dir;
  std::mt19937_64 random(33);
  for (size_t count = 1; count <= 6; ++count) {
    const std::string path = dir.Sub(std::to_string(count));
    std::vector<uint64_t> numbers(count);
    for (uint64_t& number : numbers) number = random();
    MarkFile file(path);
    EXPECT_FALSE(file.Read(count));
    ASSERT_TRUE(file.Write(numbers).ok());
    EXPECT_EQ(file.Read(count), numbers);
    const std::string whole = *ReadSmallFile(path);
    for (size_t at = 0; at < whole.size(); ++at) {
      std::string flipped = whole;
      flipped[at] = static_cast<char>(flipped[at] ^ (1 << (random() % 8)));
      for (const std::string& bad : {flipped, whole.substr(0, at)}) {
        std::ofstream(path) << bad;
        EXPECT_FALSE(file.Read(count)) << count << " numbers, at byte " << at;
      }
    }
  }
}

TEST(HistoryKeeper, TheLastMarkWinsOverThatOfADiskThatWasAway) {
  const master::TempDir dir;
  for (const char* disk : {"a/index", "b/index"}) std::filesystem::create_directories(dir.Sub(disk));
  EXPECT_FALSE(chunkserver::HistoryKeeper({dir.Sub("a")}).Get());
  proto::HistoryMark mark;
  mark.set_run(1);
  mark.set_log_index(900);
  chunkserver::HistoryKeeper({dir.Sub("a"), dir.Sub("b")}).Set(mark);
  mark.set_run(2);
  mark.set_log_index(100);  // after a restore
  chunkserver::HistoryKeeper({dir.Sub("b")}).Set(mark);
  const auto found = chunkserver::HistoryKeeper({dir.Sub("a"), dir.Sub("b")}).Get();
  ASSERT_TRUE(found);
  EXPECT_EQ(found->DebugString(), mark.DebugString());
}

}  // namespace
}  // namespace cairn
