#include "bench/mock/session.h"

#include <algorithm>

#include "common/check.h"
#include "common/features.h"
#include "common/wire/frame.h"

namespace cairn::bench {

void MockSession::Greet() {
  proto::ClientMessage message;
  proto::Hello& hello = *message.mutable_hello();
  hello.set_wire_version(wire::kWireVersion);
  hello.set_features(Features::Own().bits());
  hello.set_client_name("mock" + std::to_string(options_.number));
  hello.set_session(greeted_.session());
  hello.set_incarnation(greeted_.incarnation());
  for (const auto& [inode, number] : read_leases_) {
    proto::LeaseClaim& claim = *hello.add_claims();
    claim.set_inode(inode);
    claim.set_mode(proto::LEASE_READ);
    claim.set_number(number);
  }
  outstanding_ = 0;
  Send(message);
}

void MockSession::Beat() {
  proto::ClientMessage message;
  message.mutable_renew();
  Send(message);
  if (outstanding_ != 0) return;
  if (to_list_ == 0) return SendCreate();
  proto::Request request;
  request.mutable_read_dir()->set_inode(kRootInode.value());
  request.mutable_read_dir()->set_max_entries(to_list_);
  request.mutable_read_dir()->set_with_attrs(true);
  request.mutable_read_dir()->set_want_lease(true);
  Ask(std::move(request));
}

void MockSession::SendCreate() {
  constexpr size_t kWindow = 16;
  while (outstanding_ < std::min(kWindow, to_create_.load())) {
    proto::Request request;
    request.mutable_create()->set_parent(kRootInode.value());
    request.mutable_create()->set_name(std::to_string(number_));
    request.mutable_create()->set_mode(0644);
    request.mutable_create()->set_want_write(true);
    Ask(std::move(request));
  }
}

void MockSession::Ask(proto::Request request) {
  request.set_number(++number_);
  request.set_acked_through(number_ - std::min<uint64_t>(number_, 64));
  request.mutable_credentials()->set_groups_known(true);
  proto::ClientMessage message;
  *message.mutable_request() = std::move(request);
  ++outstanding_;
  Send(message);
}

void MockSession::OnReply(const proto::Reply& reply) {
  CAIRN_CHECK(reply.status().code() == 0, reply.status().message().c_str());
  --outstanding_;
  if (reply.has_read_dir()) {
    for (const proto::Lease& lease : reply.leases()) read_leases_[lease.inode()] = lease.number();
    to_list_ = 0;
  } else if (reply.has_entry()) {
    const proto::ChunkLayout& chunk = reply.entry().layout(0);
    proto::Request request;
    proto::InodeCommit& commit = *request.mutable_write_back()->add_commits();
    commit.set_inode(reply.entry().attr().inode());
    commit.set_lease(reply.leases(0).number());
    commit.set_size(1);
    proto::ChunkSeal& seal = *commit.add_seals();
    seal.set_chunk(chunk.chunk());
    seal.mutable_stamp()->set_epoch(chunk.epoch());
    seal.mutable_stamp()->set_seq(1);
    seal.set_length(1);
    *seal.mutable_carriers() = chunk.members();
    Ask(std::move(request));
  } else {
    --to_create_;
    SendCreate();
  }
}

void MockSession::Receive(std::span<const std::byte> bytes) {
  proto::MasterMessage message;
  CAIRN_CHECK(message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())));
  if (message.has_reply()) OnReply(message.reply());
  if (message.has_renew_reply()) beat_ms_ = std::max(500U, message.renew_reply().interval_ms());
  for (const proto::RecallItem& item : message.recall().items()) {
    read_leases_.erase(item.inode());
    proto::ClientMessage answer;
    answer.mutable_recall_reply()->set_inode(item.inode());
    answer.mutable_recall_reply()->set_number(item.number());
    answer.mutable_recall_reply()->set_done(true);
    Send(answer);
  }
  if (!message.has_hello_reply()) return;
  const proto::HelloReply& reply = message.hello_reply();
  if (reply.lapse() != greeted_.lapse() || reply.status().code() != 0) ++lapses;
  greeted_.set_session(reply.session());
  greeted_.set_incarnation(reply.incarnation());
  greeted_.set_lapse(reply.lapse());
  for (const uint64_t inode : reply.rejected_claims()) read_leases_.erase(inode);
  if (reply.status().code() != 0) return Restart();
  incarnation_ = reply.incarnation();
}

}  // namespace cairn::bench
