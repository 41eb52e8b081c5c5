// A chunkserver that stores nothing, and agrees to every digest.
//
// Thread-safety: as MockPeer.
#pragma once

#include "bench/mock/peer.h"
#include "common/check.h"
#include "common/features.h"
#include "common/wire/frame.h"
#include "proto/cairn/cluster.pb.h"

namespace cairn::bench {

class MockServer final : public MockPeer {
 public:
  explicit MockServer(Options options) : MockPeer(std::move(options)) {
    proto::Register& own = *greeting_.mutable_register_();
    own.set_wire_version(wire::kWireVersion);
    own.set_server_uuid(Uuid::Random().ToString());
    own.set_data_address("10.77.0.1:" + std::to_string(10'000 + options_.number));
    own.set_host_id(own.server_uuid());
    own.set_rack("rack" + std::to_string(options_.number % 25));
    own.set_features(Features::Own().bits() & ~static_cast<uint64_t>(Feature::kHistoryMarks));
    own.set_max_feature_level(kMaxFeatureLevel);
    proto::DiskInfo& disk = *own.add_disks();
    disk.set_disk_uuid(own.server_uuid());
    disk.set_path("/data");
    disk.set_total_bytes(uint64_t{2} << 40);
    disk.set_free_bytes(uint64_t{1} << 40);
  }

 private:
  void Greet() override { Send(greeting_); }

  void Beat() override {
    proto::ChunkserverMessage message;
    *message.mutable_heartbeat()->mutable_disks() = greeting_.register_().disks();
    Send(message);
  }

  void Receive(std::span<const std::byte> bytes) override {
    proto::MasterToChunkserver message;
    CAIRN_CHECK(message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())));
    proto::ChunkserverMessage answer;
    if (const proto::RegisterReply& reply = message.register_reply(); reply.server() != 0) {
      greeting_.mutable_register_()->set_server(reply.server());
      greeting_.mutable_register_()->set_cluster_id(reply.cluster_id());
      incarnation_ = reply.incarnation();
      beat_ms_ = reply.heartbeat_ms();
      answer.mutable_report()->set_by_digests(true);
      Send(answer);
    } else if (message.has_command()) {
      answer.mutable_result()->set_number(message.command().number());
      for (const auto& command : message.command().chunks())
        answer.mutable_result()->add_results()->set_digest_matches(command.has_list());
      Send(answer);
    }
  }

  proto::ChunkserverMessage greeting_;
};

}  // namespace cairn::bench
