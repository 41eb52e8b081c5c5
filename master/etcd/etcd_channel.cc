#include "master/etcd/etcd_channel.h"

#include <google/protobuf/message_lite.h>
#include <grpcpp/create_channel.h>
#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/security/credentials.h>

#include <string>

#include "common/clock.h"
#include "common/net/grpc_target.h"
#include "master/replication/kv_service.h"

namespace cairn::master {
namespace {

constexpr int64_t kKeepWaitingIntervalNs = 50 * kNanosPerMilli;

gpr_timespec MonotonicAfter(int64_t nanos) {
  return gpr_time_add(gpr_now(GPR_CLOCK_MONOTONIC), gpr_time_from_nanos(nanos, GPR_TIMESPAN));
}

// gRPC has one code for all of these, so its text decides.
Status TranslateConnectionError(const std::string& text, bool tls) {
  const auto says = [&text](const char* words) { return text.find(words) != std::string::npos; };
  if (says("is not in peer certificate"))
    return {StatusCode::kAccessDenied,
            "its certificate is for another name or address than the one in --etcd"};
  if (says("Ssl handshake failed"))
    return {StatusCode::kAccessDenied,
            "TLS handshake failed: its certificate has expired or is not signed by --etcd-cacert"};
  if (says("Handshake read failed"))
    return {StatusCode::kUnavailable, "it closed the connection in the TLS handshake; does it serve TLS?"};
  const bool closed = says("Socket closed") || says("reset by peer") || says("Broken pipe") ||
                      says("Endpoint read failed") || says("Wrap failed");
  if (closed && says("failed to connect")) {
    // With TLS 1.3 a server rejects the client's certificate only after the client's handshake has ended.
    if (tls)
      return {StatusCode::kAccessDenied,
              "it rejects this master's certificate: check --etcd-cert and --etcd-key"};
    return {StatusCode::kUnavailable, "it closes new connections; if it serves TLS, give --etcd-cacert"};
  }
  const size_t last = text.rfind(": ");
  return {StatusCode::kUnavailable, last == std::string::npos ? text : text.substr(last + 2)};
}

Status TranslateEtcdError(const grpc::Status& status, bool tls) {
  const std::string text = status.error_message();
  if (text.ends_with("database space exceeded"))
    return {StatusCode::kNoSpace, "its database has reached --quota-backend-bytes (alarm NOSPACE)"};
  if (text.ends_with("has been compacted")) return {StatusCode::kAlreadyExists, text};
  if (text.ends_with("too many requests")) return {StatusCode::kUnavailable, "it is overloaded"};
  if (text.ends_with("user name is empty"))
    return {StatusCode::kAccessDenied, "it requires a user: give --etcd-cert with that common name"};
  if (text.ends_with("permission denied"))
    return {StatusCode::kAccessDenied, text + ": give the user of --etcd-cert etcd's role root"};
  switch (status.error_code()) {
    case grpc::StatusCode::DEADLINE_EXCEEDED:
      return {StatusCode::kTimeout, "no answer in time"};
    case grpc::StatusCode::INVALID_ARGUMENT:
    case grpc::StatusCode::OUT_OF_RANGE:
    case grpc::StatusCode::RESOURCE_EXHAUSTED:
      return {StatusCode::kInvalidArgument, text};
    case grpc::StatusCode::PERMISSION_DENIED:
    case grpc::StatusCode::UNAUTHENTICATED:
      return {StatusCode::kAccessDenied, text};
    case grpc::StatusCode::UNIMPLEMENTED:
      return {StatusCode::kUnavailable, "it does not serve etcd's v3 API"};
    default:
      return TranslateConnectionError(text, tls);
  }
}

}  // namespace

EtcdChannel::EtcdChannel(const net::HostPort& name, const std::vector<net::SocketAddress>& addresses,
                         const std::optional<EtcdCredentials>& tls)
    : tls_(tls.has_value()) {
  grpc::ChannelArguments arguments;
  arguments.SetMaxReceiveMessageSize(static_cast<int>(kKvMaxReplyBytes));
  arguments.SetString(GRPC_ARG_DEFAULT_AUTHORITY, name.ToString());
  arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
  arguments.SetInt(GRPC_ARG_ENABLE_RETRIES, 0);
  arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL,
                   1);  // a connection of its own, and no inherited backoff
  // etcd closes a connection that pings more often than every 5 s, as the bandwidth estimator may. A fixed
  // window replaces it.
  arguments.SetInt(GRPC_ARG_HTTP2_BDP_PROBE, 0);
  arguments.SetInt(GRPC_ARG_HTTP2_STREAM_LOOKAHEAD_BYTES, 4 << 20);
  const auto credentials =
      tls ? grpc::SslCredentials(
                {.pem_root_certs = tls->ca, .pem_private_key = tls->key, .pem_cert_chain = tls->cert})
          : grpc::InsecureChannelCredentials();
  channel_ = grpc::CreateCustomChannel(net::GrpcTarget(addresses), credentials, arguments);
}

Status EtcdChannel::Call(const EtcdCall& call) const {
  const grpc::Slice bytes(call.request != nullptr ? call.request->SerializeAsString() : std::string());
  const grpc::ByteBuffer request(&bytes, 1);
  grpc::CompletionQueue queue;
  grpc::ClientContext context;
  context.set_deadline(MonotonicAfter(call.deadline_ns - SystemClock::Get()->NowNanos()));
  if (call.needs_leader) context.AddMetadata("hasleader", "true");
  const std::string method = call.method;
  const auto reader = grpc::GenericStub(channel_).PrepareUnaryCall(&context, method, request, &queue);
  grpc::ByteBuffer response;
  grpc::Status answer;
  reader->StartCall();
  reader->Finish(&response, &answer, &answer);

  Status waiting;
  void* tag = nullptr;
  bool ok = false;
  while (queue.AsyncNext(&tag, &ok, MonotonicAfter(kKeepWaitingIntervalNs)) ==
         grpc::CompletionQueue::TIMEOUT) {
    if (waiting.ok() && call.keep_waiting) waiting = call.keep_waiting();
    if (!waiting.ok()) context.TryCancel();
  }
  if (!answer.ok()) return waiting.ok() ? TranslateEtcdError(answer, tls_) : waiting;
  if (tls_ && call.peer_certificate != nullptr) {
    const auto peer = context.auth_context();
    for (const grpc::string_ref& pem : peer->FindPropertyValues("x509_pem_cert"))
      call.peer_certificate->assign(pem.data(), pem.size());
  }
  if (call.response == nullptr) return Status::Ok();
  grpc::Slice whole;
  if (!response.DumpToSingleSlice(&whole).ok() ||
      !call.response->ParseFromArray(whole.begin(), static_cast<int>(whole.size())))
    return {StatusCode::kUnavailable, "its answer cannot be decoded"};
  return Status::Ok();
}

}  // namespace cairn::master
