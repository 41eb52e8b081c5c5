"""Waiting for records and changes, so that an interrupt neither drops nor repeats one."""

import ctypes
import errno
import math
import time
from collections.abc import Callable, Iterator
from typing import Any, TypeVar

from . import _native
from ._handle import Handle
from .errors import Sealed

_Item = TypeVar("_Item")
_WAIT_SLICE_S = 0.25  # Python runs signal handlers only between calls of the library


def following(take: Callable[[float | None], _Item | None], timeout: float | None) -> Iterator[_Item]:
    while True:  # `while item := ...` would jump back, and run handlers, before the item is yielded
        try:
            item = take(timeout)
        except Sealed:
            return
        if item is None:
            return
        yield item


class Source(Handle):
    """Python runs a signal handler around calls and in loops, but not between plain assignments."""

    _held: Any = None  # what the library gave, and an exception kept from the caller
    _spent: Any = None  # what was returned last; freeing it at once would take a call
    _last: Any = None  # the same, converted

    def _next(self, name: str, kind: Any, convert: Callable[[Any], _Item],
              timeout: float | None) -> _Item | None:
        spent, self._spent = self._spent, None
        _native.free(spent)
        empty = ctypes.POINTER(kind)()
        found, self._held = self._held or empty, None
        try:
            if not found and not self._wait(name, timeout, found):
                return None
            item = convert(found[0])
        except BaseException:
            self._held = found or self._held
            raise
        self._spent, self._last = found, item
        return item

    def _wait(self, name: str, timeout: float | None, pointer: Any) -> bool:
        """Calls one of the library's *_next functions. False: the time is over."""
        left = math.inf if timeout is None else timeout
        if not left >= 0:
            raise ValueError(f"a timeout must be None or at least 0 seconds, not {timeout}")
        deadline = time.monotonic() + left
        while True:
            try:
                if self._call(name, math.ceil(min(left, _WAIT_SLICE_S) * 1000), ctypes.byref(pointer)):
                    return True
            except OSError as error:
                if error.errno not in (errno.ETIMEDOUT, errno.EHOSTUNREACH) or time.monotonic() >= deadline:
                    raise
                time.sleep(_WAIT_SLICE_S)
                continue
            left = deadline - time.monotonic()
            if left <= 0:
                return False

    def close(self) -> None:
        results, self._held, self._spent = (self._held, self._spent), None, None
        for result in results:
            _native.free(result)
        super().close()
