#include "tests/client/fake_master.h"

#include <algorithm>
#include <chrono>

#include "client/session/convert.h"

namespace cairn::client::testing {

// One stream; messages are carried out in the writer's thread, as a single-threaded master would.
class FakeStream final : public MasterStream {
 public:
  FakeStream(FakeMaster* master, std::shared_ptr<FakeMaster::Channel> channel)
      : master_(master), channel_(std::move(channel)) {}
  bool Write(const proto::ClientMessage& message) override {
    {
      std::lock_guard lock(channel_->mu);
      if (channel_->broken) return false;
    }
    master_->Handle(channel_, message);
    return true;
  }
  bool EndedSession() const override { return false; }
  bool Read(proto::MasterMessage* message) override {
    std::unique_lock lock(channel_->mu);
    channel_->changed.wait(lock, [&] { return channel_->broken || !channel_->outbox.empty(); });
    if (channel_->broken) return false;
    *message = std::move(channel_->outbox.front());
    channel_->outbox.pop_front();
    return true;
  }
  void Cancel() override {
    std::lock_guard lock(channel_->mu);
    channel_->broken = true;
    channel_->changed.notify_all();
  }
  Status Finish() override { return Status(StatusCode::kUnavailable, "the test broke the stream"); }

 private:
  FakeMaster* const master_;
  const std::shared_ptr<FakeMaster::Channel> channel_;
};

namespace {

class FakeConnector final : public MasterConnector {
 public:
  explicit FakeConnector(std::function<Result<std::unique_ptr<MasterStream>>()> open)
      : open_(std::move(open)) {}
  Result<std::unique_ptr<MasterStream>> Open(const std::string&, int64_t, const std::function<bool()>&) override {
    return open_();
  }

