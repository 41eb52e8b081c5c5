#include "master/admin/admin_rollbacks.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/escape.h"
#include "master/admin/admin_browse.h"
#include "master/log/commit_pipeline.h"
#include "master/log/event_log.h"
#include "master/recovery/history_gate.h"
#include "master/repair/power_cut_watch.h"
#include "master/runtime/conversions.h"
#include "master/state/chunks/rollback_list.h"
#include "master/state/queries.h"
#include "master/state/snapshots/shown_reader.h"
#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

proto::RolledBackFile DescribeRollback(const MetaReader& meta, const RollbackPage::File& file) {
  const proto::Rollback& rollback = file.record.rollback();
  const uint64_t end = std::min(rollback.end(), rollback.size_before());
  proto::RolledBackFile shown;
  shown.set_inode(file.inode.value());
  shown.set_path(PathOf(meta, file.inode));
  shown.set_directory(IsDirectory(file.record));
  shown.set_unix_seconds(rollback.when().seconds());
  shown.set_size_before(rollback.size_before());
  shown.set_size(file.record.size());
  shown.set_offset(std::min(rollback.begin(), end));
  shown.set_length(end - shown.offset());
  shown.set_certain(rollback.certain());
  return shown;
}

}  // namespace

proto::RollbacksResponse RollbackAdmin::AnswerRollbacks(const proto::RollbacksRequest& request) {
  proto::RollbacksResponse response;
  *response.mutable_status() = ToProto(FillPage(request, &response));
  return response;
}

Status RollbackAdmin::FillPage(const proto::RollbacksRequest& request, proto::RollbacksResponse* response) {
  if (request.dismiss() && !deps_.gate.open()) return {StatusCode::kUnavailable, deps_.gate.Reason()};
  if (FeatureLevel(deps_.meta) < kPowerCutFeatureLevel) {
    return {StatusCode::kNotSupported,
            "below feature level 11 no list of rolled-back files is kept, and only `cairn events` names "
            "some; see `cairn feature-level`"};
  }
  proto::BrowseRequest browse;
  browse.set_path(request.path().empty() ? "/" : EncodeName(request.path()));
  browse.set_inode(request.inode());
  proto::BrowseResponse top;
  CAIRN_RETURN_IF_ERROR(BrowseSnapshot(ShownReader(deps_.meta), browse, &top));
  if (top.attr().type() == proto::SYMLINK)
    return {StatusCode::kNotSupported, top.path() + " is a symbolic link; name its target instead"};
  const RollbackPage page =
      RolledBackFiles(deps_.meta, InodeId(top.attr().inode()), InodeId(request.after()));
  response->set_next(page.next.value());
  response->set_searching(!deps_.gate.open() || deps_.power_cuts.Searching() ||
                          deps_.power_cuts.AwaitsServer());
  proto::LogCommand command;
  command.mutable_mark_rollbacks()->set_dismiss(true);
  for (const RollbackPage::File& file : page.files) {
    if (request.dismiss() && file.record.rollback().awaits_writer()) {
      response->set_searching(true);
      continue;
    }
    *response->add_rolled_back() = DescribeRollback(deps_.meta, file);
    command.mutable_mark_rollbacks()->add_inodes(file.inode.value());
  }
  if (!request.dismiss() || response->rolled_back().empty()) return Status::Ok();
  CAIRN_RETURN_IF_ERROR(FromProto(deps_.pipeline.Apply(command).reply.status()));
  deps_.events.Add(Severity::kInfo, "loss.dismissed",
                   fmt::format("rolled-back files taken off the list: {}, such as {}",
                               response->rolled_back_size(), response->rolled_back(0).path()),
                   {.by = request.operator_()});
  return Status::Ok();
}

void RollbackAdmin::FillStatus(proto::StatusResponse* status) const {
  const uint64_t files = CountRolledBackFiles(deps_.meta);
  status->set_rolled_back_files(files);
  if (files != 0) {
    status->add_warnings(
        fmt::format("{} file{} lost, or may have lost, unsynced writes in a power cut or with a mount's "
                    "queue: see `cairn loss list --rolled-back`",
                    files, files == 1 ? "" : "s"));
  }
  if (deps_.power_cuts.Searching())
    status->add_notes(
        "several chunkservers lost power; the master is still looking for files that lost writes");
}

}  // namespace cairn::master
