// ClientNode: reads whole files, in one call or as a stream of pieces.
#include <algorithm>
#include <utility>

#include "tests/sim/service/client_node.h"

namespace cairn::sim::service {

using client::LeaseKind;

namespace {
constexpr uint32_t kLayoutChunks = 16;  // asked for with a lease
constexpr std::byte kUnread{0xEE};      // a byte that the reader leaves out must not pass for a hole
}  // namespace

void ClientNode::DoRead() {
  OpenFile& file = FileOf(op_->inode);
  if (file.Busy()) return;
  if (!op_->mark) op_->mark = history_.OnReadStart(op_->inode);
  const client::HeldLease held = session_.cache().Lease(op_->inode);
  const bool usable = held.kind != LeaseKind::kNone && session_.LeasesValid();
  if (usable && file.cached && file.cached_tenure == held.tenure) {
    UseLease(op_->inode, LeaseKind::kRead);
    world_.Mark("data was read from the cache");
    history_.OnReadDone(*op_->mark, *file.cached, NodeName(node_) + " (cached)");
    return Finish();
  }
  if (usable && Attach(file)) return ReadWhole(file);
  AskAndRead();
}

void ClientNode::AskAndRead() {
  proto::Request request;
  request.mutable_lease()->set_inode(op_->inode.value());
  request.mutable_lease()->set_mode(proto::LEASE_READ);
  request.mutable_lease()->set_count(kLayoutChunks);
  op_->phase = Phase::kWait;
  op_->request = session_.Call(std::move(request), [this, number = op_->number](const Status& status, const proto::Reply&) {
    if (!Is(number)) return;
    if (!status.ok()) return Finish();
    op_->phase = Phase::kAct;
    if (session_.cache().Lease(op_->inode).kind != LeaseKind::kRead || !session_.LeasesValid()) return;  // tries again
    OpenFile& file = FileOf(op_->inode);
    if (!file.Busy() && Attach(file)) ReadWhole(file);
  });
}

void ClientNode::ReadWhole(OpenFile& file) {
  const auto bytes = std::make_shared<std::vector<std::byte>>(file.data->Size(), kUnread);
  const size_t piece = world_.Chance(600) ? bytes->size() : kCellBytes / 2 + world_.Random(3 * kCellBytes);
  const auto read = [this, &file, bytes, piece]() -> Status {
    for (size_t at = 0; at < bytes->size(); at += piece) {
      const std::span<std::byte> out = std::span(*bytes).subspan(at, std::min(piece, bytes->size() - at));
      CAIRN_ASSIGN_OR_RETURN(const size_t got, file.data->Read(at, out));
      if (got != out.size()) world_.Fail("promise 2: " + NodeName(node_) + " got a short read within " + Name(file.inode));
    }
    return Status::Ok();
  };
  op_->phase = Phase::kWait;
  CallData(file, read, [this, &file, bytes, number = op_->number](const Status& status) {
    if (!Is(number)) return;
    // Only what arrived while the lease was still good counts.
    if (status.code() == StatusCode::kLeaseLost || session_.cache().Lease(file.inode) != file.attached || !session_.LeasesValid()) {
      world_.Mark("a lease ended while its holder was reading");
      op_->phase = Phase::kAct;
      return;
    }
    if (status.ok()) return ReadFinished(file, *bytes);
    world_.Mark("a read failed");
    Finish();
  });
}

void ClientNode::ReadFinished(OpenFile& file, std::span<const std::byte> bytes) {
  UseLease(file.inode, file.attached.kind);
  std::optional<Cells> cells = CellsOf(bytes);
  if (!cells) return world_.Fail("promise 2: " + NodeName(node_) + " read bytes of " + Name(file.inode) + " that nobody wrote");
  FileView view{.size = cells->size(), .cells = *std::move(cells)};
  const bool own = file.lease != 0;
  if (own) world_.Mark("a writer read its own data");
  if (view.size > file.chunk_cells) world_.Mark("a file of several chunks was read");
  history_.OnReadDone(*op_->mark, view, NodeName(node_), own);
  if (!own) {
    file.cached = std::move(view);
    file.cached_tenure = file.attached.tenure;
  }
  Finish();
}

}  // namespace cairn::sim::service
