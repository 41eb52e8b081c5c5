// snapshot send and snapshot receive.
#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <memory>
#include <optional>
#include <ostream>

#include "cli/admin/progress_lines.h"
#include "cli/copy/interruption.h"
#include "cli/copy/progress.h"
#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "cli/snapshots/receive_target.h"
#include "cli/snapshots/snapshot_commands.h"
#include "cli/snapshots/stream_file.h"
#include "client/snapshots/receiver.h"
#include "client/snapshots/sender.h"
#include "client/snapshots/stream_format.h"
#include "common/escape.h"

namespace cairn::cli {
namespace {

struct StreamArguments {
  std::string path;
  std::string name;
  std::optional<std::string> base;
  std::string file = "-";
  bool force = false;
  bool dry_run = false;
  bool abort = false;
  bool quiet = false;
};

// Counts records, shows the progress, and passes them on to `next` unless that is null.
class CountingSink final : public client::StreamSink {
 public:
  CountingSink(const Context& context, bool quiet, const char* verb, client::StreamSink* next)
      : progress_(context, quiet, verb), next_(next) {
    progress_.ExpectedIsUnknown();
  }

  Status Inode(const proto::InodeImage& image, bool with_content) override {
    progress_.AddFile();
    return next_ != nullptr ? next_->Inode(image, with_content) : Status::Ok();
  }
  Status Data(uint64_t offset, std::string_view bytes) override {
    progress_.AddBytes(bytes.size());
    return next_ != nullptr ? next_->Data(offset, bytes) : Status::Ok();
  }
  Status Hole(uint64_t offset, uint64_t length) override {
    return next_ != nullptr ? next_->Hole(offset, length) : Status::Ok();
  }
  client::StreamTotals Finish() {
    progress_.Finish();
    return {.inodes = progress_.files(), .data_bytes = progress_.bytes()};
  }

 private:
  Progress progress_;
  client::StreamSink* const next_;
};

struct StreamSummary {
  std::string result;
  std::string volume;
  proto::StreamHeader header;
  client::StreamTotals totals;
  uint64_t stream_bytes = 0;
};

void PrintStreamSummary(const Context& context, bool quiet, const StreamSummary& summary) {
  const proto::StreamHeader& header = summary.header;
  const bool full = header.base_guid().empty();
  if (context.json) {
    const nlohmann::json json = {{"result", summary.result},
                                 {"volume", summary.volume},
                                 {"name", header.name()},
                                 {"base", full ? nlohmann::json() : nlohmann::json(header.base_name())},
                                 {"inodes", summary.totals.inodes},
                                 {"data_bytes", summary.totals.data_bytes},
                                 {"stream_bytes", summary.stream_bytes}};
    *context.out << JsonText(json) << '\n';
  } else if (!quiet) {
    *context.out << EscapeLine(fmt::format(
                        "{}: snapshot {} ({}) {}: {} inodes and {} of data in a stream of {}", summary.volume,
                        header.name(), full ? "full" : "changes since " + header.base_name(),
                        summary.result == "present" ? "is there already, so no file was changed"
                                                    : summary.result,
                        summary.totals.inodes, HumanBytes(summary.totals.data_bytes),
                        HumanBytes(summary.stream_bytes)))
                 << '\n';
  }
}

Result<client::SendPlan> PlanStream(const SnapshotVolume& volume, const StreamArguments& arguments) {
  CAIRN_ASSIGN_OR_RETURN(const proto::SnapshotInfo snapshot, volume.Find(arguments.name));
  if (!arguments.base) return client::SendPlan{.snapshot = snapshot.record()};
  CAIRN_ASSIGN_OR_RETURN(const proto::SnapshotInfo base, volume.Find(*arguments.base));
  if (base.record().id() >= snapshot.record().id()) {
    return Status(StatusCode::kInvalidArgument,
                  fmt::format("--from {} is not older than {}; see `cairn snapshot list`", *arguments.base,
                              arguments.name));
  }
  return client::SendPlan{.snapshot = snapshot.record(),
                          .base = base.record(),
                          .other_base_guids = {base.former_guids().begin(), base.former_guids().end()}};
}

Status RunSnapshotSend(Context& context, const StreamArguments& arguments) {
  const bool to_standard_output = arguments.file == "-" || arguments.file == "/dev/stdout";
  if (context.json && to_standard_output)
    return {StatusCode::kInvalidArgument, "--json needs -o FILE, since the stream takes standard output"};
  StreamFile file;
  CAIRN_RETURN_IF_ERROR(file.OpenOutput(arguments.file));
  Sessions sessions(context, Sessions::Acting::kWithToken);
  const client::InterruptScope scope(CopyInterrupted);
  CAIRN_ASSIGN_OR_RETURN(const SnapshotVolume volume, OpenSnapshotVolume(context, sessions, arguments.path));
  CAIRN_ASSIGN_OR_RETURN(const client::SendPlan plan, PlanStream(volume, arguments));
  if (!arguments.quiet) NoteVolumesLeftOut(context, volume.location, volume.root);

  client::StreamWriter writer([&file](std::span<const std::byte> bytes) { return file.Write(bytes); });
  CountingSink counter(context, arguments.quiet, "sent", &writer);
  CAIRN_RETURN_IF_ERROR(writer.Begin(client::HeaderOf(plan)));
  const Status sent = client::SendSnapshot({volume.client, volume.caller, volume.root}, plan, "", counter);
  if (sent.code() == StatusCode::kStaleHandle)
    return {sent.code(),
            "the snapshot or its base was removed meanwhile, so the stream is incomplete; send another"};
  CAIRN_RETURN_IF_ERROR(AtPath(sent, volume.location.path));
  CAIRN_RETURN_IF_ERROR(writer.End());
  CAIRN_RETURN_IF_ERROR(file.Publish());
  PrintStreamSummary(
      context, arguments.quiet || to_standard_output,
      {"sent", volume.location.path, client::HeaderOf(plan), counter.Finish(), writer.bytes()});
  return Status::Ok();
}

Status AbortReceive(Context& context, const std::string& path) {
  Sessions sessions(context, Sessions::Acting::kWithToken);
  CAIRN_ASSIGN_OR_RETURN(const SnapshotVolume volume, OpenSnapshotVolume(context, sessions, path));
  proto::SnapshotRequest request;
  request.mutable_receive()->set_abort(true);
  CAIRN_RETURN_IF_ERROR(volume.Complete(context, request).status());
  const nlohmann::json json = {{"result", "aborted"}, {"volume", volume.location.path}};
  if (context.json) *context.out << JsonText(json) << '\n';
  return Status::Ok();
}

class ReceiveCommand {
 public:
  ReceiveCommand(Context& context, const StreamArguments& arguments)
      : context_(context),
        arguments_(arguments),
        reader_([this](std::span<std::byte> buffer) { return file_.Read(buffer); }),
        sessions_(context, Sessions::Acting::kWithToken),
        target_(context, sessions_, arguments.path),
        waiting_(context) {}

