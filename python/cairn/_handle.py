"""The lifetime of the library's handles."""

import errno
import os
import sys
from typing import Any, NoReturn, TypeVar

from . import _native
from ._interrupts import cleanup

_Self = TypeVar("_Self", bound="Handle")


class Handle:
    """Belongs to the process that opened it, and keeps its connection alive."""

    _id = 0

    def __init__(self, number: int, connection: "Handle | None" = None) -> None:
        self._pid = os.getpid()
        self._connection = connection
        self._id = number

    @property
    def usable(self) -> bool:
        return self._id != 0 and self._pid == os.getpid() and (self._connection or self)._id != 0

    def _call(self, name: str, *arguments: object) -> int:
        if self._id == 0:
            raise OSError(errno.EBADF, f"this {type(self).__name__.lower()} is closed")
        return _native.call(name, self._id, *arguments)

    @cleanup
    def close(self) -> None:
        usable, number, self._id = self.usable, self._id, 0
        if usable:
            _native.call("close", number)
        self._connection = None

    def __enter__(self: _Self) -> _Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def __del__(self, exiting: Any = sys.is_finalizing) -> None:
        # At exit, objects end in any order and a wrapper may still write. The library closes it later.
        if self._id and not exiting():
            self.close()

    def __reduce__(self) -> NoReturn:
        raise TypeError(f"a {type(self).__name__} cannot be copied or pickled; pass the connection instead")
