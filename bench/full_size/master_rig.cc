#include "bench/full_size/master_rig.h"

#include <algorithm>
#include <ctime>

#include "common/features.h"
#include "common/wire/frame.h"
#include "master/state/chunk_ops.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_refs.h"
#include "master/state/namespace_ops.h"
#include "master/state/queries.h"
#include "master/state/snapshots/history_scope.h"

namespace cairn::master::full_size {
namespace {

constexpr uint64_t kReplicaBytes = 4096;
constexpr int64_t kNanosPerKey = 2'000;  // by which a round moves the clock

void Require(const Status& status) { CAIRN_CHECK(status.ok(), status.ToString()); }

proto::ReplicaInfoProto ReplicaOnRecord(const MetaReader& meta, ChunkId chunk) {
  const proto::ChunkRecord record = LoadChunk(meta, chunk).value_or(proto::ChunkRecord());
  proto::ReplicaInfoProto info;
  info.set_chunk(chunk.value());
  info.set_promised(record.epoch());
  *info.mutable_accepted() = *info.mutable_durable() = record.sealed();
  info.set_sealed(record.sealed().epoch());
  info.set_length(record.length());
  return info;
}

}  // namespace

double ThreadCpuSeconds() {
  timespec used{};
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
  return static_cast<double>(used.tv_sec) + static_cast<double>(used.tv_nsec) / 1e9;
}

int64_t RigClock::InRound() const {
  return began_s_ == 0 || slowdown == 0
             ? 0
             : static_cast<int64_t>((ThreadCpuSeconds() - began_s_) * slowdown * 1e9);
}

double RigClock::EndRound(uint64_t keys) {
  Advance(slowdown == 0 ? static_cast<int64_t>(keys + 1) * kNanosPerKey : InRound() + 1);
  return ThreadCpuSeconds() - std::exchange(began_s_, 0);
}

class MasterRig::Server final : public ServerChannel, public std::enable_shared_from_this<Server> {
 public:
  Server(Components& master, uint32_t id) : master_(master), id_(id) {}

  void Send(proto::MasterToChunkserver message) override { received_.push_back(std::move(message)); }
  void Close(const Status&) override {}
  uint32_t id() const { return id_; }
  uint64_t copies() const { return copies_; }

  void Say(proto::ChunkserverMessage message) {
    master_.inbox.Push(ServerMessageEvent{shared_from_this(),
                                          std::make_shared<proto::ChunkserverMessage>(std::move(message))});
  }

  void Register() {
    proto::ChunkserverMessage message;
    proto::Register& own = *message.mutable_register_();
    own.set_wire_version(wire::kWireVersion);
    own.set_max_feature_level(kMaxFeatureLevel);
    own.set_server_uuid(Uuid{1, id_}.ToString());
    own.set_data_address("192.0.2." + std::to_string(id_) + ":9410");
    own.set_host_id("host" + std::to_string(id_));
    own.set_incarnation(1);
    if (master_.servers.Find(ServerId(id_)) != nullptr) {
      own.set_server(id_);
      own.set_cluster_id(master_.identity.cluster_id);
    }
    for (uint64_t number = 0; number < 12; ++number) {
      proto::DiskInfo& disk = *own.add_disks();
      disk.set_disk_uuid(Uuid{2 + number, id_}.ToString());
      disk.set_path("/disk" + std::to_string(number));
      disk.set_total_bytes(16'000'000'000'000);
      disk.set_free_bytes(disk.total_bytes() / 2);
    }
    Say(std::move(message));
  }

  void Answer(const MetaReader& meta) {
    for (const proto::MasterToChunkserver& message : std::exchange(received_, {})) {
      if (!message.command().chunks().empty() && message.command().chunks(0).has_sync()) {
        copies_ += message.command().chunks_size();
        continue;
      }
      proto::ChunkserverMessage answer;
      if (message.has_register_reply()) answer.mutable_report()->set_by_digests(true);
      if (message.has_command()) answer.mutable_result()->set_number(message.command().number());
      for (const proto::ChunkCommand& command : message.command().chunks())
        *answer.mutable_result()->add_results() = Execute(meta, command);
      if (answer.has_report() || answer.has_result()) Say(std::move(answer));
    }
  }

