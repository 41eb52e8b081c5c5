#include "csi/rpc/server.h"

#include <grpcpp/generic/async_generic_service.h>
#include <grpcpp/grpcpp.h>
#include <sys/stat.h>

#include <map>

#include "common/escape.h"
#include "common/log.h"
#include "common/worker_pool.h"

namespace cairn::csi {
namespace {

constexpr size_t kMaxCallsAtOnce = 512;  // above the volumes of a node, so that hung ones hold up no removal
constexpr int kMaxRequestBytes = 64 << 10;

grpc::StatusCode CodeForCsi(StatusCode code) {
  switch (code) {
    case StatusCode::kOk:
      return grpc::OK;
    case StatusCode::kInvalidArgument:
      return grpc::INVALID_ARGUMENT;
    case StatusCode::kNotFound:
      return grpc::NOT_FOUND;
    case StatusCode::kAlreadyExists:
      return grpc::ALREADY_EXISTS;
    case StatusCode::kOverflow:
      return grpc::OUT_OF_RANGE;
    case StatusCode::kAccessDenied:
    case StatusCode::kNotPermitted:
      return grpc::PERMISSION_DENIED;
    case StatusCode::kFailedPrecondition:
    case StatusCode::kQuotaExceeded:
    case StatusCode::kNoSpace:
    case StatusCode::kTooManyLinks:
    case StatusCode::kCrossDevice:
      return grpc::FAILED_PRECONDITION;
    case StatusCode::kBusy:
      return grpc::ABORTED;
    default:
      return grpc::UNAVAILABLE;
  }
}

}  // namespace

class Server::Service final : public grpc::CallbackGenericService {
 public:
  explicit Service(metrics::Registry* registry) : registry_(*registry) {}

  grpc::ServerGenericBidiReactor* CreateReactor(grpc::GenericCallbackServerContext* context) override {
    const auto method = methods.find(context->method());
    return method == methods.end() ? CallbackGenericService::CreateReactor(context)
                                   : new Call(this, &*method);
  }

  std::map<std::string, Method> methods;
  WorkerPool workers{"csi", WorkerPool::OnDemand{kMaxCallsAtOnce}};
  std::unique_ptr<grpc::Server> server;

 private:
  class Call final : public grpc::ServerGenericBidiReactor {
   public:
    Call(Service* service, const std::pair<const std::string, Method>* method)
        : service_(*service), method_(*method) {
      StartRead(&buffer_);
    }
    void OnReadDone(bool ok) override {
      if (!ok) return Finish(grpc::Status::CANCELLED);
      (void)service_.workers.Submit([this] { Run(); });  // without a thread, the next call tries again
    }
    void OnDone() override { delete this; }

   private:
    void Run() {
      grpc::Slice bytes;
      (void)buffer_.DumpToSingleSlice(&bytes);
      const Result<std::string> answer = method_.second(std::string(bytes.begin(), bytes.end()));
      const std::string name = method_.first.substr(method_.first.rfind('/') + 1);
      service_.registry_
          .GetCounter("cairn_csi_calls_total", "Calls, by method and gRPC code",
                      {{"method", name}, {"code", std::to_string(CodeForCsi(answer.code()))}})
          .Add();
      if (!answer.ok()) {
        const std::string message = EscapeLine(answer.status().message().substr(0, 1000));
        CAIRN_LOG(Warning, "{}: {}", name, message);
        return Finish({CodeForCsi(answer.code()), message});
      }
      bytes = grpc::Slice(*answer);
      buffer_ = grpc::ByteBuffer(&bytes, 1);
      StartWriteAndFinish(&buffer_, {}, grpc::Status::OK);
    }

    Service& service_;
    const std::pair<const std::string, Method>& method_;
    grpc::ByteBuffer buffer_;
  };

  metrics::Registry& registry_;
};

Server::Server(metrics::Registry* registry) : service_(std::make_unique<Service>(registry)) {}
Server::~Server() = default;

void Server::AddMethod(const google::protobuf::Descriptor& request, Method method) {
  for (int index = 0; index < request.file()->service_count(); ++index) {
    const auto& service = *request.file()->service(index);
    for (int number = 0; number < service.method_count(); ++number) {
      if (service.method(number)->input_type() != &request) continue;
      service_->methods["/" + service.full_name() + "/" + service.method(number)->name()] = std::move(method);
      return;
    }
  }
}

Status Server::Start(const std::string& path) {
  grpc::ServerBuilder builder;
  builder.AddListeningPort("unix:" + path, grpc::InsecureServerCredentials());
  builder.RegisterCallbackGenericService(service_.get());
  builder.SetMaxReceiveMessageSize(kMaxRequestBytes);
  const mode_t before = umask(077);
  service_->server = builder.BuildAndStart();
  umask(before);
  if (service_->server != nullptr) return Status::Ok();
  return {StatusCode::kIoError, "cannot listen at " + path +
                                    ": its directory must exist, and a socket's path has at most 107 bytes"};
}

bool IsFinal(StatusCode code) {
  const grpc::StatusCode sent = CodeForCsi(code);
  return sent != grpc::OK && sent != grpc::ABORTED && sent != grpc::UNAVAILABLE;
}

Status Require(std::initializer_list<std::pair<const char*, std::string_view>> fields) {
  for (const auto& [name, value] : fields) {
    if (value.empty()) return {StatusCode::kInvalidArgument, std::string(name) + " is missing"};
  }
  return Status::Ok();
}

}  // namespace cairn::csi
