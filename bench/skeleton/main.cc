// skeleton MOUNT_POINT LOG_DIRECTORY: a FUSE file system that waits where Cairn's promises make a mount wait, and does nothing else.
//
//   create, mkdir, symlink, rename, unlink, rmdir   for the master
//   close after a write, a direct write             for two of three replicas
//   fsync                                           for the disks of two replicas and, of a new file or a changed directory, the master's
//
// It has no checksums, index, database, leases, extended attributes or threads; names and bytes are in the memory of the mount.
// What it takes is the machine's price for those requests, messages and syncs. It says nothing about reads and streams, and it has the
// calls that the benchmarks make and no others (docs/performance.md).
#define FUSE_USE_VERSION 314
#include <fcntl.h>
#include <fuse_lowlevel.h>
#include <linux/fuse.h>
#include <sched.h>

#include <cerrno>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <deque>
#include <map>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "bench/skeleton/servers.h"
#include "fuse/poll_policy.h"

namespace cairn::skeleton {
namespace {

using Sync = Servers::Sync;
constexpr double kForever = 1e6;  // seconds
constexpr int kLongestSleepMillis = 200;

struct Node {
  struct stat attr {};
  std::string bytes;  // of a symbolic link: its target
  std::map<std::string, fuse_ino_t> names;
  size_t unsent_bytes = 0;
  uint64_t at_master = 0;  // the message that made it, or last changed a name in it
};
using Listing = std::vector<std::pair<std::string, fuse_ino_t>>;

std::deque<Node> nodes(1);  // by inode number
std::optional<Servers> servers;
uint64_t master_synced = 0;  // up to this message

fuse_ino_t AddNode(mode_t mode, fuse_ctx owner) {
  struct stat& attr = nodes.emplace_back().attr;
  attr.st_mode = mode;
  attr.st_uid = owner.uid;
  attr.st_gid = owner.gid;
  attr.st_nlink = 1;
  return attr.st_ino = nodes.size() - 1;
}

// Of inode 0: there is no such name.
fuse_entry_param EntryOf(fuse_ino_t inode) {
  return {.ino = inode, .generation = 0, .attr = nodes[inode].attr, .attr_timeout = kForever, .entry_timeout = kForever};
}

void Resize(Node& node, size_t size) {
  node.bytes.resize(size);
  node.attr.st_size = static_cast<off_t>(size);
  node.attr.st_blocks = (node.attr.st_size + 511) / 512;
}

void AfterMaster(fuse_ino_t directory, std::function<void()> then) {
  nodes[directory].at_master = servers->ToMaster(Sync::kNo);
  servers->After({.master = nodes[directory].at_master}, std::move(then));
}

uint64_t SendUnsent(Node& node, Sync sync) {
  return servers->ToReplicas(std::string_view(node.bytes).substr(0, std::exchange(node.unsent_bytes, 0)), sync);
}

void Lookup(fuse_req_t req, fuse_ino_t parent, const char* name) {
  const auto found = nodes[parent].names.find(name);
  const fuse_entry_param entry = EntryOf(found == nodes[parent].names.end() ? 0 : found->second);
  fuse_reply_entry(req, &entry);
}

void GetAttr(fuse_req_t req, fuse_ino_t inode, fuse_file_info*) { fuse_reply_attr(req, &nodes[inode].attr, kForever); }

void SetAttr(fuse_req_t req, fuse_ino_t inode, struct stat* attr, int which, fuse_file_info* file) {
  if ((which & FUSE_SET_ATTR_MODE) != 0) nodes[inode].attr.st_mode = attr->st_mode;
  if ((which & FUSE_SET_ATTR_MTIME) != 0) nodes[inode].attr.st_mtim = attr->st_mtim;
  if ((which & FUSE_SET_ATTR_SIZE) != 0) Resize(nodes[inode], static_cast<size_t>(attr->st_size));
  GetAttr(req, inode, file);
}

void Make(fuse_req_t req, fuse_ino_t parent, const char* name, mode_t mode, std::string_view target, std::optional<fuse_file_info> file) {
  const fuse_ino_t inode = nodes[parent].names[name] = AddNode(mode, *fuse_req_ctx(req));
  Resize(nodes[inode], target.size());
  nodes[inode].bytes = target;
  AfterMaster(parent, [req, entry = EntryOf(inode), file] { file ? fuse_reply_create(req, &entry, &*file) : fuse_reply_entry(req, &entry); });
  nodes[inode].at_master = nodes[parent].at_master;
}

void Remove(fuse_req_t req, fuse_ino_t parent, const char* name) {
  auto& names = nodes[parent].names;
  if (!nodes[names.at(name)].names.empty()) return void(fuse_reply_err(req, ENOTEMPTY));
  names.erase(name);
  AfterMaster(parent, [req] { fuse_reply_err(req, 0); });
}

void Rename(fuse_req_t req, fuse_ino_t from, const char* name, fuse_ino_t to, const char* new_name, unsigned) {
  const fuse_ino_t inode = nodes[from].names.extract(name).mapped();
  nodes[to].names[new_name] = inode;
  AfterMaster(to, [req] { fuse_reply_err(req, 0); });
}

// By hand: the library has no name for direct writes side by side.
void Open(fuse_req_t req, fuse_ino_t, fuse_file_info* file) {
  fuse_open_out reply{};
  reply.open_flags = FOPEN_KEEP_CACHE | ((file->flags & O_DIRECT) != 0 ? FOPEN_DIRECT_IO | FOPEN_PARALLEL_DIRECT_WRITES : 0);
  fuse_reply_buf(req, reinterpret_cast<const char*>(&reply), sizeof reply);
}

void Read(fuse_req_t req, fuse_ino_t inode, size_t size, off_t offset, fuse_file_info*) {
  const std::string_view all = nodes[inode].bytes, part = all.substr(std::min(all.size(), static_cast<size_t>(offset)), size);
  fuse_reply_buf(req, part.data(), part.size());
}

void Write(fuse_req_t req, fuse_ino_t inode, const char* data, size_t size, off_t offset, fuse_file_info* file) {
  Node& node = nodes[inode];
  const auto at = static_cast<size_t>(offset);
  if (at + size > node.bytes.size()) Resize(node, at + size);
  node.bytes.replace(at, size, data, size);
  node.unsent_bytes += size;
  servers->After({.quorum = (file->flags & O_DIRECT) != 0 ? SendUnsent(node, Sync::kNo) : 0}, [req, size] { fuse_reply_write(req, size); });
}

void Flush(fuse_req_t req, fuse_ino_t inode, fuse_file_info*) {
  Node& node = nodes[inode];
  servers->After({.quorum = node.unsent_bytes > 0 ? SendUnsent(node, Sync::kNo) : 0}, [req] { fuse_reply_err(req, 0); });
}

void Fsync(fuse_req_t req, fuse_ino_t inode, int, fuse_file_info*) {
  Node& node = nodes[inode];
  Servers::Answered needed;
  if (S_ISREG(node.attr.st_mode)) needed.quorum = SendUnsent(node, Sync::kYes);
  if (node.at_master > master_synced) master_synced = servers->ToMaster(Sync::kYes);
  needed.master = master_synced;
  servers->After(needed, [req] { fuse_reply_err(req, 0); });
}

void OpenDirectory(fuse_req_t req, fuse_ino_t, fuse_file_info* file) {
  file->fh = reinterpret_cast<uint64_t>(new Listing);
  fuse_reply_open(req, file);
}

void List(fuse_req_t req, fuse_ino_t inode, size_t size, off_t offset, fuse_file_info* file) {
  Listing& listing = *reinterpret_cast<Listing*>(file->fh);
  if (offset == 0) listing.assign(nodes[inode].names.begin(), nodes[inode].names.end());
  std::vector<char> buffer(size);
  size_t used = 0;
  for (; static_cast<size_t>(offset) < listing.size(); ++offset) {
    const auto& [name, child] = listing[static_cast<size_t>(offset)];
    const fuse_entry_param entry = EntryOf(child);
    const size_t bytes = fuse_add_direntry_plus(req, buffer.data() + used, size - used, name.c_str(), &entry, offset + 1);
    if (bytes > size - used) break;
    used += bytes;
  }
  fuse_reply_buf(req, buffer.data(), used);
}

fuse_lowlevel_ops Operations() {
  fuse_lowlevel_ops ops{};
  ops.init = [](void*, fuse_conn_info* connection) { connection->want &= ~unsigned{FUSE_CAP_ATOMIC_O_TRUNC | FUSE_CAP_AUTO_INVAL_DATA | FUSE_CAP_ASYNC_DIO}; };
  ops.lookup = Lookup;
  ops.getattr = GetAttr;
  ops.setattr = SetAttr;
  ops.create = [](fuse_req_t req, fuse_ino_t parent, const char* name, mode_t mode, fuse_file_info* file) { Make(req, parent, name, mode, "", *file); };
  ops.mkdir = [](fuse_req_t req, fuse_ino_t parent, const char* name, mode_t mode) { Make(req, parent, name, mode | S_IFDIR, "", {}); };
  ops.symlink = [](fuse_req_t req, const char* target, fuse_ino_t parent, const char* name) { Make(req, parent, name, S_IFLNK | 0777, target, {}); };
  ops.unlink = ops.rmdir = Remove;
  ops.rename = Rename;
  ops.open = Open;
  ops.read = Read;
  ops.write = Write;
  ops.flush = Flush;
  ops.fsync = ops.fsyncdir = Fsync;
  ops.opendir = OpenDirectory;
  ops.readdirplus = List;
  ops.releasedir = [](fuse_req_t req, fuse_ino_t, fuse_file_info* file) {
    delete reinterpret_cast<Listing*>(file->fh);
    fuse_reply_err(req, 0);
  };
  // Without these the kernel would keep the locks to itself, which a shared file system cannot have.
  ops.getlk = [](fuse_req_t req, fuse_ino_t, fuse_file_info*, flock* lock) {
    lock->l_type = F_UNLCK;
    fuse_reply_lock(req, lock);
  };
  ops.setlk = [](fuse_req_t req, fuse_ino_t, fuse_file_info*, flock*, int) { fuse_reply_err(req, 0); };
  return ops;
}

// Looks for a moment before it sleeps, when Cairn's mount would. False: nothing yet; the signal to end may have come while it looked.
bool Await(std::span<pollfd> events, fuse::PollPolicy& policy) {
  using Clock = std::chrono::steady_clock;
  if (const auto began = Clock::now(); policy.ShouldPoll(began)) {
    int ready = 0;
    while ((ready = poll(events.data(), events.size(), 0)) == 0 && Clock::now() < began + fuse::PollPolicy::kPollTime) sched_yield();
    policy.Polled(began, Clock::now(), ready > 0);
    if (ready > 0) return true;
  }
  return poll(events.data(), events.size(), kLongestSleepMillis) > 0;
}

// The requests that have come are sent on together.
void Run(fuse_session* session) {
  std::array<pollfd, 1 + Servers::kCount> events{{{.fd = fuse_session_fd(session), .events = POLLIN, .revents = 0}}};
  fcntl(events[0].fd, F_SETFL, O_NONBLOCK);
  servers->Watch(&events[1]);
  fuse_buf request{};
  fuse::PollPolicy policy;
  while (fuse_session_exited(session) == 0) {
    if (!Await(events, policy)) continue;
    servers->Receive(&events[1]);
    while (events[0].revents != 0 && fuse_session_receive_buf(session, &request) > 0) fuse_session_process_buf(session, &request);
    servers->SendQueued();
  }
  std::free(request.mem);
}

int Main(int argc, char** argv) {
  if (argc != 3) {
    std::fputs("usage: skeleton MOUNT_POINT LOG_DIRECTORY\nA limit for benchmarks, no file system to keep anything in. Ends when it is unmounted.\n", stderr);
    return 2;
  }
  servers.emplace(argv[2]);
  AddNode(S_IFDIR | 0755, {});
  char as_cairn[] = "-odefault_permissions";
  char* options[] = {argv[0], as_cairn};
  fuse_args arguments = FUSE_ARGS_INIT(2, options);
  const fuse_lowlevel_ops ops = Operations();
  fuse_session* session = fuse_session_new(&arguments, &ops, sizeof ops, nullptr);
  if (session == nullptr || fuse_set_signal_handlers(session) != 0 || fuse_session_mount(session, argv[1]) != 0) return 1;  // the library said why
  Run(session);
  fuse_session_unmount(session);
  fuse_session_destroy(session);
  fuse_opt_free_args(&arguments);
  return 0;
}

}  // namespace
}  // namespace cairn::skeleton

int main(int argc, char** argv) { return cairn::skeleton::Main(argc, argv); }
