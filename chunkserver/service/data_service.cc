#include "chunkserver/service/data_service.h"

#include <algorithm>
#include <future>
#include <memory>
#include <unordered_map>
#include <utility>

#include "chunkserver/service/data_session.h"
#include "chunkserver/service/loop_chooser.h"
#include "common/log.h"
#include "common/memory_limit.h"
#include "common/net/buffer_pool.h"
#include "common/net/frame_server.h"
#include "common/net/tls_connect.h"

namespace cairn::chunkserver {
namespace {

using net::EventLoop;
using net::FrameConnection;

constexpr int64_t kSweepNanos = kNanosPerSecond;
// Relayed payloads also count while they are queued at a disk; busy disks must leave this much for the others.
constexpr size_t kWaitingPayloadBytes = 192u << 20;
// That and the options' budgets of the whole service are for so many loops, and grow with more.
constexpr size_t kLoopsPerBudget = 4;
// Clients open their lanes all at once, and many clients may start together.
constexpr int kListenBacklog = 4096;
constexpr size_t kLoopsPerAcceptor = 2;

using LoopThreads = std::vector<std::unique_ptr<net::EventLoopThread>>;

std::vector<EventLoop*> StartAcceptors(size_t data_loops, LoopThreads& threads) {
  std::vector<EventLoop*> loops(std::max<size_t>(1, data_loops / kLoopsPerAcceptor));
  for (EventLoop*& loop : loops) loop = threads.emplace_back(std::make_unique<net::EventLoopThread>("accept"))->loop();
  return loops;
}

// Runs a task on a loop and waits for it. Not from the loop itself.
void RunOn(EventLoop* loop, const std::function<void()>& task) {
  std::promise<void> done;
  loop->Post([&] {
    task();
    done.set_value();
  });
  done.get_future().wait();
}

}  // namespace

class DataService::Impl : public std::enable_shared_from_this<Impl> {
 public:
  Impl(std::vector<EventLoop*> loops, DiskSet* disks, const ServerIdentity* identity, WorkerPool* readers,
       DamageSink damage, DataServiceOptions options)
      : loops_(std::move(loops)),
        options_(options),
        handler_(disks, identity, damage),
        readers_(readers),
        stager_(disks, readers, options.peers, damage, SystemClock::Get()),
        staging_(std::make_shared<StagingBudget>(options.staging.bytes)),
        pool_(WithinMemory(ForLoops(options.pooled_receive_bytes), 16)),
        inbox_(WithinMemory(ForLoops(kWaitingPayloadBytes) + disks->count() * DiskQueue::kMaxBytes, 4)),
        server_(
            StartAcceptors(loops_.size(), acceptors_),
            {.max_connections = options.max_connections,
             .max_connections_per_host = options.max_connections_per_host,
             .backlog = kListenBacklog,
             .socket_buffer_bytes = options.socket_buffer_bytes},
            [this](EventLoop* acceptor, net::Socket socket, std::string peer, std::shared_ptr<void> slot) {
              Open(acceptor, std::move(socket), std::move(peer), std::move(slot));
            }) {
    for (EventLoop* loop : loops_) sessions_[loop].stand_in = std::make_unique<LoopStandIn>(loop);
  }

  Status Start(const net::HostPort& where) {
    Status status;
    RunOn(acceptors_.front()->loop(), [&] { status = server_.Start(where); });
    if (!status.ok()) return status;
    for (EventLoop* loop : loops_) {
      RunOn(loop, [&] { ArmSweep(loop); });
    }
    return status;
  }

