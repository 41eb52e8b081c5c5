#include "master/recovery/backup_folder.h"

#include <gtest/gtest.h>

#include <thread>

#include "master/recovery/restore_report.h"
#include "master/store/rocksdb_store.h"
#include "tests/state/temp_dir.h"

namespace cairn::master {
namespace {

TEST(BackupFolder, MastersThatShareADirectoryLeaveEachOthersWorkAlone) {
  const TempDir dir;
  const auto store = *OpenRocksdbStore({.directory = dir.Sub("m")});
  BackupFolder folder(store.get(), dir.Sub("backups"), 2);
  const std::jthread other([folder](const std::stop_token& stop) {
    while (!stop.stop_requested()) {
      EXPECT_TRUE(folder.Prepare().ok());
      std::this_thread::sleep_for(std::chrono::milliseconds(1));
    }
  });
  for (int i = 0; i < 5; ++i) EXPECT_EQ(folder.Add(1'000 + i).message(), "");
  EXPECT_EQ(folder.List().size(), 2u);
}

TEST(BackupFolder, KeepsTheLastOnesWhateverTheClockSaysAndRemovesNothingElse) {
  const TempDir dir;
  const auto store = *OpenRocksdbStore({.directory = dir.Sub("m")});
  BackupFolder folder(store.get(), dir.Sub("backups"), 2);
  ASSERT_TRUE(folder.Add(4'000'000'000).ok());
  const std::string first = folder.List().at(0).path;
  const std::vector<std::string> others = {first + "-keep", first + ".tmp/CURRENT",
                                           first + ".tmp-monday/CURRENT", dir.Sub("backups/photos"),
                                           dir.Sub("backups/00000000-000001-20200101T000000Z")};
  for (const std::string& other : others) std::filesystem::create_directories(other);
  std::filesystem::create_directories(first + ".tmp-a1B2c3/meta.tmp");
  ASSERT_TRUE(folder.Add(2'000).ok());
  EXPECT_FALSE(std::filesystem::exists(first + ".tmp-a1B2c3"));
  ASSERT_TRUE(folder.Add(1'000).ok());

  const auto kept = folder.List();
  ASSERT_EQ(kept.size(), 2u);
  EXPECT_EQ(kept[0].unix_seconds, 2'000);
  EXPECT_EQ(kept[1].unix_seconds, 1'000);
  for (const std::string& other : others) EXPECT_TRUE(std::filesystem::exists(other)) << other;

  ASSERT_TRUE(RestoreReport::Begin(store.get(), Epoch(1)).ok());
  ASSERT_TRUE(folder.Add(3'000).ok());
  EXPECT_EQ(folder.List().size(), 3u) << "none goes while a restore is unconfirmed";
}

}  // namespace
}  // namespace cairn::master