 private:
  proto::ChunkResult Execute(const MetaReader& meta, const proto::ChunkCommand& command) const {
    proto::ChunkResult result;
    if (!command.has_list()) {
      if (command.has_query()) *result.mutable_info() = ReplicaOnRecord(meta, ChunkId(command.chunk()));
      result.mutable_info()->set_tombstone(command.prepare_delete().epoch());
      return result;
    }
    const proto::ListCommand& list = command.list();
    result.set_digest_matches(!list.digest().empty());
    std::vector<ChunkId> chunks(list.excluded().begin(), list.excluded().end());
    if (list.digest().empty())
      chunks = ChunksOfServer(meta, ServerId(id_), ChunkId(command.chunk()), list.max_replicas());
    for (const ChunkId chunk : chunks) {
      if (list.through() == 0 || chunk.value() <= list.through())
        *result.add_listed() = ReplicaOnRecord(meta, chunk);
    }
    return result;
  }

  Components& master_;
  const uint32_t id_;
  uint64_t copies_ = 0;
  std::vector<proto::MasterToChunkserver> received_;
};

class MasterRig::Client final : public SessionChannel, public std::enable_shared_from_this<Client> {
 public:
  explicit Client(EventQueue& inbox) : inbox_(inbox) {}

  void Say(proto::ClientMessage message) {
    inbox_.Push(
        SessionMessageEvent{shared_from_this(), std::make_shared<proto::ClientMessage>(std::move(message))});
  }
  void Close(const Status& status) override { Require(status); }
  void Send(proto::MasterMessage message) override {
    if (message.has_hello_reply()) session = message.hello_reply().session();
    if (message.has_reply()) reply = std::move(*message.mutable_reply());
    for (const proto::RecallItem& item : message.recall().items()) {
      proto::ClientMessage answer;
      answer.mutable_recall_reply()->set_inode(item.inode());
      answer.mutable_recall_reply()->set_number(item.number());
      answer.mutable_recall_reply()->set_done(true);
      Say(std::move(answer));
    }
  }

  uint64_t session = 0;
  proto::Reply reply;

