// `cairn record append` and `cairn record read`.
#include <fmt/format.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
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
#include "client/records/record_files.h"
#include "client/records/record_storage.h"
#include "common/escape.h"
#include "common/quantity.h"
#include "common/terminal.h"

namespace cairn::cli {
namespace {

constexpr int64_t kRecordWaitMs = 500;

struct RecordOperands {
  std::string path;
  std::string from = "0";
  bool follow = false;
  bool sync = false;
  bool zero_terminated = false;

  char delimiter() const { return zero_terminated ? '\0' : '\n'; }
};

Result<ClusterPath> OpenRecordPath(const Context& context, Sessions& sessions, const std::string& argument) {
  client::Caller caller = CurrentCaller();
  caller.umask = ProcessUmask();
  CAIRN_ASSIGN_OR_RETURN(const Location location, ParseChosenTarget(context, sessions, argument));
  CAIRN_ASSIGN_OR_RETURN(client::Client* const session, sessions.Get(location));
  if (session->records() == nullptr)
    return Status(StatusCode::kNotSupported, "this client has no record files");
  return ClusterPath{session, std::move(caller), location.path};
}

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

Status PrintRecords(Context& context, client::RecordReader& reader, const RecordOperands& operands) {
  bool away = false;
  while (context.out->good() && (operands.follow || !reader.caught_up())) {
    if (Interrupted())
      return {StatusCode::kInterrupted, fmt::format("interrupted; continue with --from {}", reader.offset())};
    const auto next = reader.Next(operands.follow ? kRecordWaitMs : 0);
    if (next.code() == StatusCode::kInterrupted && Interrupted()) continue;
    if (operands.follow && client::IsPassingTrouble(next.status())) {
      if (!std::exchange(away, true))
        PrintMessage(*context.err, "cairn", Describe(next.status()) + "; still trying");
      continue;
    }
    CAIRN_RETURN_IF_ERROR(next.status());
    away = false;
    if (next->has_value()) {
      PrintRecord(context, **next, operands.delimiter());
      if (operands.follow) context.out->flush();
    } else if (!operands.follow || StandardOutputIsClosed()) {
      break;
    }
  }
  return Status::Ok();
}

Status RunRecordRead(Context& context, const RecordOperands& operands) {
  CAIRN_ASSIGN_OR_RETURN(const uint64_t from, ParseCount(operands.from, {.name = "--from"}));
  Sessions sessions(context);
  CAIRN_ASSIGN_OR_RETURN(const ClusterPath file, OpenRecordPath(context, sessions, operands.path));
  const client::InterruptScope interruptible(Interrupted);
  CAIRN_ASSIGN_OR_RETURN(const auto reader, file.client->records()->OpenReader(file.caller, file.path, from));
  Status status = PrintRecords(context, *reader, operands);
  context.out->flush();
  return status;
}

}  // namespace

void RegisterRecordCommands(CLI::App& app, Context& context) {
  CLI::App* group = app.add_subcommand("record", "Append whole records to a shared file, and read them");
  group->require_subcommand(1);
  auto operands = std::make_shared<RecordOperands>();
  const auto add = [&](const char* name, const char* help, decltype(&RunRecordRead) run) {
    CLI::App* command = group->add_subcommand(name, help);
    command->add_option("path", operands->path, "A record file, in the cluster or on a mount of it")
        ->required();
    command->add_flag("-z,--zero-terminated", operands->zero_terminated,
                      "Lines end with NUL instead of a newline");
    command->add_flag("--compress", context.compress, kCompressHelp);
    return command->callback([&context, operands, run] { context.Report(run(context, *operands)); });
  };

  CLI::App* append =
      add("append", "Append each line of standard input as a record; creates the file", &RunRecordAppend);
  append->add_flag("--sync", operands->sync, "Confirm records only when they are on disk");
  append->add_flag("--json", context.json, "Print the offset of each confirmed record, one object per line");

  CLI::App* print = add("read", "Print records, one per line", &RunRecordRead);
  print->add_option("--from", operands->from, "Begin at this offset or next_offset of a record; default: 0")
      ->type_name("OFFSET");
  print->add_flag("-f,--follow", operands->follow, "Wait for more records at the end");
  print->add_flag("--json", context.json, "One object per line, with offsets")->excludes("--zero-terminated");
}

}  // namespace cairn::cli
