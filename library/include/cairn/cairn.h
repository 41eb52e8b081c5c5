// libcairn: files, record files, transactions and change feeds of a Cairn cluster, without a mount.
// The manual is /usr/share/doc/cairn/docs/programming/c.md.
//
//   cairn_handle cluster = cairn_connect("m1.example:9400", NULL);
//   if (cluster < 0 || cairn_write_file(cluster, "/hello", "hi", 2, 0, 0666) < 0) puts(cairn_last_error());
//   cairn_close(cluster);
//
// A negative result is a negated errno value, and cairn_last_error() explains it. Paths start at the root of
// the cluster. Every function may be called from any thread, but not from a signal handler. After fork, the
// child's handles are invalid and it connects again.
#ifndef CAIRN_CAIRN_H_
#define CAIRN_CAIRN_H_

#include <errno.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

// Each of these has no other meaning in this library.
#define CAIRN_ECONFLICT EAGAIN      // a precondition does not hold; nothing has changed
#define CAIRN_EUNKNOWN EINPROGRESS  // the change may or may not have happened
#define CAIRN_EEXPIRED EKEYEXPIRED  // the feed no longer has the changes after the cursor
#define CAIRN_ETRIMMED EIDRM        // the record file no longer has the offset
#define CAIRN_ESEALED ESHUTDOWN     // the record file takes, or has, no more records

#define CAIRN_MAX_RECORD_BYTES 1048576
#define CAIRN_MAX_BATCH_RECORDS 65536
#define CAIRN_MAX_BATCH_BYTES 67108864
#define CAIRN_MAX_PUT_BYTES 1048576
#define CAIRN_MAX_STEPS 128
#define CAIRN_CURSOR_BYTES 64      // with the final zero
#define CAIRN_CLUSTER_ID_BYTES 33  // with the final zero

// Flags. Each function names those that it takes, and refuses the others.
#define CAIRN_READ 0x1u
#define CAIRN_WRITE 0x2u
#define CAIRN_CREATE 0x4u
#define CAIRN_EXCLUSIVE 0x8u  // -EEXIST if the name exists
#define CAIRN_TRUNCATE 0x10u
#define CAIRN_APPEND 0x20u
#define CAIRN_SYNC 0x40u         // return only when the data is on the write quorum's disks
#define CAIRN_QUORUM 0x80u       // compare the content of a read quorum of replicas
#define CAIRN_QUORUM_ALL 0x100u  // compare all replicas
#define CAIRN_NOFOLLOW 0x200u    // do not follow a symbolic link at the end of the path
#define CAIRN_COMPRESS 0x400u    // compress file data on the network
#define CAIRN_CONSUMED 0x800u    // trim what every consumer has committed
#define CAIRN_FORCE 0x1000u      // trim past consumers

// A connection, file, producer, reader or watch. Positive, and never reused. One that is closed, of another
// kind, or from before a fork gives -EBADF.
typedef int64_t cairn_handle;

// For example "0.1.0".
const char* cairn_library_version(void);
// One line of UTF-8 about this thread's latest failed call. Valid until its next call.
const char* cairn_last_error(void);
// Frees a result that is marked "free it", with all that it points to. Accepts NULL.
void cairn_free(void* result);

// From now on, a call of this thread gives up within about 0.1 s once `*flag` is not 0, or once it has lasted
// `limit_ms`. A signal handler or another thread may set the flag. NULL and 0 mean never. The call then
// returns -ECANCELED or CAIRN_EUNKNOWN, and a change that it had sent may still happen, once.
void cairn_cancel_when(const volatile int* flag, int64_t limit_ms);

// ---- Connections

// Zero means the default.
typedef struct cairn_options {
  uint32_t size;               // sizeof(cairn_options)
  uint32_t flags;              // CAIRN_COMPRESS
  const char* identity;        // a directory that `cairn join` filled; default: as for the `cairn` command
  const char* name;            // shown by `cairn session list`; default: host:pid
  int64_t connect_timeout_ms;  // default 10 s; each timeout is at most a day
  int64_t request_timeout_ms;  // for the master's answer; default 30 s
  int64_t data_timeout_ms;     // for a quorum of chunkservers; default: the cluster's write timeout
} cairn_options;

