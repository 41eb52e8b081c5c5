// The client library: everything that the mount and the CLI do with files goes through this.
//
// One Client is one session with the master. Leases make most calls local: what was looked up stays valid until it is
// recalled. Writes are buffered under the write lease and sent to all replicas in parallel; Close waits for the write quorum, Fsync
// for its disks and for the metadata. Errors of buffered writes surface at the next Write, Close or Fsync of a handle, once per handle.
//
//   auto client = Client::Connect(options);
//   auto created = client->Create(caller, kRootInode, "a", {.mode = 0644}, {.write = true});
//   client->Write(created->handle, 0, bytes);  client->Close(created->handle);
//
// Every wait is bounded (options.*_timeout_ms, unless options.hard) or ends when `interrupted` returns true (see InterruptScope).
// Thread-safety: all methods may be called from any thread; calls on one handle may overlap. No method may be called from
// within a listener.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "client/types.h"
#include "common/clock.h"

namespace cairn::net {
class TlsContext;
}

namespace cairn::proto {
class ClientHandover;
class SnapshotReply;
class SnapshotRequest;
}  // namespace cairn::proto

namespace cairn::client {

struct ClientOptions {
  std::vector<std::string> masters;             // host:port; one of several masters is enough
  std::string name;                             // shown to administrators; empty: host:pid
  uint64_t dirty_limit_bytes = 128ull << 20;    // buffered writes of all files; writers wait beyond it
  uint64_t window_bytes = 8ull << 20;           // in flight per file
  uint64_t read_ahead_bytes = 8ull << 20;       // per sequential stream
  uint64_t cache_bytes = 64ull << 20;           // read ahead; as much for descriptors that bypass the kernel's cache, and half for the ends of files written a moment ago
  // Cached inodes. Those outside snapshots also stay below what the master lets a session have (master/runtime/options.h).
  size_t max_leases = 90'000;
  int64_t request_timeout_ms = 30'000;          // for the master to answer before an operation fails
  int64_t write_timeout_ms = 10'000;            // below the write quorum before an error (EIO)
  int64_t connect_timeout_ms = 10'000;          // first contact
  AccessTimes access_times = AccessTimes::kNever;
  int64_t access_times_ms = 10'000;             // the master hears of them so much later at most
  // False: the data path follows the master's write timeout. True: write_timeout_ms holds, also for reads
  // and for requests that the master holds up for lack of chunkservers.
  bool override_write_timeout = false;
  // Calls wait for the master and for chunkservers without limit. write_timeout_ms bounds only SyncAll and
  // the destructor.
  bool hard = false;
  // Resolve paths and set policies whatever the caller's uid, and without root squash. Has no effect unless
  // the identity or the token is an administrator's.
  bool as_administrator = false;
  std::string admin_token;
  // A directory that `cairn join` filled. Empty: CAIRN_IDENTITY, the usual places, or a master on this machine.
  std::string identity;
  // Compress file data between this client and chunkservers that can, where it shrinks.
  bool compress = false;
  std::string version;  // of the program, shown to administrators
  // For programs that may be killed: others then wait for a fraction of a second, not for a lease term. The price is
  // frequent renewals while the client is in use, and no reads or writes while the master is away.
  bool brief_leases = false;
  bool as_gateway = false;  // prefer an identity of that role
  // Continues the session, handles and locks of another client (client/handover.h). Connect then waits for no master.
  const proto::ClientHandover* inherited = nullptr;
  const GroupMap* inherited_groups = nullptr;  // for the callers of those handles
  // Reads prefer chunkservers there. Empty: CAIRN_RACK and CAIRN_ZONE.
  std::string rack = {};
  std::string zone = {};
  // A file is synced before a rename puts it in the place of another, so that a power cut leaves one of the two.
  bool rename_sync = true;
  // For a mount, whose kernel may drop an error or give it to another process: calls do not report earlier losses. The caller
  // does, from Client::LastLoss.
  bool caller_reports_losses = false;
  // Among several identities, take an administrator's before a host's. Unlike as_administrator, root squash still applies.
  bool prefers_admin_identity = false;
  // For a mount: changes of names are answered at once and sent later (docs/design/write-behind.md). Records, transactions, objects
  // and the trash do not see that queue.
  bool write_behind = false;
};

class ChangeFeed;    // client/feed/change_feed.h
class Handover;      // client/handover.h
class Objects;       // client/objects/objects.h
class RecordFiles;   // client/records/record_files.h
class Replicas;      // client/replicas/replicas.h
class Transactions;  // client/transactions/transactions.h

// Told when something cached must go. Called from a thread of the library that holds no lock; the listener may block (it
// calls into the kernel), must not call the client, and the lease is returned only after it came back.
class CacheListener {
 public:
  virtual ~CacheListener() = default;
  // Attributes, and with `data` the cached pages, of an inode.
  virtual void InvalidateInode(InodeId inode, bool data) = 0;
  // Pages of [begin, end) alone.
  virtual void InvalidatePages(InodeId inode, uint64_t begin, uint64_t end) = 0;
  // After InvalidateInode with `data`. Returns when pages that the kernel had begun to write back by itself have arrived too.
  virtual void AwaitWriteBack(InodeId) {}
  // The names of a directory, also those that were known not to exist. May wait for seconds to pass, but for no request: that may be waiting
  // for this recall.
  virtual void InvalidateNames(InodeId directory) = 0;
  // This client has removed the inode's last name; called by the thread that did. True: the listener answers for the inode from now on,
  // so the client does not keep its attributes.
  virtual bool KeepRemoved(const Attributes&, const std::string& /*link_target*/) { return false; }
  // Whether a program works in the directory. Asked only of those that S3 would remove with their last object.
  virtual bool InUse(InodeId) { return false; }
  // A closed file's lease goes for lack of room. True: its pages stay, and KeptPages returns `version`, which is not 0, until
  // ClearKeptPages or until the listener has dropped the whole inode. False if it has another version already. None of the three blocks.
  virtual bool KeepPages(InodeId, uint64_t /*version*/) { return false; }
  virtual uint64_t KeptPages(InodeId) { return 0; }
  virtual void ClearKeptPages(InodeId) {}
};

struct Created {
  Entry entry;
  Handle handle = Handle::kNone;
};
struct CreateMode {
  uint32_t mode = 0644;    // Caller.umask is applied to it
  bool exclusive = false;
};

// What is left of a call that did not wait. Empty: it has succeeded. Otherwise a thread that may wait has to run it for the result.
using Remainder = std::function<Status()>;
// Called once, from any thread, perhaps before the call returns; must not block.
using Confirmed = std::function<void(Remainder)>;
enum class Sender : bool { kThisThread, kAnother };

// While an InterruptScope lives, waits of this thread end with kInterrupted soon after `interrupted` returns true. `waiting` (may be empty) is
// called before the usual waits, for a server, a lease or room; locks may be held then, so of the client it may call SendHeld(kAnother) alone.
class InterruptScope {
 public:
  explicit InterruptScope(std::function<bool()> interrupted, std::function<void()> waiting = nullptr);
  ~InterruptScope();
  InterruptScope(const InterruptScope&) = delete;
  InterruptScope& operator=(const InterruptScope&) = delete;
};

// Counters since the start; see docs/reference/metrics.md.
struct ClientStats {
  std::string cluster_id;              // 32 hex digits
  uint64_t master_requests = 0;        // round trips on the session, without renewals and times of last access
  uint64_t data_requests = 0;          // frames sent to chunkservers
  uint64_t bytes_read = 0, bytes_written = 0;
  uint64_t local_reads = 0;            // from the files of a chunkserver of this machine, without a request
  uint64_t local_read_bytes = 0;       // by them, with what was read ahead
  uint64_t bytes_copied = 0;           // from file to file by chunkservers
  uint64_t bytes_copied_here = 0;      // of copies, what came through this client after all
  uint64_t bytes_relayed = 0;          // sent to one chunkserver, for it to forward to the other replicas
  uint64_t relay_fallbacks = 0;        // relayed writes that had to be sent again
  uint64_t lease_recalls = 0;
  uint64_t dirty_bytes = 0;
  uint64_t leases = 0;
  uint64_t locks_decided_here = 0;     // lock requests that needed no round trip
  uint64_t locks_held = 0, locks_waiting = 0;
  std::vector<std::string> servers_down;  // "cs3 (10.0.0.3:9410)", as the master last said
  std::string state;                   // "connected" or what it is waiting for, for people
  std::string leader;                  // address of the master in use; empty while there is none
  uint64_t leader_epoch = 0;           // the highest seen; 0 with a single master
  std::vector<std::string> known_masters;  // as the leader last listed them
  std::string security;                    // "open", "switching" or "enforced"
  std::string identity;                    // its name; empty: there is none
  std::string identity_role;
  int64_t certificate_expires_unix_seconds = 0;
  std::shared_ptr<const net::TlsContext> certificate;  // with which to serve these figures over HTTPS
  uint64_t bytes_compressed = 0;         // file data that was sent or received compressed, at its plain size
  uint64_t compression_saved_bytes = 0;  // by how much it shrank
  uint64_t unsynced_renames = 0;         // replaced a file although their source could not be synced
  uint64_t servers_up = 0;               // as the master last said
  bool lacks_volumes = false;            // the identity did not see every volume when it connected
  // With ClientOptions::write_behind.
  uint64_t queued_changes = 0, queued_bytes = 0, leased_directories = 0;
  uint64_t changes_written_behind = 0, changes_discarded = 0;
  std::vector<std::string> last_discarded;  // the first few of the latest discard: "create /a/b"
  std::string discard_reason;
};

class Client {
 public:
  static Result<std::unique_ptr<Client>> Connect(const ClientOptions& options, CacheListener* listener = nullptr,
                                                 const Clock* clock = SystemClock::Get());
  virtual ~Client() = default;  // flushes what can be flushed, ends the session

