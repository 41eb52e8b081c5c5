#include "common/escape.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <random>
#include <vector>

#include "common/base64.h"
#include "common/json_names.h"

namespace cairn {
namespace {

TEST(Escape, ControlCharactersBecomeOctal) {
  EXPECT_EQ(EscapeLine(std::string("\0\t\n\r\x1b\x7f", 6)), R"(\000\011\012\015\033\177)");
  EXPECT_EQ(EscapeLine("\u0080\u009f\u2028"), R"(\302\200\302\237\342\200\250)");
  EXPECT_EQ(EscapeLine("\u202e\u202c\u2066\u2069"), R"(\342\200\256\342\200\254\342\201\246\342\201\251)");
  EXPECT_EQ(EscapeLines("a\tb\r\n"), "a\tb\\015\n");
}

TEST(Escape, OrdinaryNamesStay) {
  for (const char* name :
       {"", "a b~", "C:\\100\\new", "\u00a0é日本", "\U0001F469\u200d\U0001F4BB", "\U0010FFFF"}) {
    EXPECT_EQ(EscapeLine(name), name);
    EXPECT_EQ(EncodeName(name), name);
  }
}

TEST(Escape, MalformedUtf8IsEscapedByteByByte) {
  EXPECT_EQ(EscapeInvalidUtf8("\300\233 \340\237\277 \355\240\200 \364\220\200\200 \342\200"),
            R"(\300\233 \340\237\277 \355\240\200 \364\220\200\200 \342\200)");
  EXPECT_EQ(EncodeName("\351\\351\\134"), R"(\351\134351\134134)");
}

TEST(Escape, RandomNamesSurviveEveryForm) {
  const std::vector<std::string> pieces = {"\\",   "134",      "351",      "3",   "é",
                                           "\xc2", "\xe2\x80", "\xf0\x90", "\x9b"};
  for (unsigned seed = 0; seed < 5'000; ++seed) {
    SCOPED_TRACE(seed);
    std::mt19937 random(seed);
    std::string name;
    while (random() % 8 != 0)
      name +=
          random() % 3 == 0 ? std::string(1, static_cast<char>(random())) : pieces[random() % pieces.size()];
    ASSERT_TRUE(IsUtf8(EncodeName(name)));
    ASSERT_EQ(DecodeName(EncodeName(name)), name);
    const std::string line = EscapeLine(name);
    ASSERT_EQ(EscapeLine(line), line);
    ASSERT_TRUE(std::ranges::none_of(line, [](unsigned char c) { return c < ' '; }));

    const std::string text = JsonText({{"name", name}, {"list", {"plain", name}}}, -1);
    ASSERT_EQ(EscapeLine(text), text);
    auto parsed = nlohmann::json::parse(text);
    ASSERT_EQ(parsed.contains("name_base64"), parsed["name"].get<std::string>() != name);
    RestoreExactNames(parsed);
    ASSERT_EQ(parsed["name"].get<std::string>(), name);
    ASSERT_EQ(parsed["list"][1].get<std::string>(), name);
  }
}

TEST(Escape, AnEditedStringWinsOverItsCompanion) {
  auto document = nlohmann::json::parse(R"({"path": "/new", "path_base64": "L2NhZuk="})");
  RestoreExactNames(document);
  EXPECT_EQ(document["path"].get<std::string>(), "/new");
}

TEST(Base64Test, OnlyThePrefixDecoderAcceptsOtherSpellings) {
  EXPECT_EQ(Base64("\xfb\xff"), "+/8=");
  EXPECT_EQ(FromBase64("+/8="), "\xfb\xff");
  EXPECT_EQ(FromBase64(""), "");
  for (const char* text : {"+/8", "+/9=", "+/8==", "+/8=\n", "+/8=AAAA", "+/8-"}) {
    EXPECT_FALSE(FromBase64(text)) << text;
    EXPECT_EQ(FromBase64Prefix(text), "\xfb\xff") << text;
  }
}

}  // namespace
}  // namespace cairn
