// Copies of the metadata, without a cluster: their pieces, their files, and the choice of their places.
#include "chunkserver/control/metadata_copies.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <map>
#include <random>

#include "common/copies/copy_files.h"
#include "master/access/seal.h"
#include "master/copies/change_journal.h"
#include "master/copies/copy_plan.h"
#include "master/copies/copy_restore.h"
#include "master/copies/piece_format.h"
#include "master/copies/piece_reader.h"
#include "master/replication/log_position.h"
#include "master/state/keys.h"
#include "master/state/state_machine.h"
#include "master/store/memory_store.h"

namespace cairn::master {
namespace {

static_assert(kKeysOfEveryPiece == std::array{keys::kAppliedIndex, kLogPositionKey});

using CopiedRecords = std::map<CopyPosition::Key, std::string>;

CopiedRecords RecordsOf(const MetaStore& store) {
  CopiedRecords records;
  const auto reader = store.Latest();
  for (size_t number = 0; number < kFamilyCount; ++number) {
    const auto family = static_cast<Family>(number);
    for (const auto record = reader->Scan(family, "", ""); record->Valid(); record->Next()) {
      if (BelongsInCopies(family, record->key()))
        records[{family, std::string(record->key())}] = record->value();
    }
  }
  return records;
}

// A store that changes at random, and one copy of it.
class CopiedStore {
 public:
  CopiedStore(uint64_t seed, std::string key) : random_(seed), key_(std::move(key)) {
    MetaTxn txn(store_->Latest());
    proto::CopyHistory history;
    history.set_history(kHistory);
    SaveCopyHistory(&txn, history);
    EXPECT_TRUE(store_->Commit(&txn).ok());
    for (int batch = 0; batch < 20; ++batch) Change();
    position_ = {log_index_, CopyPosition::Key()};
  }

  void Change() {
    MetaTxn txn(store_->Latest());
    for (uint64_t left = 1 + random_() % 6; left > 0; --left) {
      const auto family = static_cast<Family>(1 + random_() % 3 * 9);
      const std::string key = "name-" + std::to_string(random_() % 30);
      if (random_() % 3 == 0) {
        txn.Delete(family, key);
      } else {
        txn.Put(family, key, "secret-" + std::to_string(random_()));
      }
    }
    log_index_ += random_() % 2;
    SetAppliedIndex(log_index_, &txn);
    EXPECT_TRUE(NoteChanges(&txn, log_index_, ++batches_));
    EXPECT_TRUE(store_->Commit(&txn).ok());
  }

  // True if the piece is whole.
  bool AddPiece() {
    PieceContent content = ReadPiece(*store_->Snapshot(), kHistory, position_, 200).value();
    content.header.set_copy(copy_);
    content.header.set_key_id(CopyKeyId(key_));
    if (!pieces.empty()) content.header.set_previous(RawSha256(SplitPiece(pieces.back())->label));
    const std::string compressed = CompressChanges(content.changes).value();
    pieces.push_back(SealPiece(content.header, content.header.SerializeAsString(), compressed, key_).value());
    position_ = content.next;
    if (content.header.whole()) states[pieces.size()] = RecordsOf(*store_);
    MetaTxn txn(store_->Latest());
    TrimJournal(&txn, 0, position_.journal_from);
    EXPECT_TRUE(store_->Commit(&txn).ok());
    return content.header.whole();
  }

  void Run(size_t whole_pieces) {
    while (states.size() < whole_pieces) {
      for (uint64_t left = random_() % (AddPiece() ? 12 : 2); left > 0; --left) Change();
    }
  }

  std::vector<std::string> pieces;
  std::map<uint64_t, CopiedRecords> states;  // by the number of pieces that give them

 private:
  static constexpr uint64_t kHistory = 5;

