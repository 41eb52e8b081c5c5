// What each gRPC request demands of its caller.
//
// Thread-safety: pure function.
#pragma once

#include "proto/cairn/types.pb.h"

namespace cairn::master {

struct AdminNeed {
  proto::AdminLevel level = proto::ADMIN_OWN;  // ADMIN_NONE: any valid identity
  bool changes = true;
};

// A request or action that is not listed gets the default, so forgetting one opens nothing.
AdminNeed AdminNeedOf(const google::protobuf::Message& request);

}  // namespace cairn::master
