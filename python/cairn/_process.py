"""What has to happen when the process forks or exits."""

import atexit
import contextlib
import os
import sys
import threading
import weakref
from collections.abc import Sequence
from typing import Protocol


class Closable(Protocol):
    def close(self) -> None:
        ...


connecting = threading.RLock()
streams: "weakref.WeakSet[Closable]" = weakref.WeakSet()  # those that buffer written data
_connections: "weakref.WeakSet[Closable]" = weakref.WeakSet()


def _close(closable: Closable) -> None:
    with contextlib.suppress(ValueError):  # a stream whose buffer was detached
        closable.close()


def close_each(closables: Sequence[Closable]) -> None:
    """In order, and all of them even if one fails."""
    with contextlib.ExitStack() as stack:
        for closable in reversed(closables):
            stack.callback(_close, closable)


def close_at_exit(connection: Closable) -> None:
    """Otherwise other clients would wait for its leases to expire."""
    workers = sys.modules.get("multiprocessing")
    if workers and workers.parent_process():  # its forked workers skip atexit
        workers.util.Finalize(connection, _close_if_alive, (weakref.ref(connection),), exitpriority=-100)
    _connections.add(connection)


def _close_if_alive(connection: "weakref.ref[Closable]") -> None:
    if connection() is not None:
        _close_all()


def _close_all() -> None:
    close_each([*streams, *_connections])


def _forget_parent() -> None:
    global connecting
    connecting = threading.RLock()  # a thread of the parent may have held it
    streams.clear()
    _connections.clear()


atexit.register(_close_all)
os.register_at_fork(after_in_child=_forget_parent)
