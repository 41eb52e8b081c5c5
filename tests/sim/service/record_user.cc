#include "tests/sim/service/record_user.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <map>
#include <set>
#include <vector>

#include "client/transactions/transactions.h"

namespace cairn::sim::service {

Status RecordUser::Prepare(const App& app) {
  return app.client.records()->OpenWriter(app.caller, path_, {}).status();
}

void RecordUser::Step(const App& app) {
  World& world = site_.world;
  if (trims_ && world.Chance(400)) return void(site_.Note(app, "consumption of the records", Consume(app)));
  if (world.Chance(200)) return void(site_.Note(app, "read of the records", Verify(app)));
  const client::RecordWriterOptions options{.create = false, .sync = world.Chance(200), .retry_ms = 10'000};
  const auto writer = app.client.records()->OpenWriter(app.caller, path_, options);
  if (!site_.Note(app, "open of the records", writer.status())) return;
  for (int64_t left = world.Between(1, 5); left > 0; --left) Produce(app, **writer, options.sync);
}

void RecordUser::Produce(const App& app, client::RecordWriter& writer, bool sync) {
  World& world = site_.world;
  const size_t first = sent_.size();
  std::vector<std::string_view> batch(world.Between(1, 3));
  for (std::string_view& record : batch) {
    const std::string filler(world.Random(world.Chance(20) ? 40'000 : 300), 'r');
    record = sent_.emplace_back(Sent{std::to_string(sent_.size()) + filler, site_.timeline.Now()}).bytes;
  }
  const client::Appended appended = writer.Append(batch);
  site_.Note(app, fmt::format("append of {} records from {}", batch.size(), first), appended.status);
  for (size_t i = 0; i < batch.size(); ++i) {
    Sent& sent = sent_[first + i];
    if (i < appended.offsets.size()) {
      world.Mark("a record was acknowledged");
      NoteStored(first + i, appended.offsets[i]);
      if (sync) sent.synced = site_.timeline.Now();
    } else if (appended.status.code() != StatusCode::kMayHaveCommitted) {
      sent.refused = true;
      if (site_.Judge(Checked::kRecordOffsets, site_.timeline.AnyLoss()) && sent.offset)
        Fail(first + i, "was read, and then refused");
    }
  }
}

Status RecordUser::Consume(const App& app) {
  client::RecordFiles& records = *app.client.records();
  CAIRN_ASSIGN_OR_RETURN(const auto consumer,
                         records.OpenConsumer(app.caller, path_, "c", client::kRecordsStart));
  client::TransactionStep step{.kind = client::TransactionStep::Kind::kAdvance,
                               .path = path_,
                               .argument = "c",
                               .from_offset = consumer.reader->offset()};
  std::vector<size_t> taken;
  while (true) {
    CAIRN_ASSIGN_OR_RETURN(const auto record, consumer.reader->Next(/*timeout_ms=*/0));
    if (!record) break;
    NoteStored(taken.emplace_back(std::stoull(record->bytes)), record->offset);
  }
  for (const size_t index : taken) sent_[index].consumed = true;
  step.offset = consumer.reader->offset();
  CAIRN_RETURN_IF_ERROR(app.client.transactions()->Commit(app.caller, {&step, 1}, nullptr).status());
  for (const size_t index : taken) {
    const bool again = std::exchange(sent_[index].committed, true);
    if (site_.Judge(Checked::kRecordCommits, site_.timeline.AnyLoss()) && again)
      Fail(index, "is committed twice");
  }
  CAIRN_ASSIGN_OR_RETURN(const auto trimmed, records.Trim(app.caller, path_, {.keep_bytes = 0}));
  if (trimmed.bytes != 0) site_.world.Mark("records were trimmed");
  return Status::Ok();
}

void RecordUser::Fail(size_t index, const std::string& how) const {
  site_.Require("records", fmt::format("record {} {}", index, how));
}

void RecordUser::NoteStored(size_t index, uint64_t offset) {
  Sent& sent = sent_[index];
  if (sent.offset && site_.Judge(Checked::kRecordOffsets, site_.timeline.LossOf(sent.began)) &&
      *sent.offset != offset)
    Fail(index, fmt::format("is at the offsets {} and {}", *sent.offset, offset));
  sent.offset = offset;
  sent.stored = std::min(sent.stored, site_.timeline.Now());
}

Status RecordUser::Verify(const App& app) {
  const Tick began = site_.timeline.Now();
  auto reader = app.client.records()->OpenReader(app.caller, path_, client::kRecordsStart);
  std::set<size_t> seen;
  std::map<uint64_t, size_t> last_of_producer;
  for (;;) {
    const auto next = reader.ok() ? (*reader)->Next(/*timeout_ms=*/0) : reader.status();
    // A power failure damages the file where it takes unsynced records. Synced ones may follow.
    if ((next.code() == StatusCode::kCorrupt || next.code() == StatusCode::kInvalidArgument) &&
        site_.timeline.AnyLoss() != Excuse::kNone) {
      constexpr std::string_view kAdvice = "read from offset ";
      const std::string message = next.status().message();
      const size_t at = message.find(kAdvice);
      if (at == std::string::npos) break;
      reader = app.client.records()->OpenReader(app.caller, path_,
                                                std::stoull(message.substr(at + kAdvice.size())));
      continue;
    }
    CAIRN_RETURN_IF_ERROR(next.status());
    const std::optional<client::Record>& record = *next;
    if (!record) break;
    const size_t index = std::strtoull(record->bytes.c_str(), nullptr, 10);
    if (index >= sent_.size() || sent_[index].bytes != record->bytes) {
      Fail(index, "is not as it was sent");
      continue;
    }
    if (sent_[index].refused) Fail(index, "was refused, and is read");
    if (!seen.insert(index).second) Fail(index, "is read twice");
    if (std::exchange(last_of_producer[record->producer], index) > index) Fail(index, "is out of order");
    NoteStored(index, record->offset);
  }
  for (size_t index = 0; index < sent_.size(); ++index) {
    const Sent& sent = sent_[index];
    if (sent.stored > began || sent.consumed) continue;
    const Excuse loss = ExcuseIf(sent.synced > began, site_.timeline.LossOf(sent.began));
    if (site_.Judge(Checked::kRecords, loss) && !seen.contains(index))
      Fail(index, "is missing for " + app.name());
  }
  return Status::Ok();
}

}  // namespace cairn::sim::service
