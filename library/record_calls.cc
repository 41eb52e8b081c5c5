// The functions of cairn.h about record files.
#include "library/record_calls.h"

#include <cairn/cairn.h>

#include <algorithm>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "client/records/record_files.h"
#include "client/records/record_storage.h"
#include "library/block.h"
#include "library/connection.h"
#include "library/exclusive.h"

namespace cairn::library {
namespace {

static_assert(CAIRN_MAX_RECORD_BYTES == client::kMaxRecordBytes);
static_assert(CAIRN_MAX_BATCH_RECORDS == client::kMaxBatchRecords);
static_assert(CAIRN_MAX_BATCH_BYTES == client::kMaxBatchBytes);
static_assert(CAIRN_START == client::kRecordsStart && CAIRN_END == client::kRecordsEnd &&
              CAIRN_EXISTING == client::kExistingConsumer);

struct Producer final : Object {
  static constexpr std::string_view kKind = "a producer";
  Producer(Connection& connection, std::unique_ptr<client::RecordWriter> opened)
      : Object(kKind, &connection), writer(std::move(opened)) {}

  const std::unique_ptr<client::RecordWriter> writer;
};

struct Reader final : Object {
  static constexpr std::string_view kKind = "a reader";
  Reader(Connection& connection, std::unique_ptr<client::RecordReader> opened)
      : Object(kKind, &connection), reader(std::move(opened)) {}

