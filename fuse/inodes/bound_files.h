// Keeps files open that are bind-mounted, as a container's configuration is, so that they outlive their last
// name as on a local file system.
//
// The kernel sends no request for a bind mount, and an unlink does not say whether anything still refers to
// the file. So the mount tables of all visible processes are scanned: before a name is removed here, and in
// the background after lookups, against removals by other clients.
//
// Thread-safety: any thread. Start and Stop once each.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <map>
#include <mutex>
#include <string>
#include <thread>

#include "client/client.h"
#include "common/mutex.h"
#include "common/net/unique_fd.h"

namespace cairn::proto {
class KernelHandover;
}

namespace cairn::fuse {

class FileSystem;

class BoundFiles {
 public:
  explicit BoundFiles(FileSystem& fs) : fs_(fs) {}

  // `device`: the mount's, as "0:53".
  void Start(const std::string& device);
  void Stop();

  // Every bind mount begins with a lookup, so an idle mount scans nothing.
  void NoteLookup() {
    if (scans_due_.load(std::memory_order_relaxed) != kScansAfterLookup) scans_due_ = kScansAfterLookup;
  }
  void BeforeRemoval();

  // For a restart of the mount. Export needs the lock, which owns nothing during a scan.
  std::unique_lock<Mutex> TryHold() { return {mu_, std::try_to_lock}; }
  void Export(proto::KernelHandover* record) const CAIRN_THREAD_ANNOTATION(no_thread_safety_analysis);
  void Import(const proto::KernelHandover& record);

 private:
  static constexpr int kScansAfterLookup = 2;  // the first may come between the lookup and mount(2)

  struct Source {
    std::string path;
    InodeId file;  // zero: nothing to keep, such as a directory
  };
  struct Kept {
    client::Handle handle = client::Handle::kNone;
    bool unlinked = false;  // then the kernel forgets it with its last reference, visible or not
  };

  void Main(const std::stop_token& stop);
  void Scan() CAIRN_REQUIRES(mu_);
  Result<InodeId> KeepFileAt(const std::string& path) CAIRN_REQUIRES(mu_);
  void CloseUnbound() CAIRN_REQUIRES(mu_);

  FileSystem& fs_;
  std::atomic<int> scans_due_{kScansAfterLookup};
  Mutex mu_;
  std::string device_ CAIRN_GUARDED_BY(mu_);
  UniqueFd own_table_ CAIRN_GUARDED_BY(mu_);  // polled; one of another namespace would keep that alive
  std::map<uint64_t, Source> sources_ CAIRN_GUARDED_BY(mu_);  // by mount id
  std::map<InodeId, Kept> kept_ CAIRN_GUARDED_BY(mu_);
  std::chrono::steady_clock::time_point next_scan_ CAIRN_GUARDED_BY(mu_);
  std::jthread thread_;
};

}  // namespace cairn::fuse
