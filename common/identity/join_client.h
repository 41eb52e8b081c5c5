// Sends a JoinRequest to a master over TLS (proto/cairn/identity.proto).
//
// Thread-safety: any thread. All calls block.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "common/net/link_security.h"
#include "proto/cairn/identity.pb.h"

namespace cairn::identity {

// Nothing is sent unless `context` accepts the master. A standby's referral to the leader is followed. A
// refusal in the reply is returned as the error. `give_up` may be null.
Result<proto::JoinReply> AskMaster(const std::string& address,
                                   const std::shared_ptr<const net::TlsContext>& context,
                                   const proto::JoinRequest& request, int64_t timeout_ms,
                                   const std::function<bool()>& give_up);

struct MasterReply {
  std::string address;
  proto::JoinReply reply;
};
// Asks them in turn, without waiting long for a silent one. The first answer or refusal decides. `give_up` is
// called from several threads.
Result<MasterReply> AskAnyMaster(const std::vector<std::string>& addresses,
                                 const std::shared_ptr<const net::TlsContext>& context,
                                 const proto::JoinRequest& request, const std::function<bool()>& give_up);

Status StatusOf(const proto::JoinReply& reply);

}  // namespace cairn::identity
