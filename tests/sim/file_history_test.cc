// The simulator's judge of reads accepts what the guarantees allow, and nothing else.
#include "tests/sim/service/file_history.h"

#include <gmock/gmock.h>

namespace cairn::sim::service {
namespace {

using ::testing::HasSubstr;
using Kind = FileChange::Kind;

// A file of one cell.
class FileHistoryTest : public ::testing::Test {
 protected:
  FileChange& Buffered(Kind kind = Kind::kWrite) {
    FileChange& change = history_.Begin(writer_, kind, 0, kind == Kind::kTruncate ? 0 : 1);
    change.ended = change.succeeded = timeline_.Now();
    return change;
  }
  FileChange& Acknowledged(Kind kind = Kind::kWrite) {
    FileChange& change = Buffered(kind);
    EXPECT_EQ(history_.Acknowledge(change), "");
    return change;
  }
  std::string Sees(std::vector<Cell> cells, const Process* reader = nullptr) {
    return history_.Observe({0, std::move(cells), true},
                            {"a reader", reader, timeline_.Now(), timeline_.Now()});
  }
  std::string Sees(const FileChange& write, const Process* reader = nullptr) {
    return Sees({Cell{.write = static_cast<uint32_t>(write.value)}}, reader);
  }

  World world_{1, false};
  Timeline timeline_{&world_};
  FileHistory history_{&timeline_};
  Process writer_{kFirstClient};
};

TEST_F(FileHistoryTest, AnAcknowledgedWriteMustBeSeen) {
  const FileChange& old = Acknowledged();
  const FileChange& current = Acknowledged();
  EXPECT_THAT(Sees(old), HasSubstr("instead of the acknowledged"));
  EXPECT_THAT(Sees(std::vector<Cell>()), HasSubstr("beyond the end"));
  EXPECT_EQ(Sees(current), "");
}

TEST_F(FileHistoryTest, ABufferedWriteThatWasMissingIsNeitherSeenNorAcknowledgedLater) {
  const FileChange& old = Acknowledged();
  FileChange& lost = Buffered();
  EXPECT_EQ(Sees(old), "");
  EXPECT_THAT(Sees(lost), HasSubstr("an earlier read"));
  EXPECT_THAT(history_.Acknowledge(lost), HasSubstr("was missing"));
}

TEST_F(FileHistoryTest, OnlyItsWriterMaySeeAWriteThatVanishes) {
  const FileChange& old = Acknowledged();
  EXPECT_EQ(Sees(Buffered(), &writer_), "");
  EXPECT_EQ(Sees(old), "");
  EXPECT_EQ(Sees(Buffered()), "");
  EXPECT_THAT(Sees(old), HasSubstr("an earlier read"));
}

TEST_F(FileHistoryTest, TwoPowerCutsExcuseAllButSyncedWrites) {
  const FileChange& old = Acknowledged();
  const FileChange& synced = Acknowledged();
  history_.OnSynced(timeline_.Now(), {});
  Acknowledged();
  timeline_.OnServerForgot();
  EXPECT_THAT(Sees(synced), HasSubstr("instead of the acknowledged"));
  timeline_.OnServerForgot();
  EXPECT_EQ(Sees(synced), "");
  EXPECT_THAT(Sees(old), HasSubstr("instead of the synced"));
}

TEST_F(FileHistoryTest, PowerCutsExcuseNoLaterWrite) {
  const FileChange& old = Acknowledged();
  timeline_.OnServerForgot();
  timeline_.OnServerForgot();
  const FileView whole{0, {}, true};
  EXPECT_EQ(history_.ExcuseOf(whole, {.began = timeline_.Now()}), Excuse::kServersForgot);
  Acknowledged();
  EXPECT_EQ(history_.ExcuseOf(whole, {.began = timeline_.Now()}), Excuse::kNone);
  EXPECT_THAT(Sees(old), HasSubstr("instead of the acknowledged"));
}

TEST_F(FileHistoryTest, PowerCutsOfChunkserversExcuseNoName) {
  Register name(KeptBy::kMaster);
  name.Add(&Acknowledged());
  timeline_.OnServerForgot();
  timeline_.OnServerForgot();
  EXPECT_THAT(name.Observe(0, {"a reader", nullptr, timeline_.Now(), timeline_.Now()}, timeline_),
              HasSubstr("instead of the acknowledged"));
}

TEST_F(FileHistoryTest, ACopyShowsWhatItsSourceHeldDuringTheCall) {
  FileHistory source(&timeline_);
  const auto write_source = [&]() -> const FileChange& {
    FileChange& change = source.Begin(writer_, Kind::kWrite, 5, 1);
    change.ended = change.succeeded = change.acknowledged = timeline_.Now();
    return change;
  };
  const FileChange& own = Acknowledged();
  const FileChange& replaced = write_source();
  const FileChange& before = write_source();
  const FileCopy copy = history_.BeginCopy(writer_, 0, 1, source, 5);
  const FileChange& during = write_source();
  copy.asked.ended = copy.reported.ended = copy.reported.succeeded = timeline_.Now();
  history_.OnCopied(copy, 1, /*exact=*/false);
  EXPECT_EQ(history_.Acknowledge(copy.reported), "");
  const FileChange& after = write_source();

  EXPECT_THAT(Sees(own), HasSubstr("instead of the acknowledged copy"));
  EXPECT_THAT(Sees({Cell()}), HasSubstr("the initial state"));
  EXPECT_THAT(Sees(replaced), HasSubstr("nobody stored"));
  EXPECT_THAT(Sees(after), HasSubstr("nobody stored"));
  EXPECT_THAT(Sees({Cell{.write = static_cast<uint32_t>(before.value), .index = 1}}),
              HasSubstr("nobody stored"));
  EXPECT_EQ(Sees(before), "");
  EXPECT_EQ(Sees(during), "");
}

TEST_F(FileHistoryTest, ManyUnfinishedCopiesBetweenTwoFilesAreJudgedAtOnce) {
  FileHistory other(&timeline_);
  const FileChange& own = Acknowledged();
  for (int i = 0; i < 20; ++i) {
    other.BeginCopy(writer_, 0, 1, history_, 0);
    history_.BeginCopy(writer_, 0, 1, other, 0);
  }
  EXPECT_EQ(Sees(own), "");
}

TEST_F(FileHistoryTest, GrowthByACopiedHoleIsLostOnlyWithAClient) {
  FileHistory source(&timeline_);
  const FileChange& own = Acknowledged();
  const FileCopy copy = history_.BeginCopy(writer_, 1, 1, source, 0);
  copy.asked.ended = copy.reported.ended = copy.reported.succeeded = timeline_.Now();
  history_.OnCopied(copy, 1, /*exact=*/true);
  EXPECT_EQ(history_.Acknowledge(copy.reported), "");
  history_.OnSynced(timeline_.Now(), {});
  EXPECT_THAT(Sees(own), HasSubstr("fewer than after the synced copy"));
  timeline_.OnClientLost();
  EXPECT_EQ(Sees(own), "");
  history_.OnSynced(timeline_.Now(), {&copy.reported});
  EXPECT_THAT(Sees(own), HasSubstr("fewer than after the synced copy"));
}

TEST_F(FileHistoryTest, ASyncComesTooLateForWhatALostClientWroteBeforeItsReplay) {
  const FileChange& old = Acknowledged();
  timeline_.OnMasterForgot();
  Acknowledged();
  timeline_.OnMasterRecovering();
  timeline_.OnClientLost();
  history_.OnSynced(timeline_.Now(), {});
  EXPECT_EQ(Sees(old), "");

  Acknowledged();
  history_.OnSynced(timeline_.Now(), {});
  EXPECT_THAT(Sees(old), HasSubstr("instead of the synced"));
}

TEST_F(FileHistoryTest, ATruncationTakesBytesAndSizeAway) {
  const FileChange& old = Acknowledged();
  Acknowledged(Kind::kTruncate);
  EXPECT_THAT(Sees(old), HasSubstr("acknowledged truncation"));
  EXPECT_THAT(Sees({Cell()}), HasSubstr("nobody gave the file"));
  EXPECT_EQ(Sees(std::vector<Cell>()), "");
}

TEST_F(FileHistoryTest, ConcurrentAppendsMustNotShareAnOffset) {
  FileChange& one = history_.Begin(writer_, Kind::kAppend, std::nullopt, 1);
  FileChange& other = history_.Begin(writer_, Kind::kAppend, std::nullopt, 1);
  EXPECT_EQ(history_.OnAppended(one, 0), "");
  EXPECT_EQ(history_.OnAppended(other, 0), "");
  EXPECT_EQ(history_.Acknowledge(one), "");
  EXPECT_THAT(history_.Acknowledge(other), HasSubstr("overlaps"));
}

}  // namespace
}  // namespace cairn::sim::service
