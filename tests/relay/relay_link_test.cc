// Relayed writes with real processes, from a client behind a shaped link.
#include <gtest/gtest.h>

#include <csignal>
#include <future>

#include "tests/cluster/file_ops.h"
#include "tests/cluster/shaped_link.h"

namespace cairn::cluster_test {
namespace {

class RelayLinkTest : public ::testing::Test {
 protected:
  void SetUp() override {
    if (const std::string why = Machines::WhyNot(); !why.empty()) GTEST_SKIP() << why;
    machines_ = Machines::Start({.disk_mib = 1024});
    ASSERT_NE(machines_, nullptr);
    ASSERT_EQ(machines_->WaitHealthy(60'000), "");
    mount_ = machines_->Mount("m1");
    ASSERT_NE(mount_, "");
    link_ = std::make_unique<ShapedLink>(*machines_, "m1", ShapedLink::Shape{.mbit = 200});
  }
  uint64_t Stat(const char* name) const {
    return nlohmann::json::parse(Xattr(mount_, "user.cairn.stats")).at(name);
  }
  // Fan-out would send three times the content. The margin allows for a fallback on a busy machine.
  void ExpectSentOnce(const std::string& what) {
    const uint64_t before = std::exchange(sent_, link_->sent_bytes());
    Figure(what + ": " + std::to_string((sent_ - before) * 100 / content_.size()) + " bytes sent per 100");
    EXPECT_LT(sent_ - before, content_.size() * 2) << what;
  }
  void WriteAndStrike(const std::string& path, int signal) {
    const uint64_t underway = Stat("bytes_relayed") + content_.size() / 4;
    auto written = std::async(std::launch::async, [&] { return WriteFile(path, content_, /*sync=*/true); });
    EXPECT_TRUE(WaitUntil([&] { return Stat("bytes_relayed") >= underway; }, 30'000, 5));
    machines_->Signal("cs2", signal);
    EXPECT_EQ(written.get(), 0);
    ExpectSentOnce("with signal " + std::to_string(signal));
  }

  const std::string content_ = Pattern(1, 24u << 20);
  std::unique_ptr<Machines> machines_;
  std::unique_ptr<ShapedLink> link_;
  std::string mount_;
  uint64_t sent_ = 0;
};

TEST_F(RelayLinkTest, MountsAndCopiesSendEachByteOnce) {
  ASSERT_EQ(WriteFile(mount_ + "/stream", content_, /*sync=*/true), 0);
  ExpectSentOnce("a stream");

  constexpr size_t kFileBytes = 300'000;
  for (size_t at = 0; at < content_.size(); at += kFileBytes)
    ASSERT_EQ(WriteFile(mount_ + "/" + std::to_string(at), content_.substr(at, kFileBytes)), 0);
  ExpectSentOnce("files of 300 kB");

  const std::string source = machines_->directory() + "/source";
  ASSERT_EQ(WriteFile(source, content_), 0);
  const RunResult copied = machines_->RunAt("m1", {"env", "CAIRN_IDENTITY=" + machines_->IdentityOf("mounts"),
                                                   "CAIRN_MASTER=" + machines_->AddressOf("master"),
                                                   ProgramPath("cairn"), "cp", source, "cairn:/copy"});
  ASSERT_EQ(copied.exit_code, 0) << copied.Both();
  ExpectSentOnce("cairn cp");

  const std::string reader = machines_->Mount("m2");
  for (const char* name : {"/stream", "/copy"}) EXPECT_TRUE(ReadFile(reader + name) == content_) << name;
  EXPECT_EQ(machines_->WaitHealthy(60'000), "");
}

TEST_F(RelayLinkTest, AFrozenOrKilledRelayCausesNoError) {
  WriteAndStrike(mount_ + "/frozen", SIGSTOP);
  machines_->Signal("cs2", SIGCONT);
  ASSERT_EQ(machines_->WaitHealthy(60'000), "");
  WriteAndStrike(mount_ + "/killed", SIGKILL);
  const std::string reader = machines_->Mount("m2");
  for (const char* name : {"/frozen", "/killed"}) EXPECT_TRUE(ReadFile(reader + name) == content_) << name;
}

}  // namespace
}  // namespace cairn::cluster_test
