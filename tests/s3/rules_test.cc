// The parsers of forms and of the settings of buckets.
#include <fnmatch.h>
#include <gtest/gtest.h>

#include <array>
#include <random>
#include <span>
#include <string>
#include <string_view>

#include "s3/rules/bucket_policy.h"
#include "s3/rules/lifecycle.h"
#include "s3/wire/form.h"
#include "s3/wire/text.h"

namespace cairn::s3 {
namespace {

std::string TextOfLetters(std::mt19937& random, std::string_view letters, size_t most) {
  std::string text(random() % most, ' ');
  for (char& c : text) c = letters[random() % letters.size()];
  return text;
}

TEST(Patterns, MatchAsThoseOfTheShell) {
  for (int seed = 0; seed < 20'000; ++seed) {
    std::mt19937 random(seed);
    const std::string pattern = TextOfLetters(random, "ab/*?", 7);
    const std::string text = TextOfLetters(random, "ab/*", 7);
    ASSERT_EQ(MatchesPattern(pattern, text), fnmatch(pattern.c_str(), text.c_str(), 0) == 0)
        << pattern << ' ' << text;
  }
}

Result<std::string> FileOfForm(std::string_view body, std::mt19937& random) {
  const auto source = [&](std::span<char> buffer) -> Result<size_t> {
    const size_t length = body.copy(buffer.data(), 1 + random() % 20);
    body.remove_prefix(length);
    return length;
  };
  CAIRN_ASSIGN_OR_RETURN(Form form, Form::Open("multipart/form-data; boundary=\"-b\"", source));
  for (std::string file;;) {
    std::array<char, 7> piece{};
    CAIRN_ASSIGN_OR_RETURN(const size_t length, form.ReadFile(piece));
    if (length == 0) return file;
    file.append(piece.data(), length);
  }
}

TEST(Forms, YieldTheirFileHoweverTheyArriveAndNeverWhenCut) {
  for (int seed = 0; seed < 2000; ++seed) {
    std::mt19937 random(seed);
    const std::string file = TextOfLetters(random, "\r\n-", 200);
    const std::string body =
        "---b\r\nContent-Disposition: form-data; name=file\r\n\r\n" + file + "\r\n---b--";
    ASSERT_EQ(*FileOfForm(body, random), file);
    ASSERT_FALSE(FileOfForm(body.substr(0, random() % body.size()), random).ok());
  }
}

Result<Lifecycle> RuleWith(const std::string& filter) {
  return ParseLifecycle("<LifecycleConfiguration><Rule><Status>Enabled</Status>" + filter +
                        "<Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>");
}

TEST(Lifecycles, RefuseAFilterThatTheyWouldReadAsEverything) {
  for (const char* filter :
       {"", "<Filter>a/</Filter>", "<Filter><prefix>a/</prefix></Filter>", "<Filter/><Prefix>a/</Prefix>",
        "<Prefix/><Prefix>a/</Prefix>", "<Prefix><Key>a/</Key></Prefix>",
        "<Filter><And/><Prefix>a/</Prefix></Filter>", "<Filter><Tag/></Filter>",
        "<Filter><ObjectSizeLessThan>1k</ObjectSizeLessThan></Filter>"})
    EXPECT_FALSE(RuleWith(filter).ok()) << filter;
  const auto sized = RuleWith("<Filter><ObjectSizeGreaterThan>5</ObjectSizeGreaterThan></Filter>");
  EXPECT_EQ(ExpirationOf(*sized, {"a", 5, 100}).unix_seconds, INT64_MAX);
  EXPECT_EQ(ExpirationOf(*sized, {"a", 6, 100}).unix_seconds, 2 * kDaySeconds);
}

// The example of AWS's guide: made on 2014-01-15 at 10:30 UTC, three days end as January 19 begins.
TEST(LifecycleDays, EndAtMidnightUnlessTheyAreShortened) {
  EXPECT_EQ(DaysAfter(1'389'781'800, 3, kDaySeconds), 1'390'089'600);
  EXPECT_EQ(DaysAfter(100, 3, 10), 131);
}

TEST(BucketPolicies, RefuseWhatTheyWouldHaveToIgnore) {
  const auto parse = [](const std::string& change) {
    return ParseBucketPolicy(R"({"Statement": {"Effect": "Allow", "Principal": "7", "Action": "s3:Get*", )"
                             R"("Resource": "arn:aws:s3:::b/*", )" +
                                 change + "}}",
                             "b");
  };
  for (const char* change :
       {R"("Condition": {"Bool": 1})", R"("NotAction": "s3:GetObject")", R"("Action": "s3:*")",
        R"("Effect": "deny")", R"("Action": "s3:GetObjekt")", R"("Action": "s3:ListBucket")",
        R"("Principal": "4294967296")", R"("Resource": "arn:aws:s3:::c/*")"})
    EXPECT_FALSE(parse(change).ok()) << change;
  const auto policy = parse(R"("Sid": "")");
  EXPECT_EQ(Judge(*policy, 7, "GetObject", "b/f"), Verdict::kAllowed);
  EXPECT_EQ(Judge(*policy, std::nullopt, "GetObject", "b/f"), Verdict::kSilent);
}

}  // namespace
}  // namespace cairn::s3
