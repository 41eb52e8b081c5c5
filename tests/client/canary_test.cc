// The canaries of the threaded client (client/files/client_rules.h). A seed makes a story: two mounts take turns at one file, each behind a
// model of its kernel, while leases are recalled, run out and are lost. The checkers know the promises, and not which rule is broken.
//
// The threads are real, but a step begins when the one before has ended and the clock moves only when the story says so: a seed replays.
// Operations that race with a recall are in recall_test.cc.
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <iostream>
#include <random>

#include "common/log.h"
#include "tests/client/client_fixture.h"

namespace cairn::client::testing {
namespace {

namespace promise {
constexpr std::string_view kWorks = "an operation succeeds unless something was lost";
constexpr std::string_view kCoherent = "a program sees what was written last, on whichever mount";
constexpr std::string_view kHandedOver = "the next holder of a lease finds what was written under it";
constexpr std::string_view kRecalled = "the kernel has nothing from under a lease that was given back";
constexpr std::string_view kLapsed = "the kernel believes nothing from under a lease that has run out";
constexpr std::string_view kPurged = "the kernel has nothing from a session that was lost";
constexpr std::string_view kToldOnce = "lost write-behind gives EIO once per open handle";
constexpr std::string_view kAcknowledged = "what is acknowledged is on the replicas";
constexpr std::string_view kDurable = "a loss of power keeps what fsync covered";
}  // namespace promise

// What a kernel answers without asking its mount, of one file in one directory. Thread-safety: any thread.
class KernelModel final : public CacheListener {
 public:
  template <typename T>
  struct Timed {
    T value{};
    int64_t until_ns = 0;
  };
  struct Cached {
    std::optional<std::string> pages;
    Timed<uint64_t> size;
    std::array<Timed<bool>, 2> exists;  // by name

    bool HasNames(int64_t now_ns) const { return now_ns < std::max(exists[0].until_ns, exists[1].until_ns); }
    bool HasFile(int64_t now_ns) const { return pages || now_ns < size.until_ns; }
  };

  void InvalidateInode(InodeId inode, bool data) override {
    if (inode == kRootInode) return;
    std::lock_guard lock(mu_);
    cached_.size = {};
    if (data) cached_.pages.reset();
  }
  void InvalidatePages(InodeId inode, uint64_t begin, uint64_t) override { InvalidateInode(inode, begin == 0); }  // there is one
  void InvalidateNames(InodeId directory) override {
    std::lock_guard lock(mu_);
    if (directory == kRootInode) cached_.exists = {};
  }
  Cached Get() {
    std::lock_guard lock(mu_);
    return cached_;
  }
  void Set(Cached cached) {
    std::lock_guard lock(mu_);
    cached_ = std::move(cached);
  }

 private:
  std::mutex mu_;
  Cached cached_;  // guarded by mu_
};

class TwoMountStory {
 public:
  struct Outcome {
    std::string_view broken;  // the first promise; empty: all were kept
    std::string steps;
  };

  TwoMountStory(uint64_t seed, ClientRules rules) : random_(seed) {
    master_.HoldBackDurability(true);
    for (Mount& mount : mounts_) mount.client = Connect(&mount.kernel, rules);
  }

  Outcome Tell() {
    using S = TwoMountStory;
    struct Step {
      const char* name;
      size_t weight;
      void (S::*run)();
    };
    static constexpr Step kSteps[] = {
        {"open", 2, &S::Open},   {"write", 8, &S::Write},        {"shrink", 2, &S::Shrink},    {"fsync", 3, &S::Fsync},
        {"close", 3, &S::Close}, {"read", 4, &S::Read},          {"look", 3, &S::Look},        {"rename", 1, &S::Rename},
        {"lower", 2, &S::Lower}, {"hand-over", 3, &S::HandOver}, {"lose", 1, &S::LoseSessions}, {"lapse", 1, &S::Lapse}};
    std::vector<Step> urn;
    for (const Step& step : kSteps) urn.insert(urn.end(), step.weight, step);
    for (int taken = 0; taken < kLength && outcome_.broken.empty(); ++taken) {
      const Step& step = urn[Below(urn.size())];
      outcome_.steps.append(" ").append(step.name);
      (this->*step.run)();
    }
    return outcome_;
  }

 private:
  static constexpr int kLength = 40;
  static constexpr int64_t kTermNanos = 10 * kNanosPerSecond;  // FakeMaster's
  static constexpr int64_t kPatienceMs = 20'000;               // only so that a hang ends
  static constexpr std::array<const char*, 2> kNames = {"a", "b"};

