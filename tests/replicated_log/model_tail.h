// A tail file for tests and the simulator, which forgets what was not synced.
//
// Thread-safety: one thread at a time.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "master/replication/tail_ports.h"

namespace cairn::master {

struct ModelTail final : TailDisk {
  static constexpr size_t kSectorBytes = 512;

  Result<std::string> ReadAll() override { return written; }
  Status Format(std::string_view bytes) override {
    CAIRN_RETURN_IF_ERROR(error);
    written = synced = bytes;
    return Status::Ok();
  }
  Status Write(uint64_t offset, std::string_view bytes) override {
    last_offset = offset;
    if (error.ok()) written.replace(offset, bytes.size(), bytes);
    return error;
  }
  Status Sync() override {
    if (wait && !wait()) return {StatusCode::kCancelled, "the process is gone"};
    synced = written;
    return Status::Ok();
  }
  uint64_t Id() override { return written.empty() ? 0 : id; }

  void LosePower() { written = synced; }
  // Of the sectors that were not synced, only those reach the disk for which `arrives` returns true.
  void Tear(const std::function<bool()>& arrives) {
    for (size_t at = 0; at < synced.size(); at += kSectorBytes) {
      if (synced.compare(at, kSectorBytes, written, at, kSectorBytes) != 0 && arrives())
        synced.replace(at, kSectorBytes, written, at, kSectorBytes);
    }
    LosePower();
  }
  void Wipe() {
    written = synced = "";
    id += 1000;
  }

  uint64_t id = 0;
  uint64_t last_offset = 0;  // of a write
  std::string written;
  std::string synced;
  Status error;
  std::function<bool()> wait;  // optional, before a sync; false: it does not happen
};

}  // namespace cairn::master
