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
