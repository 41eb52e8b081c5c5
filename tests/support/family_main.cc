// The main function of a cairn_test_family. Called as FAMILY_NAME_test, it runs the cases of NAME_test.cc.
#include <gtest/gtest.h>

#include <cerrno>
#include <iostream>
#include <string>
#include <string_view>

int main(int argc, char** argv) {
  testing::InitGoogleTest(&argc, argv);
  const std::string program = program_invocation_short_name;
  const std::string file = program.substr(program.find('_') + 1) + ".cc";

  // Excluding the other files' cases leaves --gtest_filter its meaning.
  std::string filter = GTEST_FLAG_GET(filter);
  if (filter.find('-') == std::string::npos) filter += '-';
  bool found = false;
  const testing::UnitTest& all = *testing::UnitTest::GetInstance();
  for (int i = 0; i < all.total_test_suite_count(); ++i) {
    const testing::TestSuite& suite = *all.GetTestSuite(i);
    for (int j = 0; j < suite.total_test_count(); ++j) {
      const testing::TestInfo& test = *suite.GetTestInfo(j);
      if (std::string_view(test.file()).ends_with("/" + file)) {
        found = true;
      } else {
        filter += std::string(":") + suite.name() + "." + test.name();
      }
    }
  }
  if (!found) {
    std::cerr << program << ": no case is in " << file << "; call this program through one of its links\n";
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
