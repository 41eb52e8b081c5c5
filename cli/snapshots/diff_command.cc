// cairn snapshot diff
#include <CLI/CLI.hpp>
#include <memory>
#include <optional>
#include <ostream>

#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "cli/snapshots/snapshot_commands.h"
#include "cli/snapshots/snapshot_volume.h"

namespace cairn::cli {
namespace {

struct SnapshotDiffOptions {
  std::string path;
  std::string from;
  std::optional<std::string> to;
};

// Prints changes as they arrive, since there may be millions.
class SnapshotDiffPrinter {
 public:
  explicit SnapshotDiffPrinter(const Context& context) : out_(*context.out), json_(context.json) {}

  void Add(const proto::InodeChange& change) {
    if (change.removed_paths_size() == 1 && change.added_paths_size() == 1) {
      Print(kRenamed, change, change.added_paths(0), change.removed_paths(0));
    } else {
      for (const std::string& path : change.removed_paths()) Print(kRemoved, change, path);
      for (const std::string& path : change.added_paths()) Print(kAdded, change, path);
    }
    if (change.old_inode() == 0 || change.new_inode() == 0) return;
    const bool same_names = change.removed_paths().empty() && change.added_paths().empty();
    if (same_names || change.content_changed() || change.attributes_changed())
      Print(kModified, change, change.path());
  }

  void Finish() {
    if (json_) out_ << (printed_ ? "\n" : kJsonStart) << "]}\n";
  }

 private:
  struct Kind {
    char sign;
    const char* word;
  };
  static constexpr Kind kAdded{'+', "added"}, kRemoved{'-', "removed"}, kModified{'M', "modified"},
      kRenamed{'R', "renamed"};
  static constexpr const char* kJsonStart = R"({"changes": [)";

  void Print(Kind kind, const proto::InodeChange& change, const std::string& path,
             const std::string& old_path = "") {
    if (!json_) {
      const char* slash = change.type() == proto::DIRECTORY ? "/" : "";
      out_ << kind.sign << ' ';
      if (!old_path.empty()) out_ << Printable(old_path) << slash << " -> ";
      out_ << Printable(path) << slash << '\n';
      return;
    }
    nlohmann::json row{{"change", kind.word},
                       {"path", path},
                       {"type", TypeWord(static_cast<client::FileType>(change.type()))}};
    if (!old_path.empty()) row["old_path"] = old_path;
    if (kind.sign == kModified.sign) row["content_changed"] = change.content_changed();
    out_ << (printed_ ? "," : kJsonStart) << "\n  " << JsonText(row, -1);
    printed_ = true;
  }

  std::ostream& out_;
  const bool json_;
  bool printed_ = false;
};

Status RunSnapshotDiff(Context& context, const SnapshotDiffOptions& options) {
  Sessions sessions(context, Sessions::Acting::kWithToken);
  CAIRN_ASSIGN_OR_RETURN(const SnapshotVolume volume, OpenSnapshotVolume(context, sessions, options.path));
  CAIRN_ASSIGN_OR_RETURN(const proto::SnapshotInfo from, volume.Find(options.from));
  proto::SnapshotRequest request;
  request.mutable_changes()->set_paths(true);
  request.mutable_changes()->set_from(from.record().id());
  if (options.to) {
    CAIRN_ASSIGN_OR_RETURN(const proto::SnapshotInfo to, volume.Find(*options.to));
    request.mutable_changes()->set_to(to.record().id());
  }
  SnapshotDiffPrinter printer(context);
  for (bool end = false; !end && context.out->good();) {
    CAIRN_ASSIGN_OR_RETURN(const proto::SnapshotReply reply, volume.Complete(context, request));
    for (const proto::InodeChange& change : reply.changes().changes()) printer.Add(change);
    request.mutable_changes()->set_cursor(reply.changes().cursor());
    end = reply.changes().end();
  }
  printer.Finish();
  return Status::Ok();
}

}  // namespace

void RegisterSnapshotDiffCommand(CLI::App& group, Context& context) {
  auto options = std::make_shared<SnapshotDiffOptions>();
  CLI::App* diff = group.add_subcommand(
      "diff", "Show what was added (+), removed (-), modified (M) or renamed (R) since a snapshot");
  diff->add_option("path", options->path, kSnapshotVolumeHelp)->required();
  diff->add_option("from", options->from, "A snapshot")->required();
  diff->add_option("to", options->to, "Another snapshot; default: the volume as it is now");
  diff->add_flag("--json", context.json, "Print JSON");
  diff->callback([&context, options] { context.Report(RunSnapshotDiff(context, *options)); });
}

}  // namespace cairn::cli
