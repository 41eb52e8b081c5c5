"""The change feed: durable, ordered changes from all clients."""

import ctypes
import os
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Literal

from . import _native
from ._source import Source, following

Kind = Literal["created", "removed", "renamed", "modified", "attributes"]
_KINDS: dict[int, Kind] = {1: "created", 2: "removed", 3: "renamed", 4: "modified", 5: "attributes"}


@dataclass(frozen=True)
class Change:
    kind: Kind
    path: str
    old_path: str | None  # only for "renamed"
    cursor: str  # continues after this change
    rescan: bool  # the feed does not tell what is below this directory: list it
    inode: int
    size: int
    mode: int  # type and permissions, as st_mode
    uid: int
    gid: int
    time_ns: int


def _change(raw: _native.Change) -> Change:
    return Change(_KINDS[raw.kind], os.fsdecode(raw.path), raw.old_path and os.fsdecode(raw.old_path),
                  raw.cursor.decode(), bool(raw.rescan), raw.inode, raw.size, raw.mode, raw.uid, raw.gid,
                  raw.time.total_ns())


class Watch(Source):
    _before_held = ""

    @property
    def cursor(self) -> str:
        """Continues after all changes returned so far."""
        if self._held:
            return self._before_held
        cursor = ctypes.create_string_buffer(_native.CURSOR_BYTES)
        self._call("watch_cursor", cursor)
        return os.fsdecode(cursor.value)

    def next(self, timeout: float | None = None) -> Change | None:
        """None if no change comes within `timeout` seconds."""
        self._before_held = self.cursor
        return self._next("watch_next", _native.Change, _change, timeout)

    def follow(self, timeout: float | None = None) -> Iterator[Change]:
        """Ends after `timeout` seconds without a change."""
        yield from following(self.next, timeout)

    def __iter__(self) -> Iterator[Change]:
        """Up to the present."""
        return self.follow(0)
