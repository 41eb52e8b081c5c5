#include "client/records/leased_storage.h"

#include <algorithm>
#include <shared_mutex>
#include <span>

#include "client/interrupt.h"
#include "common/queue_attributes.h"

namespace cairn::client {
namespace {

Status RecordLeaseEnded() { return {StatusCode::kLeaseLost, "the lease on the file ended"}; }

}  // namespace

LeasedStorage::LeasedStorage(const Parts& parts, Handle handle)
    : parts_(parts),
      handle_(handle),
      open_(parts.handles->Find(handle)),
      file_(open_->file),
      order_(file_->order_mu, std::defer_lock) {
  const MutexLock lock(file_->mu);
  if (open_->flags.write) ++file_->appends.record_writers;
}

LeasedStorage::~LeasedStorage() {
  {
    const MutexLock lock(file_->mu);
    if (open_->flags.write) --file_->appends.record_writers;
  }
  (void)parts_.client->Close(handle_);  // each append has reported its own outcome
}

// Reads and writes share one limit.
Status LeasedStorage::Pace(uint64_t read_bytes, uint64_t written_bytes) {
  if (written_bytes != 0) NoteWriter(*open_);
  parts_.session->meter().Count({inode().value(), open_->caller.uid}, read_bytes, written_bytes);
  return parts_.pacer->BeforeWrite(handle_, read_bytes + written_bytes);
}

Result<std::string> LeasedStorage::Attribute(std::string_view name) {
  Result<std::string> value = parts_.client->GetXattr(open_->caller, inode(), std::string(name));
  return value.code() == StatusCode::kNoAttribute ? std::string() : value;
}

Result<std::optional<uint64_t>> LeasedStorage::OffsetIn(std::string_view name) {
  CAIRN_ASSIGN_OR_RETURN(const std::string text, Attribute(name));
  const std::optional<uint64_t> offset = ParseQueueOffset(text);
  if (offset || text.empty()) return offset;
  return Status(StatusCode::kCorrupt,
                "its attribute " + std::string(name) + " is not an offset; correct or remove it");
}

Result<uint64_t> LeasedStorage::FirstOffset() {
  CAIRN_ASSIGN_OR_RETURN(const std::optional<uint64_t> start, OffsetIn(kQueueStartXattr));
  return start.value_or(0);
}

Status LeasedStorage::NoteTime(const TimeMark& mark) {
  CAIRN_ASSIGN_OR_RETURN(const std::string before, Attribute(kQueueTimesXattr));
  const std::string after = WithTimeMark(before, mark);
  return after == before
             ? Status::Ok()
             : parts_.client->SetXattr(open_->caller, inode(), std::string(kQueueTimesXattr), after, 0);
}

Status LeasedStorage::Step(LeaseFor purpose, uint64_t around, const Work& work) {
  const LeaseKind kind = purpose == LeaseFor::kAppending ? LeaseKind::kWrite : LeaseKind::kRead;
  credit_.emplace(parts_.writes->CreditFor(*file_));
  Operation op{
      .file = file_, .caller = open_->caller, .need = {.kind = kind, .offset = around}, .credit = &*credit_};
  return parts_.runner->Run(op, [&] {
    Status status = RunInsideGate(purpose, work);
    if (order_.owns_lock()) order_.unlock();
    return credit_->is_short() ? ShortOfCredit() : status;
  });
}

Status LeasedStorage::RunInsideGate(LeaseFor purpose, const Work& work) {
  if (purpose == LeaseFor::kAppending) CAIRN_RETURN_IF_ERROR(LockInterruptibly(order_));
  lease_ = Attached(*file_);
  const std::optional<NodeView> view = parts_.cache->Peek(file_->inode);
  if (!view || lease_.kind == LeaseKind::kNone) return RecordLeaseEnded();
  const RecordFileState state{.size = file_->data->Size(),
                              .lease = lease_.tenure,
                              .removed = view->attr.nlink == 0,
                              .modified_seconds = std::max(view->attr.mtime, file_->data->Mtime()).seconds,
                              .now_seconds = WallTime(*parts_.clock).seconds};
  // The size includes what this client has buffered, which could still be lost.
  CAIRN_RETURN_IF_ERROR(UnderSameLease(file_->data->Clean() ? Status::Ok() : file_->data->Flush()));
  return work(state);
}

Status LeasedStorage::UnderSameLease(Status status) const {
  if (Attached(*file_) != lease_) return RecordLeaseEnded();
  return status;
}

Result<std::string> LeasedStorage::Read(uint64_t offset, size_t length) {
  std::string bytes(length, '\0');
  Result<size_t> read = size_t{0};
  CAIRN_RETURN_IF_ERROR(parts_.runner->WhileLeased(*file_, lease_, [&] {
    read = file_->data->Read(offset, std::as_writable_bytes(std::span(bytes)));
    return Status::Ok();  // an error counts only if the lease has lasted
  }));
  CAIRN_RETURN_IF_ERROR(UnderSameLease(read.status()));
  bytes.resize(*read);
  return bytes;
}

Status LeasedStorage::Submit(uint64_t offset, std::string_view bytes) {
  std::shared_lock shared(file_->write_mu, std::defer_lock);
  CAIRN_RETURN_IF_ERROR(LockInterruptibly(shared));
  if (!credit_->Spend(offset, bytes.size())) return ShortOfCredit();
  CAIRN_RETURN_IF_ERROR(UnderSameLease(Status::Ok()));
  CAIRN_RETURN_IF_ERROR(file_->data->WriteWhole(offset, std::as_bytes(std::span(bytes)),
                                                WallTime(*parts_.clock), /*call=*/nullptr));
  parts_.gate->NoteWrite(*file_, offset, bytes.size());
  parts_.written->Mark(file_);
  return Status::Ok();
}

Status LeasedStorage::Confirm() { return UnderSameLease(file_->data->Flush()); }

Status LeasedStorage::SyncChunks() { return UnderSameLease(file_->data->FlushDurable()); }

Status LeasedStorage::SyncFile() {
  order_.unlock();  // the commit takes it
  return SyncOps::CheckedSync(*open_, [this]() -> Status {
    CAIRN_RETURN_IF_ERROR(parts_.master->TellLostCommands());
    return UnderSameLease(parts_.syncs->SyncUnderLease(file_, /*data_only=*/true));
  });
}

}  // namespace cairn::client