  void Stop() {
    if (std::exchange(stopped_, true)) return;
    RunOn(acceptors_.front()->loop(), [&] { server_.Stop(); });
    for (const auto& acceptor : acceptors_) acceptor->Stop();  // no handshake ends after this
    for (EventLoop* loop : loops_) {
      RunOn(loop, [&] {
        PerLoop& own = sessions_.at(loop);
        own.stopped = true;
        loop->CancelTimer(own.sweep);
        const auto connections = own.connections;
        for (const auto& [connection, session] : connections) {
          connection->Close(Status(StatusCode::kCancelled, "the chunkserver is shutting down"));
        }
      });
    }
    for (uint32_t disk = 0; disk < handler_.disks()->count(); ++disk) handler_.disks()->queue(disk).WaitUntilIdle();
    for (auto& [loop, own] : sessions_) own.stand_in.reset();
  }

  uint16_t port() const { return server_.port(); }
  size_t connections() const { return server_.connections(); }
  uint64_t staged_bytes() const { return staging_->used_bytes(); }

 private:
  struct PerLoop {
    std::unordered_map<std::shared_ptr<FrameConnection>, std::shared_ptr<DataSession>> connections;
    EventLoop::TimerId sweep = 0;
    bool stopped = false;
    std::unique_ptr<LoopStandIn> stand_in;
  };

  struct Places {
    LoopChooser::Place loop;
    std::shared_ptr<void> slot;
  };

  size_t ForLoops(size_t bytes) const { return std::max(bytes, bytes / kLoopsPerBudget * loops_.size()); }

  // On the acceptor's thread, so that handshakes delay no request.
  void Open(EventLoop* acceptor, net::Socket socket, std::string peer, std::shared_ptr<void> slot) {
    auto hand_on = [this, peer = std::move(peer), slot = std::move(slot)](Result<std::unique_ptr<net::Stream>> stream) mutable {
      if (!stream.ok()) {
        CAIRN_LOG(Debug, "data plane: {}: {}", peer, stream.status().message());
        return;
      }
      const auto places = std::make_shared<Places>(Places{chooser_.Choose(net::HostOf(peer)), std::move(slot)});
      EventLoop* const loop = loops_[*places->loop];
      const auto moved = std::make_shared<std::unique_ptr<net::Stream>>(*std::move(stream));
      loop->Post([this, loop, moved, peer, places] { Accept(loop, std::move(*moved), peer, places); });
    };
    const net::TlsAccept tls{.context = options_.security ? options_.security->context() : nullptr};
    if (!tls.context) return hand_on(net::MakeTcpStream(std::move(socket)));
    net::AcceptTlsOrPlain(acceptor, std::move(socket), tls, std::move(hand_on), options_.greeting_timeout_ms);
  }

  void Accept(EventLoop* loop, std::unique_ptr<net::Stream> stream, std::string peer, std::shared_ptr<Places> places) {
    PerLoop& own = sessions_.at(loop);
    if (own.stopped) return;
    // Lanes must not take the places of other clients' only connections.
    const auto count_as_lane = [this, held = places.get(), host = net::HostOf(peer)] {
      std::shared_ptr<void> spare = server_.TakeSpareSlot(host);
      if (spare) held->slot = spare;
      return spare != nullptr;
    };
    auto session = std::make_shared<DataSession>(
        loop, own.stand_in.get(), &handler_, readers_, &stager_, staging_,
        SessionLimits{options_.max_requests_in_work, options_.max_answer_bytes, options_.metrics, options_.pace, options_.staging,
                      options_.local, &inbox_, options_.forwarder, options_.access, options_.compression, options_.cold, count_as_lane},
        std::move(places),
        [&own](FrameConnection& closed) { own.connections.erase(closed.shared_from_this()); });
    const FrameConnection::Options limits{.max_meta_bytes = DataSession::kMaxGreetingBytes,
                                          .max_data_bytes = 0,
                                          .notify_below = options_.max_answer_bytes / 2};
    auto connection =
        FrameConnection::Start(loop, std::move(stream), std::move(peer), limits, &pool_, session);
    own.connections.emplace(std::move(connection), std::move(session));
  }

