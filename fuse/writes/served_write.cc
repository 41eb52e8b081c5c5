#include "fuse/writes/served_write.h"

#include <sys/uio.h>

#include <algorithm>
#include <chrono>
#include <future>
#include <thread>

#include "client/interrupt.h"
#include "common/snapshot_inodes.h"
#include "fuse/kernel_protocol.h"

namespace cairn::fuse {
namespace {

using Placement = client::WriteOrigin::Placement;

constexpr uint32_t kRwfNoAppend = 0x20;  // Linux 6.9

Placement PlacementOf(AppendCalls& calls, const WriteRequest& request) {
  ThreadCalls& threads = calls.threads();
  const CurrentCall call = threads.CurrentOfSender(request.thread, request.may_be_async);
  if (call.kind == CurrentCall::Kind::kHidden) calls.hidden().Check(request.thread);
  const Placement unknown = request.may_be_async ? Placement::kAsynchronous : Placement::kHidden;
  if (call.kind != CurrentCall::Kind::kWrite) return unknown;
  if ((call.write_flags & (RWF_APPEND | kRwfNoAppend)) == 0) return Placement::kByDescriptor;
  // The flags may be those of another call. Obeying them would move an ordinary write.
  if (threads.IsRingWorker(request.thread)) return unknown;
  if (request.may_be_async && ThreadCalls::UsesAsyncIo(request.thread)) {
    const bool same_file = ThreadCalls::InodeOf(request.thread, call.fd) == StatInode(request.inode.value());
    return same_file && (call.write_flags & RWF_APPEND) != 0 ? Placement::kPerhapsAtEnd : unknown;
  }
  return (call.write_flags & RWF_APPEND) != 0 ? Placement::kAtEnd : Placement::kAtOffset;
}

// The sender may be inside exec, which blocks /proc and waits for this very write.
Placement PlacementOfDirectWrite(AppendCalls& calls, const WriteRequest& request) {
  const auto promise = std::make_shared<std::promise<Placement>>();
  std::future<Placement> found = promise->get_future();
  calls.readers().Run([&calls, request, promise] { promise->set_value(PlacementOf(calls, request)); });
  client::AboutToWait();
  return found.wait_for(ThreadCalls::kSenderSleepWait) == std::future_status::ready
             ? found.get()
             : Placement::kAsynchronous;
}

}  // namespace

ServedWrite::~ServedWrite() {
  if (call_) AppendCalls::Served(*call_);
}

Result<Placement> ServedWrite::FindPlacement() {
  if (!request_.may_be_async) return PlacementOf(calls_, request_);
  const Placement placement = PlacementOfDirectWrite(calls_, request_);
  const WriteOrder::Piece* piece = ServedPiece();
  if (placement == Placement::kAtEnd && piece != nullptr) CAIRN_RETURN_IF_ERROR(order_.AwaitTurn(*piece));
  return placement;
}

std::shared_ptr<client::AppendCall> ServedWrite::JoinCall() { return call_ = calls_.Join(request_); }

bool ServedWrite::CallIsCertain() {
  ThreadCalls& threads = calls_.threads();
  return threads.FinishedWrites(request_.thread) && !threads.IsRingWorker(request_.thread) &&
         threads.CurrentOfSender(request_.thread, request_.may_be_async).kind == CurrentCall::Kind::kWrite;
}

}  // namespace cairn::fuse