  Exclusive<client::RecordReader> reader;
  // Of the record returned last. Another thread may commit while one waits for the next.
  Mutex mu;
  uint64_t offset CAIRN_GUARDED_BY(mu) = 0;
  std::string mark CAIRN_GUARDED_BY(mu);
};

cairn_queue* ExportQueue(const client::QueueState& state) {
  size_t bytes = sizeof(cairn_queue);
  for (const client::ConsumerState& one : state.consumers)
    bytes += sizeof(cairn_consumer) + one.name.size() + 1;
  Block block(bytes);
  auto* const queue = block.Array<cairn_queue>(1);
  auto* next = block.Array<cairn_consumer>(state.consumers.size());
  *queue = {state.start, state.end, state.sealed, state.consumers.size(), next};
  for (const client::ConsumerState& one : state.consumers)
    *next++ = {block.Text(one.name), one.offset, one.lag_bytes};
  block.Release();
  return queue;
}

Result<std::vector<std::string_view>> ImportBatch(const cairn_bytes* records, size_t count) {
  CAIRN_RETURN_IF_ERROR(CheckBuffer(records, count, "records"));
  if (count > client::kMaxBatchRecords) {
    return Status(StatusCode::kArgumentTooBig,
                  std::to_string(count) + " records exceed the limit of 65536 per batch; split it");
  }
  std::vector<std::string_view> batch;
  batch.reserve(count);
  for (const cairn_bytes& record : std::span(records, count)) {
    CAIRN_RETURN_IF_ERROR(CheckBuffer(record.data, record.size, "data"));
    batch.emplace_back(record.size == 0 ? "" : static_cast<const char*>(record.data), record.size);
  }
  return batch;
}

}  // namespace

Status AddReadMark(int64_t reader, client::TransactionStep* step) {
  CAIRN_ASSIGN_OR_RETURN(Object* const object, HandleTable::Get().Enter(reader, Reader::kKind));
  const Entered entered(object);
  auto& open = static_cast<Reader&>(*object);
  const MutexLock lock(open.mu);
  step->read_offset = open.offset;
  step->read_mark = open.mark;
  if (step->offset <= std::max(open.offset, step->from_offset)) return Status::Ok();
  return {StatusCode::kInvalidArgument,
          "the consumer has not read as far as offset " + std::to_string(step->offset)};
}

extern "C" {

cairn_handle cairn_producer_open(cairn_handle cluster, const char* path, uint32_t flags, uint32_t mode) {
  return CallOnPath(cluster, path, [&](Connection& c, const std::string& name) -> Result<int64_t> {
    CAIRN_RETURN_IF_ERROR(CheckFlags(flags, CAIRN_CREATE | CAIRN_SYNC));
    CAIRN_RETURN_IF_ERROR(CheckMode(mode));
    const client::RecordWriterOptions options{
        .create = (flags & CAIRN_CREATE) != 0, .mode = mode, .sync = (flags & CAIRN_SYNC) != 0};
    CAIRN_ASSIGN_OR_RETURN(auto writer, c.client().records()->OpenWriter(c.caller(), name, options));
    return HandleTable::Get().Add(std::make_unique<Producer>(c, std::move(writer)));
  });
}

int cairn_append_batch(cairn_handle producer, const cairn_bytes* records, size_t count, uint64_t* offsets,
                       size_t* stored) {
  if (stored != nullptr) *stored = 0;
  return CallOn<Producer>(producer, [&](Producer& open) -> Status {
    CAIRN_ASSIGN_OR_RETURN(const auto batch, ImportBatch(records, count));
    const client::Appended appended = open.writer->Append(batch);
    if (offsets != nullptr) std::copy(appended.offsets.begin(), appended.offsets.end(), offsets);
    if (stored != nullptr) *stored = appended.offsets.size();
    return appended.status;
  });
}

int64_t cairn_append(cairn_handle producer, const void* data, size_t size) {
  const cairn_bytes record{data, size};
  uint64_t offset = 0;
  const int outcome = cairn_append_batch(producer, &record, 1, &offset, nullptr);
  return outcome < 0 ? outcome : static_cast<int64_t>(offset);
}

cairn_handle cairn_reader_open(cairn_handle cluster, const char* path, uint64_t offset) {
  return CallOnPath(cluster, path, [&](Connection& c, const std::string& name) -> Result<int64_t> {
    CAIRN_ASSIGN_OR_RETURN(auto reader, c.client().records()->OpenReader(c.caller(), name, offset));
    return HandleTable::Get().Add(std::make_unique<Reader>(c, std::move(reader)));
  });
}

int cairn_reader_next(cairn_handle reader, int64_t timeout_ms, cairn_record** record) {
  const void* const out = ClearResult(record);
  return CallOn<Reader>(reader, [&](Reader& open) -> Result<int> {
    CAIRN_RETURN_IF_ERROR(CheckPointer(out, "record"));
    CAIRN_ASSIGN_OR_RETURN(const auto source, open.reader.Borrow());
    auto found = source->Next(TimeoutArgument(timeout_ms));
    // With EIO, a follower could not tell an outage from damage.
    const bool keeps_its_code = found.code() == StatusCode::kTimeout ||
                                found.code() == StatusCode::kDamaged ||
                                found.code() == StatusCode::kResourceExhausted;
    if (client::IsPassingTrouble(found.status()) && !keeps_its_code)
      return Status(StatusCode::kUnavailable, found.status().message());
    CAIRN_ASSIGN_OR_RETURN(const auto next, std::move(found));
    if (!next) return 0;
    const MutexLock lock(open.mu);
    open.offset = source->offset();
    open.mark = source->mark();
    Block block(sizeof(cairn_record) + next->bytes.size() + 1);
    *record = block.Array<cairn_record>(1);
    **record = {next->offset, next->next_offset, block.Text(next->bytes), next->bytes.size()};
    block.Release();
    return 1;
  });
}

int cairn_queue_status(cairn_handle cluster, const char* path, cairn_queue** queue) {
  const void* const out = ClearResult(queue);
  return CallOnPath(cluster, path, [&](Connection& c, const std::string& file) -> Status {
    CAIRN_RETURN_IF_ERROR(CheckPointer(out, "queue"));
    CAIRN_ASSIGN_OR_RETURN(const auto state, c.client().records()->Describe(c.caller(), file));
    *queue = ExportQueue(state);
    return Status::Ok();
  });
}

int64_t cairn_trim(cairn_handle cluster, const char* path, int64_t before, int64_t older_than_seconds,
                   int64_t keep_bytes, uint32_t flags) {
  return CallOnPath(cluster, path, [&](Connection& c, const std::string& file) -> Result<int64_t> {
    CAIRN_RETURN_IF_ERROR(CheckFlags(flags, CAIRN_CONSUMED | CAIRN_FORCE));
    if (std::min({before, older_than_seconds, keep_bytes}) < -1)
      return Status(StatusCode::kInvalidArgument, "a rule is negative; only -1 leaves it out");
    const auto rule = [](int64_t given) { return given < 0 ? std::nullopt : std::optional<uint64_t>(given); };
    const client::TrimOptions options{rule(before), rule(older_than_seconds), rule(keep_bytes),
                                      (flags & CAIRN_CONSUMED) != 0, (flags & CAIRN_FORCE) != 0};
    CAIRN_ASSIGN_OR_RETURN(const auto trimmed, c.client().records()->Trim(c.caller(), file, options));
    return static_cast<int64_t>(trimmed.start);
  });
}

int64_t cairn_seal(cairn_handle cluster, const char* path) {
  return CallOnPath(cluster, path, [&](Connection& c, const std::string& file) -> Result<int64_t> {
    CAIRN_ASSIGN_OR_RETURN(const uint64_t end, c.client().records()->Seal(c.caller(), file));
    return static_cast<int64_t>(end);
  });
}

cairn_handle cairn_consumer_open(cairn_handle cluster, const char* path, const char* name, uint64_t first,
                                 cairn_advance* advance) {
  return CallOnPath(cluster, path, [&](Connection& c, const std::string& file) -> Result<int64_t> {
    CAIRN_RETURN_IF_ERROR(CheckPointer(advance, "advance"));
    CAIRN_ASSIGN_OR_RETURN(const std::string consumer, TextArgument(name, "name"));
    CAIRN_ASSIGN_OR_RETURN(auto opened,
                           c.client().records()->OpenConsumer(c.caller(), file, consumer, first));
    const uint64_t offset = opened.reader->offset();
    *advance = {HandleTable::Get().Add(std::make_unique<Reader>(c, std::move(opened.reader))),
                opened.inode.value(), offset, offset};
    return advance->reader;
  });
}

int64_t cairn_consumer_set(cairn_handle cluster, const char* path, const char* name, uint64_t offset) {
  return CallOnPath(cluster, path, [&](Connection& c, const std::string& file) -> Result<int64_t> {
    CAIRN_ASSIGN_OR_RETURN(const std::string consumer, TextArgument(name, "name"));
    CAIRN_ASSIGN_OR_RETURN(const uint64_t set,
                           c.client().records()->SetConsumer(c.caller(), file, consumer, offset));
    return static_cast<int64_t>(set);
  });
}

int cairn_consumer_remove(cairn_handle cluster, const char* path, const char* name) {
  return CallOnPath(cluster, path, [&](Connection& c, const std::string& file) -> Status {
    CAIRN_ASSIGN_OR_RETURN(const std::string consumer, TextArgument(name, "name"));
    return c.client().records()->RemoveConsumer(c.caller(), file, consumer);
  });
}

}  // extern "C"
}  // namespace cairn::library
