#include "client/ops/rollback_report.h"

#include <fmt/format.h>

#include <chrono>
#include <string>
#include <thread>
#include <vector>

#include "client/interrupt.h"
#include "common/log.h"

namespace cairn::client {
namespace {

Result<proto::RollbacksResult> AskForRollbacks(MasterCalls& master, const Caller& caller,
                                               const proto::RollbacksOp& op) {
  constexpr int kPollsPerLine = 50;
  proto::Request request;
  *request.mutable_rollbacks() = op;
  for (int polls = 1;; ++polls) {
    const Result<proto::Reply> reply = master.CallAs(caller, request);
    if (reply.code() == StatusCode::kNotSupported) return proto::RollbacksResult();  // it keeps no list
    CAIRN_RETURN_IF_ERROR(reply.status());
    if (!reply->rollbacks().searching()) return reply->rollbacks();
    if (polls % kPollsPerLine == 0)
      CAIRN_LOG(Warning, "waiting for the master to find what a power cut has taken; see `cairn status`");
    AboutToWait(Awaited::kMaster);
    std::this_thread::sleep_for(std::chrono::milliseconds(100));
    if (ThreadInterrupted())
      return Status(StatusCode::kInterrupted, "interrupted while the master looks for lost writes");
  }
}

}  // namespace

Status ReportRollbacksBelow(MasterCalls& master, const Caller& caller, InodeId top) {
  proto::RollbacksOp op;
  op.set_inode(top.value());
  std::vector<proto::RollbacksResult> pages;
  int64_t files = 0;
  do {
    CAIRN_ASSIGN_OR_RETURN(const proto::RollbacksResult page, AskForRollbacks(master, caller, op));
    op.set_after(page.next());
    files += page.files_size();
    if (!page.files().empty()) pages.push_back(page);
  } while (op.after() != 0);
  if (pages.empty()) return Status::Ok();
  for (const proto::RollbacksResult& page : pages) {
    *op.mutable_told() = page.files();
    if (!AskForRollbacks(master, caller, op).ok()) break;  // the rest is reported once more
  }
  if (pages.front().first_is_directory()) {
    return {StatusCode::kIoError,
            fmt::format(
                "a mount with write_behind may have lost its last changes in {}{}; repeat the work. This is "
                "reported once; an administrator sees all with `cairn loss list`",
                pages.front().first_path(), files == 1 ? "" : fmt::format(" and {} more", files - 1))};
  }
  return {
      StatusCode::kIoError,
      fmt::format("{}{} lost, or may have lost, unsynced writes in a power cut; check or rewrite {}. This is "
                  "reported once; an administrator sees all with `cairn loss list`",
                  pages.front().first_path(), files == 1 ? "" : fmt::format(" and {} more", files - 1),
                  files == 1 ? "it" : "them")};
}

}  // namespace cairn::client
