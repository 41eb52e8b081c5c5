#include "fuse/control/call_recorder.h"

#include <linux/fuse.h>

#include <algorithm>
#include <array>
#include <fstream>
#include <utility>

namespace cairn::fuse {
namespace {

struct RecordedKind {
  uint32_t opcode;
  const char* name;
  size_t name_offset = SIZE_MAX;  // in the request's body
};

// Not those that get no reply.
constexpr auto kRecordedKinds = std::to_array<RecordedKind>({
    {FUSE_LOOKUP, "lookup", 0},
    {FUSE_GETATTR, "getattr"},
    {FUSE_SETATTR, "setattr"},
    {FUSE_READLINK, "readlink"},
    {FUSE_SYMLINK, "symlink", 0},
    {FUSE_MKNOD, "mknod", sizeof(fuse_mknod_in)},
    {FUSE_MKDIR, "mkdir", sizeof(fuse_mkdir_in)},
    {FUSE_UNLINK, "unlink", 0},
    {FUSE_RMDIR, "rmdir", 0},
    {FUSE_RENAME, "rename", sizeof(fuse_rename_in)},
    {FUSE_RENAME2, "rename", sizeof(fuse_rename2_in)},
    {FUSE_LINK, "link", sizeof(fuse_link_in)},
    {FUSE_CREATE, "create", sizeof(fuse_create_in)},
    {FUSE_OPEN, "open"},
    {FUSE_READ, "read"},
    {FUSE_WRITE, "write"},
    {FUSE_STATFS, "statfs"},
    {FUSE_RELEASE, "release"},
    {FUSE_FSYNC, "fsync"},
    {FUSE_SETXATTR, "setxattr"},
    {FUSE_GETXATTR, "getxattr"},
    {FUSE_LISTXATTR, "listxattr"},
    {FUSE_REMOVEXATTR, "removexattr"},
    {FUSE_FLUSH, "flush"},
    {FUSE_OPENDIR, "opendir"},
    {FUSE_READDIR, "readdir"},
    {FUSE_READDIRPLUS, "readdirplus"},
    {FUSE_RELEASEDIR, "releasedir"},
    {FUSE_FSYNCDIR, "fsyncdir"},
    {FUSE_GETLK, "getlk"},
    {FUSE_SETLK, "setlk"},
    {FUSE_SETLKW, "setlkw"},
    {FUSE_ACCESS, "access"},
    {FUSE_IOCTL, "ioctl"},
    {FUSE_FALLOCATE, "fallocate"},
    {FUSE_LSEEK, "lseek"},
    {FUSE_COPY_FILE_RANGE, "copy_file_range"},
});

// Zeros if the message is too short.
template <typename Struct>
Struct LeadingStruct(std::string_view message) {
  Struct value{};
  if (message.size() >= sizeof value) message.copy(reinterpret_cast<char*>(&value), sizeof value);
  return value;
}

}  // namespace

void CallRecorder::OpenCall::Advance(int64_t now_ns) {
  if (!awaited.empty()) call.waited_ns[awaited] += now_ns - call.began_ns - call.took_ns;
  call.took_ns = now_ns - call.began_ns;
}

void CallRecorder::SetActive(bool active) {
  const MutexLock lock(mu_);
  if (active_.exchange(active) == active) return;
  open_.clear();
  ended_ = {};
}

void CallRecorder::NoteRequest(std::string_view request) {
  if (!active()) return;
  const auto header = LeadingStruct<fuse_in_header>(request);
  const auto* kind = std::ranges::find(kRecordedKinds, header.opcode, &RecordedKind::opcode);
  if (kind == kRecordedKinds.end()) return;
  const std::string_view body = request.substr(sizeof header);
  const std::string_view names = body.substr(std::min(kind->name_offset, body.size()));
  // Read for each call, because exec changes it, and now, because the thread may be gone after its reply.
  std::string program;
  std::getline(std::ifstream("/proc/" + std::to_string(header.pid) + "/comm"), program);
  const MutexLock lock(mu_);
  if (open_.size() + ended_.calls.size() >= kMostCalls) {
    ++ended_.dropped;
    return;
  }
  open_[header.unique] = {.call = {.operation = kind->name,
                                   .node = header.nodeid,
                                   .name = std::string(names.substr(0, names.find('\0'))),
                                   .thread = header.pid,
                                   .program = std::move(program),
                                   .uid = header.uid,
                                   .began_ns = clock_.NowNanos()},
                          .awaited = header.opcode == FUSE_SETLKW ? "a lock" : ""};
}

void CallRecorder::NoteWait(uint64_t unique, std::string_view awaited) {
  if (!active()) return;
  const MutexLock lock(mu_);
  const auto found = open_.find(unique);
  if (found == open_.end() || found->second.awaited == "a lock") return;
  found->second.Advance(clock_.NowNanos());
  found->second.awaited = awaited;
}

void CallRecorder::NoteReply(uint64_t unique, int error, std::string_view body, size_t body_bytes) {
  if (!active()) return;
  const MutexLock lock(mu_);
  auto found = open_.extract(unique);
  if (!found) return;
  found.mapped().Advance(clock_.NowNanos());
  RecordedCall& call = ended_.calls.emplace_back(std::move(found.mapped().call));
  const std::string_view operation = call.operation;
  call.running = false;
  call.error = error;
  if (!call.name.empty()) call.named_node = LeadingStruct<fuse_entry_out>(body).nodeid;
  if (operation == "lookup" && error == 0 && call.named_node == 0) call.error = ENOENT;
  if (operation == "read") call.bytes = body_bytes;
  if (operation == "write" || operation == "copy_file_range")
    call.bytes = LeadingStruct<fuse_write_out>(body).size;
}

CallRecorder::Batch CallRecorder::Take() {
  const MutexLock lock(mu_);
  for (auto& [unique, open] : open_) {
    open.Advance(clock_.NowNanos());
    if (open.call.took_ns - open.shown_ns < kNanosPerSecond) continue;
    open.shown_ns = open.call.took_ns;
    ended_.calls.push_back(open.call);
  }
  return std::exchange(ended_, {});
}

}  // namespace cairn::fuse