  // Namespace.
  virtual Result<Entry> Lookup(const Caller&, InodeId parent, const std::string& name) = 0;  // kNotFound: see NegativeValidNanos
  // How long a failed lookup in `parent` may be cached (its directory lease); 0: not at all.
  virtual int64_t NegativeValidNanos(InodeId parent) = 0;
  virtual Result<Entry> GetAttr(const Caller&, InodeId inode) = 0;
  virtual Result<Entry> SetAttr(const Caller&, InodeId inode, const SetAttributes&) = 0;
  virtual Status Access(const Caller&, InodeId inode, uint32_t mask) = 0;
  virtual Result<std::string> ReadLink(const Caller&, InodeId inode) = 0;
  // As ReadLink, if that needs no request.
  virtual std::optional<std::string> CachedLinkTarget(InodeId) { return std::nullopt; }
  virtual Result<Created> Create(const Caller&, InodeId parent, const std::string& name, CreateMode, OpenFlags) = 0;
  virtual Result<Entry> Mkdir(const Caller&, InodeId parent, const std::string& name, uint32_t mode) = 0;
  virtual Result<Entry> Mknod(const Caller&, InodeId parent, const std::string& name, FileType, uint32_t mode, uint64_t rdev) = 0;
  virtual Result<Entry> Symlink(const Caller&, InodeId parent, const std::string& name, const std::string& target) = 0;
  virtual Result<Entry> Link(const Caller&, InodeId inode, InodeId new_parent, const std::string& new_name) = 0;
  virtual Status Unlink(const Caller&, InodeId parent, const std::string& name) = 0;
  virtual Status Rmdir(const Caller&, InodeId parent, const std::string& name) = 0;
  virtual Status Rename(const Caller&, InodeId parent, const std::string& name, InodeId new_parent,
                        const std::string& new_name, uint32_t flags) = 0;
  // Entries after `cursor` (0: from the start), at most `max`; an empty answer is the end. "." and ".." are not included.
  virtual Result<std::vector<DirectoryEntry>> ReadDirectory(const Caller&, InodeId inode, uint64_t cursor, size_t max,
                                                            bool with_attributes) = 0;
  // A program read the directory or the target of the symbolic link: its time of last access moves as access_times says. (For
  // files, Read does that.)
  virtual void NoteAccess(InodeId inode) = 0;
  // Replaces ClientOptions::access_times.
  virtual void SetAccessTimes(AccessTimes) {}
  virtual Result<InodeId> ParentOf(const Caller&, InodeId directory) = 0;
  // kStaleHandle unless the inode is `directory` or has a name below it. kNotSupported with a master of the first release.
  virtual Status CheckWithin(InodeId /*inode*/, InodeId /*directory*/) { return {StatusCode::kNotSupported, "this client cannot locate inodes"}; }
  // One of its paths in the cluster, for people. Always asks the master.
  virtual Result<std::string> ShownPath(InodeId) { return Status(StatusCode::kNotSupported, "this client cannot locate inodes"); }
  virtual Result<std::string> GetXattr(const Caller&, InodeId inode, const std::string& name) = 0;
  virtual Result<std::vector<std::string>> ListXattr(const Caller&, InodeId inode) = 0;
  virtual Status SetXattr(const Caller&, InodeId inode, const std::string& name, const std::string& value, uint32_t flags) = 0;
  virtual Status RemoveXattr(const Caller&, InodeId inode, const std::string& name) = 0;
  virtual Result<SpaceUsage> StatFs(InodeId inode) = 0;
  // The totals of a directory without a walk, and its quotas. kNotSupported below feature level 4.
  virtual Result<TreeUsage> GetUsage(const Caller&, InodeId directory, UsageQuery query) {
    return Status(StatusCode::kNotSupported, "this client has no usage totals");
  }
  // kQuotaExceeded if writing the range would not fit the file's quotas now. Reserves nothing.
  virtual Status CheckQuota(Handle handle, uint64_t offset, uint64_t length) { return Status::Ok(); }
  // SetPolicyOp and GetPolicyOp. Set replaces what the directory has of its own; root of the cluster only (kNotPermitted).
  virtual Result<PolicyPair> GetPolicy(const Caller&, InodeId directory) = 0;
  virtual Result<PolicyPair> SetPolicy(const Caller&, InodeId directory, const Policy& own) = 0;
  // The trash (session.proto). List: those after `after`, empty at the end. Undelete: where it was when
  // new_parent is none; the name has to be given (that of its entry, for example).
  virtual Result<std::vector<TrashEntry>> ListTrash(const Caller&, InodeId after) = 0;
  virtual Result<Entry> Undelete(const Caller&, InodeId inode, InodeId new_parent,
                                 const std::string& new_name) = 0;
  virtual Status PurgeTrash(const Caller&, const std::vector<InodeId>& inodes) = 0;
  // One round trip about snapshots, clones or mirrors (snapshot_ops.proto). The caller repeats it while the
  // reply is unfinished. kNotSupported with an older master.
  virtual Status SnapshotCall(const Caller&, const proto::SnapshotRequest&, proto::SnapshotReply*) {
    return {StatusCode::kNotSupported, "this client has no snapshots"};
  }