  struct Mount {
    KernelModel kernel;
    std::unique_ptr<ClientImpl> client;
    std::vector<Handle> handles;
  };

  std::unique_ptr<ClientImpl> Connect(KernelModel* kernel, ClientRules rules) {
    ClientParts parts;
    parts.options.masters = {"fake:1"};
    parts.options.request_timeout_ms = kPatienceMs;
    parts.options.access_times = AccessTimes::kNever;
    parts.connector = master_.Connector();
    parts.listener = kernel;
    parts.clock = &clock_;
    parts.write_back_ms = parts.idle_lease_ms = 3'600'000;  // nothing happens between the steps
    parts.burst_us = 0;
    parts.rules = rules;
    parts.make_data_path = [this](const std::string&, MasterPort*, int64_t) {
      return [this](InodeId inode, uint64_t) -> std::unique_ptr<FileData> { return std::make_unique<FakeFileData>(&replicas_, inode); };
    };
    return ClientImpl::Start(std::move(parts)).value();
  }

  // What programs do.

  void Open() {
    const Result<Handle> handle = client().Open({}, file_, {.write = true});
    handles().push_back(Works(handle.status()) ? *handle : Handle::kNone);
    if (!client().MayKeepCache(handles().back())) kernel().InvalidateInode(file_, true);
  }

  void Write() {
    const Handle handle = AnyHandle();
    const size_t offset = Below(content_.size() + 1);
    const std::string data(1 + Below(8), next_byte_++);
    const uint64_t how = Below(8);
    const StatusFlags flags{.direct = how == 0, .sync = how == 1};
    Works(client().Write(handle, offset, Bytes(data), flags).status());
    content_.replace(offset, data.size(), data);
    kernel().InvalidateInode(file_, true);
    if (flags.direct || flags.sync) Check(promise::kAcknowledged, OnReplicas() == content_);
    if (flags.sync) Check(promise::kDurable, AfterPowerLoss() == content_);
  }

  void Shrink() {
    const Handle handle = AnyHandle();
    content_.resize(Below(content_.size() + 1));
    SetAttributes change;
    change.size = content_.size();
    Works(client().SetAttr({}, file_, change).status());
    kernel().InvalidateInode(file_, true);
    // The fakes cannot repeat a cut that went down with its writer; the simulator of the service has those.
    Works(client().Flush(handle));
    Check(promise::kAcknowledged, OnReplicas() == content_);
  }

  void Fsync() {
    const Handle handle = AnyHandle();
    Works(client().Fsync(handle, /*data_only=*/Below(2) == 0));
    Check(promise::kDurable, AfterPowerLoss() == content_);
  }

  void Close() {
    const Handle handle = AnyHandle();
    std::erase(handles(), handle);
    Works(client().Close(handle));
    Check(promise::kAcknowledged, OnReplicas() == content_);
  }

  void Read() {
    const Handle handle = AnyHandle();
    KernelModel::Cached cached = kernel().Get();
    if (!cached.pages) {
      std::string page(4096, '\0');
      const Result<size_t> count = client().Read(handle, 0, std::as_writable_bytes(std::span(page)));
      if (!Works(count.status())) return;
      cached.pages = page.substr(0, *count);
    }
    Check(promise::kCoherent, cached.pages == content_);
    kernel().Set(std::move(cached));
  }

  // A stat of both names.
  void Look() {
    KernelModel::Cached cached = kernel().Get();
    for (size_t name = 0; name < kNames.size(); ++name) {
      if (now() >= cached.exists[name].until_ns) {
        const Result<Entry> entry = client().Lookup({}, kRootInode, kNames[name]);
        if (entry.code() != StatusCode::kNotFound) Works(entry.status());
        cached.exists[name] = {entry.ok(), now() + (entry.ok() ? entry->entry_valid_ns : client().NegativeValidNanos(kRootInode))};
      }
      Check(promise::kCoherent, cached.exists[name].value == (name == name_));
    }
    if (now() >= cached.size.until_ns) {
      const Result<Entry> entry = client().GetAttr({}, file_);
      if (Works(entry.status())) cached.size = {entry->attr.size, now() + entry->valid_ns};
    }
    Check(promise::kCoherent, cached.size.value == content_.size());
    kernel().Set(std::move(cached));
  }

