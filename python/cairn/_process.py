"""What has to happen when the process forks or exits."""

import atexit
import contextlib
import errno
import functools
import os
import sys
import threading
import weakref
from collections.abc import Callable, Sequence
from typing import IO, Any

from . import _native
from ._handle import Handle

connecting = threading.RLock()
streams: "weakref.WeakSet[IO[Any]]" = weakref.WeakSet()  # those that buffer written data


def _unless_ended(action: Callable[[], None]) -> None:
    with contextlib.suppress(ValueError):  # a stream that was closed or detached
        action()


def run_each(actions: Sequence[Callable[[], None]]) -> None:
    """In order, and all of them even if one fails."""
    with contextlib.ExitStack() as stack:
        for action in reversed(actions):
            stack.callback(_unless_ended, action)


def _flush_for_exit(stream: IO[Any]) -> None:
    try:
        stream.flush()
    except (OSError, KeyboardInterrupt) as error:
        if getattr(error, "errno", errno.ETIMEDOUT) in (errno.ETIMEDOUT, errno.EHOSTUNREACH):
            _native.limit_every_call()  # or each stream would wait out the outage three times
        raise


def _flush_streams() -> None:
    run_each([functools.partial(_flush_for_exit, stream) for stream in streams])


def _at_exit() -> None:
    # After Ctrl-C, Python ends by that signal, without the C library's exit handlers.
    ending = getattr(sys, "last_value", None)
    if not isinstance(ending, KeyboardInterrupt):
        return _flush_streams()
    _native.close_all_after_finalization()
    try:
        raise ending  # see _interrupts.cleanup
    except KeyboardInterrupt:
        _flush_streams()


def close_at_exit(connection: Handle) -> None:
    """The library does so itself, except in forked workers of multiprocessing, which end with _exit."""
    workers, reference = sys.modules.get("multiprocessing"), weakref.ref(connection)

    def close() -> None:
        if alive := reference():
            run_each([_flush_streams, alive.close])

    if workers and workers.parent_process():
        workers.util.Finalize(connection, close, exitpriority=-100)


def _forget_parent() -> None:
    global connecting
    connecting = threading.RLock()  # a thread of the parent may have held it
    streams.clear()


atexit.register(_at_exit)
os.register_at_fork(after_in_child=_forget_parent)
