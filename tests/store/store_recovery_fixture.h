// A store that is opened again from what a crash has left.
#pragma once

#include <filesystem>
#include <functional>

#include "tests/store/store_fixture.h"

namespace cairn::chunkserver {

class StoreRecoveryTest : public StoreFixture {
 protected:
  const ChunkId chunk_{42};
  const ChunkId other_{43};

  std::filesystem::path LastSegment() { return Segments(directory_).back(); }

  // Continues with what a crash would have left, after `damage` was done to it.
  void CrashWith(const std::function<void()>& damage) {
    ContinueWith(CopyDirectory());
    damage();
    OpenStore();
  }
};

}  // namespace cairn::chunkserver
