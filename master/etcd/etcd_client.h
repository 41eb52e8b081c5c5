// KvService over etcd's v3 gRPC API.
//
// A request goes to etcd's leader if that answers, which saves a hop. It is given up before its timeout only
// if its member stops answering status requests while another member serves, or if etcd elects another
// leader. A long timeout therefore lets a large request finish without delaying a failover. While no member
// can serve, a call waits for one, and then fails with the cause.
//
// Thread-safety: any thread.
#pragma once

#include <memory>

#include "common/status.h"
#include "master/etcd/etcd_options.h"
#include "master/replication/kv_service.h"

namespace cairn::master {

// Does not wait for etcd, and fails only for bad options or a lack of threads: it starts one per endpoint.
Result<std::unique_ptr<KvService>> ConnectEtcd(const EtcdOptions& options);

}  // namespace cairn::master
