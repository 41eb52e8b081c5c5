// One connection of the data plane: greeting, dispatch of requests, and the bounds on what it may have in
// work.
//
// Thread-safety: everything on the connection's loop; other threads answer through the dispatcher.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <variant>
#include <vector>

#include "chunkserver/access/access_gate.h"
#include "chunkserver/disks/copy_pace.h"
#include "chunkserver/relay/relay_gate.h"
#include "chunkserver/service/data_metrics.h"
#include "chunkserver/service/disk_dispatcher.h"
#include "chunkserver/service/read_admission.h"
#include "chunkserver/service/request_handler.h"
#include "chunkserver/service/stager.h"
#include "chunkserver/service/staging_area.h"
#include "common/net/compressor.h"
#include "common/net/event_loop.h"
#include "common/net/frame_connection.h"
#include "common/wire/local_reads.h"
#include "common/worker_pool.h"

namespace cairn::chunkserver {

class ColdReads;

struct SessionLimits {
  size_t max_requests_in_work;
  size_t max_answer_bytes;
  DataMetrics* metrics = nullptr;  // may be null
  CopyPace* pace = nullptr;        // may be null
  StagingLimits staging;
  wire::LocalReply local;
  PayloadInbox* inbox = nullptr;
  Forwarder* forwarder = nullptr;  // may be null
  AccessPolicy* access = nullptr;  // may be null
  net::CompressionCounters* compression = nullptr;  // may be null
  ColdReads* cold = nullptr;  // may be null
  std::function<bool()> count_as_lane;  // false: there are too many
};

class DataSession final : public net::FrameConnection::Owner,
                          public std::enable_shared_from_this<DataSession> {
 public:
  // Greetings are small; before one nothing else is taken.
  static constexpr uint32_t kMaxGreetingBytes = 4096;

  // `closed` is told once; `slot` counts the connection until then.
  DataSession(net::EventLoop* loop, LoopStandIn* stand_in, const RequestHandler* handler, WorkerPool* readers,
              Stager* stager, std::shared_ptr<StagingBudget> staging, SessionLimits limits, std::shared_ptr<void> slot,
              std::function<void(net::FrameConnection&)> closed);
  ~DataSession() override;

  void OnFrame(net::FrameConnection& connection, net::Frame frame) override;
  void OnSendQueueShort(net::FrameConnection& connection) override;
  void OnClosed(net::FrameConnection& connection, const Status& why) override;

  bool greeted() const { return greeted_; }
  int64_t started_ns() const { return started_ns_; }
  // Lets go of what was staged or claimed and not used for long.
  void Expire(int64_t now_ns);

 private:
  struct Reply {
    wire::Bytes meta;
    net::SharedBytes data;
    StatusCode code = StatusCode::kOk;  // of a DiskRead that can be decoded
  };
  // A request whose answer comes later.
  struct Call {
    std::shared_ptr<DataSession> session;
    std::shared_ptr<net::FrameConnection> connection;
    uint8_t type = 0;
    uint64_t id = 0;
    int64_t began_ns = 0;
    size_t answer_bytes = 0;  // its part of answer_bytes_
  };
  // The answer, or what is left to do by a thread that may wait for the disk.
  using StartedReply = std::variant<Reply, std::function<Reply()>>;
  struct DiskRead {
    Call call;
    ChunkId chunk;
    size_t bytes = 0;                     // how large the answer may get
    std::function<StartedReply()> start;  // does not block
    Reply (*refuse)(const Status&) = nullptr;
    std::function<Reply()> decode = nullptr;  // the same from fragments; it blocks
    uint32_t disk = 0;
  };
  using BatchDone = std::function<void(wire::BatchReply)>;

  Status Admit(net::FrameConnection& connection, net::Frame& frame);
  Status Refuse(net::FrameConnection& connection, const net::Frame& frame, const AccessGate::Verdict& verdict);
  void OpenGate(net::FrameConnection& connection);
  Status Handle(net::FrameConnection& connection, const net::Frame& frame);
  Status Greet(net::FrameConnection& connection, const net::Frame& frame);
  Status Read(net::FrameConnection& connection, const net::Frame& frame);
  Status Digests(net::FrameConnection& connection, const net::Frame& frame);
  Status Extents(net::FrameConnection& connection, const net::Frame& frame);
  Status Flush(net::FrameConnection& connection, const net::Frame& frame);
  Status Stage(net::FrameConnection& connection, const net::Frame& frame);
  Status MutateStaged(net::FrameConnection& connection, const net::Frame& frame);
  // Queues the mutation at its disk. `applied`, if any, runs on the loop before the answer is sent.
  void Mutate(net::FrameConnection& connection, const net::Frame& frame, wire::MutateRequest request, net::SharedBytes data,
              std::function<void(const wire::MutateReply&)> applied = nullptr);
  // Calls run(items of one disk, BatchDone) in each disk's queue, and joins the answers.
  template <typename Item, typename Run>
  void RunBatch(net::FrameConnection& connection, const net::Frame& frame, const std::vector<Item>& items, Run run);
  void FlushAll(const Call& call);
  // For a chunk that is not here, the disk of a fragment of it.
  Result<uint32_t> RouteToEitherForm(ChunkId chunk);
  void EndRead(const std::shared_ptr<DiskRead>& read, Reply reply);
  void AdmitRead(DiskRead admitted);
  void StartRead(const std::shared_ptr<DiskRead>& read);
  // From any thread. Null: the pool has taken the read over.
  DiskDispatcher::Completion ContinueRead(const std::shared_ptr<DiskRead>& read);
  Call Accept(net::FrameConnection& connection, const net::Frame& frame, size_t answer_bytes = 0);
  void Finish(const Call& call, Reply reply, size_t written_bytes = 0);
  void NoteClient(int64_t now_ns) const {
    if (limits_.pace != nullptr && greeted_ && !for_copies_) limits_.pace->ClientServed(now_ns);
  }
  // An answer, for the metrics and for the log, if it took long.
  void Count(uint8_t type, uint64_t request_id, int64_t began_ns, uint64_t bytes) const;
  void LogMutation(const Call& call, const replication::Mutation& mutation, const Status& status) const;
  void Send(net::FrameConnection& connection, const net::Frame& frame, wire::Bytes meta);
  void SendAnswer(net::FrameConnection& connection, uint8_t type, uint64_t request_id, Reply reply);
  void Brake(net::FrameConnection& connection, int64_t pause_ns);  // see VolumeBrake
  void UpdateReading(net::FrameConnection& connection);

  net::EventLoop* const loop_;
  LoopStandIn* const stand_in_;
  const RequestHandler* const handler_;
  WorkerPool* const readers_;
  Stager* const stager_;
  const SessionLimits limits_;
  const int64_t started_ns_;
  std::shared_ptr<void> slot_;
  std::function<void(net::FrameConnection&)> closed_;
  bool greeted_ = false;
  bool braking_ = false;
  int64_t frame_began_ns_ = 0;  // when the frame that is handled now was read
  std::string name_;
  bool for_copies_ = false;  // the peer is another chunkserver
  size_t answer_bytes_ = 0;  // of requests in work, except those that reads_ and the disks' queues bound
  AccessGate access_{limits_.access};
  StagingArea staged_;
  ReadAdmission reads_;
  net::Compressor compressor_;
  std::shared_ptr<DiskDispatcher> dispatcher_;  // set once, by the greeting
  std::shared_ptr<RelayGate> gate_;             // likewise
};

}  // namespace cairn::chunkserver
