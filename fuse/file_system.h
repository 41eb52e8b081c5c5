// The kernel's requests, answered from a Client.
//
// One static function per request (grouped by file: names.cc, attributes.cc, files.cc, directories.cc,
// locks.cc, xattrs.cc); the request's user data is the FileSystem. Inode numbers are the cluster's, except
// that the kernel's root (1) stands for the mounted directory. Replies are sent exactly once per request.
// Thread-safety: requests run in parallel in the session's threads.
#pragma once

#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "client/client.h"
#include "fuse/callers/caller_watch.h"
#include "fuse/control/call_recorder.h"
#include "fuse/convert.h"
#include "fuse/deferred_answers.h"
#include "fuse/device_turns.h"
#include "fuse/error_log.h"
#include "fuse/id_map.h"
#include "fuse/inodes/bound_files.h"
#include "fuse/interrupted_locks.h"
#include "fuse/kernel_cache.h"
#include "fuse/lookup_counts.h"
#include "fuse/permissions/copy_ups.h"
#include "fuse/requests_in_progress.h"
#include "fuse/restart/request_gate.h"
#include "fuse/retried_paths.h"
#include "fuse/shared_mappings.h"
#include "fuse/sizes/kernel_sizes.h"
#include "fuse/stale_pages.h"
#include "fuse/waiting/first_contact.h"
#include "fuse/waiting/kernel_retries.h"
#include "fuse/waiting/request_scope.h"
#include "fuse/writes/append_calls.h"
#include "fuse/writes/loss_reports.h"
#include "fuse/writes/write_order.h"

namespace cairn::fuse {

struct FileSystemOptions {
  InodeId root = kRootInode;  // directory shown as the root of the mount
  bool directory_access_times = true;
  const Ids* ids = &Ids::Same();  // outlives the client
  std::optional<int64_t> contact_timeout_ms;  // of requests that come before SetClient; none: no limit
  bool append_guard = false;                  // see MountOptions
};

class FileSystem {
 public:
  FileSystem(client::Client& client, KernelCache& kernel_cache, const FileSystemOptions& options,
             const Clock* clock, OperationMetrics* metrics = nullptr)
      : FileSystem(kernel_cache, options, clock, metrics) {
    SetClient(client, options.root);
  }
  // Without a client yet (first_contact.h).
  FileSystem(KernelCache& kernel_cache, const FileSystemOptions& options, const Clock* clock, OperationMetrics* metrics = nullptr)
      : kernel_cache_(kernel_cache),
        options_(options),
        clock_(clock),
        errors_(clock),
        losses_(clock),
        requests_(clock, metrics),
        calls_(clock),
        shared_mappings_(kernel_cache),
        stale_pages_(kernel_cache),
        sizes_(kernel_cache, clock) {}

  // Once. client(), interrupted_locks(), retried_paths(), deferred() and the root are valid only after it.
  void SetClient(client::Client& client, InodeId root);
  client::ClientStats Stats();
  // For a restart of the mount: all that the kernel was told.
  void Export(proto::KernelHandover* record);
  void Import(const proto::KernelHandover& record);

  // Requests that are still waiting after this time fail, so that the mount can end.
  void EndWaitsAfter(int64_t delay_ms);
  bool WaitsEnded() const { return NowNanos() >= waits_end_ns_.load(); }
  int64_t NowNanos() const { return clock_->NowNanos(); }
  int64_t WallNanos() const { return clock_->WallNanos(); }

  static const fuse_lowlevel_ops& Operations();

  client::Client& client() { return *client_; }
  FirstContact& first_contact() { return first_contact_; }
  CallerWatch& callers() { return callers_; }
  KernelRetries& kernel_retries() { return kernel_retries_; }
  RequestGate& gate() { return gate_; }
  WriteOrder& write_order() { return write_order_; }
  AppendCalls& append_calls() { return append_calls_; }
  BoundFiles& bound_files() { return bound_files_; }
  CopyUps& copy_ups() { return copy_ups_; }
  ErrorLog& errors() { return errors_; }
  LossReports& losses() { return losses_; }
  LookupCounts& counts() { return kernel_cache_.counts(); }
  KernelCache& kernel_cache() { return kernel_cache_; }
  RequestsInProgress& requests() { return requests_; }
  CallRecorder& calls() { return calls_; }
  InterruptedLocks& interrupted_locks() { return *interrupted_locks_; }
  RetriedPaths& retried_paths() { return *retried_paths_; }
  SharedMappings& shared_mappings() { return shared_mappings_; }
  StalePages& stale_pages() { return stale_pages_; }
  KernelSizes& sizes() { return sizes_; }
  // Answers granted locks that have to wait for the file's size.
  HelperThreads& lock_repliers() { return lock_repliers_; }
  DeferredAnswers& deferred() { return *deferred_; }
  // Set before the session's threads begin.
  DeviceTurns& device_turns() { return *device_turns_; }
  void SetDeviceTurns(std::unique_ptr<DeviceTurns> turns) { device_turns_ = std::move(turns); }
  const FileSystemOptions& options() const { return options_; }
  // Requests arrive from mount(2) on, but opens wait for the rest of the start: a descriptor keeps the read-ahead that it was opened with,
  // and `cairn umount` needs the status socket to learn what became of the writes.
  void SetStarting(bool starting);
  void AwaitStarted() const;
  // Whether what is written past the kernel's pages (FOPEN_DIRECT_IO) drops those in its way: Linux 6.6 and later do.
  bool direct_drops_pages() const { return direct_drops_pages_.load(); }
  void SetDirectDropsPages(bool drops) { direct_drops_pages_.store(drops); }

