// The parts of a copy that need a controlled source or clock.
#include "cli/copy/file_copier.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <random>
#include <sstream>
#include <utility>

#include "cli/copy/exclude.h"

namespace cairn::cli {
namespace {

// Runs `change` after the first read.
class DisturbedReader final : public Reader {
 public:
  DisturbedReader(std::unique_ptr<Reader> file, std::function<void()> change)
      : file_(std::move(file)), change_(std::move(change)) {}
  Result<size_t> Read(uint64_t offset, std::span<std::byte> buffer) override {
    auto got = file_->Read(offset, buffer);
    if (change_) std::exchange(change_, nullptr)();
    return got;
  }
  Result<uint64_t> NextData(uint64_t offset) override { return file_->NextData(offset); }
  Result<client::Attributes> Stat() override { return file_->Stat(); }

 private:
  const std::unique_ptr<Reader> file_;
  std::function<void()> change_;
};

class FileCopierTest : public ::testing::Test {
 protected:
  static constexpr uint64_t kSize = 3'000'000;

  void SetUp() override {
    ASSERT_NE(mkdtemp(root_.data()), nullptr);
    source_ = root_ + "/source";
    copy_ = root_ + "/copy";
    std::ofstream(copy_) << "old";
    context_.err = &err_;
  }
  void TearDown() override { std::filesystem::remove_all(root_); }

  static void Poke(const std::string& path, uint64_t offset, char byte) {
    std::fstream(path, std::ios::in | std::ios::out).seekp(static_cast<std::streamoff>(offset)).put(byte);
  }
  Status CopyDuring(std::function<void()> change, const CopyOptions& options = {}) {
    std::ofstream(source_) << std::string(kSize, 'x');
    std::filesystem::last_write_time(source_,
                                     std::filesystem::last_write_time(source_) - std::chrono::hours(1));
    DisturbedReader reader(tree_->Open(source_).value(), std::move(change));
    Progress progress(context_, true, "");
    CopyReporter reporter(context_, progress);
    return FileCopier(options, *tree_, *tree_, {}, reporter)
        .Copy({source_, copy_, tree_->Stat(source_, true).value()}, &reader)
        .status();
  }
  Comparison Compare() { return CompareContent(**tree_->Open(source_), **tree_->Open(copy_), {}).value(); }

  std::string root_ = "/tmp/cairn-file-copier-XXXXXX";
  std::string source_, copy_;
  std::stringstream err_;
  Context context_;
  const std::unique_ptr<Tree> tree_ = MakeLocalTree();
};

TEST_F(FileCopierTest, AChangedSourceLeavesTheDestinationAlone) {
  const std::function<void()> changes[] = {[&] { std::filesystem::resize_file(source_, 0); },
                                           [&] { Poke(source_, 0, 'y'); },
                                           [&] { std::ofstream(source_) << std::string(kSize + 1, 'y'); }};
  for (const bool linked : {false, true}) {
    if (linked) std::filesystem::create_hard_link(copy_, root_ + "/link");
    for (const auto& change : changes) {
      EXPECT_EQ(CopyDuring(change).code(), StatusCode::kFailedPrecondition);
      EXPECT_EQ(std::filesystem::file_size(copy_), 3U);
    }
  }
}

TEST_F(FileCopierTest, AGrowingSourceIsCopiedWithAWarningAndNotChased) {
  EXPECT_TRUE(CopyDuring([&] { std::ofstream(source_, std::ios::app) << std::string(kSize, 'y'); }).ok());
  EXPECT_GE(Compare().equal_bytes, kSize);
  EXPECT_LT(std::filesystem::file_size(copy_), 2 * kSize);
  EXPECT_NE(err_.str().find("grew"), std::string::npos);
}

TEST_F(FileCopierTest, NoClobberSparesAFileThatAppearsMeanwhile) {
  std::filesystem::remove(copy_);
  EXPECT_TRUE(CopyDuring([&] { std::ofstream(copy_) << "new"; }, {.no_clobber = true}).ok());
  EXPECT_EQ(std::filesystem::file_size(copy_), 3U);
}

TEST_F(FileCopierTest, ComparisonFindsAByteInAHoleOfEitherFile) {
  for (uint64_t seed = 0; seed < 20; ++seed) {
    SCOPED_TRACE(seed);
    std::mt19937_64 random(seed);
    const uint64_t size = 1 + random() % (uint64_t{1} << (20 + seed));
    std::ofstream(source_).close();
    std::filesystem::resize_file(source_, size);
    for (uint64_t i = 0; i < seed % 5; ++i) Poke(source_, random() % size, 'x');
    std::filesystem::remove(copy_);
    ASSERT_EQ(CopySparse(**tree_->Open(source_), **tree_->Create(copy_, 0600), 0, {}).value(), size);
    EXPECT_TRUE(Compare().identical);
    std::filesystem::resize_file(copy_, size + 1);
    EXPECT_FALSE(Compare().identical);
    const uint64_t offset = random() % size;
    Poke(seed % 2 == 0 ? source_ : copy_, offset, 'y');
    EXPECT_EQ(Compare().equal_bytes, offset);
  }
}

TEST(ThrottleTest, ChargesAddUpAndAPauseEarnsOneStep) {
  ManualClock clock;
  Throttle throttle(1000, &clock);
  EXPECT_EQ(throttle.Reserve(500) - clock.NowNanos(), 500 * kNanosPerMilli);
  EXPECT_EQ(throttle.Reserve(1500) - clock.NowNanos(), 2000 * kNanosPerMilli);
  clock.Advance(60 * kNanosPerSecond);
  EXPECT_EQ(throttle.Reserve(1000) - clock.NowNanos(), 900 * kNanosPerMilli);
}

TEST(ExcludeTest, SlashesAnchorAndWildcardsStayInOneName) {
  const auto excludes = [](const std::string& pattern, const std::string& path) {
    return IsExcluded({pattern}, path, client::FileType::kRegular);
  };
  for (const char* pattern : {"*.o", "obj/*.o", "/src/*/a.o", "./src/obj/a.o", "[ab].?"})
    EXPECT_TRUE(excludes(pattern, "/src/obj/a.o")) << pattern;
  for (const char* pattern : {"", "/", "a.o/", "/a.o", "bj/a.o", "src/*.o", "[", "\\"})
    EXPECT_FALSE(excludes(pattern, "/src/obj/a.o")) << pattern;
  EXPECT_TRUE(excludes("*.o", "a.o"));
  EXPECT_FALSE(excludes("/tmp", "tmp"));
}

}  // namespace
}  // namespace cairn::cli
