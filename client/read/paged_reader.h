// Keeps what is read of one file in the PageStore, until it is overwritten or the lease ends. The kernel
// decides for good at open whether a descriptor uses its cache, and one that was opened while another mount
// wrote would else ask the chunkservers for the same bytes for ever.
//
// Thread-safety: guarded by the file lock, which Read releases during I/O.
#pragma once

#include <cstdint>
#include <span>

#include "client/layout/file_shape.h"
#include "client/layout/lease_state.h"
#include "client/read/file_reader.h"
#include "client/read/page_store.h"
#include "client/read/prefetcher.h"
#include "client/write/write_events.h"

namespace cairn::client {

class PagedReader final : public ChangeListener {
 public:
  // `store` may be null. Changes are passed on to `prefetcher`.
  PagedReader(PageStore* store, const FileShape& shape, const LeaseState& lease, Prefetcher& prefetcher)
      : store_(store), shape_(shape), lease_(lease), prefetcher_(prefetcher) {}

  // As FileReader::Read.
  Result<size_t> Read(FileReader& reader, uint64_t offset, std::span<std::byte> buffer)
      CAIRN_REQUIRES(FileRole::kLock);
  void Clear();

  void OnChanged(uint64_t offset, uint64_t end) override;
  void OnAllChanged() override;

 private:
  PageStore* const store_;
  const FileShape& shape_;
  const LeaseState& lease_;
  Prefetcher& prefetcher_;

  uint64_t owner_ = 0;  // in the store; 0: it has nothing of this file
  uint64_t changes_ = 0;
};

}  // namespace cairn::client
