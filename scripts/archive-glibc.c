// The functions that glibc 2.28 lacks, for the archive. scripts/archive-glibc exports each compat_NAME as
// NAME, in the version that the programs ask for. They run only where the host's glibc has no such version.
//
// Thread-safety: as the functions of glibc.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <link.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/random.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

typedef int Main(int, char**, char**);
typedef void Constructor(int, char**, char**);

int OldStartMain(Main*, int, char**, Constructor*, void (*)(void), void (*)(void), void*);
int OldTimedLock(pthread_mutex_t*, const struct timespec*);
__asm__(".symver OldStartMain, __libc_start_main@GLIBC_2.2.5");
__asm__(".symver OldTimedLock, pthread_mutex_timedlock@GLIBC_2.2.5");

static void RunConstructors(int argc, char** argv, char** envp) {
  const struct link_map* program = _r_debug.r_map;
  Constructor** array = NULL;
  size_t count = 0;
  for (const ElfW(Dyn)* entry = program->l_ld; entry->d_tag != DT_NULL; ++entry) {
    if (entry->d_tag == DT_INIT) ((Constructor*)(program->l_addr + entry->d_un.d_ptr))(argc, argv, envp);
    if (entry->d_tag == DT_INIT_ARRAY) array = (Constructor**)(program->l_addr + entry->d_un.d_ptr);
    if (entry->d_tag == DT_INIT_ARRAYSZ) count = entry->d_un.d_val / sizeof *array;
  }
  for (size_t i = 0; i < count; ++i) array[i](argc, argv, envp);
}

// Before 2.34, a program passed the function that runs its constructors. Now it passes none.
int compat___libc_start_main(Main* main, int argc, char** argv, Constructor* init, void (*fini)(void),
                             void (*loader_fini)(void), void* stack_end) {
  return OldStartMain(main, argc, argv, init != NULL ? init : RunConstructors, fini, loader_fini, stack_end);
}

char compat___libc_single_threaded = 0;

struct Search {
  uintptr_t address;
  struct dl_find_object* result;
};

static int MatchObject(struct dl_phdr_info* object, size_t size, void* data) {
  (void)size;
  const struct Search* search = data;
  int found = 0;
  void* frames = NULL;
  for (const ElfW(Phdr)* part = object->dlpi_phdr; part < object->dlpi_phdr + object->dlpi_phnum; ++part) {
    const uintptr_t start = object->dlpi_addr + part->p_vaddr;
    if (part->p_type == PT_LOAD && search->address - start < part->p_memsz) found = 1;
    if (part->p_type == PT_GNU_EH_FRAME) frames = (void*)start;
  }
  if (found) *search->result = (struct dl_find_object){.dlfo_eh_frame = frames};
  return found;
}

// Fills in only what libgcc reads to throw an exception.
int compat__dl_find_object(void* address, struct dl_find_object* result) {
  struct Search search = {(uintptr_t)address, result};
  return dl_iterate_phdr(MatchObject, &search) ? 0 : -1;
}

// Before 2.30 the clock is an attribute of the condition variable, kept in this bit. Converting the deadline
// instead would stall every timer when the time of day is set back. So a variable that is waited on with
// steady_clock must not also be waited on with system_clock.
int compat_pthread_cond_clockwait(pthread_cond_t* condition, pthread_mutex_t* mutex, clockid_t clock,
                                  const struct timespec* deadline) {
  enum { kMonotonic = 2 };
  if (clock == CLOCK_MONOTONIC) {
    __atomic_fetch_or(&condition->__data.__wrefs, kMonotonic, __ATOMIC_RELAXED);
  } else {
    __atomic_fetch_and(&condition->__data.__wrefs, ~kMonotonic, __ATOMIC_RELAXED);
  }
  return pthread_cond_timedwait(condition, mutex, deadline);
}

// A change of the time of day can delay the timeout, but not the lock.
int compat_pthread_mutex_clocklock(pthread_mutex_t* mutex, clockid_t clock, const struct timespec* deadline) {
  const __int128 second = 1000000000;
  for (;;) {
    struct timespec now, day;
    clock_gettime(clock, &now);
    clock_gettime(CLOCK_REALTIME, &day);
    const __int128 left =
        ((__int128)deadline->tv_sec - now.tv_sec) * second + deadline->tv_nsec - now.tv_nsec;
    if (left > 0) day.tv_nsec += left < second ? left : second;
    if (day.tv_nsec >= second) day = (struct timespec){day.tv_sec + 1, day.tv_nsec - second};
    const int error = OldTimedLock(mutex, &day);
    if (error != ETIMEDOUT || left <= 0) return error;
  }
}

uint32_t compat_arc4random(void) {
  uint32_t value;
  while (getrandom(&value, sizeof value, 0) != sizeof value) {
    if (errno != EINTR) abort();
  }
  return value;
}

// On x86-64, struct stat and struct stat64 are the kernel's.
int compat_stat(const char* path, void* info) { return syscall(SYS_stat, path, info); }
int compat_stat64(const char* path, void* info) { return syscall(SYS_stat, path, info); }
int compat_lstat(const char* path, void* info) { return syscall(SYS_lstat, path, info); }
int compat_lstat64(const char* path, void* info) { return syscall(SYS_lstat, path, info); }
int compat_fstat(int fd, void* info) { return syscall(SYS_fstat, fd, info); }
int compat_fstat64(int fd, void* info) { return syscall(SYS_fstat, fd, info); }
int compat_fstatat(int at, const char* path, void* info, int flags) {
  return syscall(SYS_newfstatat, at, path, info, flags);
}
int compat_fstatat64(int at, const char* path, void* info, int flags) {
  return syscall(SYS_newfstatat, at, path, info, flags);
}
int compat_mknod(const char* path, mode_t mode, dev_t device) {
  if (device <= UINT32_MAX) return syscall(SYS_mknod, path, mode, device);
  errno = EINVAL;
  return -1;
}
pid_t compat_gettid(void) { return syscall(SYS_gettid); }
int compat_close_range(unsigned first, unsigned last, int flags) {
  return syscall(SYS_close_range, first, last, flags);
}
int compat_open_tree(int at, const char* path, unsigned flags) {
  return syscall(SYS_open_tree, at, path, flags);
}
int compat_move_mount(int from_at, const char* from, int to_at, const char* to, unsigned flags) {
  return syscall(SYS_move_mount, from_at, from, to_at, to, flags);
}
int compat_mount_setattr(int at, const char* path, unsigned flags, void* attributes, size_t size) {
  return syscall(SYS_mount_setattr, at, path, flags, attributes, size);
}
