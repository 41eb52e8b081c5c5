// What synced tails need from the disk and the network. Implemented in master/tails/, and by models for
// tests.
//
// Thread-safety: one call at a time, except that Id and Reach may run beside others.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "common/status.h"
#include "proto/cairn/replicated_log.pb.h"

namespace cairn::master {

// One file. Offsets and sizes are multiples of kBlockBytes.
class TailDisk {
 public:
  static constexpr size_t kBlockBytes = 4096;

  virtual ~TailDisk() = default;
  // Empty if there is no file.
  virtual Result<std::string> ReadAll() = 0;
  // Makes the file hold exactly these bytes, durably.
  virtual Status Format(std::string_view bytes) = 0;
  virtual Status Write(uint64_t offset, std::string_view bytes) = 0;
  virtual Status Sync() = 0;
  // Of the file that is there now; a copy has another. 0: there is none.
  virtual uint64_t Id() = 0;
};

// The leader's connections to the witnesses, its own among them.
class TailLinks {
 public:
  using Replies = std::vector<Result<proto::TailReply>>;

  virtual ~TailLinks() = default;
  // Does not block. Ok if it is connected; otherwise that is tried in the background.
  virtual Status Reach(const std::string& name, const std::string& address) = 0;
  // Sends to all at once, and does not block. Any thread then gives `done` the replies to this request, in
  // the order of `names`; from then on the next call may begin. Returns a function that waits for the end of
  // `done`.
  virtual std::function<void()> Call(std::vector<std::string> names, const proto::TailRequest& request,
                                     int64_t timeout_ns, std::function<void(const Replies&)> done) = 0;
};

}  // namespace cairn::master
