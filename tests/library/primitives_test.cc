// Records, transactions, the change feed and quorum reads, as far as the C interface adds to them.
#include <thread>
#include <vector>

#include "tests/library/fixture.h"

namespace cairn::library_test {
namespace {

class PrimitivesTest : public LibraryTest {
 protected:
  // `next` takes a timeout, and has nothing to return.
  static void ExpectCloseEndsWait(cairn_handle closed, const std::function<int(int64_t)>& next) {
    std::thread waiter([&next] {
      int outcome = -EBUSY;
      while (outcome == -EBUSY) outcome = next(INT64_MAX);
      EXPECT_THAT(outcome, Fails(ECANCELED, "closed"));
    });
    int outcome = 0;
    for (; outcome == 0; usleep(5000)) outcome = next(0);
    EXPECT_THAT(outcome, Fails(EBUSY, "another thread"));
    Ok(cairn_close(closed));
    waiter.join();
  }
};

TEST_F(PrimitivesTest, AQueueIsConsumedTrimmedAndSealed) {
  const Path path = At("q");
  const cairn_handle producer = Ok(cairn_producer_open(cluster_, path, CAIRN_CREATE, 0660));
  for (const char* job : {"a", "b"}) Ok(cairn_append(producer, job, 1));
  cairn_advance advance{};
  EXPECT_THAT(cairn_consumer_open(cluster_, path, "c", CAIRN_EXISTING, &advance),
              Fails(ENOENT, "no consumer"));
  EXPECT_THAT(cairn_consumer_open(cluster_, path, "a b", CAIRN_START, &advance), Fails(EINVAL, "name"));
  const cairn_handle reader = Ok(cairn_consumer_open(cluster_, path, "c", CAIRN_START, &advance));
  const cairn_step step{CAIRN_ADVANCE, 0, path, "c", &advance, sizeof advance, {}};
  advance.to = 40;
  EXPECT_THAT(cairn_commit(cluster_, &step, 1, nullptr, nullptr), Fails(EINVAL, "not read"));
  cairn_record* record = nullptr;
  EXPECT_EQ(cairn_reader_next(reader, 0, &record), 1);
  cairn_free(record);
  Ok(cairn_commit(cluster_, &step, 1, nullptr, nullptr));
  EXPECT_THAT(cairn_commit(cluster_, &step, 1, nullptr, nullptr), Fails(CAIRN_ECONFLICT, "offset 40"));
  EXPECT_EQ(cairn_trim(cluster_, path, -1, 3600, 8, 0), 40);
  EXPECT_THAT(cairn_reader_open(cluster_, path, 0), Fails(CAIRN_ETRIMMED, "begin at 40"));
  EXPECT_EQ(cairn_seal(cluster_, path), 80);
  EXPECT_THAT(cairn_append(producer, "c", 1), Fails(CAIRN_ESEALED, "sealed"));
  cairn_queue* queue = nullptr;
  ASSERT_EQ(cairn_queue_status(cluster_, path, &queue), 0);
  EXPECT_STREQ(queue->consumers[0].name, "c");
  EXPECT_EQ(queue->consumers[0].lag_bytes, 40u);
  cairn_free(queue);
}

TEST_F(PrimitivesTest, AFlagOrALimitCancelsAWait) {
  Ok(Write("q", ""));
  const cairn_handle reader = Ok(cairn_reader_open(cluster_, At("q"), CAIRN_END));
  cairn_record* record = nullptr;
  const int raised = 1;
  cairn_cancel_when(&raised, 0);
  EXPECT_EQ(cairn_reader_next(reader, -1, &record), -ECANCELED);
  cairn_cancel_when(nullptr, 20);
  EXPECT_EQ(cairn_reader_next(reader, -1, &record), -ECANCELED);
  cairn_cancel_when(nullptr, 0);
  EXPECT_EQ(cairn_reader_next(reader, 50, &record), 0);
}

TEST_F(PrimitivesTest, RecordsAreReadAtTheirOffsets) {
  EXPECT_THAT(cairn_producer_open(cluster_, At("q"), 0, 0), Fails(ENOENT, "/q"));
  const cairn_handle producer = Ok(cairn_producer_open(cluster_, At("q"), CAIRN_CREATE | CAIRN_SYNC, 0660));
  EXPECT_EQ(Stat("q").mode & 0777, 0640u);
  Ok(cairn_append(producer, "skipped", 7));
  const std::string huge(CAIRN_MAX_RECORD_BYTES + 1, 'x');
  const cairn_bytes batch[] = {{"a\0b", 3}, {nullptr, 0}, {huge.data(), huge.size()}};
  uint64_t offsets[3] = {};
  size_t stored = 9;
  EXPECT_THAT(cairn_append_batch(producer, batch, 3, offsets, &stored), Fails(E2BIG, "record"));
  EXPECT_EQ(stored, 0u);
  EXPECT_THAT(cairn_append_batch(producer, batch, 1 << 30, nullptr, nullptr), Fails(E2BIG, "65536"));
  Ok(cairn_append_batch(producer, batch, 2, offsets, &stored));
  EXPECT_EQ(stored, 2u);
  offsets[2] = Ok(cairn_append(producer, "last", 4));

  EXPECT_THAT(cairn_reader_open(cluster_, At("q"), offsets[0] + 1), Fails(EINVAL, "offset"));
  const cairn_handle reader = Ok(cairn_reader_open(cluster_, At("q"), offsets[0]));
  std::vector<std::string> read;
  for (const uint64_t offset : offsets) {
    cairn_record* record = nullptr;
    ASSERT_EQ(cairn_reader_next(reader, 0, &record), 1);
    EXPECT_EQ(record->offset, offset);
    EXPECT_GT(record->next_offset, offset + record->size);
    read.emplace_back(static_cast<const char*>(record->data), record->size);
    cairn_free(record);
  }
  EXPECT_THAT(read, testing::ElementsAre(std::string("a\0b", 3), "", "last"));
  ExpectCloseEndsWait(reader, [reader](int64_t timeout_ms) {
    cairn_record* record = nullptr;
    return cairn_reader_next(reader, timeout_ms, &record);
  });
}

TEST_F(PrimitivesTest, ATransactionAppliesAllKindsOfStepOrNone) {
  Ok(Write("old", "x"));
  cairn_version version{};
  Ok(cairn_version_of(cluster_, At("old"), 0, &version));
  const Path old = At("old"), d = At("d"), f = At("d/f"), moved = At("moved"), hard = At("hard"),
             soft = At("soft");
  std::vector<cairn_step> steps = {{.kind = CAIRN_REQUIRE_INODE, .path = old, .version = version},
                                   {.kind = CAIRN_REQUIRE_VERSION, .path = old, .version = version},
                                   {.kind = CAIRN_MKDIR, .path = d},
                                   {.kind = CAIRN_PUT, .mode = 0660, .path = f, .data = "new", .size = 3},
                                   {.kind = CAIRN_RENAME, .path = f, .target = moved},
                                   {.kind = CAIRN_LINK, .path = moved, .target = hard},
                                   {.kind = CAIRN_SYMLINK, .path = soft, .target = "hard"},
                                   {.kind = CAIRN_RMDIR, .path = d},
                                   {.kind = CAIRN_UNLINK, .path = old},
                                   {.kind = CAIRN_REQUIRE_ABSENT, .path = hard}};
  std::vector<cairn_version> versions(steps.size());
  int64_t failed = 0;
  const auto commit = [&](size_t count) {
    return cairn_commit(cluster_, steps.data(), count, versions.data(), &failed);
  };
  EXPECT_THAT(commit(10), Fails(CAIRN_ECONFLICT, "hard"));
  EXPECT_EQ(failed, 9);
  EXPECT_THAT(commit(CAIRN_MAX_STEPS + 1), Fails(E2BIG, "128"));
  steps[9] = {.kind = CAIRN_UNLINK, .path = hard, .version = version};
  EXPECT_THAT(commit(10), Fails(EINVAL, "takes no version"));
  steps[9] = {.kind = CAIRN_PUT, .path = hard, .data = "", .size = CAIRN_MAX_PUT_BYTES + 1};
  EXPECT_THAT(commit(10), Fails(EFBIG, "1 MiB"));
  steps[9].kind = CAIRN_ADVANCE + 1;
  EXPECT_THAT(commit(10), Fails(EINVAL, "steps[9]: unknown kind"));
  EXPECT_EQ(Read("old"), "x");

  Ok(commit(9));
  EXPECT_EQ(failed, -1);
  EXPECT_EQ(Read("soft"), "new");
  EXPECT_EQ(Stat("moved").inode, versions[3].inode);
  EXPECT_EQ(Stat("moved").mode, S_IFREG | 0640u);
  for (const char* gone : {"old", "d"}) EXPECT_EQ(Open(gone, CAIRN_READ), -ENOENT);
}

TEST_F(PrimitivesTest, ASwapNeedsTheCurrentVersion) {
  cairn_version mine{}, theirs{};
  Ok(cairn_swap(cluster_, At("n"), "1", 1, &mine));
  void* data = nullptr;
  EXPECT_EQ(cairn_get(cluster_, At("n"), &data, &theirs), 1);
  EXPECT_STREQ(static_cast<char*>(data), "1");
  cairn_free(data);
  Ok(cairn_swap(cluster_, At("n"), "2", 1, &theirs));
  Ok(cairn_swap(cluster_, At("n"), "3", 1, &theirs));
  EXPECT_THAT(cairn_swap(cluster_, At("n"), "4", 1, &mine), Fails(CAIRN_ECONFLICT, "/n"));
  EXPECT_EQ(Read("n"), "3");
}

TEST_F(PrimitivesTest, AWatchContinuesFromACursorUntilItExpires) {
  ASSERT_EQ(Command({"cairn", "feed", "enable", "/"}), 0);
  EXPECT_THAT(cairn_watch_open(cluster_, At(""), "nonsense"), Fails(EINVAL, "cursor"));
  char cursor[CAIRN_CURSOR_BYTES] = {};
  Ok(cairn_watch_cursor(Ok(cairn_watch_open(cluster_, At(""), nullptr)), cursor));
  Ok(cairn_mkdir(cluster_, At("a"), 0777));
  Ok(cairn_rename(cluster_, At("a"), At("b"), 0));
  cairn_change *created = nullptr, *renamed = nullptr;
  ASSERT_EQ(cairn_watch_next(cairn_watch_open(cluster_, At(""), cursor), 0, &created), 1);
  EXPECT_EQ(created->kind, CAIRN_CREATED);
  EXPECT_EQ(created->mode, S_IFDIR | 0755u);
  EXPECT_EQ(created->old_path, nullptr);
  const cairn_handle watch = Ok(cairn_watch_open(cluster_, At(""), created->cursor));
  ASSERT_EQ(cairn_watch_next(watch, 0, &renamed), 1);
  EXPECT_EQ(renamed->kind, CAIRN_RENAMED);
  EXPECT_STREQ(renamed->old_path, At("a"));
  EXPECT_STREQ(renamed->path, At("b"));
  cairn_free(created);
  cairn_free(renamed);
  ExpectCloseEndsWait(cluster_, [watch](int64_t timeout_ms) {
    cairn_change* change = nullptr;
    return cairn_watch_next(watch, timeout_ms, &change);
  });
  Connect();
  for (const char* verb : {"disable", "enable"}) ASSERT_EQ(Command({"cairn", "feed", verb, "/"}), 0);
  EXPECT_THAT(cairn_watch_open(cluster_, At(""), cursor), Fails(CAIRN_EEXPIRED, "cursor"));
}

TEST_F(PrimitivesTest, ReplicasAreLocatedAndCompared) {
  const cairn_handle sparse = Ok(Open("sparse", CAIRN_WRITE | CAIRN_CREATE));
  const uint64_t far = 2 * Stat("sparse").chunk_bytes;
  for (const uint64_t offset : {uint64_t{0}, far}) Ok(cairn_pwrite(sparse, "abc", 3, offset));
  Ok(cairn_close(sparse));
  cairn_chunk* chunks = nullptr;
  ASSERT_EQ(Ok(cairn_locate(cluster_, At("sparse"), &chunks)), 2);
  EXPECT_EQ(chunks[1].offset, far);
  EXPECT_EQ(chunks[1].length, 3u);
  EXPECT_NE(chunks[0].id, chunks[1].id);
  ASSERT_GE(chunks[1].replica_count, 2u);
  EXPECT_STRNE(chunks[1].replicas[0].server, chunks[1].replicas[1].server);
  EXPECT_THAT(chunks[1].replicas[1].server, testing::MatchesRegex("cs[123]"));
  EXPECT_THAT(chunks[1].replicas[1].address, testing::StartsWith("127.0.0.1:"));
  cairn_free(chunks);

  Ok(Write("f", "agreed"));
  EXPECT_EQ(Read("f", CAIRN_QUORUM), "agreed");
}

}  // namespace
}  // namespace cairn::library_test
