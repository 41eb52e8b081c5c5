"""One connection for equal file systems: fsspec makes an instance for each thread."""

import contextlib
import os
import weakref
from typing import Any

from . import _process
from .connection import Connection, connect

_shared: "weakref.WeakValueDictionary[str, Connection]" = weakref.WeakValueDictionary()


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
        if connection is None or connection._closed:
            connection = _shared[key] = connect(masters, **options)
        return connection
