// A snapshot for --json. Thread-safety: a pure function.
#pragma once

#include <fmt/format.h>

#include <string>

#include "cli/core/json_text.h"
#include "proto/cairn/snapshot_ops.pb.h"

namespace cairn::cli {

inline nlohmann::json SnapshotInfoJson(const std::string& volume, const proto::SnapshotInfo& snapshot) {
  const proto::SnapshotRecord& record = snapshot.record();
  std::string guid;
  for (const char byte : record.guid()) guid += fmt::format("{:02x}", static_cast<unsigned char>(byte));
  return {{"volume", volume},
          {"name", record.name()},
          {"id", record.id()},
          {"guid", guid},
          {"created", record.created().seconds()},
          {"path", snapshot.path()},
          {"schedule", record.schedule()},
          {"received", record.received()},
          {"held", snapshot.held()}};
}

}  // namespace cairn::cli