  std::mt19937_64 random_;
  const uint64_t copy_ = random_();
  const std::string key_;
  const std::unique_ptr<MetaStore> store_ = NewMemoryStore(Uuid::Random());
  uint64_t log_index_ = 1;
  uint64_t batches_ = 0;
  CopyPosition position_;
};

NextPiece Reading(const std::vector<std::string>& pieces) {
  return [&pieces, next = size_t{0}]() mutable -> Result<std::string> {
    if (next == pieces.size()) return Status(StatusCode::kNotFound, "the end");
    return pieces[next++];
  };
}

CopiedRecords Restored(const std::vector<std::string>& pieces, const std::string& key,
                       const CheckedCopy& checked) {
  const auto store = NewMemoryStore(Uuid::Random());
  const Status applied = ApplyCopy(Reading(pieces), key, checked, store.get());
  EXPECT_TRUE(applied.ok()) << applied.ToString();
  return RecordsOf(*store);
}

TEST(CopyPieces, EveryPrefixGivesAStateThatTheStoreHadOrNone) {
  for (uint64_t seed = 1; seed <= 40; ++seed) {
    const std::string key = seed % 2 == 0 ? "key" : "";
    CopiedStore copied(seed, key);
    copied.Run(6);
    ASSERT_GT(copied.states.begin()->first, 2U) << "the checkpoint must span changes";
    for (std::vector<std::string> prefix = copied.pieces; !prefix.empty(); prefix.pop_back()) {
      const CheckedCopy checked = CheckCopy(Reading(prefix), key);
      const auto later = copied.states.upper_bound(prefix.size());
      ASSERT_EQ(checked.whole.has_value(), later != copied.states.begin()) << seed;
      if (!checked.whole) continue;
      ASSERT_EQ(Restored(prefix, key, checked), std::prev(later)->second) << seed;
    }
  }
}

TEST(CopyPieces, NothingFromAnAlteredMissingOrForeignPieceOnIsUsed) {
  for (uint64_t seed = 1; seed <= 300; ++seed) {
    CopiedStore copied(seed, "key");
    CopiedStore other(seed + 1000, "key");
    copied.Run(4);
    other.Run(4);
    std::mt19937_64 random(seed);
    std::vector<std::string> pieces = copied.pieces;
    const size_t at = 1 + random() % (pieces.size() - 2);
    std::string& piece = pieces[at];
    if (seed % 4 == 0) {
      char& byte = piece[random() % piece.size()];
      byte = static_cast<char>(byte ^ 1 << random() % 8);
    }
    if (seed % 4 == 1) piece.resize(random() % piece.size());
    if (seed % 4 == 2) piece = other.pieces[std::min(at, other.pieces.size() - 1)];
    if (seed % 4 == 3) pieces.erase(pieces.begin() + static_cast<ptrdiff_t>(at));
    const CheckedCopy checked = CheckCopy(Reading(pieces), "key");
    ASSERT_FALSE(checked.stopped.ok()) << seed;
    ASSERT_LE(checked.pieces, at) << seed;
    if (!checked.whole) continue;
    ASSERT_EQ(Restored(pieces, "key", checked), copied.states.at(checked.pieces)) << seed;
  }
}

TEST(CopyPieces, AKeyAcceptsOnlyItsOwnCopies) {
  for (const std::string written : {"", "one", "two"}) {
    CopiedStore copied(1, written);
    copied.Run(1);
    for (const std::string given : {"", "one", "two"}) {
      const CheckedCopy checked = CheckCopy(Reading(copied.pieces), given);
      EXPECT_EQ(checked.whole.has_value(), given == written);
      EXPECT_EQ(checked.stopped.code(), given == written ? StatusCode::kOk : StatusCode::kAccessDenied);
    }
    const std::string body = SplitPiece(copied.pieces.front())->body;
    EXPECT_EQ(ExpandChanges(body).ok(), written.empty());
  }
}

TEST(ChangeJournal, ABatchThatIsRefusedAgainAndAgainKeepsOneEntry) {
  const auto store = NewMemoryStore(Uuid::Random());
  MetaTxn txn(store->Latest());
  SetAppliedIndex(4, &txn);
  txn.Put(Family::kMeta, "local/boot", "1");
  EXPECT_FALSE(NoteChanges(&txn, 4, 1));
  txn.Put(Family::kInodes, "a", "1");
  ASSERT_TRUE(NoteChanges(&txn, 4, 2));
  txn.Put(Family::kInodes, "b", "1");
  ASSERT_TRUE(NoteChanges(&txn, 5, 3));
  const auto entry = ScanJournal(txn, 0);
  EXPECT_EQ(entry->value(),
            "\x81\x01"
            "a\x81\x01"
            "b");
  entry->Next();
  EXPECT_FALSE(entry->Valid());
}

TEST(CopyPlan, HoldersAreFarApartAndStayAmongEquals) {
  using Has = HolderCandidate::Has;
  const auto chosen = [](const std::vector<HolderCandidate>& candidates) {
    std::vector<uint32_t> numbers;
    for (const ServerId server : ChooseHolders(candidates, 3)) numbers.push_back(server.value());
    return numbers;
  };
  std::vector<HolderCandidate> servers;
  for (const char* host : {"a", "a", "b", "c", "d"})
    servers.push_back({ServerId(static_cast<uint32_t>(servers.size() + 1)), "", "", host});
  EXPECT_EQ(chosen(servers), (std::vector<uint32_t>{1, 3, 4}));
  servers[1].has = servers[4].has = Has::kCopy;
  servers[3].has = Has::kPart;
  EXPECT_EQ(chosen(servers), (std::vector<uint32_t>{2, 4, 5}));
  servers[2].rack = "far";
  EXPECT_EQ(chosen(servers), (std::vector<uint32_t>{2, 3, 5}));
  servers.resize(2);
  EXPECT_EQ(chosen(servers), (std::vector<uint32_t>{1, 2}));
}

TEST(CopyPlan, ACompleteCopyGoesOnlyForABetterOne) {
  for (unsigned bits = 0; bits < 128; ++bits) {
    const CopyFacts facts{.kind = static_cast<CopyKind>(bits & 3U),
                          .complete = true,
                          .on_holder = (bits & 4U) != 0,
                          .superseded = (bits & 8U) != 0,
                          .holders_ready = (bits & 16U) != 0,
                          .all_wanted = (bits & 32U) != 0,
                          .keep_earlier = (bits & 64U) != 0};
    const bool earlier = facts.kind == CopyKind::kEarlier;
    const bool alone = !facts.superseded && (!facts.holders_ready || (facts.on_holder && !earlier));
    const bool needless = earlier ? !facts.keep_earlier && facts.holders_ready : facts.superseded;
    EXPECT_FALSE(MayRemoveCopy(facts) && (alone || (earlier && facts.keep_earlier))) << bits;
    EXPECT_FALSE(!MayRemoveCopy(facts) && needless) << bits;
  }
}

class KeptCopiesTest : public testing::Test {
 protected:
  void SetUp() override {
    std::string folder = testing::TempDir() + "copies-XXXXXX";
    ASSERT_NE(mkdtemp(folder.data()), nullptr);
    folder_ = folder;
    for (const char* name : {"/a", "/b"}) {
      disks_.push_back({.path = folder + name, .usage = {.free_bytes = 10'000, .reserve_bytes = 1'000}});
      std::filesystem::create_directory(disks_.back().path);
    }
    disks_[1].usage.free_bytes *= 2;
  }
  void TearDown() override { std::filesystem::remove_all(folder_); }