  void Rename() {
    Works(client().Rename({}, kRootInode, kNames[name_], kRootInode, kNames[1 - name_], 0));
    name_ = 1 - name_;
    kernel().InvalidateNames(kRootInode);
  }

  // What the master does. FakeMaster recalls nothing by itself: only the mount whose turn it is has leases.

  void Recall(InodeId inode, proto::LeaseMode keep) {
    const auto sent = std::chrono::steady_clock::now();
    if (master_.Recall(inode.value(), keep)) Check(promise::kWorks, master_.AwaitRecallReply(inode.value()).done());
    if (inode == file_) Check(promise::kHandedOver, OnReplicas() == content_);
    ExcuseStall(sent);
  }

  // A mount waits for its kernel with a bound in real time. If this machine stood still for so long, it has rightly gone on.
  void ExcuseStall(std::chrono::steady_clock::time_point since) {
    if (std::chrono::steady_clock::now() - since >= std::chrono::seconds(1)) kernel().Set({});
  }

  void Lower() { Recall(file_, proto::LEASE_READ); }

  void HandOver() {
    Recall(file_, proto::LEASE_NONE);
    Check(promise::kRecalled, !kernel().Get().HasFile(now()));
    Recall(kRootInode, proto::LEASE_NONE);
    Check(promise::kRecalled, !kernel().Get().HasNames(now()));
    turn_ = 1 - turn_;
  }

  // Renewals stay unanswered, and a program looks shortly before the end. The mount may be stopped from then on, so the kernel has to
  // forget by itself. Pages have no timeout: they are revalidated with the attributes.
  void Lapse() {
    master_.SilenceRenewals(true);
    const int64_t end_ns = now() + kTermNanos;
    const size_t greetings = master_.hellos().size();
    clock_.Advance(kTermNanos - static_cast<int64_t>(550 + Below(600)) * kNanosPerMilli);
    Look();
    clock_.Advance(end_ns - now());
    const KernelModel::Cached cached = kernel().Get();
    const bool resumed = master_.hellos().size() != greetings;  // after seconds of real time, which begins a new term
    Check(promise::kLapsed, resumed || (!cached.HasNames(now()) && now() >= cached.size.until_ns));
    LoseSessions();
    master_.SilenceRenewals(false);
  }

  void LoseSessions() {
    const auto sessions = [this] { return std::ranges::count(master_.hellos(), uint64_t{0}, &proto::Hello::session); };
    const auto expected = sessions() + std::ssize(mounts_);
    const bool lost = OnReplicas() != content_;
    content_ = OnReplicas();
    master_.RecoverSize(file_.value(), content_.size());
    const auto forgotten = std::chrono::steady_clock::now();
    master_.ForgetSessions();
    Check(promise::kWorks, master_.WaitFor([&] { return sessions() >= expected; }));
    for (Mount& mount : mounts_) Works(mount.client->session_for_tests().WaitLeasesValid(kPatienceMs));
    AwaitPurge();
    ExcuseStall(forgotten);
    Check(promise::kPurged, !kernel().Get().HasFile(now()) && !kernel().Get().HasNames(now()));
    for (const Handle handle : handles()) {
      const Status first = Below(2) == 0 ? client().Flush(handle) : client().Fsync(handle, /*data_only=*/false);
      Check(promise::kToldOnce, (lost ? first.code() == StatusCode::kIoError : first.ok()) && client().Flush(handle).ok());
    }
  }

  // Until the mount tells the kernel that it may believe its pages again.
  void AwaitPurge() {
    for (int64_t waited_ms = 0; waited_ms < kPatienceMs; ++waited_ms) {
      const Result<Handle> handle = client().Open({}, file_, {});
      if (!Works(handle.status())) return;
      const bool purged = client().MayKeepCache(*handle);
      if (!Works(client().Close(*handle)) || purged) return;
      std::this_thread::sleep_for(std::chrono::milliseconds(1));
    }
    Check(promise::kWorks, false);
  }

