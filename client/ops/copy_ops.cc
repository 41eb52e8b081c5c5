#include "client/ops/copy_ops.h"

#include <algorithm>

#include "client/interrupt.h"

namespace cairn::client {
namespace {

// Between two looks at the source; so long does a recall of the target wait at most.
constexpr uint64_t kPlanBytes = 32u << 20;
// Enough for one call: the kernel holds the target's lock meanwhile.
constexpr uint64_t kCallBytes = 128u << 20;
constexpr uint64_t kHereBytes = 1u << 20;

// The leading parts that the credit pays for.
std::span<const CopyPart> PaidParts(WriteCredit& credit, uint64_t offset, std::span<const CopyPart> parts) {
  for (size_t i = 0; i < parts.size(); offset += parts[i++].length) {
    if (parts[i].kind == CopyPart::kHole) {
      credit.Release(offset, offset + parts[i].length);
    } else if (!credit.Spend(offset, parts[i].length)) {
      return parts.first(i);
    }
  }
  return parts;
}

}  // namespace

CopyOps::CopyOps(HandleTable* handles, LeaseGate* gate,
                 AccessTimeTracker* access_times, LeaseRunner* runner, ReadOps* reads, WriteOps* writes,
                 const Clock* clock)
    : handles_(handles),
      gate_(gate),
      access_times_(access_times),
      runner_(runner),
      reads_(reads),
      writes_(writes),
      clock_(clock) {}

Result<std::vector<CopyPart>> CopyOps::PlanCopy(OpenHandle& from, uint64_t offset, uint64_t length, uint64_t max_bytes,
                                                uint64_t* size) {
  return runner_->Read({from.file, from.caller, {.kind = LeaseKind::kRead, .offset = offset}, Turn::kNone, &from}, [&] {
    auto parts = from.file->data->PlanCopy(offset, length, max_bytes);
    *size = from.file->data->Size();
    if (parts.ok()) access_times_->NoteRead(from, from.flags.no_atime);  // a copy reads, whoever moves the bytes
    return parts;
  });
}

Result<uint64_t> CopyOps::CopyParts(OpenHandle& to, uint64_t offset, std::span<const CopyPart> parts,
                                    FileData::CopyMode mode) {
  OpenFile& file = *to.file;
  WriteCredit credit = writes_->CreditFor(file);
  Operation op{to.file, to.caller, {.kind = LeaseKind::kWrite, .offset = offset}, Turn::kWrite, &to, &credit};
  const Status status = runner_->Run(op, [&]() -> Status {
    const uint64_t size_before = file.data->Size();
    const std::span<const CopyPart> paid = PaidParts(credit, offset, parts);
    if (paid.empty()) return ShortOfCredit();
    const Result<uint64_t> copied = file.data->CopyParts(offset, paid, WallTime(*clock_), mode);
    if (std::ranges::count(parts, CopyPart::kHole, &CopyPart::kind) > 0) NoteResized(file, size_before, file.data->Size());
    CAIRN_ASSIGN_OR_RETURN(op.applied, copied);
    gate_->NoteWrite(file, offset);
    return Status::Ok();
  });
  if (status.ok() || status.code() == StatusCode::kQuotaExceeded) return op.applied;  // CopyHere fills what is left
  return status;
}

Result<uint64_t> CopyOps::CopyHere(OpenHandle& from, uint64_t from_offset, OpenHandle& to, uint64_t to_offset,
                                   uint64_t length) {
  std::vector<std::byte> buffer(std::min(length, kHereBytes));
  CAIRN_ASSIGN_OR_RETURN(const size_t got, reads_->ReadFile(from, from_offset, buffer, {.no_atime = from.flags.no_atime}));
  if (got == 0) return uint64_t{0};
  CAIRN_RETURN_IF_ERROR(writes_->WriteFile(to, &to_offset, std::span(buffer).first(got), false));
  copied_here_.fetch_add(got, std::memory_order_relaxed);
  return uint64_t{got};
}

Result<uint64_t> CopyOps::CopyRange(Handle from, uint64_t from_offset, Handle to, uint64_t to_offset, uint64_t length) {
  const HandlePtr source = handles_->Find(from);
  const HandlePtr target = handles_->Find(to);
  if (!source || !source->flags.read || !target || !target->flags.write)
    return Status(StatusCode::kBadHandle, "the handles are not open for a copy");
  if (from_offset + length < from_offset || to_offset + length < to_offset)
    return Status(StatusCode::kOverflow, "the range to copy ends beyond the largest offset");
  const bool same = source->file == target->file;
  if (same && from_offset < to_offset + length && to_offset < from_offset + length)
    return Status(StatusCode::kInvalidArgument, "the ranges of a copy within one file overlap");
  const uint64_t errors = target->file->data->LastWriteError().number;
  CAIRN_RETURN_IF_ERROR(handles_->TakeError(*target));
  uint64_t done = 0;
  uint64_t moved = 0;  // without holes
  uint64_t first_size = source->opened_shared ? source->opened_size : 0;
  uint64_t here_until = 0;
  Status status;
  while (done < length && moved < kCallBytes) {
    if (ThreadInterrupted()) {
      status = Status(StatusCode::kInterrupted, "interrupted while copying");
      break;
    }
    uint64_t size = 0;
    const auto parts = PlanCopy(*source, from_offset + done, length - done, same ? kStageWindowBytes : kPlanBytes, &size);
    status = parts.status();
    if (!status.ok() || parts->empty()) break;
    // The call would never catch up with a source that others keep appending to.
    if (size > from_offset + done) length = std::min(length, size - from_offset);
    if (first_size == 0) first_size = size;
    // Servers copy from one version of the source, which a busy file does not keep for long enough.
    const bool busy = !same && (size != first_size || done < here_until);
    Result<uint64_t> copied = uint64_t{0};
    if (!busy || parts->front().kind == CopyPart::kHole)
      copied = CopyParts(*target, to_offset + done, std::span(*parts).first(busy ? 1 : parts->size()), {.at_once = same});
    if (copied.ok() && *copied == 0) {
      if (!busy && parts->front().kind == CopyPart::kReplicas) here_until = done + kPlanBytes;
      const uint64_t n = std::min(length - done, parts->front().length);
      copied = CopyHere(*source, from_offset + done, *target, to_offset + done, n);
      if (copied.ok() && *copied == 0) break;  // the source was shortened
    }
    status = copied.status();
    if (!status.ok()) break;
    uint64_t left = *copied;
    for (const CopyPart& part : *parts) {
      const uint64_t n = std::min(left, part.length);
      if (part.kind != CopyPart::kHole) moved += n;
      left -= n;
    }
    done += *copied;
  }
  // What was copied counts; the error of what follows is met by the next call, or by close.
  if (done != 0) status = Status::Ok();
  CAIRN_RETURN_IF_ERROR(writes_->AfterWrite(*target, status, {.direct = target->flags.direct, .sync = target->flags.sync}, errors));
  return done;
}

}  // namespace cairn::client
