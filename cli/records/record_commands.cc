// `cairn record append` and `cairn record read`.
#include <fmt/format.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <chrono>
#include <memory>
#include <optional>
#include <ostream>
#include <string>
#include <utility>

#include "cli/admin/target.h"
#include "cli/copy/interruption.h"
#include "cli/copy/streams.h"
#include "cli/core/context.h"
#include "cli/core/json_text.h"
#include "cli/files/location.h"
#include "cli/records/line_batches.h"
#include "cli/records/queue_commands.h"
#include "client/records/record_files.h"
#include "client/records/record_storage.h"
#include "client/transactions/transactions.h"
#include "common/escape.h"
#include "common/quantity.h"
#include "common/terminal.h"

namespace cairn::cli {
namespace {

constexpr int64_t kRecordWaitMs = 500;

struct RecordOperands {
  std::string path;
  std::string from = "start";
  std::optional<std::string> consumer;
  std::optional<std::string> limit;
  bool no_commit = false;
  bool follow = false;
  bool sync = false;
  bool zero_terminated = false;

  char delimiter() const { return zero_terminated ? '\0' : '\n'; }
};

Status AppendInputLines(Context& context, client::RecordWriter& writer, char delimiter, uint64_t* stored) {
  LineBatches input(STDIN_FILENO, delimiter, writer.max_record_bytes());
  while (true) {
    CAIRN_ASSIGN_OR_RETURN(const auto lines, input.Next());
    if (lines.empty()) return Status::Ok();
    const DeferInterrupt for_a_known_outcome(DeferInterrupt::kForOneRequest);
    const client::Appended appended = writer.Append(lines);
    *stored += appended.offsets.size();
    if (context.json) {
      for (const uint64_t offset : appended.offsets) *context.out << "{\"offset\":" << offset << "}\n";
      context.out->flush();
    }
    CAIRN_RETURN_IF_ERROR(appended.status);
    if (!context.out->good()) return {StatusCode::kIoError, "cannot write the offsets to standard output"};
  }
}

Status RunRecordAppend(Context& context, const RecordOperands& operands) {
  Sessions sessions(context);
  CAIRN_ASSIGN_OR_RETURN(const ClusterPath file, OpenRecordPath(context, sessions, operands.path));
  const client::InterruptScope interruptible(CopyInterrupted);
  CAIRN_ASSIGN_OR_RETURN(const auto writer,
                         file.client->records()->OpenWriter(file.caller, file.path, {.sync = operands.sync}));
  uint64_t stored = 0;
  const Status status = AppendInputLines(context, *writer, operands.delimiter(), &stored);
  if (!status.ok()) {
    context.FailWith(
        status.code() == StatusCode::kMayHaveCommitted ? kExitUnknownOutcome : ExitCodeOf(status),
        fmt::format("stopped after appending {} record{}: {}", stored, stored == 1 ? "" : "s",
                    Describe(status)));
  }
  return Status::Ok();
}

void PrintRecord(Context& context, const client::Record& record, char delimiter) {
  if (context.json) {
    nlohmann::json row = {{"offset", record.offset},
                          {"next_offset", record.next_offset},
                          {"producer", fmt::format("{:016x}", record.producer)},
                          {"sequence", record.sequence},
                          {"data", record.bytes}};
    *context.out << JsonText(std::move(row), -1) << '\n';
  } else if (context.out_is_terminal) {
    *context.out << EscapeLine(record.bytes) << '\n';
  } else {
    *context.out << record.bytes << delimiter;
  }
}

// Commits a consumer's offset once its records have left the process.
class PrintedOffset {
 public:
  PrintedOffset(Context& context, const ClusterPath& file, const client::Consumer& consumer,
                const RecordOperands& operands)
      : out_(*context.out),
        file_(file),
        reader_(*consumer.reader),
        step_{.kind = client::TransactionStep::Kind::kAdvance,
              .path = file.path,
              .argument = operands.no_commit ? "" : operands.consumer.value_or(""),
              .version = {consumer.inode},
              .from_offset = reader_.offset()} {}

  Status CommitIfDue() {
    if (step_.argument.empty() || std::chrono::steady_clock::now() < due_) return Status::Ok();
    const Status status = Commit();
    due_ = std::chrono::steady_clock::now() + std::chrono::seconds(1);
    return client::IsPassingTrouble(status) ? Status::Ok() : status;
  }

  Status Commit() {
    if (step_.argument.empty() || !out_.flush().good()) return Status::Ok();
    const DeferInterrupt for_a_known_outcome(DeferInterrupt::kForOneRequest);
    while (in_doubt_ || step_.from_offset != reader_.offset()) {
      if (!in_doubt_) {
        step_.offset = step_.read_offset = reader_.offset();
        step_.read_mark = reader_.mark();
      }
      Status status = file_.client->transactions()->Commit(file_.caller, {&step_, 1}, nullptr).status();
      in_doubt_ |= status.code() == StatusCode::kMayHaveCommitted;
      // The repeat of a commit that took effect conflicts with it.
      if (!status.ok() && !(in_doubt_ && status.code() == StatusCode::kConflict)) return status;
      in_doubt_ = false;
      step_.from_offset = step_.offset;
    }
    return Status::Ok();
  }

