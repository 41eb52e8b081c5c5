// ClientNode: files under their leases: calls into their data, what the master is told, recalls.
#include <algorithm>
#include <utility>

#include "client/session/convert.h"
#include "common/check.h"
#include "tests/sim/service/client_node.h"

namespace cairn::sim::service {

using client::LeaseKind;

namespace {

constexpr int64_t kIdleMs = 1'200;   // then a chunk is sealed while the lease stays

}  // namespace

OpenFile& ClientNode::FileOf(InodeId inode) {
  auto& file = files_[inode];
  if (file == nullptr) {
    file = std::make_shared<OpenFile>();
    file->inode = inode;
  }
  return *file;
}

bool ClientNode::Attach(OpenFile& file) {
  const client::HeldLease held = session_.cache().Lease(file.inode);
  const auto view = session_.cache().Peek(file.inode);
  if (held.kind == LeaseKind::kNone) return false;
  if (file.attached == held) return true;
  if (!view || file.in_call) return false;  // asked for again
  if (file.lease != 0) history_.OnLeaseLost(file.inode, node_);
  Detach(file);
  if (file.data == nullptr) file.data = data_->MakeFile(file.inode, view->attr.chunk_bytes);
  file.attached = held;
  file.chunk_cells = view->attr.chunk_bytes / kCellBytes;
  std::vector<client::ChunkPlace> known = session_.cache().Layout(file.inode, held.number);
  if (held.kind == LeaseKind::kRead) {
    file.data->AttachRead(view->attr.size, std::move(known));
    return true;
  }
  world_.Trace(NodeName(node_) + " writes inode " + ToString(file.inode) + " of " + std::to_string(view->attr.size / kCellBytes) +
               " cells under lease " + std::to_string(held.number));
  file.lease = held.number;
  file.cached.reset();
  data_->watch().OnPlaces(file.inode, known);
  file.data->AttachWrite(Epoch(held.number), view->attr.size, std::move(known));
  return true;
}

void ClientNode::Detach(OpenFile& file) {
  if (file.attached.kind == LeaseKind::kNone) return;
  file.data->Detach();
  data_->watch().OnDetached(file.inode);
  file.write_errors = file.data->LastWriteError().number;
  ++file.attachment;
  file.attached = {};
  file.lease = 0;
  file.unconfirmed.clear();
  file.extensions.clear();
  file.closed.reset();
  file.seals_untold = file.committing = file.truncating = file.lowering = false;
}

void ClientNode::CallData(OpenFile& file, std::function<Status()> call, Then then) {
  CAIRN_CHECK(!file.in_call);
  file.in_call = true;
  data_->fibers().Start([this, &file, call = std::move(call), then = std::move(then)] {
    const uint64_t attachment = file.attachment;
    const Status status = call();
    if (data_->fibers().stopped()) return;
    file.in_call = false;
    if (file.attachment != attachment) return then(Status(StatusCode::kLeaseLost, "the lease ended meanwhile"));
    if (!status.ok()) world_.Trace(NodeName(node_) + ", " + Name(file.inode) + ": " + status.ToString());
    if (status.code() == StatusCode::kLeaseLost && file.lease != 0) {
      world_.Mark("a writer learned that its lease is over");
      GiveUpLease(file);
    }
    then(status);
  });
}

// Acknowledged: close would return now. Only while the lease is good: afterwards nobody is told anything.
void ClientNode::Acknowledge(OpenFile& file) {
  if (!session_.LeasesValid()) return;
  for (const uint64_t token : std::exchange(file.unconfirmed, {})) history_.OnAcknowledged(file.inode, token);
}

void ClientNode::AcknowledgeClean() {
  for (const auto& [inode, file] : files_) {
    if (!file->unconfirmed.empty() && file->data->Clean()) Acknowledge(*file);
  }
}

void ClientNode::OnReconfigured(const proto::Reconfigured& notice) {
  OpenFile& file = FileOf(InodeId(notice.inode()));
  const client::ChunkPlace place = client::FromProto(notice.layout());
  data_->watch().OnPlaces(file.inode, {place});
  if (file.data != nullptr) file.data->OnReconfigured(place);
}

void ClientNode::OnServers(const google::protobuf::RepeatedPtrField<proto::ServerAddress>& servers) {
  for (const proto::ServerAddress& server : servers) data_->servers().Update({client::FromProto(server)});
}

// The master or a quorum of replicas said that this client may not write any more.
void ClientNode::LoseLease(OpenFile& file) {
  const uint64_t lease = file.lease;
  history_.OnLeaseLost(file.inode, node_);
  Detach(file);
  session_.cache().Remove(file.inode, lease);
}

// Nothing more can be written under it; the master brings its chunks to an end.
void ClientNode::GiveUpLease(OpenFile& file) {
  proto::Request request;
  proto::ReleaseItem* item = request.mutable_release()->add_items();
  item->set_inode(file.inode.value());
  item->set_number(file.lease);
  session_.cache().MarkRecalled(file.inode, file.lease);
  LoseLease(file);
  session_.Call(std::move(request), nullptr);
}

void ClientNode::TickFile(OpenFile& file) {
  if (file.attached.kind != LeaseKind::kNone && session_.cache().Lease(file.inode) != file.attached) {
    if (file.lease != 0) history_.OnLeaseLost(file.inode, node_);
    Detach(file);
  }
  if (file.lease != 0) {
    const client::WriteError error = file.data->LastWriteError();
    if (std::exchange(file.write_errors, error.number) != error.number) {
      world_.Trace(NodeName(node_) + ", " + Name(file.inode) + ": " + error.status.ToString());
      world_.Mark(error.status.code() == StatusCode::kIoError ? "a writer learned that acknowledged writes are lost" : "write-behind failed");
    }
  }
  if (file.recall) return TickRecall(file);
  if (file.lease != 0 && !file.lowering && !file.closed) SealIdle(file);
}

void ClientNode::SealIdle(OpenFile& file) {
  const client::FileData::IdleSeals seals = file.data->SealIdle(kIdleMs);
  if (file.committing || file.truncating) return;  // sizes reach the master in order
  const bool sealed = !std::exchange(file.seals_untold, seals.to_tell) && seals.to_tell;
  if (sealed) {
    world_.Mark("an idle chunk was sealed under its lease");
    if (!seals.closed) world_.Mark("an idle chunk was sealed while another one was written");
    if (seals.closed && !op_ && !file.in_call && world_.Chance(400)) return LowerLease(file);
  }
  if (!world_.Chance(sealed ? 500 : 10)) return;  // now and then also while the file is written
  const client::PendingCommit pending = file.data->TakeCommit();
  if (!pending.empty()) SendCommit(file, pending, {}, [](const Status&) {});
}

proto::InodeCommit ClientNode::CommitOf(OpenFile& file, const client::PendingCommit& pending) {
  proto::InodeCommit commit;
  commit.set_inode(file.inode.value());
  commit.set_lease(file.lease);
  client::FillCommit(pending, &commit);
  if (std::ranges::count(pending.seals, false, &client::SealedChunk::never_begun) > 1) world_.Mark("several chunks were sealed in one commit");
  session_.cache().SetWritten(file.inode, file.data->Size(), pending.mtime, client::AllocatedChange(pending));
  return commit;
}

void ClientNode::SendCommit(OpenFile& file, const client::PendingCommit& pending, CommitOptions options, Then then) {
  proto::Request request;
  request.mutable_write_back()->set_durable(options.durable);
  proto::InodeCommit* commit = request.mutable_write_back()->add_commits();
  *commit = CommitOf(file, pending);
  commit->set_keep(options.keep);
  std::vector<uint64_t> extensions;  // acknowledged when the master has the commit
  if (pending.size == file.data->Size()) extensions.swap(file.extensions);
  file.committing = true;
  session_.Call(std::move(request), [this, &file, attachment = file.attachment, pending, extensions, then = std::move(then)](
                                        const Status& answered, const proto::Reply& reply) {
    const Status status = reply.write_back().failures().empty() ? answered : client::FromProto(reply.write_back().failures(0).status());
    if (status.ok()) {
      for (const uint64_t token : extensions) history_.OnAcknowledged(file.inode, token);
    }
    if (file.attachment == attachment) {
      file.committing = false;
      if (!status.ok()) file.data->RestoreCommit(pending);
    }
    then(status);
  });
}

// As a mount whose programs have closed the file: it goes on reading under the same lease.
void ClientNode::LowerLease(OpenFile& file) {
  file.lowering = true;
  CloseFile(file, [this, &file] {
    if (!file.closed->ok()) return GiveUpLease(file);
    SendCommit(file, **file.closed, {.keep = proto::LEASE_READ}, [this, &file, lease = file.lease](const Status& status) {
      if (file.lease != lease) return;
      if (!status.ok()) return LoseLease(file);
      std::vector<client::ChunkPlace> layout = file.data->SealedLayout();
      Detach(file);
      world_.Mark("a write lease was lowered unasked");
      session_.cache().Lower(file.inode, lease, std::move(layout));
    });
  });
}

// --- Leases that end ---

void ClientNode::OnRecall(const proto::RecallItem& item) {
  const InodeId inode(item.inode());
  const auto answered = answered_.find(inode);
  const client::HeldLease held = session_.cache().Lease(inode);
  // A lease that it has and that is older went with the one meant here, which was granted to a request that was sent twice.
  const bool covered = held.number == item.number() || (held.number != 0 && held.number < item.number() && item.keep() == proto::LEASE_NONE);
  if (answered != answered_.end() && answered->second.number() == item.number() && !covered) {
    return session_.SendRecallReply(answered->second);
  }
  session_.cache().MarkRecalled(inode, item.number());
  OpenFile& file = FileOf(inode);
  file.recall = item;
  world_.Mark("a lease was recalled");
}

void ClientNode::CloseFile(OpenFile& file, std::function<void()> then) {
  const auto close = [this, &file, attachment = file.attachment] {
    Result<client::PendingCommit> sealed = file.data->FlushAndSeal(nullptr);
    if (!sealed.ok()) world_.Trace(NodeName(node_) + " cannot seal " + Name(file.inode) + ": " + sealed.status().ToString());
    if (file.attachment == attachment) file.closed = std::move(sealed);
    return Status::Ok();
  };
  CallData(file, close, [this, &file, then = std::move(then)](const Status& status) {
    if (!status.ok()) return;
    if (file.closed->ok()) Acknowledge(file);
    then();
  });
}

void ClientNode::TickRecall(OpenFile& file) {
  if (hung_ || file.lowering || (quiet_ && !session_.ready())) return;
  // Granted and not used: what was announced with it is given back as never begun, or left to the master.
  const client::HeldLease held = session_.cache().Lease(file.inode);
  if (file.lease == 0 && held.kind == LeaseKind::kWrite && held.number == file.recall->number() && world_.Chance(500)) Attach(file);
  if (file.lease == 0 || file.lease != file.recall->number()) return AnswerRecall(file, true);
  // Operations finish under the lease, as in a mount: told now, the size of before a truncation would come after the smaller one.
  if (file.in_call || file.truncating || file.committing) {
    proto::RecallReply progress;
    progress.set_inode(file.inode.value());
    progress.set_number(file.lease);
    progress.set_dirty_bytes(file.data->DirtyBytes());
    if (world_.Chance(20)) session_.SendRecallReply(progress);
    return;
  }
  if (!file.closed) return CloseFile(file, [this, &file] { TickFile(file); });
  if (!file.closed->ok()) world_.Mark("a recall was answered although not everything was flushed");
  AnswerRecall(file, file.closed->ok());
}

void ClientNode::AnswerRecall(OpenFile& file, bool sealed) {
  const proto::RecallItem item = *file.recall;
  file.recall.reset();
  proto::RecallReply reply;
  reply.set_inode(item.inode());
  reply.set_number(item.number());
  reply.set_done(true);
  reply.set_keep(proto::LEASE_NONE);
  const bool writing = file.lease != 0 && file.lease == item.number();
  bool keep_read = item.keep() == proto::LEASE_READ;
  if (writing) {
    keep_read = keep_read && sealed;
    *reply.mutable_commit() = CommitOf(file, sealed ? **file.closed : file.data->TakeCommit());
    reply.mutable_commit()->set_keep(keep_read ? proto::LEASE_READ : proto::LEASE_NONE);
    if (!sealed) history_.OnLeaseLost(file.inode, node_);
    Detach(file);
  }
  const client::HeldLease held = session_.cache().Lease(file.inode);
  if (keep_read && (writing || (held.kind == LeaseKind::kRead && held.number >= item.number()))) {  // as RecallHandler::MayReadOn
    session_.cache().Lower(file.inode, item.number());
    reply.set_keep(proto::LEASE_READ);
  } else {
    session_.cache().Remove(file.inode, item.number());
  }
  // Lowered first and given back now: if the answer to the lowering did not arrive, its commit is needed here.
  const auto before = answered_.find(file.inode);
  if (!writing && before != answered_.end() && before->second.number() == item.number() &&
      before->second.has_commit()) {
    *reply.mutable_commit() = before->second.commit();
    reply.mutable_commit()->set_keep(reply.keep());
  }
  world_.Trace(NodeName(node_) + " gives back lease " + std::to_string(item.number()) + " on inode " +
               ToString(file.inode) + (sealed ? "" : " although not everything is flushed"));
  answered_[file.inode] = reply;
  session_.SendRecallReply(reply);
}

void ClientNode::OnLeasesDropped() {
  for (const auto& [inode, file] : files_) {
    const client::HeldLease held = session_.cache().Lease(inode);
    if (file->lease == 0 || (held.kind == LeaseKind::kWrite && held.number == file->lease)) continue;
    history_.OnLeaseLost(inode, node_);
    Detach(*file);
  }
}

void ClientNode::OnResumedAfterLapse() {
  hung_ = false;
  for (const auto& [inode, file] : files_) {
    if (file->lease != 0) world_.Mark("a write lease was kept across a lapse");
  }
}

void ClientNode::OnSessionLost() {
  history_.OnClientLost(node_);
  for (const auto& [inode, file] : files_) {
    Detach(*file);
    file->recall.reset();
    file->cached.reset();
  }
  answered_.clear();
  hung_ = false;
}

bool ClientNode::GiveEverythingBack() {
  master::TestMaster* core = master_.core();
  if (core != nullptr && core->leases().PendingRecalls(SessionId(session_.id())).empty()) hung_ = false;
  bool all = !op_ && session_.requests_open() == 0;
  // Also write leases whose application gave up waiting for them.
  for (const proto::LeaseClaim& claim : session_.cache().Claims(1000)) {
    OpenFile& file = FileOf(InodeId(claim.inode()));
    if (claim.mode() != proto::LEASE_WRITE || file.lease != 0) continue;
    all = false;
    if (file.recall) continue;
    file.recall.emplace();
    file.recall->set_inode(claim.inode());
    file.recall->set_number(claim.number());
  }
  for (const auto& [inode, file] : files_) {
    if (file->lease == 0) continue;
    all = false;
    if (file->recall) continue;
    proto::RecallItem item;
    item.set_inode(inode.value());
    item.set_number(file->lease);
    file->recall = item;
  }
  return all;
}

}  // namespace cairn::sim::service
