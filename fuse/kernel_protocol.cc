#include "fuse/kernel_protocol.h"

#include <fcntl.h>
#include <linux/fuse.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <optional>
#include <utility>

#include "fuse/file_system.h"
#include "proto/cairn/handover.pb.h"

namespace cairn::fuse {
namespace {

// Of the request that the thread has read last.
thread_local uint64_t offered_in = 0;  // the number of an INIT; 0: it is another request
thread_local fuse_init_in offered{};
thread_local bool drops_set_id = false;
thread_local uint64_t serving = 0;  // its number, until it is answered
thread_local bool large = false;    // it, or its answer
thread_local bool beside_others = false;
thread_local bool replaying = false;  // an INIT that another process has answered
thread_local std::optional<RequestGate::Pass> gate_pass;
thread_local std::optional<WriteOrder::Piece> served_piece;
thread_local FileSystem* keeps_turn = nullptr;  // at the device of that one, though beside others: until it waits

// From here on copying takes longer than waking a thread.
constexpr size_t kLargeBytes = 64u << 10;

// FUSE_DIRECT_IO_ALLOW_MMAP of Linux 6.6, among the upper 32 flags; the headers of Debian 12 do not have it.
constexpr uint32_t kDirectIoAllowMmap = 1u << 4;
std::atomic<bool> direct_may_be_mapped{false};
// Older kernels write back a copy of a page (fuse_writepage_locked), so dropping the page does not wait for the write.
constexpr uint32_t kMinorWithoutPageCopies = 45;
std::atomic<bool> writes_back_copies{true};

template <typename Body>
bool Follows(const void* request, ssize_t size, Body* body) {
  if (size < static_cast<ssize_t>(sizeof(fuse_in_header) + sizeof(Body))) return false;
  std::memcpy(body, static_cast<const char*>(request) + sizeof(fuse_in_header), sizeof(Body));
  return true;
}

// The program does not wait for these and sends its next request at once; they are done in less time than another thread takes to wake.
bool InPassing(uint32_t opcode) {
  return opcode == FUSE_RELEASE || opcode == FUSE_RELEASEDIR || opcode == FUSE_FORGET || opcode == FUSE_BATCH_FORGET;
}

// Who sends one of these waits for its answer, and is in no other call: read, write and getattr may also come from a page fault in one.
bool BeginsCall(uint32_t opcode) {
  constexpr uint32_t kCalls[] = {FUSE_LOOKUP, FUSE_OPEN,  FUSE_OPENDIR, FUSE_CREATE,  FUSE_UNLINK, FUSE_RENAME,  FUSE_RENAME2,
                                 FUSE_RMDIR,  FUSE_MKDIR, FUSE_MKNOD,   FUSE_SYMLINK, FUSE_LINK,   FUSE_SETATTR, FUSE_SETXATTR};
  return std::ranges::find(kCalls, opcode) != std::end(kCalls);
}

// The sender has no other request under way, and is usually answered within a millisecond. Reads may come many at once.
bool OneAtATime(const fuse_in_header& header, const fuse_write_in& write) {
  if (header.opcode == FUSE_WRITE) return (write.write_flags & FUSE_WRITE_CACHE) == 0 && !large;
  return BeginsCall(header.opcode) || header.opcode == FUSE_FLUSH || header.opcode == FUSE_GETATTR || header.opcode == FUSE_GETXATTR ||
         header.opcode == FUSE_SETLK || header.opcode == FUSE_IOCTL;
}

ssize_t ReadDevice(FileSystem& fs, int fd, void* buffer, size_t size) {
  gate_pass.emplace(fs.gate());
  if (const size_t length = fs.gate().TakeWithdrawn({static_cast<char*>(buffer), size}); length != 0) return static_cast<ssize_t>(length);
  WriteOrder::Reader reader(fs.write_order());
  const ssize_t got = read(fd, buffer, size);
  // Unmounted: libfuse's loop ends only when all its threads have returned.
  if (got < 0 && (errno == ENODEV || errno == ECONNABORTED)) fs.EndWaitsAfter(0);
  fuse_write_in write{};
  if (!Follows(buffer, got, &write)) return got;
  fuse_in_header header{};
  std::memcpy(&header, buffer, sizeof header);
  if (header.opcode == FUSE_WRITE && (write.write_flags & FUSE_WRITE_CACHE) != 0)
    served_piece = reader.ReceivedWriteBack(header.nodeid);
  else if (header.opcode == FUSE_WRITE && ((write.flags & (O_DIRECT | O_APPEND)) != 0 || (write.fh & kPastPages) != 0))
    served_piece = reader.Received(header.nodeid, write.offset);
  return got;
}

ssize_t ReadRequest(int fd, void* buffer, size_t size, void* user_data) {
  FileSystem& fs = *static_cast<FileSystem*>(user_data);
  DeviceTurns& turns = fs.device_turns();
  if (fs.first_contact().made()) fs.deferred().SendUnless([&] { return turns.RequestIsThere(); });
  gate_pass.reset();
  const ssize_t got = turns.Read([&] { return ReadDevice(fs, fd, buffer, size); },
                                 large ? DeviceTurns::Company::kBesideOthers : DeviceTurns::Company::kAlone);
  offered_in = 0;
  drops_set_id = false;
  serving = 0;
  beside_others = false;
  keeps_turn = nullptr;
  large = got >= static_cast<ssize_t>(kLargeBytes);
  if (got < static_cast<ssize_t>(sizeof(fuse_in_header))) return got;  // it reads again at once, or the session is over
  fuse_in_header header{};
  std::memcpy(&header, buffer, sizeof header);
  serving = header.unique;
  fs.gate().NoteRequest({static_cast<const char*>(buffer), static_cast<size_t>(got)});
  fs.calls().NoteRequest({static_cast<const char*>(buffer), static_cast<size_t>(got)});
  fuse_write_in write{};
  if (header.opcode == FUSE_WRITE) drops_set_id = Follows(buffer, got, &write) && (write.write_flags & FUSE_WRITE_KILL_SUIDGID) != 0;
  const bool direct_write = (write.flags & O_DIRECT) != 0;
  if (InPassing(header.opcode)) {
    turns.BackSoon();
  } else if (OneAtATime(header, write)) {
    // The kernel does not say whether a direct write is asynchronous.
    beside_others = !turns.SenderWaits(header.pid) || direct_write;
    if (beside_others) keeps_turn = &fs;
  } else {
    turns.MayWait(header.pid);
  }
  // Messages are held only for a small direct write, which adds to them, until it has to wait for something.
  if (!(beside_others && direct_write) && fs.first_contact().made()) fs.deferred().Send();
  if (header.opcode == FUSE_INIT) {
    offered = {};
    if (Follows(buffer, got, &offered)) offered_in = header.unique;
  }
  return got;
}

void ExtendInit(iovec& body) {
  if (body.iov_len < offsetof(fuse_init_out, flags2) + sizeof(fuse_init_out::flags2)) return;
  fuse_init_out answer{};
  const size_t size = std::min(body.iov_len, sizeof answer);
  std::memcpy(&answer, body.iov_base, size);
  writes_back_copies = offered.minor < kMinorWithoutPageCopies;
  answer.flags |= offered.flags & FUSE_HANDLE_KILLPRIV_V2;
  // libfuse 3.14 accepts this option but does not pass it on. Without it the lookups in a directory queue
  // for a lock, where they cannot be killed and their timeouts add up.
  answer.flags |= offered.flags & FUSE_PARALLEL_DIROPS;
  if ((offered.flags & FUSE_INIT_EXT) != 0 && (offered.flags2 & kDirectIoAllowMmap) != 0) {
    answer.flags |= FUSE_INIT_EXT;
    answer.flags2 |= kDirectIoAllowMmap;
    direct_may_be_mapped = true;
  }
  std::memcpy(body.iov_base, &answer, size);
}

// Also notifications, and answers to what another thread has read.
ssize_t WriteReply(int fd, iovec* parts, int count, void* user_data) {
  fuse_out_header header{};
  std::memcpy(&header, parts[0].iov_base, sizeof header);
  RequestGate& gate = static_cast<FileSystem*>(user_data)->gate();
  if (serving != 0 && header.unique == serving) {
    serving = 0;
    EndWriteTurn(*static_cast<FileSystem*>(user_data));
    if (header.unique == offered_in && header.error == 0 && count == 2) {
      ExtendInit(parts[1]);
      gate.NoteInitReply({static_cast<const char*>(parts[1].iov_base), parts[1].iov_len});
    }
    large = large || header.len >= kLargeBytes;
    if (header.len < kLargeBytes) static_cast<FileSystem*>(user_data)->device_turns().BackSoon();
  }
  const std::string_view body = count < 2 ? "" : std::string_view(static_cast<const char*>(parts[1].iov_base), parts[1].iov_len);
  static_cast<FileSystem*>(user_data)->calls().NoteReply(header.unique, -header.error, body, header.len - sizeof header);
  const ssize_t written = replaying || gate.Swallows(header.unique, header.error) ? header.len : writev(fd, parts, count);
  gate.NoteReply(header.unique);
  return written;
}

}  // namespace

Status ExtendProtocol(fuse_session* session, FileSystem& fs) {
  CAIRN_ASSIGN_OR_RETURN(auto turns, DeviceTurns::Make(fuse_session_fd(session)));
  fs.SetDeviceTurns(std::move(turns));
  fs.shared_mappings().SetDeferral([&fs](uint64_t handle, client::Mapping mapping) { return fs.client().DeferMappedPages(HandleOf(handle), mapping); });
  fs.kernel_cache().SetWriteBackWait([&fs](InodeId inode) {
    if (writes_back_copies) fs.write_order().AwaitWriteBack(inode.value(), [&fs] { return fs.device_turns().RequestIsThere(); });
  });
  // It is made for sessions that are not mounted by the library, and changes nothing but how the device is read and written.
  const fuse_custom_io io = {.writev = WriteReply, .read = ReadRequest, .splice_receive = nullptr, .splice_send = nullptr};
  const int error = fuse_session_custom_io(session, &io, fuse_session_fd(session));
  return error == 0 ? Status::Ok() : ErrnoStatus(-error, "reading the session's device by the mount itself");
}

Status ReplayInit(fuse_session* session, FileSystem& fs, const proto::KernelHandover& record) {
  std::string request = record.init_request();
  fuse_in_header header{};
  std::memcpy(&header, request.data(), std::min(request.size(), sizeof header));
  fs.gate().NoteRequest(request);
  serving = header.unique;
  if (Follows(request.data(), std::ssize(request), &offered)) offered_in = header.unique;
  const fuse_buf buffer{.size = request.size(), .mem = request.data()};
  replaying = true;
  fuse_session_process_buf(session, &buffer);
  replaying = false;
  proto::KernelHandover own;
  fs.gate().Export(&own);
  if (own.init_reply() == record.init_reply()) return Status::Ok();
  return {StatusCode::kVersionMismatch, "it needs other features of the kernel than the mount has; unmount and mount again"};
}

bool WriteDropsSetId() { return drops_set_id; }

const WriteOrder::Piece* ServedPiece() { return served_piece && !served_piece->write_back ? &*served_piece : nullptr; }

void EndWriteTurn(FileSystem& fs) {
  if (const auto piece = std::exchange(served_piece, std::nullopt)) fs.write_order().Done(*piece);
}

uint64_t ServedRequest() { return serving; }

bool OthersAreAtWork() { return beside_others; }

void LetOthersRead() {
  FileSystem* const fs = std::exchange(keeps_turn, nullptr);
  if (fs == nullptr) return;
  if (fs->first_contact().made()) fs->deferred().Send(client::Sender::kAnother);
  fs->device_turns().WaitsNow();
}

bool DirectMayBeMapped() { return direct_may_be_mapped.load(std::memory_order_relaxed); }

}  // namespace cairn::fuse