 private:
  std::ostream& out_;
  const ClusterPath& file_;
  const client::RecordReader& reader_;
  client::TransactionStep step_;
  bool in_doubt_ = false;
  std::chrono::steady_clock::time_point due_;
};

Status PrintRecords(Context& context, client::RecordReader& reader, PrintedOffset& printed, uint64_t left,
                    const RecordOperands& operands) {
  bool away = false;
  while (left > 0 && context.out->good() && (operands.follow || !reader.caught_up())) {
    CAIRN_RETURN_IF_ERROR(printed.CommitIfDue());
    const client::InterruptScope interruptible(Interrupted);
    if (Interrupted() && operands.consumer) return {StatusCode::kInterrupted, "interrupted"};
    if (Interrupted())
      return {StatusCode::kInterrupted, fmt::format("interrupted; continue with --from {}", reader.offset())};
    const auto next = reader.Next(operands.follow ? kRecordWaitMs : 0);
    if (next.code() == StatusCode::kInterrupted && Interrupted()) continue;
    if (next.code() == StatusCode::kSealed) break;
    if (operands.follow && client::IsPassingTrouble(next.status())) {
      if (!std::exchange(away, true))
        PrintMessage(*context.err, "cairn", Describe(next.status()) + "; still trying");
      continue;
    }
    CAIRN_RETURN_IF_ERROR(next.status());
    away = false;
    if (next->has_value()) {
      --left;
      PrintRecord(context, **next, operands.delimiter());
      if (operands.follow) context.out->flush();
    } else if (!operands.follow || StandardOutputIsClosed()) {
      break;
    }
  }
  return Status::Ok();
}

Status RunRecordRead(Context& context, const RecordOperands& operands) {
  CAIRN_ASSIGN_OR_RETURN(const uint64_t from, ParseRecordOffset(operands.from, "--from"));
  CAIRN_ASSIGN_OR_RETURN(const uint64_t limit, operands.limit
                                                   ? ParseCount(*operands.limit, {.name = "--limit"})
                                                   : Result<uint64_t>(UINT64_MAX));
  Sessions sessions(context);
  CAIRN_ASSIGN_OR_RETURN(const ClusterPath file, OpenRecordPath(context, sessions, operands.path));
  const client::InterruptScope interruptible(CopyInterrupted);
  client::RecordFiles& records = *file.client->records();
  client::Consumer source;
  if (operands.consumer) {
    CAIRN_ASSIGN_OR_RETURN(source,
                           records.OpenConsumer(file.caller, file.path, *operands.consumer,
                                                operands.no_commit ? client::kExistingConsumer : from));
  } else {
    CAIRN_ASSIGN_OR_RETURN(source.reader, records.OpenReader(file.caller, file.path, from));
  }
  PrintedOffset printed(context, file, source, operands);
  const Status status = PrintRecords(context, *source.reader, printed, limit, operands);
  context.out->flush();
  const Status committed = printed.Commit();
  return status.ok() ? committed : status;
}

}  // namespace

void RegisterRecordCommands(CLI::App& app, Context& context) {
  CLI::App* group = app.add_subcommand("record", "Append whole records to a shared file, and read them");
  group->require_subcommand(1);
  auto operands = std::make_shared<RecordOperands>();
  const auto add = [&](const char* name, const char* help, decltype(&RunRecordRead) run) {
    CLI::App* command = group->add_subcommand(name, help);
    command->add_option("path", operands->path, kRecordPathHelp)->required();
    command->add_flag("-z,--zero-terminated", operands->zero_terminated,
                      "Lines end with NUL instead of a newline");
    command->add_flag("--compress", context.compress, kCompressHelp);
    return command->callback([&context, operands, run] {
      context.brief_leases = true;
      context.Report(run(context, *operands));
    });
  };

  CLI::App* append =
      add("append", "Append each line of standard input as a record; creates the file", &RunRecordAppend);
  append->add_flag("--sync", operands->sync, "Confirm records only when they are on disk");
  append->add_flag("--json", context.json, "Print the offset of each confirmed record, one object per line");

  CLI::App* print = add("read", "Print records, one per line", &RunRecordRead);
  print
      ->add_option("--from", operands->from,
                   "Begin at a record's offset or next_offset, at the start (default) or at the end")
      ->type_name("OFFSET");
  print->add_flag("-f,--follow", operands->follow, "Wait for more records at the end");
  print->add_flag("--json", context.json, "One object per line, with offsets")->excludes("--zero-terminated");
  print->add_option("--limit", operands->limit, "Print at most so many records")->type_name("COUNT");
  print
      ->add_option(
          "--consumer", operands->consumer,
          "Continue at this consumer's offset, and commit what was printed; a new one begins at --from")
      ->type_name("NAME");
  print->add_flag("--no-commit", operands->no_commit, "Leave the commit to `cairn transaction`")
      ->needs("--consumer");
  RegisterQueueCommands(*group, context);
}

}  // namespace cairn::cli
