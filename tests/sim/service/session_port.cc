#include "tests/sim/service/session_port.h"

#include <utility>

#include "client/session/convert.h"

namespace cairn::sim::service {
namespace {

proto::Request LayoutRequest(InodeId inode, uint64_t first, uint32_t count) {
  proto::Request request;
  request.mutable_layout()->set_inode(inode.value());
  request.mutable_layout()->set_first(first);
  request.mutable_layout()->set_count(count);
  return request;
}

}  // namespace

Result<SessionPort::Places> SessionPort::Ask(InodeId inode, std::vector<proto::Request> requests) {
  if (fibers_.stopped()) return Status(StatusCode::kCancelled, "the process is gone");
  size_t missing = requests.size();
  Status failure;
  Places places;
  for (proto::Request& request : requests) {
    // The wait ends before the callbacks only when the process is gone, and then none runs.
    session_.Call(std::move(request), [&](const Status& status, const proto::Reply& reply) {
      if (failure.ok()) failure = status;
      if (reply.has_layout()) places = client::FromProto(reply.layout().chunks());
      if (--missing == 0) fibers_.Notify(&missing);
    });
  }
  fibers_.Wait(&missing);
  if (fibers_.stopped()) return Status(StatusCode::kCancelled, "the process is gone");
  CAIRN_RETURN_IF_ERROR(failure);
  watch_.OnPlaces(inode, places);
  return places;
}

Result<SessionPort::Places> SessionPort::Announce(InodeId inode, Epoch lease, uint64_t first, uint32_t count,
                                                  const std::vector<client::SealedChunk>& seals) {
  std::vector<proto::Request> requests;
  if (!seals.empty()) {
    proto::InodeCommit* commit = requests.emplace_back().mutable_write_back()->add_commits();
    commit->set_inode(inode.value());
    commit->set_lease(lease.value());
    commit->set_keep(proto::LEASE_WRITE);
    client::FillCommit({.seals = seals}, commit);
  }
  proto::AnnounceOp* op = requests.emplace_back().mutable_announce();
  op->set_inode(inode.value());
  op->set_lease(lease.value());
  op->set_first(first);
  op->set_count(count);
  if (count > 1) world_.Mark("several chunks were announced at once");
  const uint64_t shrinks = watch_.Shrinks(inode);
  Result<Places> places = Ask(inode, std::move(requests));
  if (places.ok() && watch_.Shrinks(inode) > shrinks)
    world_.Mark("a file shrank while a chunk of it was announced");
  return places;
}

Result<SessionPort::Places> SessionPort::Layout(InodeId inode, uint64_t first, uint32_t count) {
  return Ask(inode, {LayoutRequest(inode, first, count)});
}

Result<SessionPort::Places> SessionPort::ExistingChunks(InodeId inode, uint64_t first, uint32_t count) {
  proto::Request request = LayoutRequest(inode, first, count);
  request.mutable_layout()->set_existing(true);
  return Ask(inode, {request});
}

Result<client::ChunkPlace> SessionPort::ChunkTrouble(InodeId inode, ChunkId chunk, Epoch epoch,
                                                     const std::vector<client::MemberFailure>& members,
                                                     bool need_replacement) {
  proto::Request request;
  proto::ChunkTroubleOp* op = request.mutable_chunk_trouble();
  op->set_inode(inode.value());
  op->set_chunk(chunk.value());
  op->set_epoch(epoch.value());
  op->set_need_replacement(need_replacement);
  bool takes_back = false;
  for (const client::MemberFailure& failure : members) {
    proto::MemberTrouble* member = op->add_members();
    member->set_server(failure.server.value());
    *member->mutable_status() = client::ToProto(failure.status);
    if (failure.confirmed_seq) member->set_confirmed_seq(*failure.confirmed_seq);
    takes_back = takes_back || failure.status.ok();
  }
  if (need_replacement) world_.Mark("a writer asked for a replacement");
  CAIRN_ASSIGN_OR_RETURN(const Places places, Ask(inode, {request}));
  for (const client::ChunkPlace& place : places) {
    if (place.chunk != chunk) continue;
    if (takes_back) world_.Mark("a member was taken back while its writer went on");
    return place;
  }
  if (need_replacement) return Status(StatusCode::kIoError, "the master answered without the chunk's layout");
  return client::ChunkPlace{.chunk = chunk};
}

}  // namespace cairn::sim::service