  // Files.
  virtual Result<Handle> Open(const Caller&, InodeId inode, OpenFlags) = 0;
  // May the kernel keep the pages it has from an earlier open (nothing changed since)?
  virtual bool MayKeepCache(Handle) = 0;
  // Whether another client asked for the file a short time before it was opened. The kernel's pages are no place for such a file: while
  // changes of others are under way it may believe in the size of before.
  virtual bool OpenedShared(Handle) = 0;
  // Reads up to buffer.size() bytes; fewer only at the end of the file. `now`: absent when they are as the file was opened.
  virtual Result<size_t> Read(Handle, uint64_t offset, std::span<std::byte> buffer,
                              const std::optional<StatusFlags>& now = std::nullopt) = 0;
  // With append, offset is ignored and the end of the file is used. Returns the offset written at.
  virtual Result<uint64_t> Write(Handle, uint64_t offset, std::span<const std::byte> data,
                                 const std::optional<StatusFlags>& now = std::nullopt) = 0;
  // fallocate modes: keep_size (allocate nothing, promise nothing beyond size), punch and zero.
  virtual Status Zero(Handle, uint64_t offset, uint64_t length, bool keep_size) = 0;
  // copy_file_range(2): the chunkservers copy by themselves what they can, the rest goes through here. Holes stay holes. Answers how
  // many bytes were copied; 0 only at the end of `from`. Fewer than asked for: its end, an interruption, or simply enough for one call.
  virtual Result<uint64_t> CopyRange(Handle from, uint64_t from_offset, Handle to, uint64_t to_offset, uint64_t length) = 0;
  // lseek(2) with SEEK_DATA (or SEEK_HOLE); nullopt stands for ENXIO.
  virtual Result<std::optional<uint64_t>> Seek(Handle, uint64_t offset, bool data) = 0;
  // Everything written through this handle is on W replicas (memory); returns and clears the handle's pending error.
  virtual Status Flush(Handle) = 0;
  // Flush, and Write with the flag `direct` alone, for callers that serve many: no thread waits for the quorum. The handle stays open until
  // `done`. What these hand over leaves with SendHeld, so that several go in one message, or with anything else that is sent.
  virtual void FlushThen(Handle, Confirmed done) = 0;
  virtual void WriteThen(Handle, uint64_t offset, std::span<const std::byte> data, Confirmed done) = 0;
  virtual void SendHeld(Sender) = 0;
  // As Flush, and durable on W replicas and at the master (data_only: the size too, other attributes not).
  virtual Status Fsync(Handle, bool data_only) = 0;
  virtual Status FsyncInode(InodeId inode) = 0;       // directories: durable at the master
  virtual Status Close(Handle) = 0;                   // as Flush; the handle is gone afterwards whatever is returned
  // The latest loss in the handle's file since it was opened, reported or not. Waits for no server.
  virtual DataLoss LastLoss(Handle) { return {}; }
  // With caller_reports_losses: a program has certainly seen a call fail, so the Fsync of a later open does not repeat that.
  virtual void NoteFailureSeen(Handle) {}
  // Likewise: a Write that no program waits for has failed, and counts as a loss. False: the caller has to report it.
  virtual bool NoteLostWrite(Handle, const Status&) { return false; }
  // The end of a mount: every dirty file as Fsync, then all disks as SyncEverything, which only warns if some do not answer.
  virtual Status SyncAll() = 0;
  // What anybody has closed or flushed so far is on the disks of all chunkservers that are up, and at the master. Names those that do not say so.
  virtual Status SyncEverything() = 0;
  // kIoError if a power cut has rolled back this file, or one below this directory, whoever wrote it. Each is reported only once in the
  // cluster. For a directory it waits while the master is still looking for such files.
  virtual Status ReportRollbacks(const Caller&, InodeId) { return Status::Ok(); }

