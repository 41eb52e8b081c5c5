#include "cli/recovery/recovery_plan.h"

#include <gtest/gtest.h>

#include <functional>
#include <numeric>

namespace cairn::cli {
namespace {

using Found = proto::StoreSurvey;
using enum RecoveryPlan::Method;
using Edit = std::function<void(Found&)>;

constexpr int64_t kRecoveryNow = 1'800'000'000;

RecoverySource SourceAt(RecoverySource::Kind kind, const std::string& path, uint64_t log_index,
                        const std::vector<Edit>& edits) {
  RecoverySource source{.kind = kind};
  source.survey.set_path(path);
  source.survey.set_condition(Found::INTACT);
  source.survey.set_cluster("ours");
  source.survey.set_epochs(1000);
  source.survey.set_log_index(log_index);
  source.survey.set_unix_seconds(kRecoveryNow - 5);
  for (const Edit& edit : edits) edit(source.survey);
  return source;
}
RecoverySource Store(uint64_t log_index, const std::vector<Edit>& edits = {}) {
  return SourceAt(RecoverySource::kStore, "store", log_index, edits);
}
RecoverySource Copy(uint64_t log_index, const std::vector<Edit>& edits = {}) {
  return SourceAt(RecoverySource::kCopy, "copy", log_index, edits);
}
RecoverySource Backup(uint64_t log_index, const std::vector<Edit>& edits = {}) {
  return SourceAt(RecoverySource::kBackup, "backup", log_index, edits);
}
RecoverySource Given(RecoverySource source) {
  source.given = true;
  return source;
}

void Replicated(Found& found) { found.set_replicated(true); }
void OutOfDate(Found& found) { found.set_out_of_date(true); }
void Foreign(Found& found) { found.set_cluster("theirs"); }
void OtherKey(Found& found) { found.set_key_problem("it needs another cluster key"); }
void Insecure(Found& found) { found.set_open(true); }
void LaterHistory(Found& found) { found.set_epochs(uint64_t{1} << 55); }
void LongerTail(Found& found) { found.set_tail_bytes(7); }
void FromTheFuture(Found& found) { found.set_unix_seconds(kRecoveryNow + 3600); }
void BehindM2(Found& found) { found.add_newer_masters("m2"); }
void JustRestored(Found& found) {
  LaterHistory(found);
  found.set_restored(true);
  found.set_log_index(found.log_index() + 1);
}
Edit Is(Found::Condition condition) {
  return [condition](Found& found) { found.set_condition(condition); };
}

OtherMaster M2(OtherMaster::State state, const std::optional<RecoverySource>& store = std::nullopt) {
  return {"m2", "10.0.0.2", state, store ? std::optional(store->survey) : std::nullopt};
}

struct RecoveryRow {
  const char* claim;
  RecoveryFacts facts;
  RecoveryPlan::Method method;
  const char* text;  // the source's path, or a part of a refusal
};

RecoveryPlan PlanOf(RecoveryFacts facts) {
  facts.now_unix_seconds = kRecoveryNow;
  if (facts.cluster.empty()) facts.cluster = "ours";
  if (facts.cluster == "unknown") facts.cluster.clear();
  return PlanRecovery(facts);
}

// The order in which the sources were found must not matter.
void CheckRows(const std::vector<RecoveryRow>& rows) {
  for (const RecoveryRow& row : rows) {
    std::vector<size_t> order(row.facts.sources.size());
    std::iota(order.begin(), order.end(), 0);
    do {
      RecoveryFacts facts = row.facts;
      for (size_t at = 0; at < order.size(); ++at) facts.sources[at] = row.facts.sources[order[at]];
      const RecoveryPlan plan = PlanOf(facts);
      ASSERT_EQ(plan.method, row.method) << row.claim << testing::PrintToString(plan.refusals);
      if (plan.method == kRefuse) {
        const std::string refusals = testing::PrintToString(plan.refusals);
        EXPECT_NE(refusals.find(row.text), std::string::npos) << row.claim << ": " << refusals;
      } else {
        EXPECT_EQ(plan.source ? facts.sources[*plan.source].survey.path() : "", row.text) << row.claim;
      }
    } while (std::ranges::next_permutation(order).found);
  }
}

TEST(RecoveryPlan, TakesTheNewestMetadataThatCanBeUsed) {
  CheckRows({
      {"nothing", {}, kRefuse, "no metadata here"},
      {"nothing here", {.copy_places = {"s7"}}, kRefuse, "disks of s7"},
      {"a sound single store", {.sources = {Store(9), Copy(9), Backup(5)}}, kStart, "store"},
      {"one of several", {.sources = {Store(9, {Replicated}), Copy(9), Backup(9)}}, kRollBack, "store"},
      {"a newer copy", {.sources = {Store(8), Copy(9), Backup(5)}}, kRestore, "copy"},
      {"a newer backup", {.sources = {Copy(8), Backup(9)}}, kRestore, "backup"},
      {"a later history", {.sources = {Store(9), Copy(3, {LaterHistory})}}, kRestore, "copy"},
      {"an empty store", {.sources = {Store(0, {Is(Found::EMPTY)}), Backup(5)}}, kRestore, "backup"},
      {"a damaged store", {.sources = {Store(9, {Is(Found::DAMAGED)}), Backup(5)}}, kRestore, "backup"},
      {"a short log", {.sources = {Store(9, {Is(Found::SHORT_LOG)}), Backup(5)}}, kRollBack, "store"},
      {"a shorter log", {.sources = {Store(4, {Is(Found::SHORT_LOG)}), Backup(5)}}, kRestore, "backup"},
      {"a backup's short log", {.sources = {Backup(9, {Is(Found::SHORT_LOG)}), Copy(5)}}, kRestore, "copy"},
      {"a damaged copy", {.sources = {Copy(9, {Is(Found::DAMAGED)}), Backup(5)}}, kRestore, "backup"},
      {"a foreign copy", {.sources = {Copy(9, {Foreign}), Backup(5)}}, kRestore, "backup"},
      {"a copy without a seal", {.sources = {Copy(9, {Insecure}), Backup(5)}}, kRestore, "backup"},
      {"an open local cluster",
       {.needs_security = false, .sources = {Copy(9, {Insecure})}},
       kRestore,
       "copy"},
      {"out of date, but newest", {.sources = {Store(9, {OutOfDate}), Backup(5)}}, kRollBack, "store"},
      {"out of date", {.sources = {Store(6, {OutOfDate, LaterHistory}), Copy(9)}}, kRestore, "copy"},
      {"restored already", {.sources = {Store(9, {JustRestored}), Copy(9)}}, kStart, "store"},
      {"restored wrongly", {.sources = {Store(8, {JustRestored}), Copy(9)}}, kRestore, "copy"},
  });
}

TEST(RecoveryPlan, TakesOlderMetadataOnlyIfItIsNamed) {
  const RecoverySource unreadable = Store(0, {Is(Found::UNREADABLE)});
  CheckRows({
      {"unreadable", {.sources = {unreadable, Backup(5)}}, kRefuse, "cannot be read"},
      {"unreadable, overruled", {.sources = {unreadable, Given(Backup(5))}}, kRestore, "backup"},
      {"a wrong key",
       {.sources = {Store(9, {OtherKey}), Backup(5, {OtherKey})}},
       kRefuse,
       "check the cluster key"},
      {"a former key", {.sources = {Store(9, {OtherKey}), Backup(5)}}, kRefuse, "give that key"},
      {"the present key", {.sources = {Store(9), Backup(5, {OtherKey})}}, kStart, "store"},
      {"back in time", {.sources = {Store(9), Copy(9), Given(Backup(5))}}, kRestore, "backup"},
      {"an older store", {.sources = {Given(Store(5)), Copy(9)}}, kRollBack, "store"},
      {"named, but damaged",
       {.sources = {Store(9), Given(Backup(5, {Is(Found::DAMAGED)}))}},
       kRefuse,
       "none of"},
      {"etcd knows more", {.sources = {Store(9, {Replicated, BehindM2})}}, kRefuse, "newer store on m2"},
      {"that is lost", {.sources = {Given(Store(9, {Replicated, BehindM2}))}}, kRollBack, "store"},
      {"two clusters",
       {.cluster = "unknown", .sources = {Backup(5), Copy(9, {Foreign})}},
       kRefuse,
       "several"},
      {"a slow clock", {.sources = {Copy(9, {FromTheFuture})}}, kRefuse, "clock is 3600 s behind"},
      {"it makes no ids", {.sources = {Store(9, {FromTheFuture})}}, kStart, "store"},
  });
}

TEST(RecoveryPlan, ComparesTheStoresOfRunningMasters) {
  const auto beside = [](const RecoverySource& own, const RecoverySource& theirs) {
    return RecoveryFacts{.sources = {own}, .masters = {M2(OtherMaster::kRunning, theirs)}, .stopped = {"m2"}};
  };
  const char* const there = "store of m2; run this command there";
  const char* const here = "still runs on m2, with no newer";
  CheckRows({
      {"newer", beside(Store(8, {Replicated}), Store(9, {Replicated})), kRefuse, there},
      {"equal", beside(Store(9, {Replicated}), Store(9, {Replicated})), kRefuse, here},
      {"by its tail", beside(Store(9, {Replicated}), Store(9, {Replicated, LongerTail})), kRefuse, there},
      {"than a copy", beside(Copy(8), Store(9, {Replicated})), kRefuse, there},
      {"ran on an old etcd", beside(Store(8), Store(9, {OutOfDate})), kRefuse, here},
      {"this one did", beside(Store(9, {OutOfDate}), Store(8)), kRefuse, there},
      {"untold",
       {.sources = {Copy(9)}, .masters = {M2(OtherMaster::kRunning)}},
       kRefuse,
       "could not be compared"},
  });
}

TEST(RecoveryPlan, AcceptsCopiedTailsOnlyIfAllRunningMastersWaitForThat) {
  const auto with = [](const RecoverySource& own, OtherMaster::State state) {
    return RecoveryFacts{
        .own_master = OtherMaster::kWaitsWithCopiedTail, .sources = {own}, .masters = {M2(state)}};
  };
  const RecoverySource store = Store(9, {Replicated});
  CheckRows({
      {"all", with(store, OtherMaster::kWaitsWithCopiedTail), kAcceptCopiedTails, ""},
      {"one may take over", with(store, OtherMaster::kRunning), kRefuse, "still runs"},
      {"one may be intact", with(store, OtherMaster::kSilent), kRefuse, "--stopped m2"},
      {"overruled", with(Given(store), OtherMaster::kWaitsWithCopiedTail), kRefuse, "still runs"},
  });
}

// Every state of this master and another one, with every answer of the administrator.
TEST(RecoveryPlan, NeverMakesASecondLeader) {
  using enum OtherMaster::State;
  for (const auto own : {kSilent, kRunning, kServing}) {
    for (const auto other : {kSilent, kRunning, kWaitsWithCopiedTail, kServing}) {
      for (const std::string stopped : {"m2", "10.0.0.2", "m3"}) {
        for (const RecoverySource& source : {Store(9), Store(9, {Replicated}), Copy(9), Given(Backup(9))}) {
          RecoveryFacts facts{
              .own_master = own, .sources = {source}, .masters = {M2(other)}, .stopped = {stopped}};
          EXPECT_EQ(PlanOf(facts).method != kRefuse, own != kServing && other == kSilent && stopped != "m3");
          facts.resumed = true;
          EXPECT_EQ(PlanOf(facts).method, other == kServing ? kRefuse : kResume);
        }
      }
    }
  }
}

TEST(RecoveryPlan, SaysWhereNewerMetadataMayBe) {
  const RecoveryPlan plan = PlanOf({.sources = {Copy(9), Given(Backup(5))},
                                    .masters = {M2(OtherMaster::kSilent)},
                                    .stopped = {"m2"},
                                    .copy_places = {"s7", "s8"}});
  const std::string losses = testing::PrintToString(plan.losses);
  for (const char* part : {"are lost", "copy is newer", "store of m2", "s7, s8 may hold a newer copy"})
    EXPECT_NE(losses.find(part), std::string::npos) << losses;
  EXPECT_TRUE(PlanOf({.sources = {Store(9)}, .copy_places = {"s7"}}).losses.empty());
}

}  // namespace
}  // namespace cairn::cli
