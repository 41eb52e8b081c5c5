#include "fuse/restart/request_gate.h"

#include <linux/fuse.h>

#include <cerrno>
#include <cstring>
#include <thread>

#include "proto/cairn/handover.pb.h"

namespace cairn::fuse {

RequestGate::Pass::Pass(RequestGate& gate) : gate_(gate) {
  for (++gate_.passes_; gate_.closed_; ++gate_.passes_) {
    --gate_.passes_;
    while (gate_.closed_)
      std::this_thread::sleep_for(std::chrono::microseconds(500));  // libfuse may cancel the thread here
  }
}

size_t RequestGate::TakeWithdrawn(std::span<char> buffer) {
  if (!any_withdrawn_) return 0;
  const MutexLock lock(mu_);
  if (withdrawn_.empty()) return 0;
  const size_t length = withdrawn_.front().copy(buffer.data(), buffer.size());
  withdrawn_.pop_front();
  any_withdrawn_ = !withdrawn_.empty();
  return length;
}

void RequestGate::NoteRequest(std::string_view request) {
  struct {
    fuse_in_header header;
    fuse_interrupt_in interrupted;
  } start{};
  std::memcpy(&start, request.data(), std::min(request.size(), sizeof start));
  const uint32_t opcode = start.header.opcode;
  if (opcode != FUSE_FORGET && opcode != FUSE_BATCH_FORGET && opcode != FUSE_INTERRUPT) ++unanswered_;
  if (opcode != FUSE_SETLKW && opcode != FUSE_INTERRUPT && opcode != FUSE_INIT) return;
  const MutexLock lock(mu_);
  if (opcode == FUSE_INIT) init_request_ = request;
  if (opcode == FUSE_SETLKW) waits_[start.header.unique] = {std::string(request)};
  if (opcode == FUSE_INTERRUPT) waits_.erase(start.interrupted.unique);
  any_wait_ = !waits_.empty();
}

bool RequestGate::Swallows(uint64_t unique, int error) {
  if (!any_wait_) return false;
  const MutexLock lock(mu_);
  auto wait = waits_.extract(unique);
  any_wait_ = !waits_.empty();
  if (wait.empty() || !wait.mapped().withdrawing || error != -EINTR) return false;
  withdrawn_.push_back(std::move(wait.mapped().request));
  return any_withdrawn_ = true;
}

// Notifications have no number, and interrupts have odd ones (FUSE_INT_REQ_BIT).
void RequestGate::NoteReply(uint64_t unique) {
  if (unique != 0 && unique % 2 == 0) --unanswered_;
}

void RequestGate::NoteInitReply(std::string_view reply) {
  const MutexLock lock(mu_);
  init_reply_ = reply;
}

bool RequestGate::BeginWithdrawal() {
  const MutexLock lock(mu_);
  if (passes_ != 0 || unanswered_ != std::ssize(waits_)) return false;
  for (auto& [unique, wait] : waits_) wait.withdrawing = true;
  return true;
}

void RequestGate::Export(proto::KernelHandover* record) {
  const MutexLock lock(mu_);
  record->set_init_request(init_request_);
  record->set_init_reply(init_reply_);
  for (const std::string& request : withdrawn_) record->add_lock_requests(request);
}

void RequestGate::Import(const proto::KernelHandover& record) {
  const MutexLock lock(mu_);
  withdrawn_.assign(record.lock_requests().begin(), record.lock_requests().end());
  any_withdrawn_ = !withdrawn_.empty();
}

}  // namespace cairn::fuse
