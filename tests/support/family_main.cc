// The main function of a program that several tests are links to. It runs the cases of the link's sources.
#include <gtest/gtest.h>

#include <cerrno>
#include <iostream>
#include <sstream>
#include <string>
#include <string_view>

namespace {

// Empty if no test lists the source.
std::string TestOfSource(std::string_view path) {
  std::istringstream table(CAIRN_TEST_FILES);
  for (std::string source, test; table >> source >> test;) {
    if (path.ends_with(source)) return test;
  }
  return "";
}

}  // namespace

int main(int argc, char** argv) {
  testing::InitGoogleTest(&argc, argv);
  const std::string program = program_invocation_short_name;

  // Excluding the other files' cases leaves --gtest_filter its meaning.
  std::string filter = GTEST_FLAG_GET(filter);
  if (filter.find('-') == std::string::npos) filter += '-';
  bool found = false;
  const testing::UnitTest& all = *testing::UnitTest::GetInstance();
  for (int i = 0; i < all.total_test_suite_count(); ++i) {
    const testing::TestSuite& suite = *all.GetTestSuite(i);
    for (int j = 0; j < suite.total_test_count(); ++j) {
      const testing::TestInfo& test = *suite.GetTestInfo(j);
      const std::string owner = TestOfSource(test.file());
      if (owner.empty()) {
        std::cerr << program << ": no test would run the cases of " << test.file() << "\n";
        return 2;
      }
      if (owner == program) {
        found = true;
      } else {
        filter += std::string(":") + suite.name() + "." + test.name();
      }
    }
  }
  if (!found) {
    std::cerr << program << " has no cases; call this program through one of its links\n";
    return 2;
  }
  GTEST_FLAG_SET(filter, filter);

  // The cases are chosen by the time the program starts. This keeps the long filter out of the output.
  struct HideFilter : testing::EmptyTestEventListener {
    void OnTestProgramStart(const testing::UnitTest&) override { GTEST_FLAG_SET(filter, "*"); }
  };
  testing::UnitTest::GetInstance()->listeners().Append(new HideFilter);
  return RUN_ALL_TESTS();
}
