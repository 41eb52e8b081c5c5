// A master's tail on its disk. It is written in place with direct I/O, so a sync changes no metadata
// of the file system.
//
// Thread-safety: as TailDisk.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string>
#include <string_view>

#include "common/net/unique_fd.h"
#include "master/replication/tail_ports.h"

namespace cairn::master {

class TailFile final : public TailDisk {
 public:
  static constexpr const char* kName = "tail";

  // The file is outside the store's directory, because seeding replaces that.
  explicit TailFile(const std::filesystem::path& store_directory)
      : path_(store_directory.parent_path() / kName) {}

  Result<std::string> ReadAll() override;
  Status Format(std::string_view bytes) override;
  Status Write(uint64_t offset, std::string_view bytes) override;
  Status Sync() override;
  uint64_t Id() override;

 private:
  Status Open(int flags);
  Status Failure(const char* action) const;

  const std::filesystem::path path_;
  UniqueFd file_;
};

}  // namespace cairn::master
