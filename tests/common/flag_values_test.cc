#include "common/flag_values.h"

#include <gtest/gtest.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <random>
#include <string>
#include <vector>

#include "common/command_pages.h"

namespace cairn {
namespace {

TEST(FlagValuesTest, EveryValueArrivesAsItWasGiven) {
  const std::vector<std::string> values = {
      "", "a", "=", "--", "--skip=", "--skip==", "--dry", "--dry=", "--x="};
  for (uint32_t seed = 0; seed < 500; ++seed) {
    SCOPED_TRACE(seed);
    std::mt19937 random(seed);
    std::vector<std::string> words, given, skipped, operands;
    size_t switches = 0;
    for (int i = 0; i < 5; ++i) {
      const std::string value = given.emplace_back(values[random() % values.size()]);
      if (random() % 2 == 0) {
        words.push_back("--skip=" + value);
      } else {
        words.insert(words.end(), {random() % 2 == 0 ? "--skip" : "-s", value});
      }
      for (; random() % 2 == 0; ++switches) words.emplace_back(random() % 2 == 0 ? "--dry" : "--dry=");
    }
    words.emplace_back("--");
    words.insert(words.end(), values.begin(), values.end());

    CLI::App app;
    app.add_option("-s,--skip", skipped)->allow_extra_args(false);
    app.add_flag("--dry");
    app.add_option("operands", operands);
    UnmarkEmptyValues(app);
    MarkEmptyValues(app, words);
    std::ranges::reverse(words);
    app.parse(words);
    EXPECT_EQ(skipped, given);
    EXPECT_EQ(app.count("--dry"), switches);
    EXPECT_EQ(operands, values);
  }
}

TEST(FlagValuesTest, RangeErrorsAreShort) {
  const auto error = [](const CLI::Validator& range, const std::string& text) {
    return DescribeRangeError("-n: " + range(text));
  };
  EXPECT_EQ(error(CLI::Range(0, 100), "1 to 2"), "-n: '1 to 2' is not a whole number from 0 to 100");
  EXPECT_EQ(error(CLI::Range(0.1, 100.0), "0"), "-n: '0' is not a number from 0.1 to 100");
  EXPECT_EQ(error(CLI::NonNegativeNumber, "1,0"),
            "-n: '1,0' is not a number from 0 up; write it without a comma");
  EXPECT_EQ(DescribeRangeError("-n: Value not in range to 1"), "-n: Value not in range to 1");
}

TEST(FlagValuesTest, PagesLeaveOutHiddenOptions) {
  CLI::App app;
  app.add_subcommand("copy")->add_flag("--unlisted")->group("");
  const PageOptions options{.program = "example", .version = "1"};
  EXPECT_EQ((ManPage(app, options) + BashCompletion(app, options)).find("unlisted"), std::string::npos);
}

}  // namespace
}  // namespace cairn
