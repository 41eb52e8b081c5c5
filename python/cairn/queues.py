"""Named consumers of a record file, and its bounds."""

import ctypes
import errno
import threading
from dataclasses import dataclass

from . import _native
from ._handle import Handle
from ._interrupts import interruptible
from .errors import Conflict, Trimmed
from .records import Position, Reader, Record, raw_offset
from .transactions import Transaction


@dataclass(frozen=True)
class ConsumerStatus:
    offset: int  # as committed
    lag_bytes: int


@dataclass(frozen=True)
class QueueStatus:
    start: int
    end: int
    sealed: bool
    consumers: dict[str, ConsumerStatus]

    @staticmethod
    def _of(raw: _native.Queue) -> "QueueStatus":
        consumers = {one.name.decode(): ConsumerStatus(one.offset, one.lag_bytes)
                     for one in raw.consumers[:raw.consumer_count]}
        return QueueStatus(raw.start, raw.end, bool(raw.sealed), consumers)


class Consumer(Reader):
    """A reader whose offset the cluster keeps. After a failed commit, it reads on from the kept one."""

    def __init__(self, session: Handle, path: _native.Path, name: str, first: int | Position) -> None:
        self._session, self._path, self._name = session, _native.text(path), _native.text(name)
        self._at = _native.Advance()
        self._open(raw_offset(first))

    @interruptible
    def _open(self, first: int) -> None:
        at = _native.Advance()
        number = self._session._call("consumer_open", self._path, self._name, first, ctypes.byref(at))
        if self._at.inode not in (0, at.inode):
            _native.call("close", number)
            raise OSError(errno.ESTALE, "the record file was renamed or replaced; open the consumer again")
        self.close()
        Handle.__init__(self, number, self._session)
        self._at, self._last, self._failed = at, None, False

    @property
    def committed(self) -> int:
        return int(self._at.to)

    def next(self, timeout: float | None = None) -> Record | None:
        # One thread's commit would pass the records that another is still working on.
        if vars(self).setdefault("_thread", threading.get_ident()) != threading.get_ident():
            raise RuntimeError("another thread reads this consumer; open one for each thread")
        if self._failed and self.usable:
            self._open(_native.EXISTING)
        try:
            return Reader.next(self, timeout)
        except Trimmed as error:
            # Another process has moved it. Otherwise opening it again gives the same error.
            self._failed = True
            if self._last is None or self._last.next_offset == self.committed:
                return self.next(timeout)
            raise Conflict(errno.EAGAIN, "this consumer was overtaken; read its records again") from error

    def transaction(self) -> Transaction:
        """One that also commits all records that were returned by the time it is sent."""
        transaction = Transaction(lambda: self._session)
        transaction.advance(self)
        return transaction

    def commit(self) -> None:
        """Commits all records returned so far."""
        self.transaction().commit()

    def _advance(self, record: Record | None) -> _native.Advance:
        if self._failed:
            raise Conflict(errno.EAGAIN, "this consumer's last commit failed; read its records again")
        record = record or self._last
        if record and record.next_offset < self.committed:
            raise ValueError(f"the record at {record.offset} is committed already")
        to = record.next_offset if record else self.committed
        return _native.Advance(self._at.reader, self._at.inode, self.committed, to)
