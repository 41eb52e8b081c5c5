#include "cli/snapshots/receive_target.h"

#include <unistd.h>

#include <chrono>
#include <thread>

#include "cli/admin/admin_client.h"
#include "cli/admin/progress_lines.h"
#include "cli/admin/target.h"
#include "cli/core/format.h"
#include "common/terminal.h"

namespace cairn::cli {
namespace {

// The master deletes staged files in the background, and keeps their volume until then.
constexpr std::chrono::minutes kStagedFilesPatience{2};

bool ShowsNothing(const SnapshotVolume& volume) {
  const auto empty = IsEmptyDirectory({volume.client, volume.caller}, volume.root);
  if (!empty.ok() || !*empty) return false;
  const auto list = volume.List();
  return list.ok() && list->snapshots().empty();
}

Status ChangeVolumeAt(const Context& context, const Location& location,
                      proto::VolumesRequest::Action action) {
  CAIRN_ASSIGN_OR_RETURN(const auto masters, MastersOf(context, location));
  proto::VolumesRequest request;
  request.set_action(action);
  request.set_name(BaseName(location.path));
  request.set_operator_(UserName(getuid()));
  return AdminClient(context, masters).Volumes(request).status();
}

}  // namespace

Status ReceiveTarget::Open() {
  CAIRN_ASSIGN_OR_RETURN(location_, ParseTarget(argument_));
  CAIRN_RETURN_IF_ERROR(sessions_.Get(location_).status());
  Result<SnapshotVolume> found = OpenSnapshotVolume(context_, sessions_, argument_);
  if (found.ok()) volume_ = *found;
  if (found.code() != StatusCode::kNotFound) return found.status();
  if (WithoutTrailingSlashes(path()) == "/" + BaseName(path())) return Status::Ok();
  return {StatusCode::kNotFound,
          path() + " does not exist; a stream goes into a volume, such as /" + BaseName(path())};
}

Status ReceiveTarget::Create() {
  const Status made = ChangeVolumeAt(context_, location_, proto::VolumesRequest::CREATE);
  if (!made.ok()) return made.WithContext(path() + " is missing or hidden from you, and making it failed");
  created_ = true;
  CAIRN_ASSIGN_OR_RETURN(volume_, OpenSnapshotVolume(context_, sessions_, argument_));
  return Status::Ok();
}

void ReceiveTarget::RemoveIfCreated() {
  if (!created_) return;
  const auto deadline = std::chrono::steady_clock::now() + kStagedFilesPatience;
  ProgressLines progress(context_);
  Status removed;
  for (;; std::this_thread::sleep_for(std::chrono::milliseconds(200))) {
    removed = ChangeVolumeAt(context_, location_, proto::VolumesRequest::REMOVE);
    if (removed.code() != StatusCode::kNotEmpty || !volume_ || !ShowsNothing(*volume_) ||
        std::chrono::steady_clock::now() > deadline ||
        !progress.Tell("the receive failed; deleting what arrived").ok())
      break;
  }
  if (!removed.ok())
    PrintMessage(*context_.err, "cairn",
                 "warning: the new volume " + path() + " stays: " + Describe(removed));
}

}  // namespace cairn::cli
