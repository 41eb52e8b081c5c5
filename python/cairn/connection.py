"""A session with a cluster."""

import ctypes
import errno
import io
import math
import os
import posixpath
import weakref
from collections.abc import Sequence
from dataclasses import dataclass
from typing import IO, Any, TypeVar

from . import _native, _process
from ._handle import Handle
from ._interrupts import interruptible
from ._native import Data, Path, flag, optional_text, text
from .feed import Watch
from .files import Attributes, Chunk, File, Quorum, buffered
from .queues import Consumer, QueueStatus
from .records import START, Position, Producer, Reader, raw_offset
from .transactions import Transaction, Version, raw_version

_Opened = TypeVar("_Opened")


@dataclass(frozen=True)
class _Settings:
    masters: bytes | None
    flags: int
    identity: bytes | None
    name: bytes | None
    timeouts_ms: tuple[int, ...]

    @interruptible
    def connect(self) -> Handle:
        options = _native.Options(ctypes.sizeof(_native.Options), self.flags, self.identity, self.name,
                                  *self.timeouts_ms)
        handle = Handle(_native.call("connect", self.masters, ctypes.byref(options)))
        _process.close_at_exit(handle)
        return handle


def _milliseconds(seconds: float | None) -> int:
    if seconds is not None and not 0 < seconds <= 86_400:
        raise ValueError(f"a timeout must be above 0 and at most 86400 seconds, not {seconds}")
    return math.ceil((seconds or 0) * 1000)


def connect(masters: str | Sequence[str] | None = None, *, identity: Path | None = None,
            name: str | None = None, compress: bool = False, connect_timeout: float | None = None,
            request_timeout: float | None = None, data_timeout: float | None = None) -> "Connection":
    """Without `masters`, finds the cluster as the `cairn` command does. Timeouts are in seconds."""
    if masters is not None and not isinstance(masters, str):
        masters = ",".join(masters)
    # Read now, so that a child or a pickled copy connects as this one did.
    masters = os.environ.get("CAIRN_MASTER") or None if masters is None else masters
    identity = os.environ.get("CAIRN_IDENTITY") or None if identity is None else identity
    connection = Connection(_Settings(
        optional_text(masters), flag(_native.COMPRESS, compress),
        None if identity is None else os.path.abspath(text(identity)), optional_text(name),
        tuple(map(_milliseconds, (connect_timeout, request_timeout, data_timeout)))))
    connection._session()
    return connection


