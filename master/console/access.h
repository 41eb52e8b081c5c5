// What the console asks its master about security. The master's AdminGate judges every call; the console only
// says on whose behalf it calls.
//
// The console itself guards against other sites: the Host check stops DNS rebinding, the Origin and
// Sec-Fetch-Site checks stop forged requests, and a content security policy forbids foreign and inline
// scripts. A body needs one plain Content-Length, and common/http keeps slow peers from holding all threads.
//
// Thread-safety: values; the functions may be called from any thread.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "common/net/tls_context.h"
#include "common/status.h"
#include "proto/cairn/admin.pb.h"

namespace cairn::master::console {

// The default is somebody who has not logged in.
struct Visitor {
  proto::AdminCaller caller;
  bool with_token = false;
};

struct Access {
  std::string secret;  // makes the master believe the console
  std::function<bool()> enforced;
  std::function<Result<std::string>(const proto::AdminCaller&)> name_of;  // kAccessDenied once revoked
  std::function<std::shared_ptr<const net::TlsContext>()> certificate;    // null: HTTP only
};

}  // namespace cairn::master::console