  InodeId ToInode(fuse_ino_t ino) const { return ino == FUSE_ROOT_ID ? options_.root : InodeId{ino}; }
  fuse_ino_t ToIno(InodeId inode) const { return inode == options_.root ? FUSE_ROOT_ID : inode.value(); }
  // As the kernel is to see it: with the ids of this machine.
  struct stat StatOf(const client::Attributes& attr, fuse_ino_t ino) const;
  const Ids& ids() const { return *options_.ids; }
  // `moment`: KernelCache::Moment() before the client was asked; kNotKept: the kernel is to ask again for the attributes. Counts the inode
  // as told: the answer has to follow, or counts().Remove.
  static constexpr std::optional<uint64_t> kNotKept = std::nullopt;
  fuse_entry_param TellEntry(const client::Entry& entry, std::optional<uint64_t> moment);

  // What is left of the inode, if `failure` says that the master has deleted it (kept_inode.h).
  std::optional<KeptInode> Removed(InodeId inode, const Status& failure);

  // Takes back `count` of the times that the kernel was told of the inode.
  void Forget(InodeId inode, uint64_t count);

  // Replies; each ends the request. `operation` and `inode` are the context of a failure.
  void ReplyError(fuse_req_t req, const char* operation, InodeId inode, const Status& status);
  void ReplyStatus(fuse_req_t req, const char* operation, InodeId inode, const Status& status);
  // For what makes, moves or removes a name: a directory that vanished on the way there twice is not there.
  void ReplyNameError(fuse_req_t req, const char* operation, InodeId directory, const Status& status);
  void ReplyEntry(fuse_req_t req, const client::Entry& entry, std::optional<uint64_t> moment);

 private:
  client::Client* client_ = nullptr;
  KernelCache& kernel_cache_;
  FileSystemOptions options_;
  const Clock* const clock_;
  FirstContact first_contact_;
  CallerWatch callers_;
  KernelRetries kernel_retries_;
  RequestGate gate_;
  WriteOrder write_order_;
  AppendCalls append_calls_;
  std::atomic<int64_t> waits_end_ns_{INT64_MAX};
  CopyUps copy_ups_{*this};
  ErrorLog errors_;
  LossReports losses_;
  std::atomic<bool> direct_drops_pages_{false};
  RequestsInProgress requests_;
  CallRecorder calls_;
  std::unique_ptr<InterruptedLocks> interrupted_locks_;
  std::unique_ptr<RetriedPaths> retried_paths_;
  SharedMappings shared_mappings_;
  StalePages stale_pages_;
  KernelSizes sizes_;
  HelperThreads lock_repliers_{256};
  std::unique_ptr<DeferredAnswers> deferred_;
  std::unique_ptr<DeviceTurns> device_turns_;
  std::atomic<bool> starting_{false};
  BoundFiles bound_files_{*this};
};

FileSystem& FileSystemOf(fuse_req_t req);
// fuse_file_info::fh of a file is the client's handle, with two marks: the kernel was told to go past its pages; it was opened to append.
inline constexpr uint64_t kPastPages = uint64_t{1} << 63;
inline constexpr uint64_t kToAppend = uint64_t{1} << 62;
inline client::Handle HandleOf(uint64_t fh) { return static_cast<client::Handle>(fh & ~(kPastPages | kToAppend)); }
inline client::Handle HandleOf(const fuse_file_info* file) { return HandleOf(file->fh); }
// Who asks, with ids of the cluster.
client::Caller CallerOf(fuse_req_t req);
// The same for what is made in their name; an error when it would have no owner.
Result<client::Caller> CreatorOf(fuse_req_t req);
// Fetches the inode's attributes for KernelSizes. Valid until the request is answered.
KernelSizes::Fetch AttributesFor(fuse_req_t req, InodeId inode);

// The groups of requests.
void AddNameOperations(fuse_lowlevel_ops& ops);
void AddAttributeOperations(fuse_lowlevel_ops& ops);
void AddFileOperations(fuse_lowlevel_ops& ops);
void AddDirectoryOperations(fuse_lowlevel_ops& ops);
void AddLockOperations(fuse_lowlevel_ops& ops);
void AddXattrOperations(fuse_lowlevel_ops& ops);

}  // namespace cairn::fuse
