"""Open files, and what is known about a file."""

import ctypes
import errno
import io
import os
import stat
import sys
import warnings
from dataclasses import dataclass
from typing import Any, Literal, Union

from . import _native
from ._handle import Handle
from ._interrupts import cleanup, interruptible
from .errors import ReplicaWarning

Quorum = Union[bool, Literal["all"]]

_BUFFER_BYTES = 128 << 10
_ACCESS = {
    "r": _native.READ,
    "w": _native.WRITE | _native.CREATE | _native.TRUNCATE,
    "x": _native.WRITE | _native.CREATE | _native.EXCLUSIVE,
    "a": _native.WRITE | _native.CREATE | _native.APPEND,
}
_QUORUM: dict[Quorum, int] = {False: 0, True: _native.QUORUM, "all": _native.QUORUM_ALL}


@dataclass(frozen=True)
class Attributes:
    inode: int
    size: int
    mode: int  # type and permissions, as st_mode
    nlink: int
    uid: int
    gid: int
    atime_ns: int
    mtime_ns: int
    ctime_ns: int
    btime_ns: int

    @property
    def is_dir(self) -> bool:
        return stat.S_ISDIR(self.mode)

    @property
    def is_file(self) -> bool:
        return stat.S_ISREG(self.mode)

    @property
    def is_symlink(self) -> bool:
        return stat.S_ISLNK(self.mode)

    @staticmethod
    def _of(raw: _native.Attributes) -> "Attributes":
        return Attributes(raw.inode, raw.size, raw.mode, raw.nlink, raw.uid, raw.gid,
                          *(time.total_ns() for time in (raw.atime, raw.mtime, raw.ctime, raw.btime)))


@dataclass(frozen=True)
class Replica:
    server: str
    address: str
    host: str
    rack: str
    zone: str
    up: bool

    @staticmethod
    def _of(raw: _native.Replica) -> "Replica":
        return Replica(os.fsdecode(raw.server), os.fsdecode(raw.address), os.fsdecode(raw.host),
                       os.fsdecode(raw.rack), os.fsdecode(raw.zone), bool(raw.up))


@dataclass(frozen=True)
class Chunk:
    offset: int
    length: int
    id: int
    replicas: tuple[Replica, ...]

    @staticmethod
    def _of(raw: _native.Chunk) -> "Chunk":
        replicas = tuple(map(Replica._of, raw.replicas[:raw.replica_count]))
        return Chunk(raw.offset, raw.length, raw.id, replicas)


def _open_flags(mode: str, quorum: Quorum) -> int:
    access = mode.replace("+", "", 1).replace("b" if "b" in mode else "t", "", 1)
    if access not in _ACCESS:
        raise ValueError(f"invalid mode {mode!r}: use r, w, x or a, optionally with + and with b or t")
    if quorum not in _QUORUM:
        raise ValueError(f"quorum must be True, False or 'all', not {quorum!r}")
    return _ACCESS[access] | _QUORUM[quorum] | _native.flag(_native.READ | _native.WRITE, "+" in mode)


class File(io.RawIOBase):
    """An unbuffered binary file. It has no `name`, because libraries take that for a local path."""

    _handle = Handle(0)  # for close(), should opening fail
    _buffered = False
    _unreported = b""  # appended, but an exception kept write() from saying so

    @interruptible
    def __init__(self, connection: Handle, path: _native.Path, mode: str, quorum: Quorum, sync: bool) -> None:
        self._flags = _open_flags(mode, quorum) | _native.flag(_native.SYNC, sync)
        self._handle = Handle(connection._call("open", _native.text(path), self._flags, 0o666), connection)
        self._position = self.stat().size if "a" in mode else 0
        self.mode = mode if "b" in mode else mode.replace("t", "") + "b"

    def readable(self) -> bool:
        return bool(self._flags & _native.READ)

    def writable(self) -> bool:
        return bool(self._flags & _native.WRITE)

    def seekable(self) -> bool:
        return True

    def stat(self) -> Attributes:
        raw = _native.Attributes()
        self._handle._call("fstat", ctypes.byref(raw))
        return Attributes._of(raw)

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        if _native.number("whence", whence, os.SEEK_END) != os.SEEK_SET:
            offset += self._position if whence == os.SEEK_CUR else self.stat().size
        if offset < 0:
            raise OSError(errno.EINVAL, "cannot seek before the start of the file")
        self._position = _native.number("an offset", offset)
        return self._position

    def pread(self, size: int, offset: int) -> bytes:
        """Leaves the position alone, so threads can share the file."""
        buffer = memoryview(bytearray(size))
        return bytes(buffer[:self._read_at(buffer, _native.number("an offset", offset))])

    def readinto(self, buffer: Any) -> int:
        count = self._read_at(memoryview(buffer), self._position)
        self._position += count
        return count

    def readall(self) -> bytes:
        """Ends at the first short read, or it would follow a growing file forever."""
        parts = []
        wanted = max(self.stat().size - self._position, 0) + io.DEFAULT_BUFFER_SIZE
        while part := self.read(wanted):
            parts.append(part)
            if len(part) < wanted:
                break
            wanted *= 2
        return b"".join(parts)

    def _read_at(self, buffer: memoryview, offset: int) -> int:
        start = ctypes.byref((ctypes.c_char * 0).from_buffer(buffer))
        count = self._handle._call("pread", start, buffer.nbytes, offset)
        if self._flags & (_native.QUORUM | _native.QUORUM_ALL):
            with _native.result(ctypes.c_char) as report:
                if self._handle._call("differences", ctypes.byref(report)):
                    warnings.warn(ctypes.string_at(report).decode(errors="replace").strip(), ReplicaWarning)
        return count

    def write(self, data: Any) -> int:
        content = _native.data(data)
        # A buffer whose flush was interrupted offers the same bytes again.
        if not self._flags & _native.APPEND:
            count = self._handle._call("pwrite", content, len(content), self._position)
            self._position += count
            return count
        if not (self._buffered and self._unreported and content.startswith(self._unreported)):
            self._append(content)
        count = len(self._unreported)
        self._unreported = b""
        return count

    @interruptible
    def _append(self, content: bytes) -> None:
        self._unreported = b""
        self._handle._call("pwrite", content, len(content), 0)
        self._unreported = content
        self._position = self.stat().size

    def truncate(self, size: int | None = None) -> int:
        size = self._position if size is None else _native.number("a size", size)
        self._handle._call("truncate", size)
        return size

    @cleanup
    def flush(self) -> None:
        """Waits until the write quorum has the data."""
        if self._handle.usable and self.writable():
            self._handle._call("flush")

    def fsync(self) -> None:
        self._handle._call("fsync")

    def close(self) -> None:
        try:
            self._handle.close()
        finally:
            super().close()

    def __del__(self, exiting: Any = sys.is_finalizing) -> None:
        if not exiting():  # see Handle.__del__
            self.close()


class _Writer(io.BufferedWriter):
    @cleanup
    def flush(self) -> None:
        super().flush()
        self.raw.flush()

    @cleanup
    def close(self) -> None:
        super().close()


class _Random(io.BufferedRandom):
    @cleanup
    def flush(self) -> None:
        super().flush()
        self.raw.flush()

    @cleanup
    def close(self) -> None:
        super().close()


def buffered(file: File) -> Any:
    """Adds a buffer whose flush() reaches the write quorum, so that flushed data outlives the process."""
    if not file.writable():
        return io.BufferedReader(file, _BUFFER_BYTES)
    file._buffered = True
    return _Random(file, _BUFFER_BYTES) if file.readable() else _Writer(file, _BUFFER_BYTES)
