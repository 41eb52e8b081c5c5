"""The open files of the fsspec file system."""

import contextlib
import errno
import functools
import os
import posixpath
import sys
import uuid
from collections.abc import Callable
from typing import Any

from fsspec.compression import compr
from fsspec.spec import AbstractBufferedFile

from .files import File, Quorum
from .transactions import Transaction

_LINE_WINDOW_BYTES = 64 << 10


def _link_target(connection: Any, path: str) -> str:
    """Where a write to `path` would go."""
    for _ in range(40):
        try:
            path = posixpath.join(posixpath.dirname(path), connection.readlink(path))
        except OSError as error:
            if error.errno not in (errno.ENOENT, errno.EINVAL):
                raise
            return path
    raise OSError(errno.ELOOP, "too many symbolic links", path)


class CairnFile(AbstractBufferedFile):  # type: ignore[misc]
    """Holds the file open, so a reader keeps its content when another file is renamed over it."""

    DEFAULT_BLOCK_SIZE = 1 << 20

    def __init__(self, fs: Any, path: str, mode: str, autocommit: bool = True,
                 quorum: Quorum | None = None, **options: Any) -> None:
        if mode not in ("rb", "wb", "xb") and not (mode == "ab" and autocommit):
            raise NotImplementedError(f"mode {mode!r} is not available here; use fs.connection.open")
        self._window_start, self._window = 0, b""
        self._exclusive, self._incomplete = mode == "xb", False
        self._staged = ""  # its name until the commit
        if mode == "rb":
            self._file: File = fs.connection.open_raw(path, quorum=fs.quorum if quorum is None else quorum)
            options["size"] = self._file.stat().size
        elif autocommit:
            self._file = fs.connection.open_raw(path, mode)
        else:
            path = path if self._exclusive else _link_target(fs.connection, path)
            self._staged = posixpath.join(posixpath.dirname(path), f".cairn-staged-{uuid.uuid4().hex}")
            self._file = fs.connection.open_raw(self._staged, "xb")
            with contextlib.suppress(FileNotFoundError):
                fs.connection.chmod(self._staged, fs.connection.stat(path).mode & 0o777)
        super().__init__(fs, path, mode.replace("x", "w"), autocommit=autocommit, **options)
        self.loc = self._file.tell()

    def _fetch_range(self, start: int, end: int) -> bytes:
        return self._file.pread(max(0, min(end, self.size) - start), start)

    def readline(self, size: int | None = -1) -> bytes:
        """The base class copies a whole block for each line."""
        begin = self.loc - self._window_start
        end = self._window.find(b"\n", begin) + 1 if begin >= 0 else 0
        if end == 0:
            start = self.loc
            window = self.read(_LINE_WINDOW_BYTES)
            if b"\n" not in window and (size is None or not 0 <= size <= len(window)):
                window += self.readuntil(b"\n")
            self._window_start, self._window = start, window
            begin, end = 0, window.find(b"\n") + 1 or len(window)
        if size is not None and size >= 0:
            end = min(end, begin + size)
        self.loc = self._window_start + end
        return self._window[begin:end]

    def seekable(self) -> bool:
        return True

    def seek(self, loc: int, whence: int = os.SEEK_SET) -> int:
        self.loc = super().seek(loc, whence) if self.mode == "rb" else self._file.seek(loc, whence)
        if self.loc == 0 and not self.closed:  # a program that has seen an error may start over
            self._incomplete = False
        return self.loc

    def truncate(self, size: int | None = None) -> int:
        return self._file.truncate(size)

    def write(self, data: Any) -> int:
        """Passes the data on at once: the library has its own buffer."""
        count: int = self._noting_failure(self._file.write, data)
        self.loc = self._file.tell()
        return count

    def flush(self, force: bool = False) -> None:
        self._noting_failure(self._file.flush)

    def _noting_failure(self, call: Callable[..., Any], *arguments: Any) -> Any:
        """A loss is reported once, perhaps to the finalizer of a text or gzip wrapper, which ignores it."""
        try:
            return call(*arguments)
        except OSError as error:
            self._incomplete |= error.errno is not None  # a signal handler's TimeoutError has none
            raise

    def close(self) -> None:
        if not self.closed:
            incomplete, self._window, self._incomplete = self._incomplete, b"", True
            try:
                with contextlib.closing(self._file):
                    if self._staged:
                        self._file.fsync()
                    super().close()
            finally:
                self._closed = True  # fsspec 2022 leaves it open after an error
            self._incomplete = incomplete

    def publish_in(self, transaction: Transaction) -> None:
        if not self._staged:
            return
        if self._incomplete:
            raise OSError(errno.EIO, "writing this file failed, so nothing is committed", self.path)
        if not self.closed:
            self._file.fsync()
        if self._exclusive:
            transaction.require_absent(self.path)
        transaction.rename(self._staged, self.path)

    def commit(self) -> None:
        with self.fs.connection.transaction() as transaction:
            self.publish_in(transaction)
        self._staged = ""

    def discard(self) -> None:
        if staged := self._staged:
            self._staged = ""
            with contextlib.suppress(OSError):
                self.close()
            self.fs.connection.unlink(staged)

    def __del__(self, exiting: Any = sys.is_finalizing) -> None:
        if not exiting():  # see Handle.__del__
            self.close()


@functools.cache
def _closing_its_file(base: Any) -> type:
    def close(stream: Any) -> None:
        with contextlib.closing(stream._cairn_file):
            base.close(stream)

    return type(base.__name__, (base,), {"close": close, "__slots__": ()})


def compressing(file: Any, compression: str | None, mode: str) -> Any:
    """Python's compressors leave their file open, so close() would not tell whether the data is stored."""
    stream = compr[compression](file, mode=mode)
    if stream is not file:
        with contextlib.suppress(AttributeError, TypeError):  # one that is written in C closes it
            stream._cairn_file = file
            stream.__class__ = _closing_its_file(stream.__class__)
    return stream
