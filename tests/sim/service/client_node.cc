#include "tests/sim/service/client_node.h"

#include <algorithm>
#include <utility>

#include "client/session/convert.h"
#include "master/state/queries.h"

namespace cairn::sim::service {

using client::LeaseCache;
using client::LeaseKind;

namespace {
constexpr const char* kNames[] = {"a", "b", "c", "d"};
constexpr int64_t kOperationMs = 15'000;
constexpr uint64_t kSmallChunkCells = 64;
constexpr uint64_t kSmallChunks = 4;  // so many of them are written
}  // namespace

ClientNode::ClientNode(World* world, Network* network, Masters* master, History* history, const Clock* clock,
                       NodeId node, std::vector<Server*> servers, ServiceRules service_rules)
    : world_(*world),
      master_(*master),
      history_(*history),
      clock_(*clock),
      node_(node),
      servers_(std::move(servers)),
      service_rules_(service_rules),
      session_(world, network, master, clock, node, service_rules, this) {}

void ClientNode::Boot() {
  world_.Start(node_);
  EndProcess();
  DataPath::Options options{.after_reply = [this] { AcknowledgeClean(); }, .impatient = takes_back_};
  for (Server* server : servers_) options.servers.emplace_back(&world_, server, &history_.mutations());
  data_ = std::make_unique<DataPath>(&world_, node_, &clock_, &session_, std::move(options));
  answered_.clear();
  op_.reset();
  plan_.clear();
  hung_ = false;
  names_mostly_ = world_.Chance(300);
  session_.Boot();
  TickForever();
}

void ClientNode::Crash() {
  world_.Trace(NodeName(node_) + " crashes");
  history_.OnClientLost(node_);
  world_.Crash(node_);
  EndProcess();
}

void ClientNode::EndProcess() {
  if (data_ != nullptr) data_->fibers().Stop();
  files_.clear();
  data_.reset();
}

client::TimeSpec ClientNode::WallTime() const { return client::TimeFromNanos(clock_.WallNanos()); }

// --- Operations ---

void ClientNode::TickForever() {
  for (const auto& [inode, file] : std::map(files_)) TickFile(*file);
  data_->MarkCounted();
  Peek();
  if (op_) {
    Step();
  } else if (!quiet_ && session_.id() != 0 && (!plan_.empty() || world_.Chance(250))) {
    StartOperation();
  }
  world_.AfterOn(node_, 15 + static_cast<int64_t>(world_.Random(30)), [this] { TickForever(); });
}

void ClientNode::StartOperation() {
  op_ = std::make_unique<Operation>();
  op_->number = next_operation_++;
  op_->started = world_.now();
  op_->name = kNames[world_.Random(std::size(kNames))];
  const uint64_t dice = world_.Random(100);
  op_->kind = names_mostly_ && world_.Chance(500) ? (world_.Chance(500) ? Kind::kCreate : Kind::kRemove)
              : dice < 10   ? Kind::kLookup
              : dice < 22 ? Kind::kCreate
              : dice < 52 ? Kind::kWrite
              : dice < 82 ? Kind::kRead
              : dice < 90 ? Kind::kFsync
              : dice < 95 ? Kind::kRelease
                          : Kind::kRemove;
  op_->writes_left = 1 + static_cast<int>(world_.Random(world_.Chance(100) ? 40 : 4));
  if (renames_and_truncates_ && world_.Chance(150)) op_->kind = world_.Chance(500) ? Kind::kRename : Kind::kTruncate;
  if (truncates_ && world_.Chance(60)) op_->kind = Kind::kTruncate;
  if (second_truncation_logged_) FollowPlan();
  if (op_->kind == Kind::kCreate) return DoCreate();
  if (op_->kind == Kind::kRename) return DoRename(kNames[world_.Random(std::size(kNames))]);
  Resolve();
}

void ClientNode::FollowPlan() {
  if (plan_.empty()) {
    if (!world_.Chance(200)) return;
    plan_ = {Kind::kTruncate, Kind::kFsync, Kind::kWrite, Kind::kTruncate, Kind::kWrite};
    planned_name_ = op_->name;
  }
  op_->kind = plan_.back();
  plan_.pop_back();
  op_->name = planned_name_;
  op_->writes_left = 3 + static_cast<int>(world_.Random(3));
  op_->planned = true;
}

void ClientNode::Step() {
  if (world_.now() - op_->started > kOperationMs) {
    world_.Mark("an operation took too long for its application");
    session_.Abandon(op_->request);
    return Finish();
  }
  if (op_->phase == Phase::kAct) Act();
}

void ClientNode::Finish() {
  ++finished_;
  op_.reset();
}

void ClientNode::UseLease(InodeId inode, LeaseKind kind) {
  master::TestMaster* core = master_.core();
  // Before the end of its log is back, a master does not know what it gave.
  if (core == nullptr || core->sessions().InGrace(core->now()) || core->tail().HasHeld()) return;
  // Recalled after a restart: whoever has the write lease on record gave it back before this one was granted, and waits.
  const master::HeldLease* own = core->leases().Find(inode, SessionId(session_.id()));
  if (kind == LeaseKind::kRead && own != nullptr && own->recalled) return;
  for (const master::HeldLease& held : core->leases().Holders(inode)) {
    if (held.session.value() == session_.id()) continue;
    if (kind == LeaseKind::kRead && held.mode != master::LeaseMode::kWrite) continue;
    return world_.Fail("promise of leases: " + NodeName(node_) + " uses a lease on inode " + ToString(inode) +
                       " that the master has given to session " + ToString(held.session) + " meanwhile");
  }
}

// --- Other programs on the same machine, which find what is cached at any time ---

void ClientNode::Peek() {
  if (session_.id() == 0) return;
  for (const char* name : kNames) PeekName(name);
  PeekData();
  if (!quiet_ && world_.Chance(40) && session_.requests_open() < 4) Glance();
}

void ClientNode::PeekName(const std::string& name) {
  InodeId child;
  const LeaseCache::Name known = session_.cache().FindName(InodeId(kRoot), name, &child);
  if (known == LeaseCache::Name::kUnknown) return;
  UseLease(InodeId(kRoot), LeaseKind::kRead);
  const InodeId cached = known == LeaseCache::Name::kAbsent ? InodeId{} : child;
  history_.OnLookedUp(name, world_.now(), cached, NodeName(node_) + " (cached)");
  // Nothing of its own is under way, and nobody else may change the directory: it is as the master has it.
  master::TestMaster* core = master_.core();
  if (core == nullptr || core->sessions().InGrace(core->now()) || core->tail().HasHeld()) return;
  if (session_.ChangesNames()) return;
  const master::HeldLease* held = core->leases().Find(InodeId(kRoot), SessionId(session_.id()));
  if (history_.MasterForgot() && (!session_.ready() || (held != nullptr && held->recalled))) return;
  proto::LookupOp op;
  op.set_parent(kRoot);
  op.set_name(name);
  proto::Credentials root;
  root.set_groups_known(true);
  const auto entry = master::Lookup(core->txn(), op, root);
  const InodeId real = entry.ok() ? InodeId(entry->attr().inode()) : InodeId{};
  if (real == cached) return;
  world_.Fail("promise of coherence: " + NodeName(node_) + " has inode " + ToString(cached) + " in its cache under name " +
              name + ", the master has " + ToString(real));
}

void ClientNode::PeekData() {
  if (files_.empty()) return;
  OpenFile& file = *std::next(files_.begin(), static_cast<std::ptrdiff_t>(world_.Random(files_.size())))->second;
  const client::HeldLease held = session_.cache().Lease(file.inode);
  if (held.kind == LeaseKind::kNone || !session_.LeasesValid() || file.recall) return;
  UseLease(file.inode, LeaseKind::kRead);  // its attributes are answered from the cache
  if (!file.cached) return;
  if (file.cached_tenure != held.tenure) return;
  history_.OnReadDone(history_.OnReadStart(file.inode), *file.cached, NodeName(node_) + " (cached)");
}

// Looks a name up beside whatever else is going on.
void ClientNode::Glance() {
  const std::string name = kNames[world_.Random(std::size(kNames))];
  proto::Request request;
  request.mutable_lookup()->set_parent(kRoot);
  request.mutable_lookup()->set_name(name);
  request.mutable_lookup()->set_want_lease(true);
  session_.Call(std::move(request), [this, start = world_.now(), name](const Status& status, const proto::Reply& reply) {
    const bool absent = status.code() == StatusCode::kNotFound;
    if (!status.ok() && !absent) return;
    history_.OnLookedUp(name, start, absent ? InodeId{} : InodeId(reply.entry().attr().inode()), NodeName(node_));
  });
}

// The name leads to an inode: from the cache under the directory's lease, or by a request.
void ClientNode::Resolve() {
  InodeId child;
  const LeaseCache::Name known = session_.cache().FindName(InodeId(kRoot), op_->name, &child);
  if (known != LeaseCache::Name::kUnknown) {
    UseLease(InodeId(kRoot), LeaseKind::kRead);
    world_.Mark("a name was answered from the cache");
    history_.OnLookedUp(op_->name, world_.now(), known == LeaseCache::Name::kAbsent ? InodeId{} : child,
                        NodeName(node_) + " (cached)");
    if (known == LeaseCache::Name::kAbsent) return Finish();
    op_->inode = child;
    op_->phase = Phase::kAct;
    return;
  }
  proto::Request request;
  request.mutable_lookup()->set_parent(kRoot);
  request.mutable_lookup()->set_name(op_->name);
  request.mutable_lookup()->set_want_lease(true);
  op_->phase = Phase::kWait;
  op_->request = session_.Call(
      std::move(request), [this, number = op_->number, start = world_.now(), name = op_->name](
                              const Status& status, const proto::Reply& reply) {
        if (!Is(number)) return;
        const bool absent = status.code() == StatusCode::kNotFound;
        if (!status.ok() && !absent) return Finish();
        const InodeId inode = absent ? InodeId{} : InodeId(reply.entry().attr().inode());
        history_.OnLookedUp(name, start, inode, NodeName(node_));
        if (absent) return Finish();
        op_->inode = inode;
        op_->phase = Phase::kAct;
      });
}

void ClientNode::Act() {
  switch (op_->kind) {
    case Kind::kWrite:
      return DoWrite();
    case Kind::kRead:
      return DoRead();
    case Kind::kFsync:
      return DoFsync();
    case Kind::kRemove:
      return DoRemove();
    case Kind::kTruncate:
      return DoTruncate();
    case Kind::kRelease:
      return DoRelease();
    default:
      return Finish();
  }
}

// --- Writing ---

bool ClientNode::HoldsWriteLease(OpenFile& file, std::optional<uint64_t> cell) {
  if (file.Busy()) return false;
  const client::HeldLease held = session_.cache().Lease(file.inode);
  if (held.kind == LeaseKind::kWrite && Attach(file)) return session_.LeasesValid();
  proto::Request request;
  request.mutable_lease()->set_inode(file.inode.value());
  request.mutable_lease()->set_mode(proto::LEASE_WRITE);
  // The chunk that will be written is announced with the lease, as far as that is known.
  const auto view = session_.cache().Peek(file.inode);
  if (cell) request.mutable_lease()->set_count(1);
  if (cell && view) request.mutable_lease()->set_first(*cell * kCellBytes / view->attr.chunk_bytes);
  op_->phase = Phase::kWait;
  op_->request = session_.Call(std::move(request), [this, number = op_->number](const Status& status, const proto::Reply&) {
    if (!Is(number)) return;
    op_->phase = Phase::kAct;
    if (!status.ok()) Finish();
  });
  return false;
}

void ClientNode::DoWrite() {
  OpenFile& file = FileOf(op_->inode);
  const auto view = session_.cache().Peek(op_->inode);
  if (!HoldsWriteLease(file, view ? view->attr.size / kCellBytes : 0)) return;
  WriteOnce(file);
}

// First cell and end of the next write. A file of one large chunk is appended to; in one of small chunks anything happens, in the first few.
std::pair<uint64_t, uint64_t> ClientNode::ChooseRange(const OpenFile& file) {
  if (file.chunk_cells > kSmallChunkCells) return {file.size(), file.size() + 1};
  const uint64_t limit = kSmallChunks * file.chunk_cells;
  uint64_t first = file.size();
  if (file.size() >= limit || world_.Chance(350)) {
    first = world_.Random(std::min(file.size(), limit - 1) + 1);
  } else if (file.size() + 1 < limit && world_.Chance(250)) {
    first = file.size() + 1 + world_.Random(limit - file.size() - 1);
  }
  return {first, std::min(limit, first + 1 + world_.Random(world_.Chance(100) ? limit : 3))};
}

void ClientNode::WriteOnce(OpenFile& file) {
  UseLease(file.inode, LeaseKind::kWrite);
  const auto [first, end] = ChooseRange(file);
  if (first > file.size()) world_.Mark("a write left a hole");
  if (first / file.chunk_cells != (end - 1) / file.chunk_cells) world_.Mark("a write went into several chunks");
  Cells written;
  std::vector<uint64_t> tokens;
  for (uint64_t at = first; at < end;) {
    const uint64_t cells = std::min(end - at, file.chunk_cells - at % file.chunk_cells);
    const uint64_t token = ToToken({.client = node_, .number = next_number_++, .first = at % file.chunk_cells, .cells = cells});
    written.insert(written.end(), cells, token);
    tokens.push_back(token);
    history_.OnWritten(file.inode, token, at);  // ahead of the call: a part may reach the replicas although it never returns
    at += cells;
  }
  file.cached.reset();
  op_->phase = Phase::kWait;
  const auto write = [this, &file, written, offset = first * kCellBytes] {
    return file.data->Write(offset, BytesOf(written, 0, written.size() * kCellBytes), WallTime());
  };
  CallData(file, write, [this, &file, tokens, index = first / file.chunk_cells, number = op_->number](const Status& status) {
    if (status.ok()) {
      file.unconfirmed.insert(file.unconfirmed.end(), tokens.begin(), tokens.end());
      for (size_t i = 0; i < tokens.size(); ++i) data_->watch().OnWritten(file.inode, index + i, tokens[i]);
    } else {
      world_.Mark("a write was refused");
      for (const uint64_t token : tokens) history_.OnToldLost(file.inode, token);
    }
    if (!Is(number)) return;
    op_->phase = Phase::kAct;
    if (status.ok() && world_.Chance(400)) Flush(file);
    if (!status.ok() || --op_->writes_left <= 0) Finish();
  });
}

// As close(2), with or without a thread that waits: what was written before is acknowledged.
void ClientNode::Flush(OpenFile& file) {
  const auto done = [this, inode = file.inode, tokens = file.unconfirmed, shrinks = data_->watch().Shrinks(file.inode)](bool confirmed) {
    if (!confirmed || !session_.LeasesValid()) return;
    world_.Mark("a flush returned");
    if (data_->watch().Shrinks(inode) == shrinks) history_.OnFlushed(inode, tokens.back(), data_->watch().lowest_write_quorum());
    for (const uint64_t token : tokens) history_.OnAcknowledged(inode, token);
  };
  if (world_.Chance(700)) return file.data->FlushThen(done);
  CallData(file, [&file] { return file.data->Flush(); }, [done](const Status& status) { done(status.ok()); });
}

// --- Giving back ---

// As a cache that evicts: gives a read lease back unasked.
void ClientNode::DoRelease() {
  const InodeId inode = world_.Chance(500) ? InodeId(kRoot) : op_->inode;
  const client::HeldLease held = session_.cache().Lease(inode);
  OpenFile& file = FileOf(inode);
  if (held.kind != LeaseKind::kRead || file.recall) return Finish();
  world_.Mark("a lease was given back unasked");
  session_.cache().MarkRecalled(inode, held.number);
  session_.cache().Remove(inode, held.number);
  file.cached.reset();
  proto::Request request;
  proto::ReleaseItem* item = request.mutable_release()->add_items();
  item->set_inode(inode.value());
  item->set_number(held.number);
  session_.Call(std::move(request), nullptr);
  Finish();
}

}  // namespace cairn::sim::service