class Connection:
    """Threads may share it. After fork or pickling, it connects again at its first use."""

    def __init__(self, settings: _Settings, cluster_id: str = "") -> None:
        self.cluster_id = cluster_id
        self._settings = settings
        self._handle = Handle(0)
        self._closed = False
        self._streams: "weakref.WeakSet[IO[Any]]" = weakref.WeakSet()

    def _session(self) -> Handle:
        if not self._handle.usable:
            with _process.connecting:
                if self._closed:
                    raise OSError(errno.EBADF, "this connection is closed")
                if not self._handle.usable:
                    self._streams.clear()
                    self._connect()
        return self._handle

    def _connect(self) -> None:
        handle, found = self._settings.connect(), ctypes.create_string_buffer(_native.CLUSTER_ID_BYTES)
        handle._call("cluster_id", found)
        if self.cluster_id not in ("", os.fsdecode(found.value)):
            handle.close()
            raise OSError(errno.EXDEV, "this process finds another cluster; name the masters in connect()")
        self._handle, self.cluster_id = handle, os.fsdecode(found.value)

    def _call(self, name: str, path: Path, *arguments: object) -> int:
        return self._session()._call(name, text(path), *arguments)

    def _own(self, opened: _Opened) -> _Opened:
        """For a subclass that cannot leave it to the end of the session to close things."""
        return opened

    def close(self) -> None:
        """Also flushes and closes all that was opened through it."""
        self._closed = True
        if self._handle.usable:
            _process.run_each([stream.close for stream in self._streams] + [self._handle.close])

    def __enter__(self) -> "Connection":
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def __reduce__(self) -> tuple[Any, ...]:
        return Connection, (self._settings, self.cluster_id)

    def stat(self, path: Path, *, follow_symlinks: bool = True) -> Attributes:
        raw = _native.Attributes()
        self._call("stat", path, flag(_native.NOFOLLOW, not follow_symlinks), ctypes.byref(raw))
        return Attributes._of(raw)

    def exists(self, path: Path) -> bool:
        try:
            self.stat(path)
        except (FileNotFoundError, NotADirectoryError):
            return False
        return True

    def scandir(self, path: Path) -> dict[str, Attributes]:
        """Sorted by name. Symbolic links among the entries are not followed."""
        with _native.result(_native.Entry) as entries:
            count = self._call("list", path, ctypes.byref(entries))
            return {os.fsdecode(entry.name): Attributes._of(entry.attributes) for entry in entries[:count]}

    def listdir(self, path: Path) -> list[str]:
        return list(self.scandir(path))

    def mkdir(self, path: Path, mode: int = 0o777) -> None:
        self._call("mkdir", path, _native.mode(mode))

    def makedirs(self, path: Path, *, exist_ok: bool = False) -> None:
        parent = posixpath.dirname(text(path).rstrip(b"/"))
        if parent and not self.exists(parent):
            self.makedirs(parent, exist_ok=True)
        try:
            self.mkdir(path)
        except OSError:
            if not (exist_ok and self.exists(path) and self.stat(path).is_dir):
                raise

    def rmdir(self, path: Path) -> None:
        self._call("rmdir", path)

    def unlink(self, path: Path) -> None:
        self._call("unlink", path)

    def rename(self, path: Path, new_path: Path, *, replace: bool = True) -> None:
        self._call("rename", path, text(new_path), flag(_native.EXCLUSIVE, not replace))

    def symlink(self, target: Path, path: Path) -> None:
        self._call("symlink", target, text(path))

    def readlink(self, path: Path) -> str:
        with _native.result(ctypes.c_char) as target:
            self._call("readlink", path, ctypes.byref(target))
            return os.fsdecode(ctypes.string_at(target))

    def chmod(self, path: Path, mode: int) -> None:
        self._call("chmod", path, _native.mode(mode))

    def utime(self, path: Path, *, ns: tuple[int, int] | None = None) -> None:
        """Sets the times of access and modification; by default to now."""
        times = [ctypes.byref(_native.Time(*divmod(_native.number("a time", time), 10**9)))
                 for time in ns or ()]
        self._call("set_times", path, *(times or (None, None)))

    def open_raw(self, path: Path, mode: str = "rb", *, quorum: Quorum = False, sync: bool = False) -> File:
        return self._own(File(self._session(), path, mode, quorum, sync))

    def open(self, path: Path, mode: str = "r", *, encoding: str = "utf-8", errors: str | None = None,
             newline: str | None = None, quorum: Quorum = False, sync: bool = False) -> IO[Any]:
        """As the built-in open."""
        io.TextIOWrapper(io.BytesIO(), encoding, errors, newline)  # a wrong option must not truncate the file
        file = buffered(self.open_raw(path, mode, quorum=quorum, sync=sync))
        stream: IO[Any] = file
        if "b" not in mode:  # an interrupt would drop what the wrapper holds back
            stream = io.TextIOWrapper(file, encoding, errors, newline, write_through=True)
        if stream.writable():
            self._streams.add(stream)
            _process.streams.add(stream)
        return stream

    def read(self, path: Path, *, quorum: Quorum = False) -> bytes:
        if quorum:
            with self.open_raw(path, quorum=quorum) as file:
                return file.readall()
        with _native.result(ctypes.c_char) as data:
            size = self._call("read_file", path, 0, ctypes.byref(data))
            return bytes(data[:size])

    def write(self, path: Path, data: Data, *, mode: int = 0o666, exclusive: bool = False,
              sync: bool = False) -> None:
        """Creates or overwrites a file. Not atomic: for that, use swap() or a transaction."""
        content = _native.data(data)
        flags = flag(_native.EXCLUSIVE, exclusive) | flag(_native.SYNC, sync)
        self._call("write_file", path, content, len(content), flags, _native.mode(mode))

    def copy(self, path: Path, new_path: Path) -> int:
        """Has the chunkservers copy a file, and returns its size."""
        return self._call("copy", path, text(new_path), 0)

    def locate(self, path: Path) -> list[Chunk]:
        with _native.result(_native.Chunk) as chunks:
            count = self._call("locate", path, ctypes.byref(chunks))
            return [Chunk._of(chunk) for chunk in chunks[:count]]

    @interruptible
    def producer(self, path: Path, *, create: bool = True, mode: int = 0o666, sync: bool = False) -> Producer:
        flags = flag(_native.CREATE, create) | flag(_native.SYNC, sync)
        return self._own(Producer(self._call("producer_open", path, flags, _native.mode(mode)), self._handle))

    @interruptible
    def reader(self, path: Path, offset: int | Position = START) -> Reader:
        return self._own(Reader(self._call("reader_open", path, raw_offset(offset)), self._handle))

    def consumer(self, path: Path, name: str, *, first: int | Position = START) -> Consumer:
        """Reads from the consumer's committed offset. A new one begins at `first`."""
        return self._own(Consumer(self._session(), path, name, first))

    def set_consumer(self, path: Path, name: str, offset: int | Position) -> int:
        """Creates or moves a consumer, and returns its offset."""
        return self._call("consumer_set", path, text(name), raw_offset(offset))

    def remove_consumer(self, path: Path, name: str) -> None:
        self._call("consumer_remove", path, text(name))

    def queue_status(self, path: Path) -> QueueStatus:
        with _native.result(_native.Queue) as queue:
            self._call("queue_status", path, ctypes.byref(queue))
            return QueueStatus._of(queue[0])

    def trim(self, path: Path, *, before: int | None = None, older_than: float | None = None,
             keep_bytes: int | None = None, consumed: bool = False, force: bool = False) -> int:
        """Frees old records, and returns the first offset that is left. `older_than` is in seconds."""
        if older_than is not None and not 0 <= older_than < math.inf:
            raise ValueError(f"older_than must be at least 0 seconds, not {older_than}")
        seconds = None if older_than is None else math.ceil(older_than)
        rules = [-1 if value is None else _native.number(name, value)
                 for name, value in (("before", before), ("older_than", seconds), ("keep_bytes", keep_bytes))]
        return self._call("trim", path, *rules, flag(_native.CONSUMED, consumed) | flag(_native.FORCE, force))

    def seal(self, path: Path) -> int:
        """Ends a record file for good, and returns its last offset."""
        return self._call("seal", path)

    def transaction(self) -> Transaction:
        return Transaction(self._session)

    def version_of(self, path: Path, *, follow_symlinks: bool = True) -> Version:
        raw = _native.Version()
        self._call("version_of", path, flag(_native.NOFOLLOW, not follow_symlinks), ctypes.byref(raw))
        return Version._of(raw)

    def get(self, path: Path) -> tuple[bytes, Version]:
        """A small file's content, and the version that it belongs to."""
        raw = _native.Version()
        with _native.result(ctypes.c_char) as data:
            size = self._call("get", path, ctypes.byref(data), ctypes.byref(raw))
            return data[:size], Version._of(raw)

    def swap(self, path: Path, expected: Version, data: Data) -> Version:
        """Replaces the file if it is at `expected`, and returns the new version. Otherwise Conflict."""
        raw, content = raw_version(expected), _native.data(data)
        self._call("swap", path, content, len(content), ctypes.byref(raw))
        return Version._of(raw)

    @interruptible
    def watch(self, path: Path, since: str | None = None) -> Watch:
        """Changes at and below `path`, after the cursor `since` or from now."""
        return self._own(Watch(self._call("watch_open", path, optional_text(since)), self._handle))