  void ArmSweep(EventLoop* loop) {
    sessions_.at(loop).sweep = loop->AddTimer(loop->clock()->NowNanos() + kSweepNanos, [this, loop] {
      Sweep(loop);
      ArmSweep(loop);
    });
  }

  // Ends connections that only occupy a place.
  void Sweep(EventLoop* loop) {
    const int64_t now = loop->clock()->NowNanos();
    std::vector<std::pair<std::shared_ptr<FrameConnection>, std::string>> idle;
    for (const auto& [connection, session] : sessions_.at(loop).connections) {
      session->Expire(now);
      if (!session->greeted() &&
          now - session->started_ns() > options_.greeting_timeout_ms * kNanosPerMilli) {
        idle.emplace_back(connection, "no greeting came");
      } else if (!connection->reading_paused() && connection->in_the_middle_of_a_frame() &&
                 now - connection->last_received_ns() > options_.half_frame_timeout_ms * kNanosPerMilli) {
        idle.emplace_back(connection, "the peer stopped sending in the middle of a frame");
      }
    }
    for (const auto& [connection, why] : idle) connection->Close(Status(StatusCode::kMalformed, why));
    EndSlowReaders(loop, now);
    inbox_.Expire(now);
    const uint64_t refused = server_.refused();
    if (loop == loops_.front() && refused > refused_told_) {
      const std::string greedy = server_.TakeGreedyHost();
      if (greedy.empty()) {
        CAIRN_LOG(Warning, "data plane: {} connections were refused because {} are open (--max-connections)",
                  refused - refused_told_, options_.max_connections);
      } else {
        CAIRN_LOG(Warning, "data plane: {} connections were refused; {} has {} open (--max-connections-per-host)",
                  refused - refused_told_, greedy, options_.max_connections_per_host);
      }
      refused_told_ = refused;
    }
  }

  // A peer that does not take its answers holds memory that others need.
  void EndSlowReaders(EventLoop* loop, int64_t now) {
    std::vector<std::shared_ptr<FrameConnection>> connections;
    std::vector<net::SendQueueState> queues;
    for (const auto& [connection, session] : sessions_.at(loop).connections) {
      connections.push_back(connection);
      queues.push_back({connection->queued_bytes(), connection->send_waits_since_ns()});
    }
    net::SlowReaderLimits limits = options_.slow_readers;
    limits.queued_bytes = WithinMemory(ForLoops(limits.queued_bytes), 4) / loops_.size();
    for (const size_t slow : net::SlowReaders(queues, now, limits))
      connections[slow]->Close(Status(StatusCode::kResourceExhausted, "it does not read its answers"));
  }

  const std::vector<EventLoop*> loops_;
  const DataServiceOptions options_;
  const RequestHandler handler_;
  WorkerPool* const readers_;
  Stager stager_;
  const std::shared_ptr<StagingBudget> staging_;
  net::BufferPool pool_;
  PayloadInbox inbox_;
  std::unordered_map<EventLoop*, PerLoop>
      sessions_;  // each entry is of its loop's thread; the map does not change
  LoopChooser chooser_{loops_.size()};
  LoopThreads acceptors_;  // the first one listens
  net::FrameServer server_;
  uint64_t refused_told_ = 0;
  bool stopped_ = false;
};

DataService::DataService(std::vector<EventLoop*> loops, DiskSet* disks, const ServerIdentity* identity,
                         WorkerPool* readers, DamageSink damage, DataServiceOptions options)
    : impl_(std::make_shared<Impl>(std::move(loops), disks, identity, readers, std::move(damage), options)) {}

DataService::~DataService() { Stop(); }

Status DataService::Start(const net::HostPort& where) { return impl_->Start(where); }
void DataService::Stop() { impl_->Stop(); }
uint16_t DataService::port() const { return impl_->port(); }
size_t DataService::connections() const { return impl_->connections(); }
uint64_t DataService::staged_bytes() const { return impl_->staged_bytes(); }

}  // namespace cairn::chunkserver
