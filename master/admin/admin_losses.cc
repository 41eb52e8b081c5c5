// Finds the chunks that repair cannot bring back, a page for each call, and gives them up.
#include "master/admin/admin_losses.h"

#include <algorithm>
#include <memory>

#include "common/escape.h"
#include "master/admin/admin_browse.h"
#include "master/admin/admin_chunk.h"
#include "master/recovery/history_gate.h"
#include "master/repair/chunk_loss.h"
#include "master/repair/repair_manager.h"
#include "master/repair/replica_audit.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/servers/commander.h"
#include "master/servers/server_registry.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_files.h"
#include "master/state/chunks/cold.h"
#include "master/state/lost_disks.h"
#include "master/state/queries.h"
#include "master/state/snapshots/shown_reader.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

constexpr size_t kLossesPage = 250;  // clients wait meanwhile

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

// The good blocks of a damaged copy can be kept only on a disk that takes writes.
std::string ReadOnlyHint(const ServerRegistry& servers, const proto::ChunkRecord& record) {
  for (const uint32_t member : record.members()) {
    const ServerInfo* server = servers.Find(ServerId(member));
    if (server != nullptr && std::ranges::any_of(server->disks, &proto::DiskInfo::read_only))
      return "; first repair the read-only disk of " + ToString(server->id) + ", which may have more of it";
  }
  return {};
}

std::string MovedDiskHint(const MetaReader& meta, const proto::ChunkRecord& record) {
  for (const uint32_t member : record.members()) {
    if (DiskLeftSince(meta, ServerId(member), Epoch(record.epoch())))
      return "; a disk has left " + ToString(ServerId(member)) +
             ": once a running server has adopted it, `cairn loss accept` goes on from the copy on it";
  }
  return {};
}

std::string WhyLossesMayBeUnknown(const LossAdmin::Deps& deps) {
  for (const auto& [id, server] : deps.servers.all()) {
    if (!server.up) continue;
    if (!server.reported) return ToString(id) + " has not reported its replicas yet";
    if (server.lost_disk() && !deps.audit.Audited(id))
      return ToString(id) + " is still being asked which replicas its lost disk had";
  }
  return {};
}

Status FillLosses(const LossAdmin::Deps& deps, const proto::LossesRequest& request,
                  proto::LossesResponse* response) {
  // An empty list would pass for "nothing is lost".
  if (!deps.gate.open()) return {StatusCode::kUnavailable, deps.gate.Reason()};
  if (!deps.repair.settled())
    return {StatusCode::kUnavailable,
            "the master has just started and waits for its chunkservers' reports; try again shortly"};
  if (deps.repair.comparing())
    return {StatusCode::kUnavailable,
            "the master is still comparing its chunkservers' replicas with its records; try again shortly"};
  proto::BrowseRequest browse;
  browse.set_path(request.path().empty() ? "/" : EncodeName(request.path()));
  proto::BrowseResponse found;
  CAIRN_RETURN_IF_ERROR(BrowseSnapshot(ShownReader(deps.meta), browse, &found));
  const InodeId top(found.attr().inode());

  response->set_incomplete(WhyLossesMayBeUnknown(deps));
  const std::vector<ChunkId> page = deps.repair.PossibleLosses(ChunkId(request.after()), kLossesPage);
  if (page.size() == kLossesPage) response->set_next(page.back().value());
  const char* hint = ServersWithQuarantine(deps.servers).empty()
                         ? ""
                         : "; `cairn quarantine list` names the file if a copy is there";
  const ShownReader shown(deps.meta);
  for (const ChunkId chunk : page) {
    response->set_chunks_checked(response->chunks_checked() + 1);
    const auto record = ChunkRecordOf(deps.meta, chunk);
    const auto loss = record ? deps.losses.LossOf(chunk, *record) : std::nullopt;
    if (!loss) continue;
    const auto in_scope = [&](InodeId file) { return IsBelow(shown, file, top); };
    if (top != kRootInode && !AnyFileOfChunk(deps.meta, chunk, *record, in_scope)) continue;
    // List files outside the scope too, since accepting the loss changes them as well.
    for (const InodeId inode : FilesOfChunk(deps.meta, *record)) {
      const auto file = InodeRecordOf(shown, inode);
      if (!file) continue;
      proto::LostRange* range = response->add_ranges();
      range->set_inode(inode.value());
      range->set_path(PathOf(shown, inode));
      range->set_chunk(chunk.value());
      range->set_offset(record->index() * file->chunk_bytes());
      range->set_length(record->length());
      range->set_kind(std::string(LossKindName(loss->kind)));
      range->set_reason(EscapeInvalidUtf8(loss->reason) + hint + ReadOnlyHint(deps.servers, *record) +
                        MovedDiskHint(deps.meta, *record));
    }
    if (static_cast<size_t>(response->ranges_size()) > kLossesPage) {
      response->set_next(chunk.value());
      break;
    }
  }
  return Status::Ok();
}

}  // namespace

proto::LossesResponse LossAdmin::AnswerLosses(const proto::LossesRequest& request) {
  proto::LossesResponse response;
  *response.mutable_status() = ToProto(FillLosses(deps_, request, &response));
  return response;
}

void LossAdmin::AnswerAcceptLoss(const proto::AcceptLossRequest& request,
                                 std::function<void(proto::AcceptLossResponse)> done) {
  struct Search {
    size_t waiting = 1;
    Status refusal;
  };
  const auto search = std::make_shared<Search>();
  const auto finish_one = [this, request, search, done = std::move(done)] {
    if (--search->waiting > 0) return;
    if (search->refusal.ok()) return deps_.chunk_admin.AcceptLoss(request, done);
    proto::AcceptLossResponse response;
    *response.mutable_status() = ToProto(search->refusal);
    done(response);
  };
  std::vector<std::pair<ServerId, ChunkId>> places;
  for (const ServerId server : ServersWithQuarantine(deps_.servers)) {
    places.emplace_back(server, ChunkId(request.chunk()));
    for (size_t position = 0; position < kMaxFragments; ++position)
      places.emplace_back(server, FragmentId(ChunkId(request.chunk()), position));
  }
  for (const auto& [server, chunk] : places) {
    proto::ChunkCommand command;
    command.set_chunk(chunk.value() - 1);  // the first one after it
    command.mutable_list_quarantine()->set_max_replicas(1);
    const auto answered = [search, finish_one, server = server,
                           chunk = chunk](const CommandOutcome& outcome) {
      if (!outcome.status.ok()) {
        search->refusal =
            outcome.status.WithContext("nothing was given up, because the quarantine of " + ToString(server) +
                                       " cannot be read; try again, or stop that server");
      } else if (!outcome.listed.empty() && outcome.listed.front().chunk == chunk) {
        search->refusal = {
            StatusCode::kFailedPrecondition,
            ToString(server) +
                " has a copy in quarantine: run `cairn quarantine restore` first. If its file has gone on "
                "without that copy, save it with `cairn quarantine export`, and accept the loss while " +
                ToString(server) + " is stopped"};
      }
      finish_one();
    };
    ++search->waiting;
    deps_.commander.Send(server, std::move(command),
                         deps_.time.now() + deps_.options.command_timeout_ms * kNanosPerMilli, answered);
  }
  finish_one();
}

}  // namespace cairn::master