// `masters` is "host[:port][,...]", or NULL to find the cluster as the `cairn` command does. `options` may be
// NULL. The connection keeps the user, groups and umask that the process has now.
cairn_handle cairn_connect(const char* masters, const cairn_options* options);
// The 32 hex digits that tell this cluster from others.
int cairn_cluster_id(cairn_handle cluster, char id[CAIRN_CLUSTER_ID_BYTES]);
// Closes a handle of any kind, whatever it returns. A file is flushed. A connection closes all that was
// opened through it. Calls that wait on the handle in other threads are interrupted.
int cairn_close(cairn_handle handle);
// Closes every connection of the process, as exit does. For a program that is about to end in another way.
void cairn_close_all(void);

// ---- Names

typedef struct cairn_time {
  int64_t seconds;  // since 1970
  int64_t nanoseconds;
} cairn_time;

typedef struct cairn_attributes {
  uint64_t inode;
  uint64_t size;
  uint64_t allocated_bytes;
  uint64_t chunk_bytes;
  uint32_t mode;  // type and permissions, as st_mode
  uint32_t nlink;
  uint32_t uid;
  uint32_t gid;
  cairn_time atime, mtime, ctime, btime;
} cairn_attributes;

typedef struct cairn_entry {
  const char* name;
  cairn_attributes attributes;  // only inode and type if the directory may be read but not searched
} cairn_entry;

// Flags: CAIRN_NOFOLLOW.
int cairn_stat(cairn_handle cluster, const char* path, uint32_t flags, cairn_attributes* attributes);
// Returns the number of entries, sorted by name, without "." and "..". `*entries`: free it.
int64_t cairn_list(cairn_handle cluster, const char* path, cairn_entry** entries);
int cairn_mkdir(cairn_handle cluster, const char* path, uint32_t mode);
int cairn_rmdir(cairn_handle cluster, const char* path);
int cairn_unlink(cairn_handle cluster, const char* path);
// Flags: CAIRN_EXCLUSIVE.
int cairn_rename(cairn_handle cluster, const char* from, const char* to, uint32_t flags);
int cairn_symlink(cairn_handle cluster, const char* target, const char* path);
// `*target`: free it.
int cairn_readlink(cairn_handle cluster, const char* path, char** target);
int cairn_chmod(cairn_handle cluster, const char* path, uint32_t mode);
// NULL means the present time.
int cairn_set_times(cairn_handle cluster, const char* path, const cairn_time* atime, const cairn_time* mtime);

// ---- Files

// Flags: CAIRN_READ, CAIRN_WRITE or both; CAIRN_CREATE (with `mode`), CAIRN_EXCLUSIVE, CAIRN_TRUNCATE,
// CAIRN_APPEND, CAIRN_SYNC, CAIRN_NOFOLLOW; without CAIRN_WRITE also CAIRN_QUORUM or CAIRN_QUORUM_ALL.
cairn_handle cairn_open(cairn_handle cluster, const char* path, uint32_t flags, uint32_t mode);
// Returns the number of bytes read: fewer than `size` only at the end of the file.
int64_t cairn_pread(cairn_handle file, void* buffer, size_t size, uint64_t offset);
// Returns `size`. CAIRN_APPEND ignores `offset`. The data is buffered: check cairn_flush or cairn_close.
int64_t cairn_pwrite(cairn_handle file, const void* data, size_t size, uint64_t offset);
int cairn_fstat(cairn_handle file, cairn_attributes* attributes);
int cairn_truncate(cairn_handle file, uint64_t size);
// Waits until the write quorum has the data.
int cairn_flush(cairn_handle file);
// Waits until data and metadata are on disk.
int cairn_fsync(cairn_handle file);
// Returns how many differing replicas the quorum reads of this handle have found since the previous call.
// `*report`, unless `report` is NULL, has a line for each: free it.
int64_t cairn_differences(cairn_handle file, char** report);

// Returns the file's size. `*data`, which a zero byte follows: free it.
// Flags: CAIRN_QUORUM, CAIRN_QUORUM_ALL, CAIRN_NOFOLLOW.
int64_t cairn_read_file(cairn_handle cluster, const char* path, uint32_t flags, void** data);
// Creates or overwrites a file, and flushes it. Not atomic: for that, see CAIRN_PUT.
// Flags: CAIRN_EXCLUSIVE, CAIRN_APPEND, CAIRN_SYNC, CAIRN_NOFOLLOW.
int cairn_write_file(cairn_handle cluster, const char* path, const void* data, size_t size, uint32_t flags,
                     uint32_t mode);
