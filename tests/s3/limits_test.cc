// What bounds a request: denials, the readers of a copy's source, and memory.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <array>
#include <memory>
#include <random>
#include <string>
#include <thread>

#include "s3/load/memory_budget.h"
#include "s3/rules/bucket_policy.h"
#include "s3/rules/readers.h"
#include "s3/wire/parsing_cost.h"
#include "s3/wire/xml.h"

namespace cairn::s3 {
namespace {

TEST(BucketPolicies, LoseNoDenyAndGainNoAllowByRepeatedKeys) {
  // The first value of each fits the request.
  constexpr std::array<std::array<const char*, 2>, 4> kMembers{
      {{R"("Effect": "Deny")", R"("Effect": "Allow")"},
       {R"("Principal": {"AWS": "7"})", R"("Principal": ["8"])"},
       {R"("Action": ["s3:GetObject"])", R"("\u0041ction": "s3:GetObjectAcl")"},
       {R"("Resource": "arn:aws:s3:::b/f")", R"("Resource": "arn:aws:s3:::b/g")"}}};
  for (int seed = 0; seed < 3000; ++seed) {
    std::mt19937 random(seed);
    std::string text = R"({"Id": {"Statement": {"Effect": "Deny"}})";
    bool denied = false;
    Verdict last = Verdict::kSilent;
    for (size_t left = 1 + random() % 3; left > 0; --left) {
      std::string members = R"("Sid": [{"Effect": "Deny"}], "Condition": null)";
      bool denies = true;
      last = Verdict::kAllowed;
      for (const auto& values : kMembers) {
        const size_t first = random() % 2;
        const size_t second = random() % 2;
        members += fmt::format(", {}, {}", values[first], values[second]);
        denies &= first == 0 || second == 0;
        if ((second == 0) == (&values == kMembers.data())) last = Verdict::kSilent;
      }
      denied |= denies;
      text += R"(, "Statement": )" + (random() % 2 == 0 ? "{" + members + "}" : "[{" + members + "}]");
    }
    const auto policy = ParseBucketPolicy(text + "}", "b");
    ASSERT_TRUE(policy.ok()) << text;
    ASSERT_EQ(Judge(*policy, 7, "GetObject", "b/f"), denied ? Verdict::kDenied : last) << text;
  }
}

TEST(SourcePermissions, SurviveTheirEncodingOrAdmitNobody) {
  for (uint32_t seed = 0; seed < 2000; ++seed) {
    std::mt19937 random(seed);
    Permissions file{static_cast<uint32_t>(random()), seed, seed % 01000, std::string(seed, ' ')};
    for (char& c : file.acl) c = static_cast<char>(random());
    ASSERT_EQ(DecodePermissions(EncodePermissions(file)), seed <= 1024 ? file : Permissions());
    ASSERT_EQ(ModeOfCopy({DecodePermissions(file.acl)}, {}), 0600U);
  }
}

TEST(ParsingCost, CoversWhatTheXmlParserAllocates) {
  constexpr std::array kPieces{"<a/>",     "<a/> ",         "<a/>>", "<a b='' c=''/>",
                               "<a>b</a>", "<![CDATA[]]>x", "text"};
  constexpr size_t kPageBytes = 32 << 10;
  static size_t allocated_bytes = 0;
  static const auto kAllocate = pugi::get_memory_allocation_function();
  const auto count = [](size_t bytes) {
    allocated_bytes += bytes;
    return kAllocate(bytes);
  };
  pugi::set_memory_management_functions(count, pugi::get_memory_deallocation_function());
  for (size_t seed = 0; seed < 100; ++seed) {
    std::mt19937 random(seed);
    std::string text = "<A>";
    for (size_t left = random() % 20'000; left > 0; --left)
      text += kPieces[(seed % 2 == 0 ? seed : random()) % kPieces.size()];
    text += "</A>";
    allocated_bytes = 0;
    EXPECT_TRUE(ParseXml(text, "A").ok());
    EXPECT_LE(allocated_bytes, ParsedXmlBytes(text) + kPageBytes) << seed;
  }
  pugi::set_memory_management_functions(kAllocate, pugi::get_memory_deallocation_function());
}

TEST(MemoryBudgets, LeaveRoomForOtherTenantsAndSmallRequests) {
  MemoryBudget budget(1 << 20, 1);
  auto held = std::make_unique<Reservation>(&budget, 1);
  ASSERT_TRUE(held->Add(600 << 10).ok());
  EXPECT_FALSE(Reservation(&budget, 1).Add(100 << 10).ok());
  EXPECT_TRUE(Reservation(&budget, 2).Add(9 << 20).ok());
  ASSERT_TRUE(held->Add(600 << 10).ok());
  EXPECT_FALSE(Reservation(&budget, 2).Add(100 << 10).ok());
  EXPECT_TRUE(Reservation(&budget, 1).Add(10 << 10).ok());
  const std::jthread finishing([&] { held.reset(); });
  EXPECT_TRUE(Reservation(&budget, 1).Await(100 << 10).ok());
}

}  // namespace
}  // namespace cairn::s3
