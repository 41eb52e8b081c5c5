// Finds the chunks that repair cannot bring back, a page for each call.
#include "master/cluster/repair_manager.h"
#include "master/core/admin.h"
#include "master/recovery/admin.h"
#include "master/recovery/history_gate.h"
#include "master/repair/chunk_loss.h"
#include "master/state/chunk_queries.h"
#include "master/state/queries.h"

namespace cairn::master {
namespace {

constexpr size_t kLossesPage = 1000;  // clients wait meanwhile

Status FillLosses(Core& core, const proto::LossesRequest& request, proto::LossesResponse* response) {
  // An empty list would pass for "nothing is lost".
  if (!core.gate().open()) return {StatusCode::kUnavailable, core.gate().Reason()};
  if (!core.repair().settled())
    return {StatusCode::kUnavailable,
            "the master has just started and waits for its chunkservers' reports; try again shortly"};
  proto::BrowseRequest browse;
  browse.set_path(request.path().empty() ? "/" : request.path());
  proto::BrowseResponse found;
  CAIRN_RETURN_IF_ERROR(BrowseSnapshot(core.txn(), browse, &found));
  const InodeId top(found.attr().inode());

  const std::vector<ChunkId> page = AllChunks(core.txn(), ChunkId(request.after()), kLossesPage);
  response->set_chunks_checked(page.size());
  if (page.size() == kLossesPage) response->set_next(page.back().value());
  for (const ChunkId chunk : page) {
    const auto record = ChunkRecordOf(core.txn(), chunk);
    const auto loss = record ? LossOf(core, chunk, *record) : std::nullopt;
    if (!loss) continue;
    const InodeId inode(record->inode());
    const auto file = InodeRecordOf(core.txn(), inode);
    if (!file || (top != kRootInode && !IsBelow(core.txn(), inode, top))) continue;
    proto::LostRange* range = response->add_ranges();
    range->set_inode(inode.value());
    range->set_path(PathOf(core.txn(), inode));
    range->set_chunk(chunk.value());
    range->set_offset(record->index() * file->chunk_bytes());
    range->set_length(record->length());
    range->set_kind(std::string(LossKindName(loss->kind)));
    range->set_reason(ReadableName(loss->reason));
  }
  return Status::Ok();
}

}  // namespace

proto::LossesResponse AnswerLosses(Core& core, const proto::LossesRequest& request) {
  proto::LossesResponse response;
  *response.mutable_status() = ToProto(FillLosses(core, request, &response));
  return response;
}

}  // namespace cairn::master