 private:
  const std::function<Result<std::unique_ptr<MasterStream>>()> open_;
};

bool IsMutation(const proto::Request& request) {
  return request.op_case() >= proto::Request::kCreate || request.lease().truncate_to_zero();
}

}  // namespace

FakeMaster::FakeMaster() {
  Inode& root = inodes_[1];
  root.attr.set_inode(1);
  root.attr.set_type(proto::DIRECTORY);
  root.attr.set_mode(0755);
  root.attr.set_nlink(2);
  root.attr.set_parent(1);
}

std::unique_ptr<MasterConnector> FakeMaster::Connector() {
  return std::make_unique<FakeConnector>([this]() -> Result<std::unique_ptr<MasterStream>> {
    std::lock_guard lock(mu_);
    if (refuse_) return Status(StatusCode::kUnavailable, "the test refuses connections");
    return std::unique_ptr<MasterStream>(std::make_unique<FakeStream>(this, std::make_shared<Channel>()));
  });
}

uint64_t FakeMaster::Add(uint64_t parent, const std::string& name, proto::FileType type, uint32_t mode,
                         uint32_t uid, uint32_t gid) {
  const uint64_t id = next_inode_++;
  Inode& inode = inodes_[id];
  inode.attr.set_inode(id);
  inode.attr.set_type(type);
  inode.attr.set_mode(mode);
  inode.attr.set_nlink(type == proto::DIRECTORY ? 2 : 1);
  inode.attr.set_uid(uid);
  inode.attr.set_gid(gid);
  inode.attr.set_chunk_bytes(64 << 20);
  if (type == proto::DIRECTORY) inode.attr.set_parent(parent);
  inodes_[parent].children[name] = id;
  return id;
}

uint64_t FakeMaster::AddDirectory(uint64_t parent, const std::string& name, uint32_t mode, uint32_t uid,
                                  uint32_t gid) {
  std::lock_guard lock(mu_);
  return Add(parent, name, proto::DIRECTORY, mode, uid, gid);
}

uint64_t FakeMaster::AddFile(uint64_t parent, const std::string& name, uint32_t mode, uint32_t uid,
                             uint32_t gid, uint64_t size) {
  std::lock_guard lock(mu_);
  const uint64_t id = Add(parent, name, proto::REGULAR, mode, uid, gid);
  inodes_[id].attr.set_size(size);
  return id;
}

proto::Attr FakeMaster::AttrOf(uint64_t inode) {
  std::lock_guard lock(mu_);
  return inodes_[inode].attr;
}
bool FakeMaster::Exists(uint64_t inode) {
  std::lock_guard lock(mu_);
  return inodes_.contains(inode);
}
bool FakeMaster::NameExists(uint64_t parent, const std::string& name) {
  std::lock_guard lock(mu_);
  return inodes_[parent].children.contains(name);
}

void FakeMaster::DropNextReplies(int count) {
  std::lock_guard lock(mu_);
  drop_replies_ = count;
}
void FakeMaster::LoseNextRecallReply() {
  std::lock_guard lock(mu_);
  lose_recall_reply_ = true;
}
void FakeMaster::RefuseConnections(bool refuse) {
  std::lock_guard lock(mu_);
  refuse_ = refuse;
}
void FakeMaster::HoldBackDurability(bool hold) {
  std::lock_guard lock(mu_);
  hold_durability_ = hold;
}

void FakeMaster::SyncLog() {
  durable_index_ = log_index_;
  for (auto& [id, inode] : inodes_) {
    inode.size_on_disk = inode.attr.size();
    inode.writer_on_disk = false;
    for (const auto& [number, session] : sessions_) {
      const auto held = session.leases.find(id);
      inode.writer_on_disk |= held != session.leases.end() && held->second.mode == proto::LEASE_WRITE;
    }
  }
}

uint64_t FakeMaster::SizeAfterPowerLoss(uint64_t inode, uint64_t replica_bytes) {
  std::lock_guard lock(mu_);
  const Inode& file = inodes_.at(inode);
  return file.writer_on_disk ? std::max(file.size_on_disk, replica_bytes) : file.size_on_disk;
}

void FakeMaster::RecoverSize(uint64_t inode, uint64_t replica_bytes) {
  std::lock_guard lock(mu_);
  proto::Attr& attr = inodes_.at(inode).attr;
  attr.set_size(std::max(attr.size(), replica_bytes));
}

void FakeMaster::SilenceRenewals(bool silent) {
  std::lock_guard lock(mu_);
  silent_ = silent;
}
void FakeMaster::BeOlder() {
  std::lock_guard lock(mu_);
  older_ = true;
}
void FakeMaster::ContendLocks() {
  std::lock_guard lock(mu_);
  locks_contended_ = true;
}

void FakeMaster::RefuseLocks() {
  std::lock_guard lock(mu_);
  locks_refused_ = true;
}

void FakeMaster::HaveTruncatedEarlier() {
  std::lock_guard lock(mu_);
  truncated_earlier_ = true;
}

void FakeMaster::BreakLocks() {
  std::lock_guard lock(mu_);
  locks_broken_ = true;
}

void FakeMaster::BreakStreams() {
  std::lock_guard lock(mu_);
  for (auto& [id, session] : sessions_) Break(session.channel);
}
void FakeMaster::ForgetSessions() {
  std::lock_guard lock(mu_);
  BreakStreams();
  sessions_.clear();
}
void FakeMaster::Restart() {
  std::lock_guard lock(mu_);
  BreakStreams();
  ++incarnation_;
  for (auto& [id, session] : sessions_) {
    session.missing = true;
    std::erase_if(session.leases, [](const auto& lease) { return lease.second.mode == proto::LEASE_READ; });
  }
}
void FakeMaster::Hold(proto::Request::OpCase op) {
  std::lock_guard lock(mu_);
  hold_ = op;
}
void FakeMaster::ReleaseHeld() {
  std::lock_guard lock(mu_);
  hold_ = proto::Request::OP_NOT_SET;
  auto held = std::exchange(held_, {});
  for (auto& [channel, request] : held) HandleRequest(channel, request);
}

bool FakeMaster::Recall(uint64_t inode, proto::LeaseMode keep, bool deleting) {
  std::lock_guard lock(mu_);
  bool any = false;
  for (auto& [id, session] : sessions_) {
    const auto it = session.leases.find(inode);
    if (it == session.leases.end()) continue;
    proto::MasterMessage message;
    proto::RecallItem* item = message.mutable_recall()->add_items();
    item->set_inode(inode);
    item->set_number(it->second.number);
    item->set_keep(keep);
    item->set_deleting(deleting);
    Send(session.channel, std::move(message));
    any = true;
  }
  return any;
}

void FakeMaster::Broadcast(const proto::MasterMessage& message) {
  std::lock_guard lock(mu_);
  for (auto& [id, session] : sessions_) Send(session.channel, message);
}

proto::RecallReply FakeMaster::AwaitRecallReply(uint64_t inode) {
  proto::RecallReply found;
  const bool arrived = WaitFor([&] {
    const auto it = std::find_if(recall_replies_.begin(), recall_replies_.end(),
                                 [&](const proto::RecallReply& reply) { return reply.inode() == inode; });
    if (it == recall_replies_.end()) return false;
    found = *it;
    recall_replies_.erase(it);
    return true;
  });
  if (!arrived) found.set_inode(0);
  return found;
}

int FakeMaster::Count(proto::Request::OpCase op) {
  std::lock_guard lock(mu_);
  return counts_[op];
}
int FakeMaster::Total() {
  std::lock_guard lock(mu_);
  int total = 0;
  for (const auto& [op, count] : counts_) total += count;
  return total;
}
int FakeMaster::Repeats() {
  std::lock_guard lock(mu_);
  return repeats_;
}
void FakeMaster::ResetCounts() {
  std::lock_guard lock(mu_);
  counts_.clear();
}
std::vector<proto::Hello> FakeMaster::hellos() {
  std::lock_guard lock(mu_);
  return hellos_;
}
std::vector<proto::ReleaseItem> FakeMaster::released() {
  std::lock_guard lock(mu_);
  return released_;
}
std::vector<uint64_t> FakeMaster::closed_orphans() {
  std::lock_guard lock(mu_);
  return closed_orphans_;
}
void FakeMaster::SetChunkBytes(uint64_t inode, uint64_t bytes) {
  std::lock_guard lock(mu_);
  inodes_.at(inode).attr.set_chunk_bytes(bytes);
}

std::vector<proto::LeaseOp> FakeMaster::lease_requests() {
  std::lock_guard lock(mu_);
  return lease_requests_;
}

std::vector<proto::AccessTime> FakeMaster::accessed() {
  std::lock_guard lock(mu_);
  return accessed_;
}

void FakeMaster::SetTimes(uint64_t inode, int64_t atime_s, int64_t mtime_s) {
  std::lock_guard lock(mu_);
  proto::Attr& attr = inodes_[inode].attr;
  attr.mutable_atime()->set_seconds(atime_s);
  attr.mutable_mtime()->set_seconds(mtime_s);
  attr.mutable_ctime()->set_seconds(mtime_s);
}

std::vector<proto::InodeCommit> FakeMaster::commits() {
  std::lock_guard lock(mu_);
  return commits_;
}
bool FakeMaster::Holds(uint64_t inode) {
  std::lock_guard lock(mu_);
  return std::any_of(sessions_.begin(), sessions_.end(),
                     [&](const auto& session) { return session.second.leases.contains(inode); });
}

bool FakeMaster::WaitFor(const std::function<bool()>& condition) {
  std::unique_lock lock(mu_);
  return changed_.wait_for(lock, std::chrono::seconds(20), condition);
}

void FakeMaster::Send(const std::shared_ptr<Channel>& channel, proto::MasterMessage message) {
  if (!channel) return;
  if (!hold_durability_) durable_index_ = log_index_;
  message.set_durable_index(durable_index_);
  std::lock_guard lock(channel->mu);
  channel->outbox.push_back(std::move(message));
  channel->changed.notify_all();
}

void FakeMaster::Break(const std::shared_ptr<Channel>& channel) {
  if (!channel) return;
  std::lock_guard lock(channel->mu);
  channel->broken = true;
  channel->outbox.clear();
  channel->changed.notify_all();
}

void FakeMaster::Handle(const std::shared_ptr<Channel>& channel, const proto::ClientMessage& message) {
  std::lock_guard lock(mu_);
  if (message.has_hello()) HandleHello(channel, message.hello());
  if (message.has_request()) HandleRequest(channel, message.request());
  if (message.has_renew() && !silent_ && sessions_.contains(channel->session)) {
    proto::MasterMessage reply;
    reply.mutable_renew_reply()->set_number(message.renew().number());
    Send(channel, std::move(reply));
  }
  if (message.has_recall_reply() && std::exchange(lose_recall_reply_, false)) {
    Break(channel);
  } else if (message.has_recall_reply()) {
    const proto::RecallReply& reply = message.recall_reply();
    if (reply.done()) {
      auto& leases = sessions_[channel->session].leases;
      const auto it = leases.find(reply.inode());
      if (it != leases.end() && it->second.number == reply.number()) {
        if (reply.keep() == proto::LEASE_READ) {
          it->second.mode = proto::LEASE_READ;
        } else {
          leases.erase(it);
        }
      }
      if (reply.commit().has_size()) {
        inodes_[reply.inode()].attr.set_size(
            std::max(inodes_[reply.inode()].attr.size(), reply.commit().size()));
      }
      recall_replies_.push_back(reply);
    }
  }
  if (message.has_goodbye()) {
    sessions_.erase(channel->session);
    Break(channel);
  }
  changed_.notify_all();
}

void FakeMaster::HandleHello(const std::shared_ptr<Channel>& channel, const proto::Hello& hello) {
  hellos_.push_back(hello);
  proto::MasterMessage message;
  proto::HelloReply* reply = message.mutable_hello_reply();
  reply->set_lost_commands(lost_commands.exchange(0));
  reply->set_forgot(forgot.exchange(false));
  reply->set_takes_modes(!older_);
  reply->set_cluster_id("0123456789abcdef0123456789abcdef");
  reply->set_lease_ms(10'000);
  reply->set_max_read_leases(1'000'000);
  reply->set_incarnation(incarnation_);
  uint64_t id = hello.session();
  if (id != 0 && !sessions_.contains(id)) {
    reply->mutable_status()->set_code(static_cast<uint32_t>(StatusCode::kSessionUnknown));
    Send(channel, std::move(message));
    return;
  }
  if (id == 0) id = next_session_++;
  SessionState& session = sessions_[id];
  session.channel = channel;
  channel->session = id;
  reply->set_session(id);
  if (locks_broken_) *reply->mutable_lost_locks() = hello.locks();
  if (std::exchange(session.missing, false)) {
    for (const proto::LeaseClaim& claim : hello.claims()) {
      session.leases[claim.inode()] = {claim.mode(), claim.number()};
    }
  }
  Send(channel, std::move(message));
}

void FakeMaster::HandleRequest(const std::shared_ptr<Channel>& channel, const proto::Request& request) {
  if (!sessions_.contains(channel->session)) return;
  if (request.op_case() == hold_) {
    held_.emplace_back(channel, request);
    return;
  }
  SessionState& session = sessions_[channel->session];
  ++counts_[request.op_case()];
  const auto stored = session.results.find(request.number());
  proto::Reply reply;
  if (stored != session.results.end()) {
    ++repeats_;
    reply = stored->second;
  } else {
    reply = Execute(session, request);
    if (IsMutation(request)) session.results[request.number()] = reply;
  }
  if (drop_replies_ > 0) {
    --drop_replies_;
    Break(channel);
    return;
  }
  proto::MasterMessage message;
  *message.mutable_reply() = std::move(reply);
  Send(session.channel, std::move(message));
}

proto::Reply FakeMaster::Execute(SessionState& session, const proto::Request& request) {
  proto::Reply reply;
  reply.set_number(request.number());
  Status status(StatusCode::kNotSupported, "");
  if (locks_refused_ && request.has_lock() && request.lock().lock().type() != proto::LOCK_UNLOCK) {
    *reply.mutable_status() = ToProto(Status(StatusCode::kWouldBlock, "the test refuses locks"));
    return reply;
  }
  if (request.has_lock() || request.has_return_locks() || request.has_cancel_lock()) {
    // Every lock is granted, with the right to decide further ones.
    if (request.has_lock()) reply.mutable_lock()->set_delegated(request.lock().lock().type() != proto::LOCK_UNLOCK && !locks_contended_);
    if (request.lock().wait() && locks_contended_) reply.mutable_lock()->set_queued(true);
    return reply;
  }
  status = ExecuteNamespace(session, request, &reply);
  if (status.code() == StatusCode::kNotSupported) status = ExecuteFile(session, request, &reply);
  if (status.ok() && IsMutation(request)) reply.set_log_index(++log_index_);
  if (request.has_sync() || request.write_back().durable()) SyncLog();
  if (!status.ok()) *reply.mutable_status() = ToProto(status);
  return reply;
}

}  // namespace cairn::client::testing
