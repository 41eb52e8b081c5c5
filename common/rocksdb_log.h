// RocksDB's warnings and errors as lines of the process's log: `options.info_log = std::make_shared<RocksdbLog>(directory)`.
//
// Its own logger writes a file beside the database. When that disk is full it stops the process with an assertion (7.8, as Debian builds it).
// Thread-safety: any thread.
#pragma once

#include <rocksdb/env.h>

#include <cstdarg>
#include <cstdio>
#include <string>
#include <utility>

#include "common/log.h"

namespace cairn {

class RocksdbLog final : public rocksdb::Logger {
 public:
  explicit RocksdbLog(std::string directory) : Logger(rocksdb::WARN_LEVEL), directory_(std::move(directory)) {}

  void Logv(const char*, va_list) override {}  // without a level: its options, at each start
  void Logv(rocksdb::InfoLogLevel level, const char* format, va_list arguments) override {
    if (level < rocksdb::WARN_LEVEL || level == rocksdb::HEADER_LEVEL) return;
    char line[1024];
    std::vsnprintf(line, sizeof line, format, arguments);
    // Whoever meets the error reports it, with what to do.
    CAIRN_LOG(Info, "RocksDB in {}: {}", directory_, std::string(line));
  }

 private:
  const std::string directory_;
};

}  // namespace cairn