  Status Run() {
    if (arguments_.abort) return AbortReceive(context_, arguments_.path);
    const client::InterruptScope scope(CopyInterrupted);
    CAIRN_RETURN_IF_ERROR(file_.OpenInput(arguments_.file));
    CAIRN_ASSIGN_OR_RETURN(summary_.header, reader_.ReadHeader());
    CAIRN_RETURN_IF_ERROR(target_.Open());
    if (!target_.volume() && !summary_.header.base_guid().empty()) {
      return {StatusCode::kFailedPrecondition,
              fmt::format("{} does not exist, and the stream holds only the changes since snapshot {}; "
                          "receive that one first",
                          target_.path(), summary_.header.base_name())};
    }
    if (const Status status = arguments_.dry_run ? Check() : Receive(); !status.ok()) {
      CleanUp();
      // What the master finds invalid came from the stream, not from the command line.
      return {status.code() == StatusCode::kInvalidArgument ? StatusCode::kMalformed : status.code(),
              AtPath(status, target_.path()).message()};
    }
    summary_.volume = target_.path();
    summary_.stream_bytes = reader_.bytes();
    PrintStreamSummary(context_, arguments_.quiet, summary_);
    return Status::Ok();
  }

 private:
  void MakeReceiver() {
    const SnapshotVolume& volume = *target_.volume();
    const auto tell = [this](const std::string& text) {
      // The InterruptScope handles signals.
      if (!arguments_.quiet && !text.empty()) (void)waiting_.Tell(EscapeLine(text));
    };
    receiver_.emplace(client::VolumeSession{volume.client, volume.caller, volume.root, tell},
                      client::ReceiveOptions{.force = arguments_.force});
  }

  Status ReadAll(const char* result, client::StreamSink* sink) {
    CountingSink counter(context_, arguments_.quiet, sink != nullptr ? "received" : "checked", sink);
    CAIRN_RETURN_IF_ERROR(reader_.ReadRecords(counter));
    summary_.result = result;
    summary_.totals = counter.Finish();
    return Status::Ok();
  }