  // File locks of the whole cluster (client/locks/lock_client.h). BeginLock names a request; RunLock starts it and never waits;
  // `done` is called once, from any thread, and must not block: ok, kWouldBlock, kInterrupted, kDeadlock, ...
  virtual uint64_t BeginLock(const LockRequest&, LockDone done) = 0;
  virtual void RunLock(uint64_t ticket) = 0;
  // A signal came. False when `done` was called, or is being called.
  virtual bool CancelLock(uint64_t ticket, Cancelling) = 0;
  virtual Result<std::optional<LockHolder>> TestLock(const Caller&, const LockRequest&) = 0;
  // A process (`owner`) closed a descriptor of the handle: its record locks on the file go.
  virtual Status ReleaseRecordLocks(Handle, uint64_t owner) = 0;
  // False: nobody here has a lock on the handle's file or asks for one, so ReleaseRecordLocks has nothing to do.
  virtual bool MayBeLocked(Handle) = 0;
  // Before a lock call on a file that may be mapped through this handle. True: changed pages may stay in the kernel, and the client has
  // its listener write them back before others can see the file. With kNotSought, only if it owes that already. Does not block.
  virtual bool DeferMappedPages(Handle, Mapping) { return false; }
  // Before Close: what the open file owns itself goes. flock_owner: 0 if it has no flock.
  virtual void ReleaseHandleLocks(Handle, uint64_t flock_owner) = 0;
  // Every lock request ends with kCancelled, and none is begun any more: nobody is there for the answers.
  virtual void AbandonLocks() = 0;

