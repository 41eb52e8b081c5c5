"""System calls that depend on a file's size. None of them calls stat first, which would refresh it.

Each takes a descriptor and the true size, and returns what is compared with a local file system.
"""

import contextlib
import ctypes
import fcntl
import mmap
import os
import struct

TAIL = 6000  # reads start this far before the end
BEYOND = 20000

libc = ctypes.CDLL(None, use_errno=True)
libc.mmap.restype = ctypes.c_void_p
libc.mmap.argtypes = [ctypes.c_void_p, ctypes.c_size_t, *[ctypes.c_int] * 3, ctypes.c_long]
libc.munmap.argtypes = [ctypes.c_void_p, ctypes.c_size_t]
libc.write.argtypes = [ctypes.c_int, ctypes.c_void_p, ctypes.c_size_t]


@contextlib.contextmanager
def opened(path, flags=os.O_RDWR):
    fd = os.open(path, flags, 0o666)
    try:
        yield fd
    finally:
        os.close(fd)


def through_pipe(send):
    out, into = os.pipe()
    try:
        count = send(into)
        return os.read(out, count) if count > 0 else b""
    finally:
        os.close(out)
        os.close(into)


def until_end(size, read):
    data = b""
    while part := read(max(0, size - TAIL) + len(data)):
        data += part
    return data


def pread(fd, size):
    return os.pread(fd, BEYOND, max(0, size - TAIL))


def lseek(fd, _size):
    return os.lseek(fd, 0, os.SEEK_END)


def fstat(fd, _size):
    return os.fstat(fd).st_size


def sendfile(fd, size):
    return until_end(size, lambda at: through_pipe(lambda pipe: os.sendfile(pipe, fd, at, BEYOND)))


def splice(fd, size):
    return until_end(size, lambda at: through_pipe(lambda pipe: os.splice(fd, pipe, BEYOND, offset_src=at)))


def copy_file_range(fd, size):
    target = f"{os.path.dirname(os.readlink(f'/proc/self/fd/{fd}'))}/copy{os.getpid()}"
    with opened(target, os.O_RDWR | os.O_CREAT) as copy:
        return until_end(size, lambda at: os.pread(copy, os.copy_file_range(fd, copy, BEYOND, at, 0), 0))


def mapping(fd, size):
    """The kernel reads the mapping, so that a page beyond the end gives no bytes rather than SIGBUS."""
    length = size + BEYOND
    address = libc.mmap(None, length, mmap.PROT_READ, mmap.MAP_SHARED, fd, 0)
    if address == ctypes.c_void_p(-1).value:
        raise OSError(ctypes.get_errno(), "mmap")
    first = max(0, size - TAIL) // mmap.PAGESIZE * mmap.PAGESIZE
    pages = [through_pipe(lambda pipe, at=at: libc.write(pipe, address + at, mmap.PAGESIZE))
             for at in range(first, size + 2 * mmap.PAGESIZE, mmap.PAGESIZE)]
    libc.munmap(address, length)
    data = b"".join(pages)
    return len(data), data[:size - first]


def seek_and_write(fd, data):
    return os.lseek(fd, 0, os.SEEK_END), os.write(fd, data)


def rwf_append(fd, data):
    return os.pwritev(fd, [data], -1, os.RWF_APPEND), os.lseek(fd, 0, os.SEEK_CUR)


def o_append(fd, data):
    fcntl.fcntl(fd, fcntl.F_SETFL, os.O_APPEND)
    result = os.write(fd, data), os.lseek(fd, 0, os.SEEK_CUR)
    fcntl.fcntl(fd, fcntl.F_SETFL, 0)
    return result


def flock(fd, take):
    fcntl.flock(fd, fcntl.LOCK_EX if take else fcntl.LOCK_UN)


def posix_lock(fd, take):
    fcntl.lockf(fd, fcntl.LOCK_EX if take else fcntl.LOCK_UN)


def ofd_lock(fd, take):
    kind = fcntl.F_WRLCK if take else fcntl.F_UNLCK
    fcntl.fcntl(fd, fcntl.F_OFD_SETLKW, struct.pack("hhqqi4x", kind, 0, 0, 0, 0))


READS = [pread, lseek, fstat, sendfile, splice, copy_file_range, mapping]
APPENDS = [seek_and_write, rwf_append, o_append]  # these take the data instead of the size
LOCKS = [flock, posix_lock, ofd_lock]


def describe(result):
    if isinstance(result, tuple):
        return ", ".join(map(describe, result))
    if isinstance(result, bytes):
        return f"{len(result)} bytes ({result.count(0)} zeros, hash {hash(result) & 0xffff:04x})"
    return str(result)


def compare(call, fd, reference, argument):
    got, expected = call(fd, argument), call(reference, argument)
    if got != expected:
        raise AssertionError(f"{call.__name__} gave {describe(got)}, not {describe(expected)}")
