#include "tests/sim/service/etcd_node.h"

#include <memory>
#include <optional>
#include <utility>

#include "master/replication/log_keys.h"
#include "master/replication/options.h"

namespace cairn::sim::service {
namespace {

const master::LogKeys& DefaultLogKeys() {
  static const master::LogKeys keys(master::ReplicationOptions().prefix);
  return keys;
}

EtcdNode::Reply AsReply(const Status& status) {
  CAIRN_RETURN_IF_ERROR(status);
  return master::KvReply();
}

}  // namespace

void EtcdNode::Transmit(NodeId from, NodeId to, std::function<void()> arrive) {
  if (world_.IsCut(from, to)) return world_.CountFault("message cut off by a partition");
  int64_t delay_ms = world_.Between(0, 2);
  if (world_.Chance(fault_permille_)) {
    if (world_.Chance(400))
      return world_.CountFault(to == kEtcd ? "request to etcd lost" : "reply of etcd lost");
    world_.CountFault(to == kEtcd ? "request to etcd late" : "reply of etcd late");
    delay_ms = world_.Between(0, world_.Chance(700) ? 700 : 6'000);
  }
  world_.At(world_.now() + delay_ms, std::move(arrive));
}

void EtcdNode::Send(NodeId from, Request request, std::function<void(Reply)> answer) {
  Transmit(from, kEtcd, [this, from, request = std::move(request), answer = std::move(answer)] {
    if (world_.now() >= no_quorum_until_) return Execute(from, request, answer);
    // A member that fails a request may have logged it, and commits it when the quorum is back.
    if (world_.Chance(100))
      world_.At(no_quorum_until_ + world_.Between(0, 50),
                [=, this] { Execute(from, request, [](const Reply&) {}); });
    if (world_.Chance(700))
      Transmit(kEtcd, from, [answer] { answer(Status(StatusCode::kUnavailable, "etcd has no leader")); });
  });
}

void EtcdNode::Execute(NodeId from, const Request& request, const std::function<void(Reply)>& answer) {
  const int64_t revision = model_.revision();
  Reply reply = request(model_);
  if (model_.revision() != revision) on_write_();
  Transmit(kEtcd, from, [answer, reply = std::move(reply)]() mutable { answer(std::move(reply)); });
}

proto::LogHead EtcdNode::Head() const {
  proto::LogHead head;
  const auto stored = model_.contents().find(DefaultLogKeys().Head());
  if (stored != model_.contents().end()) CAIRN_CHECK(head.ParseFromString(stored->second));
  return head;
}

uint64_t EtcdNode::Trimmed() const {
  master::KvRange first = DefaultLogKeys().Records(0);
  first.limit = 1;
  const std::vector<master::KvPair> found = model_.Read(first);
  return found.empty() ? Head().end().sequence() : *DefaultLogKeys().SequenceOf(found[0].key) - 1;
}

size_t EtcdNode::OpenParts() const {
  return model_.Read(DefaultLogKeys().Records(Head().end().sequence() + 1)).size();
}

EtcdNode::Reply EtcdConnection::Call(EtcdNode::Request request, int64_t timeout_ns) {
  // No time passes while a dead process unwinds, so it gets the one error that is not retried.
  const auto gone = [] { return Status(StatusCode::kInvalidArgument, "the process is gone"); };
  if (fibers_.stopped()) return gone();
  const auto slot = std::make_shared<std::optional<EtcdNode::Reply>>();
  const std::weak_ptr caller = slot;  // expires when this call returns
  const auto execute = [&world = world_, caller, request = std::move(request)](master::ModelKv& model) {
    const int64_t revision = model.revision();
    EtcdNode::Reply reply = request(model);
    if (caller.expired() && reply.ok()) {
      if (model.revision() != revision) world.Mark("etcd executed a write that its sender had given up");
      if (!reply->succeeded && !reply->reads.empty()) world.Mark("a late append was fenced");
    }
    return reply;
  };
  etcd_.Send(node_, execute, [this, caller](EtcdNode::Reply reply) {
    if (const auto waiting = caller.lock()) {
      waiting->emplace(std::move(reply));
      fibers_.Notify(waiting.get());
    }
  });
  fibers_.Wait(slot.get(), timeout_ns / kNanosPerMilli);
  if (fibers_.stopped()) return gone();
  if (!slot->has_value()) return Status(StatusCode::kTimeout, "etcd did not answer");
  return std::move(**slot);
}

Result<master::KvReply> EtcdConnection::Txn(const master::KvTxn& txn, int64_t timeout_ns) {
  const auto execute = [&world = world_, node = node_, txn](master::ModelKv& model) {
    EtcdNode::Reply reply = model.Txn(txn, 0);
    if (reply.code() == StatusCode::kInvalidArgument) {
      std::string puts;
      for (const auto& put : txn.puts) puts += "; " + put.key + ": " + std::to_string(put.value.size());
      world.Fail("etcd rejects a request of " + NodeName(node) + ": " + reply.status().message() + puts);
    }
    return reply;
  };
  return Call(execute, timeout_ns);
}

Status EtcdConnection::Compact(int64_t revision, int64_t timeout_ns) {
  return Call([revision](master::ModelKv& model) { return AsReply(model.Compact(revision, 0)); }, timeout_ns)
      .status();
}

Status EtcdConnection::ReclaimSpace(int64_t timeout_ns) {
  world_.Mark("a master made room in a full etcd");
  return Call([](master::ModelKv& model) { return AsReply(model.ReclaimSpace(0)); }, timeout_ns).status();
}

}  // namespace cairn::sim::service