  void Check(std::string_view promised, bool kept) {
    if (!kept && outcome_.broken.empty()) outcome_.broken = promised;
  }
  bool Works(const Status& status) {
    if (!status.ok()) outcome_.steps += " (" + status.ToString() + ")";
    Check(promise::kWorks, status.ok());
    return status.ok();
  }
  std::string OnReplicas() {
    std::lock_guard lock(replicas_.mu);
    return replicas_.files[file_.value()];
  }
  std::string AfterPowerLoss() {
    std::unique_lock lock(replicas_.mu);
    std::string left = replicas_.on_disk[file_.value()];
    lock.unlock();
    left.resize(master_.SizeAfterPowerLoss(file_.value(), left.size()));
    return left;
  }
  Handle AnyHandle() {
    if (handles().empty()) Open();
    return handles()[Below(handles().size())];
  }
  uint64_t Below(uint64_t bound) { return random_() % bound; }
  int64_t now() const { return clock_.NowNanos(); }
  ClientImpl& client() { return *mounts_[turn_].client; }
  KernelModel& kernel() { return mounts_[turn_].kernel; }
  std::vector<Handle>& handles() { return mounts_[turn_].handles; }

  std::mt19937_64 random_;
  ManualClock clock_;
  Replicas replicas_;
  FakeMaster master_;
  const InodeId file_{master_.AddFile(kRootInode.value(), kNames[0])};
  std::array<Mount, 2> mounts_;
  size_t turn_ = 0;
  // The file as a local file system would have it.
  std::string content_;
  size_t name_ = 0;
  char next_byte_ = 'A';  // no two writes look alike
  Outcome outcome_;
};

struct ClientCanary {
  const char* name;
  ClientRule rule;
  std::string_view breaks;  // to trip another checker does not count
};

constexpr ClientCanary kClientCanaries[] = {
    {"flush_before_answer", ClientRule::kFlushBeforeAnswer, promise::kHandedOver},
    {"pages_before_answer", ClientRule::kPagesBeforeAnswer, promise::kRecalled},
    {"names_before_answer", ClientRule::kNamesBeforeAnswer, promise::kRecalled},
    {"attributes_end_with_lease", ClientRule::kAttributesEndWithLease, promise::kLapsed},
    {"names_end_with_lease", ClientRule::kNamesEndWithLease, promise::kLapsed},
    {"absence_ends_with_lease", ClientRule::kAbsenceEndsWithLease, promise::kLapsed},
    {"lost_session_purges", ClientRule::kLostSessionPurges, promise::kPurged},
    {"loss_is_told", ClientRule::kLossIsTold, promise::kToldOnce},
    {"loss_is_told_once", ClientRule::kLossIsToldOnce, promise::kToldOnce},
    {"close_waits_for_quorum", ClientRule::kCloseWaitsForQuorum, promise::kAcknowledged},
    {"sync_write_waits", ClientRule::kSyncWriteWaits, promise::kAcknowledged},
    {"fsync_reaches_disks", ClientRule::kFsyncReachesDisks, promise::kDurable},
    {"fsync_without_lease", ClientRule::kFsyncWithoutLease, promise::kDurable},
    {"fsync_waits_for_master", ClientRule::kFsyncWaitsForMaster, promise::kDurable},
    {"shrink_is_logged_first", ClientRule::kShrinkIsLoggedFirst, promise::kCoherent},
};

class ClientCanaries : public ::testing::Test {
 protected:
  static constexpr uint64_t kSoundSeeds = 100;
  static constexpr uint64_t kWithinSeeds = 30;

  void SetUp() override { SetLogLevel("error"); }
  void TearDown() override { SetLogLevel("info"); }
};

TEST_F(ClientCanaries, WithAllRulesEveryPromiseIsKept) {
  for (uint64_t seed = 1; seed <= kSoundSeeds; ++seed) {
    const auto outcome = TwoMountStory(seed, {}).Tell();
    EXPECT_EQ(outcome.broken, "") << "seed " << seed << ":" << outcome.steps;
  }
}

TEST_F(ClientCanaries, EachIsCaught) {
  for (const ClientCanary& canary : kClientCanaries) {
    uint64_t seed = 1;
    while (seed <= kWithinSeeds && TwoMountStory(seed, {canary.rule}).Tell().broken != canary.breaks) ++seed;
    EXPECT_LE(seed, kWithinSeeds) << "nobody noticed that " << canary.name << " is broken";
    if (seed <= kWithinSeeds) std::cout << fmt::format("{:28} seed {:<3} breaks: {}\n", canary.name, seed, canary.breaks);
  }
}

TEST_F(ClientCanaries, ThereIsOneForEveryRule) {
  for (int number = 1; number < static_cast<int>(ClientRule::kCount); ++number) {
    EXPECT_EQ(std::ranges::count(kClientCanaries, static_cast<ClientRule>(number), &ClientCanary::rule), 1)
        << "rule " << number << " needs a canary";
  }
}

}  // namespace
}  // namespace cairn::client::testing