// Has the chunkservers copy a file, and returns its size. Not atomic. Flags: CAIRN_EXCLUSIVE, CAIRN_SYNC.
int64_t cairn_copy(cairn_handle cluster, const char* from, const char* to, uint32_t flags);

typedef struct cairn_replica {
  const char* server;  // for example "cs3"
  const char* address;
  const char* host;
  const char* rack;
  const char* zone;
  int32_t up;
} cairn_replica;

typedef struct cairn_chunk {
  uint64_t offset;
  uint64_t length;
  uint64_t id;
  size_t replica_count;
  const cairn_replica* replicas;
} cairn_chunk;

// Returns the number of the file's chunks, in order. Holes have none. `*chunks`: free it.
int64_t cairn_locate(cairn_handle cluster, const char* path, cairn_chunk** chunks);

// ---- Record files

// In place of an offset: the oldest record that is left, and the next one to be appended.
#define CAIRN_START UINT64_C(0x8000000000000001)
#define CAIRN_END UINT64_C(0x8000000000000002)
// For cairn_consumer_open: -ENOENT unless the consumer exists.
#define CAIRN_EXISTING UINT64_C(0x8000000000000003)

typedef struct cairn_bytes {
  const void* data;
  size_t size;
} cairn_bytes;

typedef struct cairn_record {
  uint64_t offset;
  uint64_t next_offset;  // where a reader continues after this record
  const void* data;      // a zero byte follows
  size_t size;
} cairn_record;

// Flags: CAIRN_CREATE (with `mode`), CAIRN_SYNC.
cairn_handle cairn_producer_open(cairn_handle cluster, const char* path, uint32_t flags, uint32_t mode);
// Returns the record's offset once the write quorum has it.
int64_t cairn_append(cairn_handle producer, const void* data, size_t size);
// Appends in order. Also after an error, the first `*stored` records are in the file and have their
// `offsets`. Both may be NULL. After CAIRN_EUNKNOWN, further ones may be there too.
int cairn_append_batch(cairn_handle producer, const cairn_bytes* records, size_t count, uint64_t* offsets,
                       size_t* stored);
// `offset` is a record's offset or next_offset, 0, CAIRN_START or CAIRN_END.
cairn_handle cairn_reader_open(cairn_handle cluster, const char* path, uint64_t offset);
// Returns 1, or 0 if no record comes within the timeout (negative: no limit). `*record`: free it.
// -EBUSY while another thread is in a call on this handle.
// CAIRN_ESEALED instead of waiting at the end of a sealed file.
// After -EHOSTUNREACH or -ETIMEDOUT, servers are away, and the call can be repeated.
int cairn_reader_next(cairn_handle reader, int64_t timeout_ms, cairn_record** record);

// ---- Queues

typedef struct cairn_consumer {
  const char* name;
  uint64_t offset;  // as committed
  uint64_t lag_bytes;
} cairn_consumer;

typedef struct cairn_queue {
  uint64_t start;
  uint64_t end;
  uint64_t sealed;  // 0 or 1
  size_t consumer_count;
  const cairn_consumer* consumers;
} cairn_queue;

// The `data` of a CAIRN_ADVANCE step, which gives CAIRN_ECONFLICT unless the consumer is at `from`.
typedef struct cairn_advance {
  cairn_handle reader;  // unless 0, the file must still have the records that this open reader returned
  uint64_t inode;
  uint64_t from;
  uint64_t to;  // the next_offset of the last record that is done
} cairn_advance;

// `*queue`: free it.
int cairn_queue_status(cairn_handle cluster, const char* path, cairn_queue** queue);
// Frees the records that lie before an offset, are older than an age, or do not fit a size; -1 leaves a rule
// out. Returns the first offset that is left. Flags: CAIRN_CONSUMED, CAIRN_FORCE.
int64_t cairn_trim(cairn_handle cluster, const char* path, int64_t before, int64_t older_than_seconds,
                   int64_t keep_bytes, uint32_t flags);
