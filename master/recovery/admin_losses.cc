// Finds the chunks that repair cannot bring back, a page for each call, and gives them up.
#include <algorithm>
#include <memory>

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

std::vector<ServerId> ServersWithQuarantine(const ServerRegistry& servers) {
  std::vector<ServerId> found;
  const auto has_some = [](const proto::DiskInfo& disk) {
    return !disk.failed() && disk.quarantined_chunks() != 0;
  };
  for (const auto& [id, server] : servers.all()) {
    if (server.up && std::ranges::any_of(server.disks, has_some)) found.push_back(id);
  }
  return found;
}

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
  const char* hint = ServersWithQuarantine(core.servers()).empty()
                         ? ""
                         : "; `cairn quarantine list` names the file if a copy is there";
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
    range->set_reason(ReadableName(loss->reason) + hint);
  }
  return Status::Ok();
}

}  // namespace

proto::LossesResponse AnswerLosses(Core& core, const proto::LossesRequest& request) {
  proto::LossesResponse response;
  *response.mutable_status() = ToProto(FillLosses(core, request, &response));
  return response;
}

void AnswerAcceptLoss(Core& core, const proto::AcceptLossRequest& request,
                      std::function<void(proto::AcceptLossResponse)> done) {
  struct Search {
    size_t waiting = 1;
    Status refusal;
  };
  const auto search = std::make_shared<Search>();
  const auto finish_one = [&core, request, search, done = std::move(done)] {
    if (--search->waiting > 0) return;
    if (search->refusal.ok()) return AcceptLoss(core, request, done);
    proto::AcceptLossResponse response;
    *response.mutable_status() = ToProto(search->refusal);
    done(response);
  };
  const ChunkId chunk(request.chunk());
  for (const ServerId server : ServersWithQuarantine(core.servers())) {
    proto::ChunkCommand command;
    command.set_chunk(chunk.value() - 1);  // the first one after it
    command.mutable_list_quarantine()->set_max_replicas(1);
    const auto answered = [search, finish_one, server, chunk](const CommandOutcome& outcome) {
      if (!outcome.status.ok()) {
        search->refusal =
            outcome.status.WithContext("nothing was given up, because the quarantine of " + ToString(server) +
                                       " cannot be read; try again, or stop that server");
      } else if (!outcome.listed.empty() && outcome.listed.front().chunk == chunk) {
        search->refusal = {
            StatusCode::kFailedPrecondition,
            ToString(server) + " has a copy in quarantine: run `cairn quarantine restore` first"};
      }
      finish_one();
    };
    ++search->waiting;
    core.commander().Send(server, std::move(command),
                          core.now() + core.options().command_timeout_ms * kNanosPerMilli, answered);
  }
  finish_one();
}

}  // namespace cairn::master
