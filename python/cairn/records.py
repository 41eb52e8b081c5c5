"""Record files: many producers append whole records, and readers follow from an offset."""

import ctypes
import enum
import threading
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from . import _native
from ._handle import Handle
from ._interrupts import interruptible
from ._source import Source, following
from .errors import PartialAppend, UnknownOutcome


@dataclass(frozen=True)
class Record:
    offset: int
    next_offset: int  # a reader that starts there continues after this record
    data: bytes


class Position(enum.Enum):
    """In place of an offset."""

    START = _native.START  # the oldest record that is left
    END = _native.END  # the next one to be appended


START, END = Position.START, Position.END


def raw_offset(offset: int | Position) -> int:
    return int(offset.value) if isinstance(offset, Position) else _native.number("an offset", offset)


class Producer(Handle):
    """After an interrupt, `appended` and `uncertain` tell what became of the call."""

    appended = 0  # how many records of this producer were confirmed
    uncertain = False  # the latest call ended with an unknown outcome

    def __init__(self, number: int, connection: Handle | None = None) -> None:
        self._counting = threading.Lock()
        super().__init__(number, connection)

    def append(self, record: _native.Data) -> int:
        """Returns the record's offset once the write quorum has it."""
        return self._store([_native.data(record)])[0]

    def extend(self, records: Iterable[_native.Data]) -> list[int]:
        """Appends a batch in order. Only after PartialAppend or UnknownOutcome can a part of it be stored."""
        return self._store([_native.data(record) for record in records])

    @interruptible
    def _store(self, contents: list[bytes]) -> list[int]:
        self.uncertain = False
        batch = (_native.Bytes * len(contents))(*(_native.Bytes(each, len(each)) for each in contents))
        offsets, stored = (ctypes.c_uint64 * len(contents))(), ctypes.c_size_t()
        try:
            self._call("append_batch", batch, len(contents), offsets, ctypes.byref(stored))
        except UnknownOutcome as error:
            error.offsets = offsets[:stored.value]
            self.uncertain = True
            raise
        except OSError as error:
            if stored.value == 0:
                raise
            partial = PartialAppend(error.errno, error.strerror)
            partial.offsets = offsets[:stored.value]
            raise partial from None
        finally:
            if stored.value:
                with self._counting:
                    self.appended += stored.value
        return offsets[:]


def _record(raw: _native.Record) -> Record:
    return Record(raw.offset, raw.next_offset, ctypes.string_at(raw.data, raw.size))


class Reader(Source):
    def next(self, timeout: float | None = None) -> Record | None:
        """None if no record comes within `timeout` seconds."""
        return self._next("reader_next", _native.Record, _record, timeout)

    def follow(self, timeout: float | None = None) -> Iterator[Record]:
        """Ends after `timeout` seconds without a record, or at the seal."""
        yield from following(self.next, timeout)

    def __iter__(self) -> Iterator[Record]:
        """Up to the end of the file."""
        return self.follow(0)