  StatusCode Append(uint64_t copy, uint64_t offset, const std::string& piece) {
    proto::MetadataCopyCommand command;
    command.set_kind(proto::MetadataCopyCommand::APPEND);
    command.set_copy(copy);
    command.set_offset(offset);
    command.set_piece(piece);
    command.set_label("after " + piece.substr(0, 10));
    return static_cast<StatusCode>(Keeper().Run(command).status().code());
  }
  proto::KeptCopies List() {
    proto::KeptCopies kept;
    EXPECT_TRUE(kept.ParseFromString(Keeper().Run({}).data()));
    return kept;
  }
  // As after a restart.
  chunkserver::MetadataCopies Keeper() {
    return {[this] { return disks_; }, SystemClock::Get()};
  }
  CopyFiles Files() const { return {disks_[1].path, 1}; }

  std::string folder_;
  std::vector<chunkserver::DiskStatus> disks_;
};

TEST_F(KeptCopiesTest, ACopyGrowsOnlyAtTheEndThatItsLabelCounts) {
  ASSERT_EQ(Append(1, 0, "first"), StatusCode::kOk);
  std::ofstream(Files().path(), std::ios::app)
      << "what a power cut tore, which is longer than the next piece";
  EXPECT_EQ(Append(1, 0, "again"), StatusCode::kFailedPrecondition);
  EXPECT_EQ(Append(1, 14, "gap"), StatusCode::kFailedPrecondition);
  EXPECT_EQ(Append(2, 13, "other"), StatusCode::kFailedPrecondition);
  ASSERT_EQ(Append(1, 13, "second"), StatusCode::kOk);
  EXPECT_EQ(Files().ReadPiece(13).value(), "second");
  EXPECT_EQ(Files().ReadPiece(27).code(), StatusCode::kNotFound);
  const proto::KeptCopies kept = List();
  ASSERT_EQ(kept.copies_size(), 1);
  EXPECT_EQ(kept.copies(0).bytes(), 27U);
  EXPECT_EQ(kept.copies(0).label(), "after second");
  EXPECT_FALSE(kept.copies(0).damaged() || kept.copies(0).leaving());
}

TEST_F(KeptCopiesTest, AListingFindsRotAndALostEnd) {
  ASSERT_EQ(Append(1, 0, "first"), StatusCode::kOk);
  ASSERT_EQ(Append(1, 13, "second"), StatusCode::kOk);
  std::fstream(Files().path()).seekp(22).put('E');
  EXPECT_TRUE(List().copies(0).damaged());
  std::filesystem::resize_file(Files().path(), 13);
  EXPECT_TRUE(List().copies(0).damaged());
}

TEST_F(KeptCopiesTest, CopiesLeaveDrainedAndFullDisksAndSpareTheReserve) {
  ASSERT_EQ(Append(1, 0, "first"), StatusCode::kOk);
  disks_[1].usage.free_bytes = 800;
  EXPECT_TRUE(List().copies(0).leaving());
  EXPECT_EQ(Append(1, 13, std::string(51, 'x')), StatusCode::kNoSpace);
  EXPECT_EQ(Append(1, 13, std::string(50, 'x')), StatusCode::kOk);
  disks_[1].usage.free_bytes = 20'000;
  disks_[1].draining = true;
  EXPECT_TRUE(List().copies(0).leaving());
  ASSERT_EQ(Append(2, 0, "next"), StatusCode::kOk);
  EXPECT_EQ(CopyFiles::On(disks_[0].path)->size(), 1U);
  disks_[0].hung_ms = 30'000;
  EXPECT_EQ(Append(3, 0, "nowhere"), StatusCode::kNoSpace);
}

}  // namespace
}  // namespace cairn::master
