// Values of the client library's interface. Thread-safety: values.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "common/ids.h"
#include "common/status.h"

namespace cairn::client {

// Supplementary groups as /proc has them, in those of the cluster. Outlives the client.
class GroupMap {
 public:
  virtual ~GroupMap() = default;
  virtual uint32_t GroupToCluster(uint32_t local_gid) const = 0;
};

// Capabilities (common/capabilities.h) that hold only for inodes with this owner and this group.
struct CapabilityGrant {
  uint32_t uid = 0;
  uint32_t gid = 0;
  uint32_t capabilities = 0;
};

// Who calls: the master checks permissions with it. Groups are fetched only when an answer depends on them.
struct Caller {
  uint32_t uid = 0;
  uint32_t gid = 0;
  // Process whose supplementary groups count (read from /proc when asked for); 0: the groups below.
  int32_t pid = 0;
  const GroupMap* group_map = nullptr;  // for what is read from /proc; null: they are the same
  std::vector<uint32_t> groups;
  // Taken from the mode of what is created, unless the directory has a default ACL.
  uint32_t umask = 0;
  // Those that hold for every inode. Empty: all for uid 0, none for others.
  std::optional<uint32_t> capabilities;
  std::vector<CapabilityGrant> grants;
  bool from_kernel = false;  // a mount's request: the right to list a directory was checked when it was opened
};

enum class FileType : uint8_t { kRegular = 1, kDirectory, kSymlink, kFifo, kSocket, kCharDevice, kBlockDevice };

struct TimeSpec {
  int64_t seconds = 0;
  uint32_t nanos = 0;
  auto operator<=>(const TimeSpec&) const = default;
};

struct Attributes {
  InodeId inode;
  FileType type = FileType::kRegular;
  uint32_t mode = 0;       // 07777
  uint32_t nlink = 0;
  uint32_t uid = 0;
  uint32_t gid = 0;
  uint64_t rdev = 0;
  uint64_t size = 0;       // bytes
  uint64_t blocks_512 = 0;
  uint64_t chunk_bytes = 0;
  TimeSpec atime, mtime, ctime, btime;
  uint64_t generation = 0;
  bool has_acl = false;
  uint64_t volume = 0;     // the root inode of its volume; 0: the root volume
  bool read_only = false;  // in a snapshot, or in a volume that was read-only when this was fetched
};

// How long (nanoseconds) an answer may be cached by the kernel: what is left of the lease it rests on; 0 without one.
inline constexpr char kCapability[] = "security.capability";

struct Entry {
  Attributes attr;
  int64_t valid_ns = 0;        // attributes
  int64_t entry_valid_ns = 0;  // the name
};

struct DirectoryEntry {
  std::string name;
  InodeId inode;
  FileType type = FileType::kRegular;
  uint64_t cursor = 0;         // pass to ReadDirectory to go on after this entry
  std::optional<Entry> entry;  // with attributes when asked for
};

// Opaque handle of an open file.
enum class Handle : uint64_t { kNone = 0 };

struct SetAttributes {
  std::optional<uint32_t> mode, uid, gid;
  std::optional<uint64_t> size;
  std::optional<TimeSpec> atime, mtime;
  bool atime_now = false;
  bool mtime_now = false;
  bool kill_priv = false;
  // ftruncate: the size is changed through this handle, which is open for writing. The right to it was established then, and
  // holds whatever the mode says now.
  Handle by_handle = Handle::kNone;
  bool only_grow = false;  // fallocate: a file that is larger by then stays as it is
};

struct SpaceUsage {
  uint64_t total_bytes = 0, free_bytes = 0, available_bytes = 0, files = 0, files_free = 0;
  uint64_t trash_bytes = 0;  // of deleted files that are kept; counted as used
};

struct QuotaUse {
  std::string path;
  uint64_t limit_bytes = 0, limit_inodes = 0;  // 0: none
  uint64_t used_bytes = 0, used_inodes = 0;
  InodeId inode;
};

// UsageOp and UsageResult of proto/cairn/quota.proto.
struct UsageQuery {
  bool with_quotas = false;
  bool alone = false;
};
struct TreeUsage {
  bool exact = false;  // otherwise the four totals are 0, and only a walk finds them
  uint64_t bytes = 0, allocated_bytes = 0, files = 0, directories = 0;
  std::vector<QuotaUse> quotas;
  bool counting = false;
};

// When reading moves the time of last access.
enum class AccessTimes : uint8_t {
  kNever,
  kRelative,  // when it is not after the last change, or a day old: as local file systems do by default
  kAlways,
};

struct OpenFlags {
  bool read = true;
  bool write = false;
  bool append = false;
  bool truncate = false;
  bool direct = false;   // O_DIRECT: a write returns after W replicas applied it
  bool sync = false;     // O_SYNC / O_DSYNC: a write returns after it is durable on W replicas
  bool no_atime = false; // O_NOATIME: reading does not move the time of last access
  bool execute = false;  // execve: permission to execute is enough to read
};

// Changes to a file were accepted, and are gone.
struct DataLoss {
  int64_t at_ns = 0;  // when that was noticed, on the client's clock; each loss of a file has a later time. 0: there is none
  Status status;
  bool of_writer = false;  // the handle that was asked is open for writing
};

// Those of OpenFlags that fcntl(F_SETFL) may change while a file is open.
struct StatusFlags {
  bool append = false;
  bool direct = false;
  bool sync = false;
  bool no_atime = false;
  // Set by a mount.
  bool uncached = false;  // the read bypasses the kernel's pages, although the program did not ask for that
  bool mapped = false;    // the write is of pages that were changed through a mapping
};

// Whether a process that makes a lock call maps the file shared and writable.
enum class Mapping : bool { kNotSought, kPossible };

// What becomes of chunks that nobody changes; an absent field is inherited.
struct ColdPolicy {
  std::optional<uint64_t> after_seconds;     // 0: nothing becomes cold
  std::optional<std::string> storage_class;  // empty: as for other chunks
  std::optional<uint32_t> data_fragments;    // k; 0: no erasure code
  uint32_t parity_fragments = 0;             // m; 0: N - 1
  std::optional<bool> compress;
  bool operator==(const ColdPolicy&) const = default;
};

// How files below a directory are stored; 0 or empty is inherited from the parent directory.
struct Policy {
  uint32_t replicas = 0;       // N
  uint32_t write_quorum = 0;   // W, 1 <= W <= N; 0 with replicas set means majority
  uint64_t chunk_bytes = 0;    // power of two, for files created from now on
  std::string failure_domain;  // "server", "host", "rack" or "zone"
  std::string storage_class;   // tag that disks must carry
  std::optional<uint32_t> scatter_width;  // copysets: how many others a server shares chunks with; 0: any; absent: inherited
  std::optional<uint64_t> trash_seconds;  // how long deleted files are kept; 0: not at all; absent: inherited
  ColdPolicy cold = {};
  bool operator==(const Policy&) const = default;
};
struct PolicyPair {
  Policy own;        // as set on this directory
  Policy effective;  // with what it inherits
};

// A deleted file that is kept for a while.
struct TrashEntry {
  InodeId inode;
  std::string path;  // where it was
  FileType type = FileType::kRegular;
  uint64_t size = 0;
  uint32_t owner = 0;
  uint32_t deleted_by = 0;
  TimeSpec deleted;
  TimeSpec expires;
  InodeId parent;  // the directory it was in
};

enum class LockKind : uint8_t { kUnlock, kShared, kExclusive };
struct LockRequest {
  Handle handle = Handle::kNone;
  bool flock = false;             // otherwise a record lock (fcntl)
  LockKind kind = LockKind::kShared;
  uint64_t owner = 0;             // the kernel's: the files of a process, or an open file
  uint64_t start = 0;
  uint64_t end = INT64_MAX;       // inclusive
  int32_t pid = 0;
  bool wait = false;
  bool open_description = false;  // known to be F_OFD_*: never EDEADLK
};
// A lock that is in the way of another one.
struct LockHolder {
  LockKind kind = LockKind::kShared;
  uint64_t start = 0;
  uint64_t end = INT64_MAX;
  int32_t pid = 0;  // 0: on another mount
};
using LockDone = std::function<void(const Status&)>;
enum class Cancelling : uint8_t {
  kAsk,     // the caller still waits for the outcome: the lock, or kInterrupted
  kGiveUp,  // the caller is gone: kInterrupted at once, and nothing is kept
};

}  // namespace cairn::client
