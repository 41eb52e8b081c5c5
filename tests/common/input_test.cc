// Quantities, names and configuration files as people write them. CAIRN_FUZZ_SEED varies the random cases.
#include <gtest/gtest.h>

#include <random>

#include "common/config_file.h"
#include "common/input_text.h"
#include "common/quantity.h"
#include "tests/fuzz/mutator.h"

namespace cairn {
namespace {

using Words = std::vector<std::string>;

void ExpectQuantities(decltype(&ParseSize) parse, const std::vector<std::pair<const char*, uint64_t>>& good,
                      const Words& bad) {
  for (const auto& [text, expected] : good) {
    const auto value = parse(text, {});
    ASSERT_TRUE(value.ok()) << value.status().message();
    EXPECT_EQ(*value, expected) << text;
  }
  for (const std::string& text : bad) EXPECT_EQ(parse(text, {}).code(), StatusCode::kInvalidArgument) << text;
}

TEST(QuantityTest, SizesFollowCoreutils) {
  ExpectQuantities(ParseSize,
                   {{"010", 10},
                    {"10GB", 10'000'000'000},
                    {"10g", 10ULL << 30},
                    {"1.5GiB", 3 << 29},
                    {" 1.5\u00A0kib\r", 1536},
                    {".5Mi", 1 << 19},
                    {"1.1kB", 1100},
                    {"0.001 bytes", 1},
                    {"18446744073709551615", UINT64_MAX}},
                   {"", ".", "G", "-1", "1,5G", "1 000", "1e3", "1iB", "16E", "18446744073709551616", "1MB/s",
                    "5s", std::string(60, '9')});
}

TEST(QuantityTest, RatesAreBytesUnlessTheySayBits) {
  ExpectQuantities(ParseRate,
                   {{"100MB/s", 100'000'000},
                    {"8.0 MiB/s", 8 << 20},
                    {"64m", 64 << 20},
                    {"1Gbit/s", 125'000'000},
                    {"8 Mbps", 1'000'000}},
                   {"/s", "5/s", "1MB/h", "100Mb/s", "100MBps", "bit", "999Ebit"});
}

TEST(QuantityTest, DurationsAddUp) {
  ExpectQuantities(ParseSeconds,
                   {{"7", 7},
                    {"2h30m", 9000},
                    {"2H 30M", 9000},
                    {"1w", 604'800},
                    {"1.5 days", 129'600},
                    {"3 min", 180},
                    {"1:02:03", 3723},
                    {"0:05", 5},
                    {"1ms", 1},
                    {"999999999d", 86'399'999'913'600}},
                   {"", "h", "2h30", "1m2d", "1y6m", "1h1h", "1M", "1month", "1:60", "1:2", ":30",
                    "1:00:00:00", "-1s", "10MB", "9999999999y"});
}

TEST(QuantityTest, OnlyAnUnstatedUnitDrawsAWarning) {
  Words warnings;
  const WarningSink warn = [&warnings](const std::string& text) { warnings.push_back(text); };
  EXPECT_EQ(*ParseSeconds("0", {.name = "trash", .warn = warn}), 0U);
  EXPECT_EQ(*ParseSeconds("7s", {.name = "trash", .warn = warn}), 7U);
  EXPECT_EQ(*ParseSize("2", {.name = "--cache-mib", .bare_unit = 1 << 20, .warn = warn}), 2U << 20);
  EXPECT_EQ(*ParseSeconds("7", {.name = "trash", .warn = warn}), 7U);
  EXPECT_EQ(warnings, Words{"trash: '7' has no unit and means 7 seconds; write 7s if that is meant"});
  EXPECT_EQ(ParseSize("64", {.name = "cache", .minimum = 1 << 20, .maximum = 1 << 30}).status().message(),
            "cache: '64' means 64 bytes, which is not between 1MiB and 1GiB");
}

TEST(QuantityTest, RandomValuesParseBackExactly) {
  std::mt19937_64 random(fuzz::Seed());
  for (int i = 0; i < 5000; ++i) {
    uint64_t value = random();
    value >>= random() % 64;
    value <<= random() % 64;
    ASSERT_EQ(*ParseSize(ExactSize(value)), value);
    ASSERT_EQ(*ParseRate(ExactRate(value)), value);
    ASSERT_EQ(*ParseMilliseconds(ExactDuration(value * 900'000)), value * 900'000);
    const std::string thousands =
        std::to_string(value / 1000) + "." + std::to_string(1000 + value % 1000).substr(1);
    ASSERT_EQ(*ParseSize(thousands + "kB"), value);
    ASSERT_EQ(*ParseMilliseconds(thousands + "s"), value);
  }
}

TEST(InputTextTest, OnlyACloseNameIsSuggested) {
  const Words names = {"ls", "status", "stat", "session-lease-ms"};
  EXPECT_EQ(NearestName("stauts", names), "status");
  EXPECT_EQ(NearestName("sl", names), "ls");
  EXPECT_EQ(NearestName("SESSION_LEASE", names), "session-lease-ms");
  for (const char* unrelated : {"", "x", "colour"}) EXPECT_EQ(NearestName(unrelated, names), "");
}

TEST(InputTextTest, Utf16IsConvertedAndOtherBytesStay) {
  const std::u16string wide = u"\uFEFFa\u00E4\u20AC\U0001F600\r\n";
  std::string bytes(reinterpret_cast<const char*>(wide.data()), wide.size() * 2);
  EXPECT_EQ(DecodeText(bytes), "a\u00E4\u20AC\U0001F600\n");
  for (size_t i = 0; i < bytes.size(); i += 2) std::swap(bytes[i], bytes[i + 1]);
  EXPECT_EQ(DecodeText(bytes), "a\u00E4\u20AC\U0001F600\n");
  EXPECT_EQ(DecodeText("/caf\xE9"), "/caf\xE9");
}

TEST(ConfigFileTest, ValuesAreSplitOutsideQuotes) {
  const std::vector<std::pair<std::string, Words>> cases = {{"a b", {"a", "b"}},
                                                            {"a b , c", {"a b", "c"}},
                                                            {"[a b]", {"a b"}},
                                                            {"[]", {}},
                                                            {"[::1]:1", {"[::1]:1"}},
                                                            {"[::1], [::2]", {"[::1]", "[::2]"}},
                                                            {"[[::1]:1, b]", {"[::1]:1", "b"}},
                                                            {"it's # it's", {"it's"}},
                                                            {"a;b ; c", {"a;b"}},
                                                            {R"("a\"b\c")", {R"(a"b\c)"}},
                                                            {"\u201Ca b\u201D", {"a b"}}};
  for (const auto& [value, items] : cases)
    EXPECT_EQ(ParseConfig("key = " + value).at(0).items, items) << value;
}

TEST(ConfigFileTest, ABrokenLineDoesNotHideTheNext) {
  for (const std::string broken : {"a = [1,", "a: 1", "= 1", "a 1"}) {
    const auto entries = ParseConfig(broken + "\nb = [2]\n");
    ASSERT_EQ(entries.size(), 2U) << broken;
    EXPECT_NE(entries[0].error, "") << broken;
    EXPECT_EQ(entries[1].value, "2") << broken;
  }
}

TEST(ConfigFileTest, RandomLayoutsReadTheSame) {
  std::mt19937_64 random(fuzz::Seed());
  const auto pick = [&random](const Words& choices) { return choices[random() % choices.size()]; };
  for (int round = 0; round < 2000; ++round) {
    const std::string newline = pick({"\n", "\r\n", "\r"});
    std::string text = pick({"", "\xEF\xBB\xBF"});
    const auto add = [&](const Words& choices) {
      text += pick({"", " ", "\t "});
      text += pick(choices);
    };
    add({newline, "; a = [" + newline, "[Default]" + newline});
    add({"disk-tags", "DISK_TAGS", "--Disk-Tags", "\"disk-tags\""});
    add({"=[", "= [" + newline});
    Words items(random() % 4);
    for (std::string& item : items) {
      while (random() % 5 != 0) item += pick({"a", " ", "#", ";", ",", "=", "[", "]", "\u00E4"});
      add({'"' + item + '"', '\'' + item + '\''});
      add({",", "," + newline, ", # it's ]" + newline});
    }
    add({"]", "]" + newline, "] ; done"});
    const auto entries = ParseConfig(DecodeText(text));
    ASSERT_EQ(entries.size(), 1U) << text;
    ASSERT_EQ(entries[0].line, 2U) << text;
    ASSERT_EQ(entries[0].section + CanonicalKey(entries[0].name), "disk_tags") << text;
    ASSERT_EQ(entries[0].items, items) << text;
  }
}

}  // namespace
}  // namespace cairn
