// The data plane of a chunkserver: accepts connections, greets, and runs the requests on the disks.
//
// Mutations, seals, begins and queries go to their disk's queue, and are applied to each chunk in the order in which
// they arrive. Cold reads go to the disk's lane of a pool, flushes to its group commit: none of these holds up the
// loop. Answers go back when they are ready, in any order.
//
// Bounds: connections, of all and of one host, the queue of each disk, bytes of answers per connection. A connection that reaches one is
// not read from until it is below again. A peer that has not greeted may send nothing but a small greeting,
// and soon. A peer that does not take its answers loses the connection (common/net/slow_readers.h). Bytes that make no sense end the
// connection with a line in the log.
//
// Thread-safety: Start and Stop from one thread; the rest happens on the loops.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "chunkserver/disks/copy_pace.h"
#include "chunkserver/service/data_metrics.h"
#include "chunkserver/disks/disk_set.h"
#include "chunkserver/service/request_handler.h"
#include "chunkserver/service/server_identity.h"
#include "chunkserver/service/staging_area.h"
#include "common/net/address.h"
#include "common/net/compression_counters.h"
#include "common/net/data_client.h"
#include "common/net/event_loop.h"
#include "common/net/slow_readers.h"
#include "common/status.h"
#include "common/wire/local_reads.h"
#include "common/worker_pool.h"

namespace cairn::chunkserver {

class AccessPolicy;  // chunkserver/access/access_policy.h
class ColdReads;  // chunkserver/cold/cold_reads.h
class Forwarder;  // chunkserver/relay/forwarder.h

struct DataServiceOptions {
  size_t max_connections = 4096;
  size_t max_connections_per_host = 1024;
  size_t max_requests_in_work = 256;    // per connection and disk: reads and digests that have started
  size_t max_answer_bytes = 32u << 20;  // per connection, waiting to be sent or being read
  int64_t greeting_timeout_ms = 10'000;
  int64_t half_frame_timeout_ms = 60'000;   // a frame that does not go on for so long ends its connection
  net::SlowReaderLimits slow_readers;       // of all connections of the service
  size_t pooled_receive_bytes = 64u << 20;  // receive buffers kept for reuse
  int socket_buffer_bytes = 4 << 20;
  DataMetrics* metrics = nullptr;  // counts requests; may be null, else outlives the service
  CopyPace* pace = nullptr;        // is told when clients are served; likewise
  StagingLimits staging;
  // What clients are told who could read from the segment files by themselves.
  wire::LocalReply local{.status = Status(StatusCode::kNotSupported, "this chunkserver does not offer local reads")};
  net::DataClient* peers = nullptr;  // to fetch what is to be staged from others; may be null, else outlives the service's work
  Forwarder* forwarder = nullptr;    // of relayed writes; likewise
  AccessPolicy* access = nullptr;    // null: everybody is served; likewise
  std::shared_ptr<net::LinkSecurity> security = nullptr;  // TLS is accepted while it has a context
  net::CompressionCounters* compression = nullptr;        // may be null, else outlives the service
  ColdReads* cold = nullptr;                              // likewise
};

class DataService {
 public:
  // Everything outlives the service. `loops` are running.
  DataService(std::vector<net::EventLoop*> loops, DiskSet* disks, const ServerIdentity* identity,
              WorkerPool* readers, DamageSink damage, DataServiceOptions options);
  ~DataService();  // as Stop

  Status Start(const net::HostPort& where);
  // Ends listening and every connection. Requests in work are finished, their answers dropped.
  void Stop();
  uint16_t port() const;
  size_t connections() const;
  // Fetched for writes that are still to come.
  uint64_t staged_bytes() const;

 private:
  class Impl;
  std::shared_ptr<Impl> impl_;
};

}  // namespace cairn::chunkserver
