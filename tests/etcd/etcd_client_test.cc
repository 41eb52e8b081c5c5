#include "master/etcd/etcd_client.h"

#include <fmt/format.h>
#include <gtest/gtest.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <filesystem>
#include <random>
#include <thread>

#include "common/clock.h"
#include "tests/replicated_log/model_kv.h"

namespace cairn::master {
namespace {

constexpr char kEtcdBinary[] = "/usr/bin/etcd";
constexpr int64_t kPatienceNs = 30 * kNanosPerSecond;

bool Eventually(const std::function<bool()>& condition) {
  const int64_t deadline_ns = SystemClock::Get()->NowNanos() + kPatienceNs;
  while (!condition()) {
    if (SystemClock::Get()->NowNanos() > deadline_ns) return false;
    usleep(20'000);
  }
  return true;
}

std::string ReplyText(const Result<KvReply>& reply) {
  if (!reply.ok()) return std::string(StatusCodeName(reply.code()));
  std::string text = fmt::format("{} at {}", reply->succeeded, reply->revision);
  for (const auto& pairs : reply->reads) {
    text += ";";
    for (const KvPair& pair : pairs) text += " " + pair.key + "=" + pair.value;
  }
  return text;
}

KvTxn RandomTxn(std::mt19937& random) {
  const auto key = [&] {
    return std::string{'k', static_cast<char>(random() % 6 * 51)};
  };  // from 0x00 to 0xff
  const auto value = [&] { return std::string(random() % 3, '\0'); };
  const auto ranges = [&](size_t count) {
    std::vector<KvRange> list(count);
    for (KvRange& range : list) {
      range = {key(), key(), static_cast<uint32_t>(random() % 3)};
      if (range.end <= range.begin) range.end.clear();
    }
    return list;
  };
  KvTxn txn{
      .deletes = ranges(random() % 2), .reads = ranges(random() % 3), .else_reads = ranges(random() % 3)};
  for (auto left = random() % 3; left > 0; --left)
    txn.compares.push_back({key(), random() % 2 == 0 ? std::optional(value()) : std::nullopt});
  for (auto left = random() % 3; left > 0; --left) txn.puts.push_back({key(), value()});
  return txn;
}

class EtcdClientTest : public testing::Test {
 protected:
  void SetUp() override {
    if (access(kEtcdBinary, X_OK) != 0) GTEST_SKIP() << "etcd is not installed: run scripts/install-packages";
    ASSERT_NE(mkdtemp(directory_.data()), nullptr);
  }

  void TearDown() override {
    for (size_t i = 0; i < pids_.size(); ++i) Kill(i);
    std::filesystem::remove_all(directory_);
  }

  // A loopback address made from the process id keeps simultaneous runs apart.
  static std::string Url(size_t offset) {
    const pid_t pid = getpid();
    return fmt::format("http://127.{}.{}.{}:{}", 64 + (pid >> 16), (pid >> 8) & 255, pid & 255,
                       12400 + offset);
  }

  void StartCluster(size_t count, int quota_mib = 64) {
    EtcdOptions options;
    flags_ = fmt::format("--quota-backend-bytes={} --initial-cluster=", quota_mib << 20);
    for (size_t i = 0; i < count; ++i) {
      options.endpoints.push_back(Url(i));
      flags_ += fmt::format("{}e{}={}", i == 0 ? "" : ",", i, Url(10 + i));
    }
    for (size_t i = 0; i < count; ++i) Start(i);
    kv_ = ConnectEtcd(options).value();
    ASSERT_TRUE(Eventually([&] { return kv_->Txn({.reads = {{"k"}}}, kPatienceNs).ok(); }));
  }

  void Start(size_t i) {
    const std::string command = fmt::format(
        "exec env -i {0} --name=e{1} --data-dir='{2}/e{1}' --listen-client-urls={3} "
        "--advertise-client-urls={3} "
        "--listen-peer-urls={4} --initial-advertise-peer-urls={4} --heartbeat-interval=30 "
        "--election-timeout=300 "
        "--pre-vote --logger=zap --log-level=error {5}",
        kEtcdBinary, i, directory_, Url(i), Url(10 + i), flags_);
    pids_[i] = fork();
    CAIRN_CHECK(pids_[i] >= 0, "fork failed");
    if (pids_[i] != 0) return;
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    execl("/bin/sh", "sh", "-c", command.c_str(), nullptr);
    _exit(127);
  }

  void Kill(size_t i) {
    if (pids_[i] == 0) return;
    kill(pids_[i], SIGKILL);
    waitpid(std::exchange(pids_[i], 0), nullptr, 0);
  }

  void Freeze(size_t i) {
    kill(pids_[i], SIGSTOP);
    waitpid(pids_[i], nullptr, WUNTRACED);
  }

  Status Put(size_t bytes = 1, int64_t timeout_ns = kPatienceNs) {
    return kv_->Txn({.puts = {{"k", std::string(bytes, 'x')}}}, timeout_ns).status();
  }

  bool ComesToFailWith(const std::string& cause) {
    return Eventually([&] { return Put(1, 100 * kNanosPerMilli).message().starts_with(cause); });
  }

  std::string directory_ = testing::TempDir() + "cairn-etcd-XXXXXX";
  std::string flags_;
  std::array<pid_t, 3> pids_{};
  std::unique_ptr<KvService> kv_;
};

TEST_F(EtcdClientTest, TheModelAnswersAsEtcdDoes) {
  ASSERT_NO_FATAL_FAILURE(StartCluster(1));
  std::mt19937 random(1);
  std::vector<KvTxn> txns(300);
  for (KvTxn& txn : txns) txn = RandomTxn(random);
  for (const size_t count : {kKvMaxOperations, kKvMaxOperations + 1})
    txns.push_back({.reads = std::vector<KvRange>(count, {"k"})});
  for (const size_t bytes : {kKvMaxRequestBytes - 1024, kKvMaxRequestBytes, 2 * kKvMaxRequestBytes})
    txns.push_back({.puts = {{"large", std::string(bytes, 'x')}}});
  txns.push_back({.reads = std::vector<KvRange>(4, {"large"})});  // beyond gRPC's default limit
  ModelKv model;
  for (size_t i = 0; i < txns.size(); ++i)
    ASSERT_EQ(ReplyText(kv_->Txn(txns[i], kPatienceNs)), ReplyText(model.Txn(txns[i], 0))) << i;
  for (const int64_t revision : {20, 20, 10, 9999, 0})
    EXPECT_EQ(kv_->Compact(revision, kPatienceNs).code(), model.Compact(revision, 0).code()) << revision;
}

TEST_F(EtcdClientTest, AFullDatabaseIsNamedAndReclaimed) {
  ASSERT_NO_FATAL_FAILURE(StartCluster(1, 4));
  ASSERT_TRUE(Eventually([&] { return Put(500'000).code() == StatusCode::kNoSpace; }));
  ASSERT_TRUE(
      Eventually([&] { return kv_->Members(kPatienceNs)[0].alarms == std::vector<std::string>{"NOSPACE"}; }));
  EXPECT_NE(Put().message().find("NOSPACE"), std::string::npos);
  EXPECT_GT(kv_->Members(kPatienceNs)[0].used_bytes, 2'000'000u);
  EXPECT_EQ(kv_->Compact(0, kPatienceNs).ToString(), "ok");
  EXPECT_EQ(kv_->ReclaimSpace(kPatienceNs).ToString(), "ok");
  EXPECT_TRUE(Eventually([&] { return kv_->Members(kPatienceNs)[0].database_bytes < 2'000'000; }));
  EXPECT_EQ(Put(500'000).ToString(), "ok");
}

TEST_F(EtcdClientTest, ASlowRequestFinishesIfNoMemberIsBetter) {
  ASSERT_NO_FATAL_FAILURE(StartCluster(1));
  Freeze(0);
  const std::jthread thaw([this] {
    usleep(700'000);
    kill(pids_[0], SIGCONT);
  });
  EXPECT_EQ(Put(1'000'000).ToString(), "ok");
}

TEST_F(EtcdClientTest, MembersFailOneByOneAndReturn) {
  ASSERT_NO_FATAL_FAILURE(StartCluster(3));
  size_t leader = 0;
  ASSERT_TRUE(Eventually([&] {
    const auto members = kv_->Members(kPatienceNs);
    leader = std::ranges::find_if(members, &KvMemberStatus::leads) - members.begin();
    return leader < members.size() && std::ranges::all_of(members, &KvMemberStatus::has_leader);
  }));
  Freeze(leader);
  EXPECT_NE(Put().code(), StatusCode::kTimeout) << "a frozen member is left before the timeout";
  EXPECT_TRUE(Eventually([&] { return Put().ok(); }));
  Kill((leader + 1) % 3);
  EXPECT_TRUE(ComesToFailWith("no leader among"));
  Kill(leader);
  Kill((leader + 2) % 3);
  EXPECT_TRUE(ComesToFailWith("etcd is unreachable"));
  Start(0);
  Start(2);
  EXPECT_TRUE(Eventually([&] { return Put().ok(); }));
}

}  // namespace
}  // namespace cairn::master
