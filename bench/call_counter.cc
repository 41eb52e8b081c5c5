// Counts what a program calls, for bench/costs: a library for LD_PRELOAD, so that the binaries that ship are what is counted.
//
// The counts are 64-bit words, in the order of Kind, in the file $CAIRN_COUNTS/PROGRAM if that exists; processes of one name share them.
// Allocations are those of operator new. Locks are those of pthreads, which std::mutex, libfuse and RocksDB use.
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <sys/mman.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <climits>
#include <cstdint>
#include <cstdio>
#include <cstdlib>

namespace {

enum Kind { kAllocations, kLocks, kSyncs, kKinds };
std::atomic<uint64_t>* counts = nullptr;

__attribute__((constructor)) void MapCounts() {
  const char* directory = std::getenv("CAIRN_COUNTS");
  if (directory == nullptr) return;
  char path[PATH_MAX];
  std::snprintf(path, sizeof path, "%s/%s", directory, program_invocation_short_name);
  const int fd = open(path, O_RDWR | O_CLOEXEC);
  if (fd < 0) return;
  void* mapped = mmap(nullptr, kKinds * sizeof *counts, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  close(fd);
  if (mapped != MAP_FAILED) counts = static_cast<std::atomic<uint64_t>*>(mapped);
}

}  // namespace

#define COUNTED(kind, Returned, name, Argument)                                                   \
  extern "C" Returned Counted##name(Argument argument) __asm__(#name);                            \
  Returned Counted##name(Argument argument) {                                                     \
    static const auto real = reinterpret_cast<Returned (*)(Argument)>(dlsym(RTLD_NEXT, #name));   \
    if (counts != nullptr) counts[kind].fetch_add(1, std::memory_order_relaxed);                  \
    return real(argument);                                                                        \
  }

COUNTED(kAllocations, void*, _Znwm, size_t)  // operator new
COUNTED(kAllocations, void*, _Znam, size_t)  // operator new[]
COUNTED(kLocks, int, pthread_mutex_lock, pthread_mutex_t*)
COUNTED(kLocks, int, pthread_rwlock_rdlock, pthread_rwlock_t*)
COUNTED(kLocks, int, pthread_rwlock_wrlock, pthread_rwlock_t*)
COUNTED(kSyncs, int, fdatasync, int)
COUNTED(kSyncs, int, fsync, int)
