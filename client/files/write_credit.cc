#include "client/files/write_credit.h"

#include <algorithm>
#include <thread>
#include <utility>

namespace cairn::client {
namespace {

// Takes in a grant, if any, and returns what to ask for if the credit is still short.
std::optional<proto::CreditOp> PayFromAccount(CreditAccount& account, uint64_t granted, uint64_t begin,
                                              uint64_t end, bool spend) {
  if (granted != 0) account.refused = false;
  account.granted_bytes = std::max(account.granted_bytes, granted);
  const uint64_t cost = account.Cost(begin, end);
  if (cost > account.granted_bytes - account.spent_bytes) {
    proto::CreditOp op;
    op.set_lease(account.lease);
    op.set_total_bytes(account.spent_bytes + cost);
    op.set_needed_bytes(cost);
    return op;
  }
  if (spend && cost != 0) {
    account.spent_bytes += cost;
    account.MarkPaid(begin, end);
  }
  return std::nullopt;
}

}  // namespace

bool WriteCredit::OpenAccount() {
  const std::optional<NodeView> view = cache_->Peek(file_->inode);
  if (!view || !view->credit_bytes) return false;
  const uint64_t size = file_->data->Size();
  const MutexLock lock(file_->mu);
  CreditAccount& account = file_->credit;
  if (account.lease != view->lease.number) {
    const bool refused = account.refused;
    account = {};
    account.lease = view->lease.number;
    account.refused = refused;
    const bool without_holes =
        size == view->attr.size && view->attr.blocks_512 * 512 == account.Cost(0, size);
    if (without_holes) account.MarkPaid(0, size);
  }
  account.granted_bytes = std::max(account.granted_bytes, *view->credit_bytes);
  return true;
}

bool WriteCredit::Pay(uint64_t offset, uint64_t length, bool spend) {
  if (!OpenAccount()) return true;
  const uint64_t end = offset + length;
  const uint64_t old_end = std::min(end, file_->data->Size());
  bool look = false;
  {
    const MutexLock lock(file_->mu);
    const bool unpaid_inside = file_->credit.Cost(offset, old_end) != 0;
    look = unpaid_inside && file_->credit.refused;
    may_overwrite_ = unpaid_inside && !look;
  }
  if (look) FindAllocated(offset, old_end);
  const auto pay = [&](uint64_t granted) {
    const MutexLock lock(file_->mu);
    return PayFromAccount(file_->credit, granted, offset, end, spend);
  };
  wanted_ = pay(0);
  if (!wanted_) return true;
  // Without needed_bytes the master answers at once, so this may stay inside the gate. Outside it, a file
  // that several mounts write would lose its lease, and the credit with it, before every write.
  proto::Request request;
  *request.mutable_credit() = *wanted_;
  request.mutable_credit()->set_inode(file_->inode.value());
  request.mutable_credit()->clear_needed_bytes();
  if (const auto reply = master_->CallSystem(std::move(request)); reply.ok())
    wanted_ = pay(reply->credit().total_bytes());
  return !wanted_;
}

// Only the replicas know where a sparse file has data. They are asked only when the quota is full.
void WriteCredit::FindAllocated(uint64_t begin, uint64_t end) {
  while (begin < end) {
    const auto data = file_->data->Seek(begin, /*data=*/true);
    const uint64_t from = data.ok() ? data->value_or(end) : end;
    if (from >= end) return;
    const auto hole = file_->data->Seek(from, /*data=*/false);
    begin = hole.ok() ? hole->value_or(from) : from;
    if (begin <= from) return;
    const MutexLock lock(file_->mu);
    file_->credit.MarkPaid(from, begin);
  }
}

void WriteCredit::Release(uint64_t begin, uint64_t end) {
  if (!OpenAccount()) return;
  const MutexLock lock(file_->mu);
  file_->credit.MarkUnpaid(begin, end);
}

Status WriteCredit::Ask(bool mid_append) {
  proto::CreditOp op = std::exchange(wanted_, std::nullopt).value_or(proto::CreditOp());
  op.set_inode(file_->inode.value());
  op.set_mid_append(mid_append);
  if (deadline_ && std::chrono::steady_clock::now() >= *deadline_)
    return {StatusCode::kQuotaExceeded, "other writers keep taking what is left of the quota"};
  proto::Request request;
  *request.mutable_credit() = op;
  const Result<proto::Reply> reply = master_->CallSystem(std::move(request));
  if (!deadline_) deadline_ = DeadlineAfter(timeout_ms_);
  const uint64_t granted = reply.ok() ? reply->credit().total_bytes() : 0;
  const bool refused = reply.code() == StatusCode::kQuotaExceeded;
  {
    const MutexLock lock(file_->mu);
    CreditAccount& account = file_->credit;
    if (refused || granted != 0) account.refused = refused;
    if (account.lease == op.lease()) account.granted_bytes = std::max(account.granted_bytes, granted);
  }
  const bool again = reply.ok() || reply.code() == StatusCode::kLeaseLost || (refused && may_overwrite_);
  if (!again) return reply.status();
  if (granted == 0) std::this_thread::sleep_for(std::chrono::milliseconds(1));  // the lease is changing hands
  return Status::Ok();
}

}  // namespace cairn::client
