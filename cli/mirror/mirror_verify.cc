#include "cli/mirror/mirror_verify.h"

#include <fmt/format.h>

#include <ostream>

#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "cli/mirror/tree_comparison.h"

namespace cairn::cli {
namespace {

constexpr uint64_t kMostDifferencesInJson = 1000;

struct HeldSnapshot {
  CommonSnapshot snapshot;
  bool target_changed = false;
};

Result<CommonSnapshot> FindCommonSnapshot(const MirrorPair& pair) {
  // A running mirror may replace it between two listings, so the source is listed on both sides of the
  // target.
  CAIRN_ASSIGN_OR_RETURN(SnapshotInfos at_source, pair.source().List());
  CAIRN_ASSIGN_OR_RETURN(const SnapshotInfos at_target, pair.target().List());
  CAIRN_ASSIGN_OR_RETURN(const SnapshotInfos later, pair.source().List());
  at_source.insert(at_source.end(), later.begin(), later.end());
  if (auto common = NewestCommon(at_source, at_target)) return *std::move(common);
  return Status(StatusCode::kFailedPrecondition, pair.source().name + " and " + pair.target().name +
                                                     " have no snapshot in common; see `cairn mirror run`");
}

// A hold is in time if its snapshot is still the newest afterwards.
Result<HeldSnapshot> HoldCommonSnapshot(const MirrorPair& pair) {
  while (true) {
    CAIRN_ASSIGN_OR_RETURN(const CommonSnapshot common, FindCommonSnapshot(pair));
    if (const std::string& name = common.at_source.record().name();
        name.starts_with(MirrorSnapshotPrefix(pair.id()))) {
      proto::MirrorLink link;
      link.set_id(pair.id());
      link.set_snapshot(MirrorReportText(name));
      CAIRN_RETURN_IF_ERROR(pair.source().Ask(proto::MirrorRequest::HOLD, link).status());
    }
    const Result<bool> changed = pair.target().Changed(common.at_target.record().id(), 0);
    CAIRN_ASSIGN_OR_RETURN(const CommonSnapshot after, FindCommonSnapshot(pair));
    if (after.at_target.record().id() != common.at_target.record().id()) continue;
    CAIRN_RETURN_IF_ERROR(changed.status());
    return HeldSnapshot{common, *changed};
  }
}

}  // namespace

Status VerifyMirror(Context& context, const MirrorAddresses& addresses, const MirrorOptions& options) {
  MirrorPair pair(context, addresses);
  const client::InterruptScope scope(Interrupted);
  CAIRN_RETURN_IF_ERROR(pair.Connect());
  CAIRN_ASSIGN_OR_RETURN(const HeldSnapshot held, HoldCommonSnapshot(pair));
  const std::string& name = held.snapshot.at_source.record().name();

  Progress progress(context, options.quiet, "compared");
  progress.ExpectedIsUnknown();
  Throttle throttle(options.bytes_per_second);
  uint64_t count = 0;
  nlohmann::json listed = nlohmann::json::array();
  const auto found = [&](const std::string& path, const std::string& difference) {
    if (++count <= kMostDifferencesInJson) listed.push_back({{"path", path}, {"difference", difference}});
    if (!context.json)
      progress.Interject([&] { *context.out << Printable(path) << ": " << difference << '\n'; });
  };
  uint64_t unreadable = 0;
  const auto failed = [&](const std::string& path, const Status& failure) {
    ++unreadable;
    progress.Interject(
        [&] { context.Fail(failure.WithContext(path + " of " + pair.source().name + " was not compared")); });
  };
  if (held.target_changed)
    found(".", "the target has changed since the snapshot; see `cairn snapshot diff` there");
  CAIRN_RETURN_IF_ERROR(CompareTrees(
      {*pair.source().session.client, *pair.target().session.client, progress, throttle, found, failed},
      InodeId(held.snapshot.at_source.root()), InodeId(held.snapshot.at_target.root())));
  progress.Finish();

  if (count != 0 && unreadable == 0) context.exit_code = kExitMismatch;
  if (context.json) {
    *context.out << JsonText({{"snapshot", name},
                              {"files", progress.files()},
                              {"bytes", progress.bytes()},
                              {"difference_count", count},
                              {"unreadable_count", unreadable},
                              {"differences", listed}})
                 << '\n';
  } else if (!options.quiet) {
    *context.out << fmt::format("{}: {} difference{} in {} files and {}{}\n", Printable(name), count,
                                count == 1 ? "" : "s", progress.files(), HumanBytes(progress.bytes()),
                                unreadable == 0 ? "" : fmt::format("; {} could not be read", unreadable));
  }
  return Status::Ok();
}

}  // namespace cairn::cli