  // For a process that is about to be stopped: writes back and returns every lease, so that no other client
  // waits for this one. Calls that need the master then block until Resume. Handles and locks stay valid.
  // An InterruptScope ends the wait, but not the write-back.
  virtual void Suspend() {}
  virtual void Resume() {}

  // Primitives for programs (docs/programming/). They live as long as the client. Null only in test doubles.
  virtual RecordFiles* records() { return nullptr; }
  virtual Transactions* transactions() { return nullptr; }
  virtual ChangeFeed* feed() { return nullptr; }
  virtual Replicas* replicas() { return nullptr; }
  virtual Objects* objects() { return nullptr; }
  virtual Handover* handover() { return nullptr; }

  // The kernel forgot an inode: nothing about it needs to be kept for its sake.
  virtual void Forget(InodeId inode) = 0;
  virtual ClientStats Stats() = 0;
};

// Paths over a Client, for the CLI: resolves with symlinks (at most 40), on behalf of `caller`.
// Errors as open(2) gives them for a path.
Result<Entry> ResolvePath(Client& client, const Caller& caller, const std::string& path, bool follow_last);
// The same with every directory on the way, from the root; `path` of a step is without symlinks.
struct PathStep { std::string path; Entry entry; };
Result<std::vector<PathStep>> ResolveSteps(Client& client, const Caller& caller, const std::string& path, bool follow_last);
// The directory that holds the last component of `path`, and that component.
struct ParentAndName { InodeId parent; std::string name; };
Result<ParentAndName> ResolveParent(Client& client, const Caller& caller, const std::string& path);

}  // namespace cairn::client
