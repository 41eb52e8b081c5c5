// A client that renews, holds leases, answers recalls and creates files without sending their data.
//
// Thread-safety: as MockPeer.
#pragma once

#include <unordered_map>

#include "bench/mock/peer.h"
#include "proto/cairn/session.pb.h"

namespace cairn::bench {

class MockSession final : public MockPeer {
 public:
  using MockPeer::MockPeer;

  // These begin at the next beat. Both concern the root directory.
  void List(uint32_t entries) { to_list_ = entries; }
  void Create(size_t files) { to_create_ = files; }
  bool busy() const { return to_list_ != 0 || to_create_ != 0; }

  static inline std::atomic<size_t> lapses{0};  // or lost sessions

 private:
  void Greet() override;
  void Beat() override;
  void Receive(std::span<const std::byte> bytes) override;
  void OnReply(const proto::Reply& reply);
  void SendCreate();
  void Ask(proto::Request request);

  std::atomic<uint32_t> to_list_{0};
  std::atomic<size_t> to_create_{0};
  proto::HelloReply greeted_;
  uint64_t number_ = 0;
  size_t outstanding_ = 0;
  std::unordered_map<uint64_t, uint64_t> read_leases_;
};

}  // namespace cairn::bench