  Status SkipPresent() {
    if (arguments_.force) {  // which promises a volume equal to the snapshot
      const SnapshotVolume& volume = *target_.volume();
      const client::VolumeSession session{volume.client, volume.caller, volume.root};
      CAIRN_ASSIGN_OR_RETURN(const proto::SnapshotInfo present, volume.Find(summary_.header.name()));
      CAIRN_ASSIGN_OR_RETURN(const bool changed, session.Changed(present.record().id(), 0));
      if (changed) {
        return {StatusCode::kFailedPrecondition,
                "it has snapshot '" + present.record().name() +
                    "' already, and has changed since; go back to it with `cairn snapshot restore`"};
      }
    }
    return ReadAll("present", nullptr);  // reading on spares the sender a broken pipe
  }

  Status Check() {
    if (!target_.volume()) return ReadAll("checked", nullptr);
    MakeReceiver();
    CAIRN_ASSIGN_OR_RETURN(const proto::ReceiveResult checked, receiver_->Check(summary_.header));
    return checked.have_snapshot() ? SkipPresent() : ReadAll("checked", nullptr);
  }

  Status Receive() {
    if (!target_.volume()) CAIRN_RETURN_IF_ERROR(target_.Create());
    MakeReceiver();
    CAIRN_ASSIGN_OR_RETURN(const proto::ReceiveResult begun, receiver_->Begin(summary_.header));
    if (begun.have_snapshot()) return SkipPresent();
    staging_ = true;
    CAIRN_RETURN_IF_ERROR(ReadAll("received", &*receiver_));
    CAIRN_RETURN_IF_ERROR(receiver_->Flush());
    Status committed = receiver_->Commit();
    const int exit_code = ExitCodeOf(committed);
    if (exit_code != kExitInterrupted && exit_code != kExitUnavailable) return committed;
    return {committed.code(),
            Describe(committed) + "; the master may still complete the snapshot: see `cairn snapshot list`"};
  }

  void CleanUp() {
    const DeferInterrupt defer(DeferInterrupt::kForOneRequest);
    if (staging_) (void)receiver_->Abort();  // if that fails, the staging ends with the session
    target_.RemoveIfCreated();
  }

  Context& context_;
  const StreamArguments& arguments_;
  StreamFile file_;
  client::StreamReader reader_;
  Sessions sessions_;
  ReceiveTarget target_;
  ProgressLines waiting_;
  std::optional<client::SnapshotReceiver> receiver_;
  bool staging_ = false;
  StreamSummary summary_;
};

}  // namespace

void RegisterSnapshotStreamCommands(CLI::App& group, Context& context) {
  const auto arguments = std::make_shared<StreamArguments>();
  CLI::App* send = group.add_subcommand("send", "Write a snapshot, or its changes, as a backup stream");
  send->add_option("path", arguments->path, kSnapshotVolumeHelp)->required();
  send->add_option("name", arguments->name, "Name of the snapshot")->required();
  send->add_option("--from", "Only the changes since this older snapshot")->type_name("BASE");
  send->add_option("-o,--output", arguments->file, "Write to this file instead of standard output")
      ->type_name("FILE");
  send->callback([&context, arguments, send] {
    if (send->count("--from") != 0) arguments->base = send->get_option("--from")->as<std::string>();
    context.Report(RunSnapshotSend(context, *arguments));
  });

  CLI::App* receive =
      group.add_subcommand("receive", "Make a volume equal to the snapshot in a backup stream");
  receive->add_option("path", arguments->path, "A volume's root; a missing volume is made")->required();
  receive->add_option("file", arguments->file, "Read this file instead of standard input");
  receive->add_flag("--force", arguments->force,
                    "Discard changes since the stream's base; with a full stream, all files of the volume");
  receive->add_flag("--dry-run", arguments->dry_run, "Only verify the checksums and the base");
  receive->add_flag("--abort", arguments->abort, "Discard what a stopped mirror has partly transferred")
      ->excludes("file", "--force", "--dry-run");
  receive->callback([&context, arguments] { context.Report(ReceiveCommand(context, *arguments).Run()); });

  for (CLI::App* command : {send, receive}) {
    command->add_flag("-q,--quiet", arguments->quiet, "No progress and no summary");
    command->add_flag("--json", context.json, "Print JSON");
  }
}

}  // namespace cairn::cli
