"""One session for equal file systems: fsspec makes an instance for each thread."""

import contextlib
import os
import weakref
from typing import Any

from . import _process
from ._handle import Handle
from .connection import Connection, _Opened, connect

_shared: "weakref.WeakValueDictionary[str, Connection]" = weakref.WeakValueDictionary()


class _Share(Connection):
    """Closing it leaves the other shares alone. The session ends with the last reference to it."""

    def __init__(self, whole: Connection) -> None:
        super().__init__(whole._settings, whole.cluster_id)
        self._whole: Connection | None = whole
        self._opened: "weakref.WeakSet[Any]" = weakref.WeakSet()

    def _connect(self) -> None:
        self._handle = self._whole._session() if self._whole else Handle(0)

    def _own(self, opened: _Opened) -> _Opened:
        self._opened.add(opened)
        return opened

    def close(self) -> None:
        self._closed, self._whole = True, None
        handle, self._handle = self._handle, Handle(0)
        if handle.usable:
            _process.run_each([each.close for each in (*self._streams, *self._opened)])


def _umask() -> list[bytes]:
    """os.umask would change it under other threads."""
    with contextlib.suppress(OSError), open("/proc/self/status", "rb") as status:
        return [line for line in status if line.startswith(b"Umask:")]
    return []


def shared_connection(masters: str | None, options: dict[str, Any]) -> Connection:
    environment = sorted(each for each in os.environ.items() if each[0].startswith("CAIRN_"))
    identity = options.get("identity") or os.environ.get("CAIRN_IDENTITY")
    key = repr((masters, sorted(options.items()), environment, identity and os.path.abspath(identity),
                os.getpid(), os.geteuid(), os.getegid(), os.getgroups(), _umask()))
    with _process.connecting:
        connection = _shared.get(key)
        if connection is None:
            connection = _shared[key] = connect(masters, **options)
        return _Share(connection)
