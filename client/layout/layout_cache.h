// Where the chunks of one file lie, under the current lease. Loads places from the master on demand and
// discards answers that a truncation, an announcement or a seal has overtaken.
//
// Thread-safety: guarded by the file lock, which it shares with the write pipeline: a place is accepted only
// while the chunk has no writer, and may have to put a truncation in front of the chunk's log before a write
// or a read can use it.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <unordered_map>
#include <utility>
#include <vector>

#include "client/io/monitor.h"
#include "client/layout/file_shape.h"
#include "client/layout/lease_state.h"
#include "client/layout/master_port.h"
#include "common/service_rules.h"

namespace cairn::client {

struct ChunkLayout {
  ChunkPlace place;  // known, with a zero chunk id: a hole
  bool known = false;
  bool loading = false;     // asked for ahead of a reader
  bool read_small = false;  // a map of where its bytes lie is worth asking for at the next small read
  // The latest epoch that the master gave this writer. One that a lookup shows may belong to a later lease,
  // if this one was revoked meanwhile, and the replicas would accept it.
  Epoch granted;

  // Announced under `lease` (zero: none is held), and not sealed since.
  bool writable_under(Epoch lease) const {
    return lease && known && place.chunk && place.config.epoch >= lease &&
           (place.config.epoch == lease || place.config.epoch == granted) &&
           place.sealed.epoch != place.config.epoch;
  }
};

class LayoutCache {
 public:
  // The write pipeline's part in a change of place.
  class Listener {
   public:
    virtual ~Listener() = default;
    virtual bool HasWriter(uint64_t index) const CAIRN_REQUIRES(FileRole::kLock) = 0;
    // The entry still holds the previous place.
    virtual void BeforePlace(const ChunkPlace& place) CAIRN_REQUIRES(FileRole::kLock) = 0;
    virtual void OnHole(uint64_t index) CAIRN_REQUIRES(FileRole::kLock) = 0;
  };

  LayoutCache(InodeId inode, MasterPort& master, FileMonitor& monitor, const FileShape& shape,
              const LeaseState& lease, ServiceRules rules);

  // Must be called before first use.
  void set_listener(Listener* listener) { listener_ = listener; }
  // Adds an unknown place if there is none. Valid until EraseFrom covers it.
  const ChunkLayout& Entry(uint64_t index) CAIRN_REQUIRES(FileRole::kLock) { return MutableEntry(index); }
  // Null if the place is not known.
  const ChunkPlace* Find(uint64_t index) const CAIRN_REQUIRES(FileRole::kLock);
  std::optional<uint64_t> IndexOf(ChunkId chunk) const CAIRN_REQUIRES(FileRole::kLock);
  bool Contains(ChunkId chunk) const CAIRN_REQUIRES(FileRole::kLock) { return indexes_.contains(chunk); }
  // Asks the master for the places of chunks that are not known. May release the lock meanwhile.
  Status Load(uint64_t first, uint64_t last) CAIRN_REQUIRES(FileRole::kLock);
  // As Load, for ranges of any length: what has no place afterwards is a hole. The cost depends on the chunks
  // that exist, not on the length of the range.
  Status LoadExisting(uint64_t first, uint64_t last) CAIRN_REQUIRES(FileRole::kLock);
  // One step of LoadExisting. Returns the index below which all existing chunks are known.
  Result<uint64_t> LoadPage(uint64_t first, uint64_t last) CAIRN_REQUIRES(FileRole::kLock);
  // As LoadPage, but asks nothing that it has asked under this lease, so the places may be outdated.
  Result<uint64_t> LoadPageOnce(uint64_t first, uint64_t last) CAIRN_REQUIRES(FileRole::kLock);
  // The places of all chunks of the file.
  Status LoadAll() CAIRN_REQUIRES(FileRole::kLock);
  // Loads places from `index` on in the background.
  void LoadAhead(uint64_t index) CAIRN_REQUIRES(FileRole::kLock);
  // What the master says about a chunk that is not being written here.
  void Install(ChunkPlace place) CAIRN_REQUIRES(FileRole::kLock);
  // The writer of the chunk continues with other members.
  void RecordConfiguration(uint64_t index, const ChunkPlace& place) CAIRN_REQUIRES(FileRole::kLock);
  // This client sealed the chunk; the master hears of it later.
  void RecordSeal(uint64_t index, const SealedChunk& seal) CAIRN_REQUIRES(FileRole::kLock);
  // True if the chunk had a small read before.
  bool NoteSmallRead(uint64_t index) CAIRN_REQUIRES(FileRole::kLock) {
    return std::exchange(entries_.at(index).read_small, true);
  }
  // A read failed: the replicas may have moved.
  void Forget(uint64_t first, uint64_t last) CAIRN_REQUIRES(FileRole::kLock);
  void EraseFrom(uint64_t index) CAIRN_REQUIRES(FileRole::kLock);

 private:
  static constexpr uint64_t kNoAttachment = UINT64_MAX;

  ChunkLayout& MutableEntry(uint64_t index) CAIRN_REQUIRES(FileRole::kLock);
  // Call without the lock. `writing`: when the question was asked.
  Result<std::vector<ChunkPlace>> UnlessLeaseWent(bool writing, Result<std::vector<ChunkPlace>> answer) const;
  // As Install, but grants no right to write.
  void InstallLookedUp(ChunkPlace place) CAIRN_REQUIRES(FileRole::kLock);
  void InstallRange(uint64_t first, uint64_t count, const std::vector<ChunkPlace>& places)
      CAIRN_REQUIRES(FileRole::kLock);

  const InodeId inode_;
  MasterPort& master_;
  FileMonitor& monitor_;
  const FileShape& shape_;
  const LeaseState& lease_;
  const ServiceRules rules_;

  Listener* listener_ = nullptr;
  std::map<uint64_t, ChunkLayout> entries_ CAIRN_GUARDED_BY(FileRole::kLock);
  std::unordered_map<ChunkId, uint64_t> indexes_ CAIRN_GUARDED_BY(FileRole::kLock);
  // The attachment under which every existing chunk was loaded.
  uint64_t whole_layout_of_ CAIRN_GUARDED_BY(FileRole::kLock) = kNoAttachment;
  // What LoadPageOnce has loaded: all existing chunks of [first, end).
  struct LoadedRange {
    uint64_t attachment = kNoAttachment;
    uint64_t first = 0;
    uint64_t end = 0;
  };
  LoadedRange loaded_ CAIRN_GUARDED_BY(FileRole::kLock);
};

}  // namespace cairn::client
