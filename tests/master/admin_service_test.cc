// The administrators' calls over a real connection, around a core that moves only when it is told to.
#include <grpcpp/support/server_interceptor.h>
#include <gtest/gtest.h>

#include <chrono>
#include <future>
#include <semaphore>
#include <thread>

#include "master/service/admin_wiring.h"
#include "master/service/open_calls.h"
#include "master/service/services.h"
#include "tests/master/grpc_peers.h"
#include "tests/master/scripted_log.h"

namespace cairn::master {
namespace {

// Tells when the server has learnt that a call is over, which may be well after its caller knows.
class CallEnds : public grpc::experimental::ServerInterceptorFactoryInterface {
 public:
  explicit CallEnds(std::counting_semaphore<>& ended) : ended_(ended) {}
  grpc::experimental::Interceptor* CreateServerInterceptor(grpc::experimental::ServerRpcInfo*) override { return new OfCall(ended_); }

 private:
  struct OfCall : grpc::experimental::Interceptor {
    explicit OfCall(std::counting_semaphore<>& semaphore) : ended(semaphore) {}
    void Intercept(grpc::experimental::InterceptorBatchMethods* batch) override {
      if (batch->QueryInterceptionHookPoint(grpc::experimental::InterceptionHookPoints::POST_RECV_CLOSE)) ended.release();
      batch->Proceed();
    }
    std::counting_semaphore<>& ended;
  };
  std::counting_semaphore<>& ended_;
};

class AdminServiceTest : public testing::Test {
 protected:
  AdminServiceTest() {
    log_.real = &h_.core().log();
    h_.NewTerm(&log_);
    service_ = MakeAdminService(AdminRoutesOf(h_.core().parts(), h_.core().store()), MetadataCheckDepsOf(h_.core().parts(), h_.core().store()), calls_);
    h_.StartServer(1);
    h_.Settle();
    int port = 0;
    grpc::ServerBuilder builder;
    builder.AddListeningPort("127.0.0.1:0", grpc::InsecureServerCredentials(), &port);
    builder.RegisterService(service_.get());
    std::vector<std::unique_ptr<grpc::experimental::ServerInterceptorFactoryInterface>> interceptors;
    interceptors.push_back(std::make_unique<CallEnds>(calls_ended_));
    builder.experimental().SetInterceptorCreators(std::move(interceptors));
    server_ = builder.BuildAndStart();
    stub_ = proto::AdminService::NewStub(Connect(port));
  }
  ~AdminServiceTest() override { server_->Shutdown(); }

  grpc::Status Drain(bool preview, std::chrono::milliseconds patience) {
    grpc::ClientContext context;
    context.set_deadline(std::chrono::system_clock::now() + patience);
    proto::ChangeServerRequest request;
    request.set_server(1);
    request.set_action(proto::SERVER_DRAIN);
    request.set_preview(preview);
    proto::ChangeServerResponse response;
    return stub_->ChangeServer(&context, request, &response);
  }

  std::counting_semaphore<> calls_ended_{0};
  ScriptedLog log_;
  Harness h_;
  OpenCalls calls_{log_};
  std::unique_ptr<grpc::Service> service_;
  std::unique_ptr<grpc::Server> server_;
  std::unique_ptr<proto::AdminService::Stub> stub_;
};

TEST_F(AdminServiceTest, AChangeWhoseCallerGaveUpIsNotMade) {
  EXPECT_EQ(Drain(false, std::chrono::milliseconds(200)).error_code(), grpc::StatusCode::DEADLINE_EXCEEDED);
  (void)calls_ended_.try_acquire_for(kPatience);  // in vain only if the call never arrived
  // Goes the same way behind it.
  auto later = std::async(std::launch::async, [&] { return Drain(true, kPatience); });
  while (later.wait_for(std::chrono::milliseconds(1)) != std::future_status::ready) h_.Settle();
  EXPECT_TRUE(later.get().ok());
  EXPECT_EQ(h_.core().servers().Find(ServerId(1))->mode, proto::SERVER_IN_SERVICE);
}

TEST_F(AdminServiceTest, ADeposedLeaderAnswersNothingFromItsStore) {
  log_.deposed = true;
  grpc::ClientContext for_events, for_fsck;
  proto::EventsResponse events;
  EXPECT_EQ(stub_->Events(&for_events, {}, &events).error_code(), grpc::StatusCode::UNAVAILABLE);
  proto::FsckResponse fsck;
  EXPECT_EQ(stub_->Fsck(&for_fsck, {}, &fsck).error_code(), grpc::StatusCode::UNAVAILABLE);
}

TEST_F(AdminServiceTest, AFullDiskFailsAChangeButNotAQuestion) {
  for (const uint32_t index : {2, 3, 4}) h_.StartServer(index);
  const auto drain = [this](bool preview) {
    auto call = std::async(std::launch::async, [&] { return Drain(preview, kPatience); });
    while (call.wait_for(std::chrono::milliseconds(1)) != std::future_status::ready) EXPECT_TRUE(h_.core().RunOnce(0).ok());
    return call.get();
  };
  log_.outcome = Status(StatusCode::kNoSpace, "full");
  EXPECT_NE(drain(false).error_message().find("disk is full"), std::string::npos);
  EXPECT_TRUE(drain(true).ok());
}

TEST_F(AdminServiceTest, TwoMaintenancesInOneRoundDoNotCountOnEachOther) {
  for (const uint32_t index : {2, 3}) h_.StartServer(index);
  const auto granted = [this](uint32_t server) {
    grpc::ClientContext context;
    proto::ChangeServerRequest request;
    request.set_server(server);
    request.set_action(proto::SERVER_MAINTENANCE);
    request.set_seconds(3600);
    proto::ChangeServerResponse response;
    EXPECT_TRUE(stub_->ChangeServer(&context, request, &response).ok());
    return response.status().code() == 0;
  };
  auto first = std::async(std::launch::async, granted, 1);
  auto second = std::async(std::launch::async, granted, 2);
  while (h_.core().inbox().size() < 2) std::this_thread::sleep_for(std::chrono::milliseconds(1));
  for (auto* call : {&first, &second}) {
    while (call->wait_for(std::chrono::milliseconds(1)) != std::future_status::ready) h_.Settle();
  }
  EXPECT_NE(first.get(), second.get());
}

}  // namespace
}  // namespace cairn::master
