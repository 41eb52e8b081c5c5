#include "master/service/utf8_responses.h"

#include <google/protobuf/message.h>
#include <grpcpp/server_builder.h>
#include <grpcpp/support/server_interceptor.h>

#include <memory>
#include <vector>

#include "common/escape.h"
#include "common/proto_text.h"

namespace cairn::master {
namespace {

class Utf8Interceptor final : public grpc::experimental::Interceptor {
 public:
  void Intercept(grpc::experimental::InterceptorBatchMethods* batch) override {
    if (batch->QueryInterceptionHookPoint(grpc::experimental::InterceptionHookPoints::PRE_SEND_MESSAGE)) {
      // The call's own response, which its handler has finished writing.
      auto* response = static_cast<google::protobuf::Message*>(const_cast<void*>(batch->GetSendMessage()));
      if (response != nullptr) RewriteStrings(*response, EscapeInvalidUtf8);
    }
    batch->Proceed();
  }
};

class Utf8InterceptorFactory final : public grpc::experimental::ServerInterceptorFactoryInterface {
 public:
  grpc::experimental::Interceptor* CreateServerInterceptor(
      grpc::experimental::ServerRpcInfo* /*info*/) override {
    return new Utf8Interceptor;  // owned by the call
  }
};

}  // namespace

void KeepResponsesUtf8(grpc::ServerBuilder& builder) {
  std::vector<std::unique_ptr<grpc::experimental::ServerInterceptorFactoryInterface>> factories;
  factories.push_back(std::make_unique<Utf8InterceptorFactory>());
  builder.experimental().SetInterceptorCreators(std::move(factories));
}

}  // namespace cairn::master
