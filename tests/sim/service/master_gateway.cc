#include "tests/sim/service/master_gateway.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <optional>
#include <string>
#include <utility>

#include "common/check.h"
#include "common/checksum.h"
#include "common/net/control_connection.h"
#include "common/wire/frame.h"

namespace cairn::sim::service {

using net::ControlFrame;

class MasterGateway::Peer final : public master::SessionChannel,
                                  public master::ServerChannel,
                                  public std::enable_shared_from_this<Peer> {
 public:
  Peer(MasterGateway* gateway, Connection* connection)
      : gateway_(*gateway), masters_(gateway->masters_), connection_(*connection) {}

  void Send(proto::MasterMessage message) override { Output(gateway_.to_client, message); }
  void Send(proto::MasterToChunkserver message) override { Output(gateway_.to_server, message); }
  void Close(const Status& status) override {
    SendFrame(ControlFrame::kEnd, net::EncodeControlEnd(status));
    connection_.ShutdownWrite();
    ending_ = true;
  }

  void Receive() {
    std::array<char, 4096> buffer;
    const iovec part{buffer.data(), buffer.size()};
    ssize_t bytes = 0;
    while ((bytes = connection_.Read({&part, 1})) > 0) input_.append(buffer.data(), bytes);
    while (input_.size() >= wire::kHeaderBytes && !ending_ && !connection_.closed()) {
      const wire::FrameHeader header =
          *wire::DecodeHeader(std::as_bytes(std::span(input_)).first<wire::kHeaderBytes>());
      if (input_.size() < wire::kHeaderBytes + header.meta_bytes) break;
      message_.append(input_, wire::kHeaderBytes, header.meta_bytes);
      input_.erase(0, wire::kHeaderBytes + header.meta_bytes);
      OnFrame(static_cast<ControlFrame>(header.type));
    }
    if (bytes == -EAGAIN && !connection_.closed()) return;
    connection_.Close();
    if (!term_ || std::exchange(told_closed_, true)) return;
    if (chunkserver_) return masters_.Push(*term_, master::ServerClosedEvent{shared_from_this()});
    masters_.Push(*term_, master::SessionClosedEvent{shared_from_this()});
  }

 private:
  void OnFrame(ControlFrame type) {
    if (type == ControlFrame::kProbe) {
      SendMessage(masters_.Probe(connection_.node()));
      return Close(Status::Ok());
    }
    if (!term_) term_ = masters_.TermAt(connection_.node());
    if (!term_) return Close({StatusCode::kUnavailable, "this master does not lead"});
    chunkserver_ |= type == ControlFrame::kChunkserver;
    if (type != ControlFrame::kMessage) return;
    chunkserver_ ? Input<master::ServerMessageEvent>(gateway_.from_server)
                 : Input<master::SessionMessageEvent>(gateway_.from_client);
  }

  template <typename Message>
  bool Pass(const Taps<Message>& taps, Message& message, const char* arrow) {
    if (!std::ranges::all_of(taps, [&](const auto& tap) { return tap(connection_, message); })) return false;
    if (gateway_.trace_messages)
      gateway_.world_.Trace(NodeName(connection_.node()) + arrow + NodeName(connection_.peer()) + ": " +
                            message.ShortDebugString());
    return true;
  }

  template <typename Event, typename Message>
  void Input(const Taps<Message>& taps) {
    const auto message = std::make_shared<Message>();
    CAIRN_CHECK(message->ParseFromString(std::exchange(message_, {})));
    if (Pass(taps, *message, " <- ")) masters_.Push(*term_, Event{shared_from_this(), message});
  }

  template <typename Message>
  void Output(const Taps<Message>& taps, Message& message) {
    masters_.OnOutput(*term_);
    if (Pass(taps, message, " -> ")) SendMessage(message);
  }

  void SendMessage(const google::protobuf::Message& message) {
    const std::string bytes = message.SerializeAsString();
    SendFrame(ControlFrame::kMessage, std::as_bytes(std::span(bytes)));
  }

  void SendFrame(ControlFrame type, std::span<const std::byte> bytes) {
    wire::FrameHeader header;
    header.type = static_cast<uint8_t>(type);
    header.meta_bytes = static_cast<uint32_t>(bytes.size());
    header.meta_crc = Crc32c(bytes);
    const auto head = wire::EncodeHeader(header);
    connection_.Send(std::string(reinterpret_cast<const char*>(head.data()), head.size())
                         .append(reinterpret_cast<const char*>(bytes.data()), bytes.size()));
  }

  MasterGateway& gateway_;
  Masters& masters_;
  Connection& connection_;
  std::optional<MasterTerm> term_;
  bool chunkserver_ = false;
  bool ending_ = false;
  bool told_closed_ = false;
  std::string input_;
  std::string message_;
};

MasterGateway::MasterGateway(World* world, Network* network, Masters* masters)
    : world_(*world), masters_(*masters) {
  for (const NodeId node : masters->nodes()) {
    network->Listen(node, [this, node](Connection* connection) {
      connection->Watch([this, node, peer = std::make_shared<Peer>(this, connection)] {
        world_.AfterOn(node, 0, [at = peer.get()] { at->Receive(); });
      });
    });
  }
}

}  // namespace cairn::sim::service
