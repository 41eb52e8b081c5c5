#include "cli/records/queue_commands.h"

#include <fmt/format.h>

#include <memory>
#include <optional>

#include "cli/copy/interruption.h"
#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "client/records/record_files.h"
#include "common/quantity.h"

namespace cairn::cli {
namespace {

struct QueueOperands {
  std::string path;
  std::string consumer;
  std::string offset;
  std::optional<std::string> before;
  std::optional<std::string> older_than;
  std::optional<std::string> keep;
  bool consumed = false;
  bool force = false;
};

Status PrintQueueOutcome(Context& context, const nlohmann::json& json, const std::string& text) {
  *context.out << (context.json ? JsonText(json) : text) << '\n';
  return Status::Ok();
}

Status RunQueueStatus(Context& context, const ClusterPath& file, const QueueOperands&) {
  CAIRN_ASSIGN_OR_RETURN(const client::QueueState state,
                         file.client->records()->Describe(file.caller, file.path));
  std::string text = fmt::format("{}: {} from offset {} to {}{}", Printable(file.path),
                                 HumanBytes(state.end - std::min(state.start, state.end)), state.start,
                                 state.end, state.sealed ? ", sealed" : "");
  nlohmann::json consumers = nlohmann::json::array();
  for (const client::ConsumerState& one : state.consumers) {
    const bool trimmed = one.offset < state.start;
    consumers.push_back(
        {{"name", one.name}, {"offset", one.offset}, {"lag_bytes", one.lag_bytes}, {"trimmed", trimmed}});
    text += fmt::format("\n  consumer {}: offset {}{}, {} behind", one.name, one.offset,
                        trimmed ? " (trimmed)" : "", HumanBytes(one.lag_bytes));
  }
  return PrintQueueOutcome(context,
                           {{"path", file.path},
                            {"start", state.start},
                            {"end", state.end},
                            {"sealed", state.sealed},
                            {"consumers", consumers}},
                           text);
}

Status RunQueueTrim(Context& context, const ClusterPath& file, const QueueOperands& operands) {
  client::TrimOptions options{.consumed = operands.consumed, .force = operands.force};
  if (operands.before) {
    CAIRN_ASSIGN_OR_RETURN(options.before, ParseRecordOffset(*operands.before, "--before"));
  }
  if (operands.older_than) {
    CAIRN_ASSIGN_OR_RETURN(options.older_than_seconds,
                           ParseSeconds(*operands.older_than, {.name = "--older-than"}));
  }
  if (operands.keep) {
    CAIRN_ASSIGN_OR_RETURN(options.keep_bytes, ParseSize(*operands.keep, {.name = "--keep"}));
  }
  CAIRN_ASSIGN_OR_RETURN(const client::Trimmed trimmed,
                         file.client->records()->Trim(file.caller, file.path, options));
  std::string text =
      fmt::format("trimmed {}; the records begin at offset {}", HumanBytes(trimmed.bytes), trimmed.start);
  if (!trimmed.held_by.empty())
    text += fmt::format("\nconsumer {} has not committed more; --force trims past it", trimmed.held_by);
  return PrintQueueOutcome(
      context, {{"start", trimmed.start}, {"trimmed_bytes", trimmed.bytes}, {"held_by", trimmed.held_by}},
      text);
}

Status RunQueueSeal(Context& context, const ClusterPath& file, const QueueOperands&) {
  CAIRN_ASSIGN_OR_RETURN(const uint64_t end, file.client->records()->Seal(file.caller, file.path));
  return PrintQueueOutcome(context, {{"end", end}}, fmt::format("sealed at offset {}", end));
}

Status RunConsumerSet(Context& context, const ClusterPath& file, const QueueOperands& operands) {
  CAIRN_ASSIGN_OR_RETURN(const uint64_t asked, ParseRecordOffset(operands.offset, "OFFSET"));
  CAIRN_ASSIGN_OR_RETURN(const uint64_t offset, file.client->records()->SetConsumer(
                                                    file.caller, file.path, operands.consumer, asked));
  return PrintQueueOutcome(context, {{"name", operands.consumer}, {"offset", offset}},
                           fmt::format("consumer {} is at offset {}", operands.consumer, offset));
}

Status RunConsumerRemove(Context& context, const ClusterPath& file, const QueueOperands& operands) {
  CAIRN_RETURN_IF_ERROR(file.client->records()->RemoveConsumer(file.caller, file.path, operands.consumer));
  return PrintQueueOutcome(context, {{"name", operands.consumer}}, "removed consumer " + operands.consumer);
}

}  // namespace

Result<ClusterPath> OpenRecordPath(const Context& context, Sessions& sessions, const std::string& argument) {
  client::Caller caller = CurrentCaller();
  caller.umask = ProcessUmask();
  CAIRN_ASSIGN_OR_RETURN(const Location location, ParseChosenTarget(context, sessions, argument));
  CAIRN_ASSIGN_OR_RETURN(client::Client* const session, sessions.Get(location));
  if (session->records() == nullptr)
    return Status(StatusCode::kNotSupported, "this client has no record files");
  return ClusterPath{session, std::move(caller), location.path};
}

Result<uint64_t> ParseRecordOffset(const std::string& text, const char* option) {
  if (text == "start") return client::kRecordsStart;
  if (text == "end") return client::kRecordsEnd;
  CAIRN_ASSIGN_OR_RETURN(const uint64_t offset, ParseCount(text, {.name = option}));
  return std::min<uint64_t>(offset, INT64_MAX);  // beyond every end, and not one of those two
}

void RegisterQueueCommands(CLI::App& group, Context& context) {
  auto operands = std::make_shared<QueueOperands>();
  const auto add = [&](CLI::App& parent, const char* name, const char* help, decltype(&RunQueueSeal) run) {
    CLI::App* command = parent.add_subcommand(name, help);
    command->add_option("path", operands->path, kRecordPathHelp)->required();
    command->add_flag("--json", context.json, "Print JSON");
    return command->callback([&context, operands, run] {
      context.brief_leases = true;
      Sessions sessions(context);
      const Result<ClusterPath> file = OpenRecordPath(context, sessions, operands->path);
      const client::InterruptScope interruptible(Interrupted);
      context.Report(file.ok() ? run(context, *file, *operands) : file.status());
    });
  };

  add(group, "status", "Show the first and last offset, and the lag of each consumer", &RunQueueStatus);
  add(group, "seal", "End the file: it takes no more records, and followers stop", &RunQueueSeal);
  CLI::App* trim = add(group, "trim", "Free old records; the offsets of the others stay", &RunQueueTrim);
  trim->add_option("--before", operands->before, "Those before this offset")->type_name("OFFSET");
  trim->add_option("--older-than", operands->older_than, "Those older than this, such as 7d")
      ->type_name("DURATION");
  trim->add_option("--keep", operands->keep, "All but the newest that fit this size")->type_name("SIZE");
  trim->add_flag("--consumed", operands->consumed, "Those that every consumer has committed");
  trim->add_flag("--force", operands->force, "Even if a consumer has not committed them");

  CLI::App* consumer = group.add_subcommand("consumer", "Create, move and remove named consumers");
  consumer->require_subcommand(1);
  CLI::App* set = add(*consumer, "set", "Create a consumer, or move it", &RunConsumerSet);
  CLI::App* remove = add(*consumer, "remove", "Remove a consumer", &RunConsumerRemove);
  for (CLI::App* command : {set, remove})
    command->add_option("name", operands->consumer, "The consumer")->required();
  set->add_option("offset", operands->offset, "A record's offset, start or end")->required();
}

}  // namespace cairn::cli
