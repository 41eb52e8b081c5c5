#include "client/files/master_calls.h"

#include <optional>
#include <utility>

#include "client/permission.h"
#include "client/session/convert.h"
#include "common/requests/request_traits.h"

namespace cairn::client {

bool WorthAnotherTry(const Status& status) {
  switch (status.code()) {
    case StatusCode::kUnavailable:
    case StatusCode::kTimeout:
    case StatusCode::kResourceExhausted:
    case StatusCode::kInterrupted:
      return true;
    default:
      return false;
  }
}

MasterCalls::MasterCalls(Session* session, LeaseCache* cache) : session_(session), cache_(cache) {}

Result<proto::Reply> MasterCalls::CallAs(const Caller& caller, proto::Request request, OnReplyFn on_reply) {
  std::vector<std::pair<InodeId, std::string>> names;
  for (const RequestTarget& target : TraitsOf(request).targets) {
    if (target.name != nullptr) names.emplace_back(InodeId(target.inode), *target.name);
  }
  for (const auto& [parent, name] : names) cache_->BeginChange(parent, name);
  Result<proto::Reply> reply = SendAs(caller, std::move(request), std::move(on_reply));
  for (const auto& [parent, name] : names) cache_->EndChange(parent, name);
  return reply;
}

Result<proto::Reply> MasterCalls::SendAs(const Caller& caller, proto::Request request, OnReplyFn on_reply) {
  proto::Credentials* credentials = request.mutable_credentials();
  *credentials = ToProto(caller);
  if (caller.pid == 0 || !caller.groups.empty()) {
    credentials->set_groups_known(true);

    return session_->Call(std::move(request), {.on_reply = std::move(on_reply)});
  }
  proto::Request again = request;
  auto reply = session_->Call(std::move(request), {.on_reply = on_reply});
  if (reply.code() != StatusCode::kNeedGroups) return reply;
  credentials = again.mutable_credentials();
  credentials->set_groups_known(true);
  for (const uint32_t group : GroupsOf(caller)) credentials->add_groups(group);
  return session_->Call(std::move(again), {.on_reply = std::move(on_reply)});
}

Result<proto::Reply> MasterCalls::CallSystem(proto::Request request, OnReplyFn on_reply, int64_t timeout_ms) {
  request.mutable_credentials()->set_groups_known(true);
  return session_->Call(std::move(request), {.timeout_ms = timeout_ms, .on_reply = std::move(on_reply)});
}

Status MasterCalls::Sync() { return EndSync(BeginSync()); }

Result<Session::Ticket> MasterCalls::BeginSync() {
  proto::Request request;
  request.mutable_sync();
  request.mutable_credentials()->set_groups_known(true);
  return session_->Begin(std::move(request));
}

Status MasterCalls::EndSync(const Result<Session::Ticket>& sync) {
  CAIRN_RETURN_IF_ERROR(sync.status());
  CAIRN_RETURN_IF_ERROR(session_->Wait(*sync).status());
  return TellLostCommands();
}

Status MasterCalls::TellLostCommands() {
  if (!session_->TakeLostCommands()) return Status::Ok();
  return {StatusCode::kIoError, "the master lost power, and changes of this client with it"};
}

Result<std::vector<ChunkPlace>> MasterCalls::Announce(InodeId inode, Epoch lease, uint64_t first,
                                                      uint32_t count, const std::vector<SealedChunk>& seals) {
  return std::move(AnnounceEach(inode, lease, {{first, count}}, seals).front());
}

std::vector<Result<std::vector<ChunkPlace>>> MasterCalls::AnnounceEach(InodeId inode, Epoch lease,
                                                                       const std::vector<ChunkRange>& ranges,
                                                                       std::vector<SealedChunk> seals) {
  using Results = std::vector<Result<std::vector<ChunkPlace>>>;
  std::optional<Result<Session::Ticket>> told;
  if (!seals.empty()) {
    // Right before the announcement; sizes and times are left to the ordinary commits, which are in order
    // among themselves.
    proto::Request commits;
    proto::InodeCommit* commit = commits.mutable_write_back()->add_commits();
    commit->set_inode(inode.value());
    commit->set_lease(lease.value());
    commit->set_keep(proto::LEASE_WRITE);
    commit->set_times_follow(true);
    FillCommit({.seals = std::move(seals)}, commit);
    commits.mutable_credentials()->set_groups_known(true);
    told = session_->Begin(std::move(commits));
    if (!told->ok()) return Results(ranges.size(), told->status());
  }
  std::vector<Result<Session::Ticket>> tickets;
  tickets.reserve(ranges.size());
  for (const ChunkRange& range : ranges) {
    proto::Request request;
    proto::AnnounceOp* op = request.mutable_announce();
    op->set_inode(inode.value());
    op->set_lease(lease.value());
    op->set_first(range.first);
    op->set_count(range.count);
    op->set_ahead(range.ahead);
    request.mutable_credentials()->set_groups_known(true);
    const bool refused = !tickets.empty() && !tickets.back().ok();
    tickets.push_back(refused ? tickets.back() : session_->Begin(std::move(request)));
  }
  Results results(ranges.size(), std::vector<ChunkPlace>());
  for (size_t i = ranges.size(); i-- > 0;) {  // the last first, so that this thread is woken once
    const Result<proto::Reply> reply = tickets[i].ok() ? session_->Wait(*tickets[i]) : tickets[i].status();
    if (reply.ok()) {
      results[i] = FromProto(reply->layout().chunks());
    } else {
      results[i] = reply.status();
    }
  }
  const Status sealed = told ? session_->Wait(**told).status() : Status::Ok();
  if (!sealed.ok()) return Results(ranges.size(), sealed);
  return results;
}

Status MasterCalls::DeclareAppends(InodeId inode, Epoch lease, const std::vector<AppendSpan>& spans) {
  proto::Request request;
  proto::InodeCommit* commit = request.mutable_write_back()->add_commits();
  commit->set_inode(inode.value());
  commit->set_lease(lease.value());
  commit->set_keep(proto::LEASE_WRITE);
  commit->set_times_follow(true);
  commit->mutable_overwritten();
  for (const AppendSpan& span : spans) {
    proto::SpanningAppend* append = commit->add_spanning_appends();
    append->set_begin(span.begin);
    append->set_end(span.end);
  }
  return CallSystem(std::move(request)).status();
}

Result<std::vector<ChunkPlace>> MasterCalls::Layout(InodeId inode, uint64_t first, uint32_t count) {
  proto::Request request;
  proto::LayoutOp* op = request.mutable_layout();
  op->set_inode(inode.value());
  op->set_first(first);
  op->set_count(count);
  CAIRN_ASSIGN_OR_RETURN(const proto::Reply reply, CallSystem(std::move(request)));
  return FromProto(reply.layout().chunks());
}

Result<std::vector<ChunkPlace>> MasterCalls::ExistingChunks(InodeId inode, uint64_t first, uint32_t count) {
  proto::Request request;
  proto::LayoutOp* op = request.mutable_layout();
  op->set_inode(inode.value());
  op->set_first(first);
  op->set_count(count);
  op->set_existing(true);
  CAIRN_ASSIGN_OR_RETURN(const proto::Reply reply, CallSystem(std::move(request)));
  return FromProto(reply.layout().chunks());
}

Result<ChunkPlace> MasterCalls::ChunkTrouble(InodeId inode, ChunkId chunk, Epoch epoch,
                                             const std::vector<MemberFailure>& members,
                                             bool need_replacement) {
  proto::Request request;
  proto::ChunkTroubleOp* op = request.mutable_chunk_trouble();
  op->set_inode(inode.value());
  op->set_chunk(chunk.value());
  op->set_epoch(epoch.value());
  op->set_need_replacement(need_replacement);
  for (const MemberFailure& failure : members) {
    proto::MemberTrouble* member = op->add_members();
    member->set_server(failure.server.value());
    *member->mutable_status() = ToProto(failure.status);
    if (failure.confirmed_seq) member->set_confirmed_seq(*failure.confirmed_seq);
  }
  CAIRN_ASSIGN_OR_RETURN(const proto::Reply reply, CallSystem(std::move(request)));
  for (const proto::ChunkLayout& layout : reply.layout().chunks()) {
    if (layout.chunk() == chunk.value()) return FromProto(layout);
  }
  if (need_replacement) {
    return Status(StatusCode::kIoError, "the master answered without the layout of chunk " + ToString(chunk));
  }
  ChunkPlace unchanged;
  unchanged.chunk = chunk;
  return unchanged;
}

}  // namespace cairn::client