 private:
  EventQueue& inbox_;
};

MasterRig::MasterRig(MetaStore* store) : store_(store), log_(store, {.boot_id = "rig"}) {
  options_.boot_id = "rig";
  options_.repair_grace_ms = 86'400'000;  // these servers cannot copy
  FailOver();
}

MasterRig::~MasterRig() = default;

void MasterRig::FailOver() {
  servers_.clear();
  leader_.reset();
  leader_ = std::make_unique<Leader>(options_, &log_, &clock_);
  Require(leader_->Start());
  for (uint32_t id = 1; id <= kServers; ++id)
    servers_.emplace_back(std::make_shared<Server>(parts(), id))->Register();
  proto::ClientMessage hello;
  hello.mutable_hello()->set_wire_version(wire::kWireVersion);
  hello.mutable_hello()->set_session(client_ == nullptr ? 0 : client_->session);
  client_ = std::make_shared<Client>(parts().inbox);
  client_->Say(std::move(hello));
  next_heartbeat_ns_ = now_ns() + kNanosPerSecond;
  RunUntil([this] { return client_->session != 0; });
}

void MasterRig::StopServer(uint32_t server) {
  const auto it = std::ranges::find(servers_, server, &Server::id);
  if (it == servers_.end()) return;
  parts().inbox.Push(ServerClosedEvent{*it});
  servers_.erase(it);
}

uint64_t MasterRig::copies() const {
  uint64_t count = 0;
  for (const auto& server : servers_) count += server->copies();
  return count;
}

void MasterRig::Round() {
  clock_.Advance(std::max<int64_t>(0, leader_->NextWakeup() - now_ns()));
  if (now_ns() >= next_heartbeat_ns_) {
    next_heartbeat_ns_ = now_ns() + kNanosPerSecond;
    proto::ChunkserverMessage heartbeat;
    heartbeat.mutable_heartbeat()->set_number(1);
    for (const auto& server : servers_) server->Say(heartbeat);
    proto::ClientMessage renewal;
    renewal.mutable_renew()->set_number(1);
    client_->Say(std::move(renewal));
  }
  clock_.BeginRound();
  Require(leader_->RunOnce(0));
  const uint64_t keys = parts().budget.used();
  const double took_s = clock_.EndRound(keys);
  cost_ = {cost_.cpu_s + took_s, std::max(cost_.longest_round_ms, took_s * 1000), cost_.keys + keys,
           std::max(cost_.most_round_keys, keys),
           std::max(cost_.longest_wait_ns, now_ns() - parts().silence.taken_ns())};
  log_.PublishDurable(log_.committed_index());
  const auto meta = store_->Latest();
  for (const auto& server : servers_) server->Answer(*meta);
}

void MasterRig::RunUntil(const std::function<bool()>& done) {
  const int64_t end_ns = now_ns() + 7200 * kNanosPerSecond;
  do {
    Round();
    CAIRN_CHECK(now_ns() < end_ns, "the work has not ended after two virtual hours");
  } while (!done());
}

void MasterRig::Settle() {
  for (int quiet = 0; quiet < 2;) {
    RunUntil([this, end_ns = now_ns() + kNanosPerSecond] { return now_ns() >= end_ns; });
    const bool busy = parts().repair.scanning() || !parts().recoveries.empty() || !parts().reclaims.empty() ||
                      CountersOf(parts().meta).deleting > 0 || !ReleasedChunks(parts().meta, {}, 1).empty();
    quiet = busy ? 0 : quiet + 1;
  }
}

void MasterRig::Send(proto::Request request) {
  request.set_acked_through(requests_);
  request.set_number(++requests_);
  request.mutable_credentials()->set_groups_known(true);
  proto::ClientMessage message;
  *message.mutable_request() = std::move(request);
  client_->Say(std::move(message));
}

proto::Reply MasterRig::Call(proto::Request request) {
  Send(std::move(request));
  RunUntil([this] { return client_->reply.number() == requests_; });
  CAIRN_CHECK(client_->reply.status().code() == 0, client_->reply.status().message());
  return std::exchange(client_->reply, {});
}

proto::SnapshotReply MasterRig::Call(proto::SnapshotRequest request) {
  request.set_root(kRootInode.value());
  proto::Request envelope;
  envelope.set_snapshot(request.SerializeAsString());
  proto::SnapshotReply reply;
  while (reply.ParseFromString(Call(envelope).snapshot()) && reply.unfinished()) {
  }
  return reply;
}

proto::StatusResponse MasterRig::AskStatus() {
  proto::StatusResponse status;
  parts().inbox.Post([&] { parts().status_admin.FillStatus(&status); });
  RunUntil([&] { return !status.health().empty(); });
  return status;
}

InodeId MasterRig::Find(InodeId directory, const std::string& name) {
  return InodeId(LoadDentry(parts().meta, directory, name).value_or(proto::DentryRecord()).inode());
}

void MasterRig::AddChunk(Context& c, InodeId inode, uint64_t index, uint64_t spacing) {
  const ChunkId chunk = parts().ids.NextChunk();
  proto::ChunkRecord record;
  record.set_inode(inode.value());
  record.set_index(index);
  record.set_state(proto::CHUNK_SEALED);
  record.set_replicas(3);
  record.set_write_quorum(2);
  record.set_epoch(parts().ids.NextEpoch().value());
  record.set_length(kReplicaBytes);
  *record.mutable_sealed() = ToProto(Stamp{Epoch(record.epoch()), 1});
  for (const uint64_t member : {0U, 1U, 2U})
    record.add_members(static_cast<uint32_t>((chunk.value() + member * spacing) % kServers + 1));
  *record.mutable_carriers() = record.members();
  UpdateChunk(c, chunk, nullptr, record);
  c.txn().Put(Family::kInodeChunks, keys::InodeChunk(inode, index), keys::Chunk(chunk));
  c.ChangeCounters(0, +1, 0, 0);
}

InodeId MasterRig::AddFiles(const std::string& directory, uint64_t count, uint64_t chunks_each,
                            uint64_t spacing) {
  proto::Request mkdir;
  mkdir.mutable_mkdir()->set_parent(kRootInode.value());
  mkdir.mutable_mkdir()->set_name(directory);
  const InodeId parent(Call(mkdir).entry().attr().inode());
  proto::LogCommand command;
  *command.mutable_now() = parts().time.TimeNow();
  for (uint64_t number = 0; number < count * chunks_each; ++number) {
    parts().id_reserver.EnsureIds();
    const uint64_t index = number % chunks_each;
    if (index == 0) command.set_new_inode(parts().ids.NextInode().value());
    parts().pipeline.Write([&](MetaTxn* txn) {
      ApplyResult result;
      Context c(command, txn, &result, /*preview=*/false);
      const HistoryScope history(txn, command);
      if (index == 0) {
        Directory entries = *OpenDirectory(*txn, parent);
        auto [inode, file] =
            *NewInode(c, &entries, std::to_string(number / chunks_each), proto::REGULAR, 0644);
        file.set_size((chunks_each - 1) * file.chunk_bytes() + kReplicaBytes);
        file.set_allocated_bytes(chunks_each * kReplicaBytes);
        SaveInode(txn, inode, file);
        SaveDirectory(c, entries);
      }
      AddChunk(c, InodeId(command.new_inode()), index, spacing);
    });
    if (number % 256 == 0) Require(parts().pipeline.Commit());
  }
  Require(parts().pipeline.Commit());
  return parent;
}

}  // namespace cairn::master::full_size
