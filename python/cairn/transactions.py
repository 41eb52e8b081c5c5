"""Several changes of one volume that happen together or not at all."""

import ctypes
import enum
from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from . import _native
from ._handle import Handle
from ._interrupts import interruptible
from ._native import Data, Path
from .records import Record

if TYPE_CHECKING:
    from .queues import Consumer

_Kind = enum.IntEnum("_Kind", "ABSENT INODE VERSION PUT MKDIR SYMLINK LINK RENAME UNLINK RMDIR ADVANCE")


@dataclass(frozen=True)
class Version:
    """One state of a file or directory. Its text is that of `cairn version-of`."""

    inode: int
    generation: int

    def __str__(self) -> str:
        return f"{self.inode}.{self.generation}" if self.inode else "absent"

    @staticmethod
    def _of(raw: _native.Version) -> "Version":
        return Version(raw.inode, raw.generation)


ABSENT = Version(0, 0)


def raw_version(version: Version) -> _native.Version:
    if not isinstance(version, Version):
        raise TypeError(f"expected a cairn.Version or cairn.ABSENT, not {type(version).__name__}")
    return _native.Version(_native.number("an inode", version.inode, 2**64 - 1),
                           _native.number("a generation", version.generation, 2**64 - 1))


class Transaction:
    """Collects steps, and sends them at commit() or at the end of a `with` block that raised nothing."""

    def __init__(self, connection: Callable[[], Handle]) -> None:
        self._connection = connection
        self._steps: list[_native.Step] = []
        self._advances: list[tuple[_native.Step, "Consumer", Record | None]] = []
        self._ended = False
        self.versions: list[Version] = []  # after success: of what each step made, moved or compared
        self.failed_step: int | None = None  # after a failure: the index of the step at fault

    def require_absent(self, path: Path) -> None:
        self._add(_Kind.ABSENT, path)

    def require_inode(self, path: Path, inode: int) -> None:
        self._add(_Kind.INODE, path, version=raw_version(Version(inode, 0)))

    def require_version(self, path: Path, version: Version) -> None:
        self._add(_Kind.VERSION, path, version=raw_version(version))

    def put(self, path: Path, data: Data, mode: int = 0o666) -> None:
        content = _native.data(data)
        self._add(_Kind.PUT, path, data=content, size=len(content),
                  mode=_native.mode(mode) | _native.MODE_GIVEN)

    def mkdir(self, path: Path, mode: int = 0o777) -> None:
        self._add(_Kind.MKDIR, path, mode=_native.mode(mode) | _native.MODE_GIVEN)

    def symlink(self, target: Path, path: Path) -> None:
        self._add(_Kind.SYMLINK, path, target=_native.text(target))

    def link(self, path: Path, new_path: Path) -> None:
        self._add(_Kind.LINK, path, target=_native.text(new_path))

    def rename(self, path: Path, new_path: Path) -> None:
        self._add(_Kind.RENAME, path, target=_native.text(new_path))

    def unlink(self, path: Path) -> None:
        self._add(_Kind.UNLINK, path)

    def rmdir(self, path: Path) -> None:
        self._add(_Kind.RMDIR, path)

    def advance(self, consumer: "Consumer", record: Record | None = None) -> None:
        """Commits the consumer's records through `record`; by default all that it has returned by then."""
        if any(other is consumer for _, other, _ in self._advances):
            raise ValueError("this transaction advances the consumer already")
        self._add(_Kind.ADVANCE, consumer._path, target=consumer._name, size=ctypes.sizeof(_native.Advance))
        self._advances.append((self._steps[-1], consumer, record))

    @interruptible
    def commit(self) -> list[Version]:
        self._require_open()
        try:
            moves = [(step, consumer, consumer._advance(record)) for step, consumer, record in self._advances]
            for step, _, move in moves:
                step.data = bytes(move)
            self._send()
            for _, consumer, move in moves:
                consumer._at = move
            self._advances.clear()
        finally:
            self._end()
        return self.versions

    def _end(self) -> None:
        """A consumer that went on would commit records whose output was never stored."""
        self._ended = True
        while self._advances:
            self._advances[-1][1]._failed = True
            self._advances.pop()

    def _send(self) -> None:
        count = len(self._steps)
        if count == 0:
            return
        steps, versions = (_native.Step * count)(*self._steps), (_native.Version * count)()
        failed = ctypes.c_int64(-1)
        try:
            self._connection()._call("commit", steps, count, versions, ctypes.byref(failed))
        finally:
            self.failed_step = failed.value if failed.value >= 0 else None
        self.versions = [Version._of(version) for version in versions]

    def _add(self, kind: _Kind, path: Path, **fields: object) -> None:
        self._require_open()
        self._steps.append(_native.Step(kind=kind, path=_native.text(path), **fields))

    def _require_open(self) -> None:
        if self._ended:
            raise ValueError("this transaction has ended; start a new one")

    def __enter__(self) -> "Transaction":
        return self

    def __exit__(self, error_type: object, *details: object) -> None:
        try:
            if error_type is None and not self._ended:
                self.commit()
        finally:
            self._end()
