// One gRPC connection to one etcd member. Translates the errors of gRPC and etcd.
//
// Thread-safety: any thread; calls run side by side.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "common/net/address.h"
#include "common/status.h"
#include "master/etcd/etcd_options.h"

namespace google::protobuf {
class MessageLite;
}
namespace grpc {
class Channel;
}

namespace cairn::master {

struct EtcdCall {
  const char* method = nullptr;
  const google::protobuf::MessageLite* request = nullptr;  // null: an empty one
  google::protobuf::MessageLite* response = nullptr;       // null: ignored
  int64_t deadline_ns = 0;                                 // of SystemClock
  bool needs_leader = true;  // a member without a leader refuses the call at once, instead of queueing it
  // Asked at short intervals while the answer is outstanding. An error cancels the call and becomes its
  // result.
  std::function<Status()> keep_waiting;
  std::string* peer_certificate = nullptr;  // gets the member's, as PEM
};

class EtcdChannel {
 public:
  // Connects at the first call. The member's certificate must be valid for `name`.
  EtcdChannel(const net::HostPort& name, const std::vector<net::SocketAddress>& addresses,
              const std::optional<EtcdCredentials>& tls);

  // Sends the request at most once. Errors: those of KvService::Txn, and kAlreadyExists for a repeated
  // compaction.
  Status Call(const EtcdCall& call) const;

 private:
  std::shared_ptr<grpc::Channel> channel_;
  bool tls_;
};

}  // namespace cairn::master
