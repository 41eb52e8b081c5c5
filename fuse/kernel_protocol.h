// What libfuse 3.14 does not know of the kernel's protocol (linux/fuse.h).
//
// Before a write the kernel asks whether it has to take the file's capabilities away (getxattr security.capability), which doubles the cost
// of a small write. It asks once for each file when the file system says that it does that itself (FUSE_HANDLE_KILLPRIV_V2, Linux 5.11);
// a write of somebody without CAP_FSETID then says that set-id bits go, too. The option is put into the answer to INIT on its way to the
// kernel, and the flag is read from the request before libfuse decodes it.
//
// A file that is read and written past the kernel's pages could not be mapped with MAP_SHARED; since Linux 6.6 it can when the file system
// allows that (FUSE_DIRECT_IO_ALLOW_MMAP), which goes into the same answer.
//
// Threads take turns at reading the device (device_turns.h).
//
// Thread-safety: the session's threads; what is said of a write holds in the thread that serves it.
#pragma once

#include "common/status.h"
#include "fuse/writes/write_order.h"

struct fuse_session;

namespace cairn::proto {
class KernelHandover;
}

namespace cairn::fuse {

class FileSystem;

// Once, between mounting the session and its loop; `fs` is the session's user data. After an error the session works, more slowly.
Status ExtendProtocol(fuse_session* session, FileSystem& fs);
// After it, for a mount that another process began. Fails if this one would have answered INIT differently.
Status ReplayInit(fuse_session* session, FileSystem& fs, const proto::KernelHandover& record);

// Of the write request that this thread serves: set-id bits are to be taken away.
bool WriteDropsSetId();

// Of the direct or appending write that this thread serves; null for other requests. Its turn ends with the
// reply, or with EndWriteTurn if another thread replies.
const WriteOrder::Piece* ServedPiece();
void EndWriteTurn(FileSystem& fs);

// Of the request that this thread serves: it is small, and other programs have sent some lately or its sender may not wait for it.
bool OthersAreAtWork();

// This thread is going to wait in its request: if others are at work, another one takes over at the device.
void LetOthersRead();

// The kernel's number of the request that this thread has read and not answered; 0: none.
uint64_t ServedRequest();

// After INIT: files opened with FOPEN_DIRECT_IO can be mapped like others.
bool DirectMayBeMapped();

}  // namespace cairn::fuse
