#include "client/ops/bandwidth_pacer.h"

#include <algorithm>
#include <utility>

#include "client/client.h"
#include "client/files/append_hold.h"
#include "client/interrupt.h"

namespace cairn::client {
namespace {

constexpr uint64_t kPacedBatchesPerSecond = 20;
constexpr int64_t kRateKnownNanos = 2 * kNanosPerSecond;
constexpr uint64_t kPacedCopyBytes = 4 << 20;
constexpr size_t kMaxPacedVolumes = 1024;

}  // namespace

FilePtr BandwidthPacer::FileOf(Handle handle) {
  if (!session_->bandwidth_limits()) return nullptr;
  const HandlePtr open = handles_->Find(handle);
  return open ? open->file : nullptr;
}

uint64_t BandwidthPacer::BytesPresent(OpenFile& file, uint64_t offset, uint64_t length) {
  const auto cached = cache_->Peek(file.inode);
  if (!cached) return length;
  const uint64_t size = std::max(cached->attr.size, file.data->Size());
  return std::min(length, size - std::min(size, offset));
}

Status BandwidthPacer::BeforeRead(Handle handle, uint64_t offset, uint64_t length) {
  const FilePtr file = FileOf(handle);
  return file ? Charge(*file, BytesPresent(*file, offset, length)).status() : Status::Ok();
}

Status BandwidthPacer::BeforeWrite(Handle handle, uint64_t length) {
  const FilePtr file = FileOf(handle);
  return file ? Charge(*file, length).status() : Status::Ok();
}

Result<uint64_t> BandwidthPacer::BeforeCopy(Handle from, uint64_t offset, Handle to, uint64_t length) {
  const FilePtr source = FileOf(from);
  const FilePtr target = FileOf(to);
  if (!source || !target) return length;
  const uint64_t piece = std::min(length, kPacedCopyBytes);
  const uint64_t bytes = BytesPresent(*source, offset, piece);
  CAIRN_ASSIGN_OR_RETURN(const uint64_t read_rate, Charge(*source, bytes));
  CAIRN_ASSIGN_OR_RETURN(const uint64_t write_rate, Charge(*target, bytes));
  return read_rate == 0 && write_rate == 0 ? length : piece;
}

Result<uint64_t> BandwidthPacer::Charge(OpenFile& file, uint64_t bytes) {
  const auto cached = cache_->Peek(file.inode);  // without it, only the master knows the volume
  uint64_t rate = 0;
  if (cached) {
    if (cached->attr.volume == 0) return rate;
    const MutexLock lock(mu_);
    if (accounts_.size() > kMaxPacedVolumes) accounts_.clear();
    Account& account = accounts_[cached->attr.volume];
    rate = account.bytes_per_second;
    const bool known = clock_->NowNanos() < account.known_until_ns;
    if (known && rate == 0) return rate;
    account.unpaid_bytes += bytes;
    if (known && account.unpaid_bytes < rate / kPacedBatchesPerSecond) return rate;
    bytes = std::exchange(account.unpaid_bytes, 0);
  }
  if (bytes == 0 || session_->Away()) return rate;
  rate = AwaitGrants(file, &bytes, rate);
  if (ThreadInterrupted())
    return Status(StatusCode::kInterrupted, "interrupted while waiting for the volume's bandwidth limit");
  if (!cached) return rate;
  const MutexLock lock(mu_);
  Account& account = accounts_[cached->attr.volume];
  account.bytes_per_second = rate;
  account.unpaid_bytes += bytes;
  account.known_until_ns = clock_->NowNanos() + kRateKnownNanos;
  return rate;
}

uint64_t BandwidthPacer::AwaitGrants(OpenFile& file, uint64_t* bytes, uint64_t known_rate) {
  // A recall may be waiting for this call's locked pages, or for the rest of its append. If it gave up,
  // stale pages would stay or the record would tear. So this call goes ahead, and a later one pays.
  const InterruptScope scope(
      [&] { return session_->Away() || file.blocked_invalidations > 0 || RecallAwaitsAppend(file); });
  while (*bytes > 0 && !ThreadInterrupted()) {
    proto::Request request;
    request.mutable_bandwidth()->set_inode(file.inode.value());
    request.mutable_bandwidth()->set_bytes(*bytes);
    const auto reply = session_->Call(std::move(request));
    if (!reply.ok() || reply->bandwidth().bytes() == 0) break;  // the call itself reports real trouble
    known_rate = reply->bandwidth().bytes_per_second();
    *bytes -= std::min(*bytes, reply->bandwidth().bytes());
  }
  return known_rate;
}

}  // namespace cairn::client
