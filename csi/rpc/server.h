// Serves gRPC on a Unix socket, and turns each Status into the code that CSI prescribes.
//
// Thread-safety: handlers are called from many threads.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "common/metrics/metrics.h"
#include "common/status.h"
#include "proto/kubernetes/csi.pb.h"

namespace cairn::csi {

namespace v1 = ::csi::v1;

class Server {
 public:
  explicit Server(metrics::Registry* registry);
  ~Server();

  // Before Start. `handler(request, &response)` returns a Status, and serves the method that takes this
  // request.
  template <typename Request, typename Response>
  void Add(std::function<Status(const Request&, Response*)> handler) {
    AddMethod(*Request::descriptor(),
              [handler = std::move(handler)](const std::string& bytes) -> Result<std::string> {
                Request request;
                Response response;
                if (!request.ParseFromString(bytes))
                  return Status(StatusCode::kInvalidArgument, "the request cannot be decoded");
                CAIRN_RETURN_IF_ERROR(handler(request, &response));
                return response.SerializeAsString();
              });
  }
  template <typename Service, typename Request, typename Response>
  void Add(Service* service, Status (Service::*method)(const Request&, Response*)) {
    Add<Request, Response>(std::bind_front(method, service));
  }
  // For a method whose answer never changes.
  template <typename Request>
  void AddFixed(const google::protobuf::Message& response) {
    AddMethod(*Request::descriptor(),
              [bytes = response.SerializeAsString()](const std::string&) { return bytes; });
  }

  // Replaces a socket that is left at `path`.
  Status Start(const std::string& path);

 private:
  using Method = std::function<Result<std::string>(const std::string&)>;
  class Service;

  void AddMethod(const google::protobuf::Descriptor& request, Method method);

  const std::unique_ptr<Service> service_;
};

// kInvalidArgument for the first of these names whose value is empty.
Status Require(std::initializer_list<std::pair<const char*, std::string_view>> fields);

// After such a failure Kubernetes assumes that nothing was made, and never deletes it.
bool IsFinal(StatusCode code);

}  // namespace cairn::csi
