// Read-ahead from file to file (docs/design/client.md).
//
// Programs that go through a tree read its files in the order of their inode numbers (cp, tar --sort=inode) or in that of the listing,
// which is the reverse (grep, tar, find).
//
//   OnRead(inode, known)   a file is read near its beginning; if that continues a run, the small files behind it are asked for
//   Find(chunk, stamp)     by the reader of one of those, then Await
//
// What is kept is what a carrier answered for a stamp, verified, and equal stamps mean equal bytes. So nothing here has to follow leases: a
// reader asks for the stamp that he is to see. Whatever goes wrong is left to the usual read, which asks every carrier and reports.
// Bound: kMaxFiles of kMaxFileBytes. Thread-safety: all methods may be called from any thread.
#pragma once

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <future>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <vector>

#include "client/io/data_options.h"
#include "client/io/server_directory.h"
#include "client/io/transport.h"
#include "client/layout/chunk_place.h"
#include "common/clock.h"

namespace cairn::client {

class FilesAhead {
 public:
  static constexpr uint64_t kMaxFileBytes = 64u << 10;
  static constexpr size_t kMaxFiles = 160;

  using Bytes = std::optional<std::vector<std::byte>>;  // nothing: no answer; empty: a bad one
  struct File {
    ChunkId chunk;
    Stamp stamp;
    ServerId server;
    std::shared_future<Bytes> bytes;
    int64_t asked_ns = 0;
  };
  using FileRef = std::shared_ptr<const File>;
  // Of the inodes in (after, through], in their order, the files of one chunk that are worth reading and whose place is known.
  using Known = std::function<std::vector<SmallFile>(InodeId after, InodeId through)>;

  struct Context {
    Transport* transport = nullptr;
    const ServerDirectory* servers = nullptr;
    const Clock* clock = nullptr;
    DataCounters* counters = nullptr;
    FileDataOptions options;
  };

  // `context` outlives the object; it is first used by OnRead. `patience`: as long as a small read waits for one carrier.
  explicit FilesAhead(const Context* context, std::chrono::milliseconds patience = std::chrono::milliseconds(100))
      : context_(*context), patience_(patience) {}

  // Waits for nobody.
  void OnRead(InodeId inode, const Known& known);
  // Null: it was not asked for.
  FileRef Find(ChunkId chunk, Stamp stamp) const;
  // Fills `out` from `offset` of the chunk on. The file is forgotten when its end was read, and when it is to be read the usual way.
  enum class Outcome : uint8_t { kRead, kNoAnswer, kBadAnswer };
  Outcome Await(const FileRef& file, uint64_t offset, std::span<std::byte> out);

  size_t files() const;

 private:
  static constexpr uint64_t kGap = 8;  // inodes that a run may leave out: directories, empty files, those of other writers
  static constexpr uint64_t kFirstWindow = 4;
  static constexpr uint64_t kWindow = 32;
  static constexpr size_t kRuns = 4;
  static_assert(kRuns * (kWindow + 1) <= kMaxFiles);
  struct Run {
    uint64_t last = 0;      // inode
    uint64_t asked_to = 0;  // likewise
    uint64_t window = 0;
    uint64_t used = 0;
    bool downwards = false;
  };

  Run* ContinueLocked(uint64_t inode);
  void AskLocked(const ChunkPlace& place, uint64_t spread);

  const Context& context_;
  const std::chrono::milliseconds patience_;

  mutable std::mutex mu_;
  // Guarded by mu_:
  std::array<Run, kRuns> runs_;
  uint64_t reads_ = 0;
  std::deque<FileRef> files_;  // the oldest first, which is the next to be read
};

}  // namespace cairn::client
