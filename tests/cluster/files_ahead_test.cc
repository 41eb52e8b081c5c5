// Small files that are read one after the other are asked for ahead, and are never stale for it.
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <sstream>

#include "tests/cluster/file_ops.h"
#include "tests/cluster/harness.h"

namespace cairn::cluster_test {
namespace {

int64_t DataRequests(const std::string& mount) {
  return nlohmann::json::parse(Xattr(mount, "user.cairn.stats")).at("data_requests").get<int64_t>();
}

std::string ContentOf(const std::string& path) {
  std::stringstream text;
  text << std::ifstream(path).rdbuf();
  return text.str();
}

TEST(FilesAheadTest, TheNextFilesAreAskedForAndOnesThatChangeAreReadAnew) {
  const auto cluster = LocalCluster::Start({});
  ASSERT_NE(cluster, nullptr);
  constexpr int kFiles = 60;
  const auto name = [](int number) { return "/f" + std::to_string(number); };
  for (int i = 0; i < kFiles; ++i) std::ofstream(cluster->mount() + name(i)) << "old " << i;
  // Whoever reads them makes their writer seal them.
  const std::string first = cluster->AddMount();
  for (int i = 0; i < kFiles; ++i) ASSERT_EQ(ContentOf(first + name(i)), "old " + std::to_string(i));

  const std::string reader = cluster->AddMount();
  ASSERT_EQ(std::distance(std::filesystem::directory_iterator(reader), {}), kFiles);
  const int64_t before = DataRequests(reader);
  for (int i = 0; i < 10; ++i) ASSERT_EQ(ContentOf(reader + name(i)), "old " + std::to_string(i));
  EXPECT_GT(DataRequests(reader) - before, 15);

  for (int i = 10; i < kFiles; i += 2) std::fstream(cluster->mount() + name(i), std::ios::in | std::ios::out) << "new";
  for (int i = 10; i < kFiles; ++i) EXPECT_EQ(ContentOf(reader + name(i)), (i % 2 == 0 ? "new " : "old ") + std::to_string(i));
}

TEST(FilesAheadTest, SoTheyAreInTheOrderOfTheListingButNotWhereTheyWereWrittenWhole) {
  const auto cluster = LocalCluster::Start({});
  ASSERT_NE(cluster, nullptr);
  for (int i = 0; i < 60; ++i) std::ofstream(cluster->mount() + "/f" + std::to_string(i)) << "text";
  const auto requests_for = [](const std::string& mount, size_t files) {
    const std::vector<std::filesystem::path> listed(std::filesystem::directory_iterator(mount), {});
    const int64_t before = DataRequests(mount);
    for (size_t i = 0; i < files; ++i) EXPECT_EQ(ContentOf(listed.at(i)), "text");
    return DataRequests(mount) - before;
  };
  requests_for(cluster->AddMount(), 60);  // has them sealed
  EXPECT_GT(requests_for(cluster->AddMount(), 10), 15);
  EXPECT_EQ(requests_for(cluster->mount(), 60), 0);
}

}  // namespace
}  // namespace cairn::cluster_test
