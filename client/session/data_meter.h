// Counts a client's reads and writes between two renewals, for `cairn top`.
//
// Thread-safety: any thread.
#pragma once

#include <cstdint>

#include "common/mutex.h"
#include "common/use_table.h"
#include "proto/cairn/session.pb.h"

namespace cairn::client {

class DataMeter {
 public:
  void Count(UseTable::Key key, uint64_t read_bytes, uint64_t written_bytes) {
    const MutexLock lock(mu_);
    table_.Add(key, {static_cast<double>(read_bytes), static_cast<double>(written_bytes), 1});
  }

  void Report(proto::ClientMessage* message) {
    const MutexLock lock(mu_);
    for (const auto& [key, use] : table_.Take()) {
      proto::DataUse& row = *message->add_data_use();
      row.set_inode(key.inode);
      row.set_uid(key.uid);
      row.set_read_bytes(static_cast<uint64_t>(use.read_bytes));
      row.set_written_bytes(static_cast<uint64_t>(use.written_bytes));
      row.set_calls(static_cast<uint64_t>(use.data_calls));
    }
  }

 private:
  Mutex mu_;
  UseTable table_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::client
