#include "master/service/frame_service.h"

#include <utility>
#include <vector>

#include "common/net/address.h"
#include "common/net/control_connection.h"
#include "common/net/tls_context.h"
#include "master/service/load_gauge.h"
#include "master/service/socket_thread.h"

namespace cairn::master {
namespace {

// What the core sends to.
template <typename Base, typename Message>
class Channel : public Base {
 public:
  // The connection forgets its handlers, and with them this, when it is closed.
  Channel(CoreLink core, std::shared_ptr<net::ControlConnection> connection, security::Principal principal)
      : core_(core), connection_(std::move(connection)), principal_(std::move(principal)) {}

  void Send(Message message) override {
    core_.sockets->WithLoop([connection = connection_, message = std::move(message)] {
      std::vector<std::byte> bytes(message.ByteSizeLong());
      if (message.SerializeToArray(bytes.data(), static_cast<int>(bytes.size())))
        connection->Send(std::move(bytes));
    });
  }
  void Close(const Status& status) override {
    core_.sockets->WithLoop([connection = connection_, status] { connection->End(status); });
  }
  void Consumed() override {
    core_.sockets->WithLoop([connection = connection_, load = core_.load] {
      load->Served();
      connection->Consumed();
    });
  }
  security::Principal principal() const override { return principal_; }

 private:
  const CoreLink core_;
  const std::shared_ptr<net::ControlConnection> connection_;
  const security::Principal principal_;
};

class ClientChannel final : public Channel<SessionChannel, proto::MasterMessage> {
 public:
  ClientChannel(CoreLink core, std::shared_ptr<net::ControlConnection> connection, security::Principal principal, std::string host)
      : Channel(core, std::move(connection), std::move(principal)), host_(std::move(host)) {}
  std::string host() const override { return host_; }

 private:
  const std::string host_;
};
using ChunkserverChannel = Channel<ServerChannel, proto::MasterToChunkserver>;

// One connection: a session, unless the peer says that it is a chunkserver.
struct Peer {
  std::shared_ptr<ClientChannel> client;
  std::shared_ptr<ChunkserverChannel> chunkserver;
};

template <typename Event, typename Message, typename ChannelPtr>
void Pass(EventQueue* inbox, const ChannelPtr& channel, std::span<const std::byte> bytes) {
  auto message = std::make_shared<Message>();
  if (!message->ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
    return channel->Close(Status(StatusCode::kMalformed, "a message does not decode"));
  }
  inbox->Push(Event{channel, std::move(message)});
}

// A Hello after a restart of the master carries what the client keeps of the log (16 MiB) and its claims. Chunkservers send less.
constexpr size_t kMaxSessionMessageBytes = 32u << 20;

}  // namespace

std::shared_ptr<net::ControlConnection> ServeFrames(CoreLink core, net::EventLoop* loop, net::BufferPool* pool,
                                                    std::unique_ptr<net::Stream> stream, std::string peer_name, std::shared_ptr<void> slot,
                                                    std::shared_ptr<net::UnfinishedBudget> unfinished) {
  const security::Principal principal = stream->tls() == nullptr ? security::Principal() : stream->tls()->principal;
  EventQueue* const inbox = core.inbox;
  auto peer = std::make_shared<Peer>();
  net::ControlConnection::Handler handler;
  handler.chunkserver = [core, peer, principal](const std::shared_ptr<net::ControlConnection>& connection) {
    peer->chunkserver = std::make_shared<ChunkserverChannel>(core, connection, principal);
  };
  handler.message = [inbox, peer, loop, load = core.load](std::span<const std::byte> bytes) {
    if (peer->chunkserver != nullptr) {
      Pass<ServerMessageEvent, proto::ChunkserverMessage>(inbox, peer->chunkserver, bytes);
    } else {
      load->Arrived(loop->clock()->NowNanos());
      Pass<SessionMessageEvent, proto::ClientMessage>(inbox, peer->client, bytes);
    }
  };
  handler.closed = [inbox, peer] {
    if (peer->chunkserver != nullptr) {
      inbox->Push(ServerClosedEvent{peer->chunkserver});
    } else {
      inbox->Push(SessionClosedEvent{peer->client});
    }
  };
  net::ControlConnection::Limits limits;
  limits.max_message_bytes = kMaxSessionMessageBytes;
  limits.unfinished = std::move(unfinished);
  auto connection =
      net::ControlConnection::Start(loop, std::move(stream), peer_name, pool, limits, std::move(handler), std::move(slot));
  peer->client = std::make_shared<ClientChannel>(core, connection, principal, net::HostOf(peer_name));
  return connection;
}

}  // namespace cairn::master
