// The one way to go through chunks in the order of their ids: all of them, or those that list a server.
// It keeps only a position and a page, so the metadata may change between two calls.
//
// Thread-safety: a value.
#pragma once

#include <algorithm>
#include <cstddef>
#include <vector>

#include "master/state/chunk_queries.h"

namespace cairn::master {

class ChunkCursor {
 public:
  // A server's ids are those that it stores, fragments included (WholeChunkOf). No server: all chunks.
  explicit ChunkCursor(ServerId server = {}, ChunkId after = {}) : server_(server), position_(after) {}

  // Up to `limit` more, read now.
  std::vector<ChunkId> NextPage(const MetaReader& reader, size_t limit) {
    ahead_.clear();
    std::vector<ChunkId> page = Read(reader, limit);
    done_ = page.size() < limit;
    if (!page.empty()) position_ = page.back();
    return page;
  }

  // Zero at the end. These two read ahead, so the chunk may be gone by now.
  ChunkId Peek(const MetaReader& reader) {
    if (ahead_.empty()) {
      ahead_ = Read(reader, kReadAhead);
      std::ranges::reverse(ahead_);
      done_ = ahead_.empty();
    }
    return ahead_.empty() ? ChunkId{} : ahead_.back();
  }
  ChunkId Next(const MetaReader& reader) {
    if (!Peek(reader)) return {};
    position_ = ahead_.back();
    ahead_.pop_back();
    return position_;
  }

  // The last read reached the end.
  bool done() const { return done_; }
  ServerId server() const { return server_; }
  // The last id that was taken.
  ChunkId position() const { return position_; }

 private:
  static constexpr size_t kReadAhead = 256;

  std::vector<ChunkId> Read(const MetaReader& reader, size_t limit) const {
    return server_ ? ChunksOfServer(reader, server_, position_, limit) : AllChunks(reader, position_, limit);
  }

  ServerId server_;
  ChunkId position_;
  std::vector<ChunkId> ahead_;  // the next one last
  bool done_ = false;
};

}  // namespace cairn::master
