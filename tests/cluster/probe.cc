// QueryReplica: a blocking data-plane client of a few lines, apart from the production one on purpose.
#include <poll.h>
#include <unistd.h>

#include <cerrno>

#include "common/checksum.h"
#include "common/net/tls_connect.h"
#include "common/wire/frame.h"
#include "common/wire/messages.h"
#include "tests/cluster/file_ops.h"
#include "tests/cluster/harness.h"

namespace cairn::cluster_test {
namespace {

class Socket {
 public:
  Status Connect(const std::string& address, const std::string& identity) {
    const security::KeyPair own{ReadFile(identity + "/certificate.pem"), ReadFile(identity + "/key.pem")};
    CAIRN_ASSIGN_OR_RETURN(const auto context, net::TlsContext::Create(ReadFile(identity + "/ca.pem"), own));
    CAIRN_ASSIGN_OR_RETURN(stream_, net::DialStream(address, {.context = context, .role = security::Role::kChunkserver}, 5000));
    return Status::Ok();
  }
  Result<wire::Bytes> Call(wire::MessageType type, const wire::Bytes& meta) {
    wire::FrameHeader header;
    header.type = static_cast<uint8_t>(type);
    header.request_id = ++last_id_;
    header.meta_bytes = static_cast<uint32_t>(meta.size());
    header.meta_crc = Crc32c(meta);
    const auto bytes = wire::EncodeHeader(header);
    if (stream_->WriteBytes(bytes) < 0 || stream_->WriteBytes(meta) < 0) {
      return ErrnoStatus(errno, "send");
    }
    std::array<std::byte, wire::kHeaderBytes> reply_bytes{};
    CAIRN_RETURN_IF_ERROR(Receive(reply_bytes));
    CAIRN_ASSIGN_OR_RETURN(const wire::FrameHeader reply, wire::DecodeHeader(reply_bytes));
    wire::Bytes reply_meta(reply.meta_bytes);
    CAIRN_RETURN_IF_ERROR(Receive(reply_meta));
    wire::Bytes data(reply.data_bytes);
    CAIRN_RETURN_IF_ERROR(Receive(data));
    return reply_meta;
  }

 private:
  Status Receive(std::span<std::byte> into) {
    while (!into.empty()) {
      const ssize_t n = stream_->ReadBytes(into);
      pollfd readable{.fd = stream_->fd(), .events = POLLIN, .revents = 0};
      if (n < 0 && errno == EAGAIN && poll(&readable, 1, 5000) > 0) continue;
      if (n <= 0) return {StatusCode::kUnavailable, "connection closed"};
      into = into.subspan(static_cast<size_t>(n));
    }
    return Status::Ok();
  }
  std::unique_ptr<net::Stream> stream_;
  uint64_t last_id_ = 0;
};

}  // namespace

std::string LocalCluster::ChunkserverIdentity() const {
  std::string identity = directory_ + "/probe-identity";
  if (access(identity.c_str(), F_OK) != 0)
    RunProgram({ProgramPath("cairn"), "join", Cairn({"token", "create", "--role", "chunkserver"}).out, "--identity", identity});
  return identity;
}

Result<replication::ReplicaInfo> QueryReplica(const std::string& address, ChunkId chunk, const std::string& identity) {
  Socket socket;
  CAIRN_RETURN_IF_ERROR(socket.Connect(address, identity));
  wire::HelloRequest hello;
  hello.kind = wire::PeerKind::kTool;
  hello.name = "probe";
  CAIRN_ASSIGN_OR_RETURN(const wire::Bytes hello_meta,
                         socket.Call(wire::MessageType::kHello, wire::Encode(hello)));
  CAIRN_ASSIGN_OR_RETURN(const wire::HelloReply hello_reply, wire::DecodeHelloReply(hello_meta));
  CAIRN_RETURN_IF_ERROR(hello_reply.status);
  wire::QueryRequest query;
  query.chunks.push_back(chunk);
  CAIRN_ASSIGN_OR_RETURN(const wire::Bytes meta, socket.Call(wire::MessageType::kQuery, wire::Encode(query)));
  CAIRN_ASSIGN_OR_RETURN(const wire::BatchReply reply, wire::DecodeBatchReply(meta));
  CAIRN_RETURN_IF_ERROR(reply.status);
  if (reply.items.size() != 1) return Status(StatusCode::kMalformed, "one item expected");
  CAIRN_RETURN_IF_ERROR(reply.items[0].status);
  return reply.items[0].info;
}

}  // namespace cairn::cluster_test