// Ends the file for good, and returns its last offset. May be repeated.
int64_t cairn_seal(cairn_handle cluster, const char* path);
// Returns a reader at the consumer's offset, which `advance` gets as `from` and `to`. A new consumer begins
// at `first`.
cairn_handle cairn_consumer_open(cairn_handle cluster, const char* path, const char* name, uint64_t first,
                                 cairn_advance* advance);
// Creates or moves a consumer, and returns its offset.
int64_t cairn_consumer_set(cairn_handle cluster, const char* path, const char* name, uint64_t offset);
int cairn_consumer_remove(cairn_handle cluster, const char* path, const char* name);

// ---- Transactions

// One state of a file or directory. All zero: there is no file.
typedef struct cairn_version {
  uint64_t inode;
  uint64_t generation;
} cairn_version;

enum {
  CAIRN_REQUIRE_ABSENT = 1,   // path
  CAIRN_REQUIRE_INODE = 2,    // path, version.inode
  CAIRN_REQUIRE_VERSION = 3,  // path, version
  CAIRN_PUT = 4,              // path, data, size, mode: creates or replaces a file
  CAIRN_MKDIR = 5,            // path, mode
  CAIRN_SYMLINK = 6,          // `path` becomes a link to `target`
  CAIRN_LINK = 7,             // `path` gets the further name `target`
  CAIRN_RENAME = 8,           // from `path` to `target`
  CAIRN_UNLINK = 9,           // path
  CAIRN_RMDIR = 10,           // path
  CAIRN_ADVANCE = 11          // the consumer `target` of `path`; data and size of a cairn_advance
};

// Add it to a step's mode where that may be 0 and mean no permissions.
#define CAIRN_MODE_GIVEN 0x10000u

typedef struct cairn_step {
  uint32_t kind;
  uint32_t mode;  // less the umask; 0: 0666 for a file, 0777 for a directory
  const char* path;
  const char* target;
  const void* data;
  size_t size;
  cairn_version version;
} cairn_step;

// Applies all steps or none, within one volume, durably. Only after CAIRN_EUNKNOWN may a failed call have
// changed anything. `versions` gets, for each step, the final version of what it made, moved or compared.
// `*failed_step` gets the index of the step at fault, or -1. Both may be NULL.
int cairn_commit(cairn_handle cluster, const cairn_step* steps, size_t count, cairn_version* versions,
                 int64_t* failed_step);
// Flags: CAIRN_NOFOLLOW.
int cairn_version_of(cairn_handle cluster, const char* path, uint32_t flags, cairn_version* version);
// Reads a file of at most CAIRN_MAX_PUT_BYTES with its version, and returns its size.
// `*data`, which a zero byte follows: free it.
int64_t cairn_get(cairn_handle cluster, const char* path, void** data, cairn_version* version);
// Replaces the file if it is at `*version`, and stores the new version there. Otherwise CAIRN_ECONFLICT.
int cairn_swap(cairn_handle cluster, const char* path, const void* data, size_t size, cairn_version* version);

// ---- Change feed

enum { CAIRN_CREATED = 1, CAIRN_REMOVED = 2, CAIRN_RENAMED = 3, CAIRN_MODIFIED = 4, CAIRN_ATTRIBUTES = 5 };

typedef struct cairn_change {
  uint32_t kind;
  uint32_t rescan;  // 1: the feed does not tell what is below this directory, so list it
  const char* path;
  const char* old_path;  // NULL unless renamed
  const char* cursor;    // continues after this change
  uint64_t inode;
  uint64_t size;
  cairn_time time;
  uint32_t mode;  // type and permissions, as st_mode
  uint32_t uid;
  uint32_t gid;
} cairn_change;

// Changes at and below `path` after the cursor `since`, or from now if that is NULL. The volume needs a feed:
// `cairn feed enable`.
cairn_handle cairn_watch_open(cairn_handle cluster, const char* path, const char* since);
// Returns 1, or 0 if no change comes within the timeout (negative: no limit). `*change`: free it.
// -EBUSY while another thread is in a call on this handle.
int cairn_watch_next(cairn_handle watch, int64_t timeout_ms, cairn_change** change);
// The cursor that continues after all changes returned so far.
int cairn_watch_cursor(cairn_handle watch, char cursor[CAIRN_CURSOR_BYTES]);

#ifdef __cplusplus
}
#endif

#endif  // CAIRN_CAIRN_H_
