// The console's JSON interface: the messages of AdminService in the form that `cairn --json` prints, over
// HTTP. It calls the very service that the CLI calls, through a channel within the process.
//
//   GET  /api/status /api/sessions /api/locks /api/rebalance /api/masters
//   GET  /api/events?after=N&max=N&newest=N   /api/server-chunks?server=N
//   GET  /api/chunk?chunk=N | ?inode=N&index=N   /api/browse?path=P | ?inode=N   (&cursor=N&max=N)
//   GET  /api/history?after=N[&server=N]      /api/session
//   GET  /api/parse?rate=TEXT | ?duration=TEXT -> {"value": bytes per second or seconds, "warning"}
//   POST /api/login {"token"} -> {"session"}   /api/logout   /api/whatif (WhatIfRequest)
//   POST /api/server (ChangeServerRequest)   /api/rebalance (RebalanceRequest)
//   POST /api/handover (HandoverRequest)   /api/remove-master (RemoveMasterRequest)
//   POST /api/evict (EvictSessionRequest)
//   GET  /api/volumes /api/quotas /api/identities /api/machines /api/trash?after=N /api/snapshots?volume=ID   /api/parse?size=TEXT
//   POST /api/volumes (VolumesRequest)   /api/quotas (QuotasRequest)   /api/security (SecurityRequest)
//   POST /api/trash (TrashRequest)
//
// What changes something needs a login (its secret in Cairn-Session) or the token itself
// (Authorization: Bearer); what only tells (previews, plans) does not, unless `login_to_read`. When security
// is enforced, only the status without names, the masters and the history need none.
//
// Thread-safety: any thread; calls block until the master answers, at most some seconds.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "common/clock.h"
#include "master/console/history.h"
#include "master/console/http.h"
#include "master/console/logins.h"

namespace grpc {
class Channel;
}

namespace cairn::master::console {

struct ApiOptions {
  std::string token;               // of administrators
  std::vector<std::string> hosts;  // further names of this machine
  bool login_to_read = false;
  std::function<bool(const std::string&)> also_accepts = nullptr;  // further tokens of administrators
  Access access;
};

class Api {
 public:
  Api(ApiOptions options, std::shared_ptr<grpc::Channel> master, const History* history, const Clock* clock);
  ~Api();

  // Everything below /api/. Host and origin are checked here, too.
  Response Handle(const Request& request);
  // The state of the cluster, for the history. False: no answer.
  bool ReadStatus(proto::StatusResponse* status);

 private:
  class Calls;
  struct Route;
  static const std::vector<Route>& Routes();
  // Who asks; or why they do not count as logged in.
  Result<Visitor> Identify(const Request& request);
  Result<std::string> RedeemCode(const std::string& code);
  Response Login(const Request& request);
  Response Logout(const Request& request);
  Response Session(const Request& request);

  const ApiOptions options_;
  const History* const history_;
  Logins logins_;
  const std::shared_ptr<grpc::Channel> master_;
};

}  // namespace cairn::master::console
