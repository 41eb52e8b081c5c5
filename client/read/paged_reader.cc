#include "client/read/paged_reader.h"

#include <algorithm>
#include <memory>

#include "client/lent_read.h"

namespace cairn::client {
namespace {

constexpr uint64_t kLargestPagedRead = 128 << 10;
// Of a stream, which is read ahead anyway. Keeping larger reads would slow it down.
constexpr uint64_t kLargestPagedStreamRead = 16 << 10;

}  // namespace

Result<size_t> PagedReader::Read(FileReader& reader, uint64_t offset, std::span<std::byte> buffer) {
  CAIRN_RETURN_IF_ERROR(lease_.CheckReadable());
  if (store_ == nullptr || offset >= shape_.size() || buffer.size() > kLargestPagedRead)
    return reader.Read(offset, buffer);
  const uint64_t end = std::min(shape_.size(), offset + buffer.size());
  LentRead::Restart(buffer);
  if (owner_ != 0 && store_->Read(owner_, offset, buffer.first(end - offset))) return end - offset;
  if (buffer.size() > kLargestPagedStreamRead && prefetcher_.Overlaps(offset, end))
    return reader.Read(offset, buffer);

  const uint64_t before = offset % PageStore::kPageBytes;
  const uint64_t pages = (before + buffer.size() + PageStore::kPageBytes - 1) / PageStore::kPageBytes;
  const auto memory = std::make_unique_for_overwrite<std::byte[]>(pages * PageStore::kPageBytes);
  const std::span whole(memory.get(), pages * PageStore::kPageBytes);
  const uint64_t changes = changes_;
  CAIRN_ASSIGN_OR_RETURN(const size_t got, reader.Read(offset - before, whole));
  if (changes == changes_) {
    if (owner_ == 0) owner_ = store_->NewOwner();
    store_->Put(owner_, offset - before, whole.first(got));
  }
  const size_t length = std::min<uint64_t>(buffer.size(), got - std::min<uint64_t>(got, before));
  std::ranges::copy(whole.subspan(before, length), buffer.begin());
  return length;
}

void PagedReader::Clear() {
  ++changes_;
  if (owner_ != 0) store_->Erase(std::exchange(owner_, 0), 0, UINT64_MAX);
}

void PagedReader::OnChanged(uint64_t offset, uint64_t end) {
  ++changes_;
  if (owner_ != 0) store_->Erase(owner_, offset, end);
  prefetcher_.OnChanged(offset, end);
}

void PagedReader::OnAllChanged() {
  Clear();
  prefetcher_.OnAllChanged();
}

}  // namespace cairn::client
