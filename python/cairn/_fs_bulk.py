"""Overlaps the calls of fsspec's bulk operations, each of which mostly waits for the cluster."""

import collections
import contextlib
import contextvars
import threading
from collections.abc import Callable, Sequence
from typing import Any

from ._interrupts import cancel_flag, interruptible

_THREADS = 32


def overlap(function: Callable[..., Any], calls: Sequence[Sequence[Any]]) -> list[Any]:
    """The results in order. The first call runs alone, and none begins after an error or an interrupt."""
    if len(calls) < 3:
        return [function(*arguments) for arguments in calls]
    return [function(*calls[0]), *_in_threads(function, calls[1:])]


@interruptible
def _in_threads(function: Callable[..., Any], calls: Sequence[Sequence[Any]]) -> list[Any]:
    waiting, flag = collections.deque(enumerate(calls)), cancel_flag.get()
    results: list[Any] = [None] * len(calls)
    errors: dict[int, BaseException] = {}

    def work() -> None:
        while not errors and (flag is None or not flag._obj.value):
            try:
                index, arguments = waiting.popleft()
            except IndexError:
                return
            try:
                results[index] = function(*arguments)
            except BaseException as error:
                errors[index] = error

    threads: list[threading.Thread] = []
    with contextlib.suppress(RuntimeError):  # at exit, or at the limit of threads
        while len(waiting) > 1 and len(threads) < _THREADS - 1:
            thread = threading.Thread(target=contextvars.copy_context().run, args=(work,), daemon=True)
            thread.start()
            threads.append(thread)
    work()
    for thread in threads:
        thread.join()
    if errors:
        raise errors[min(errors)]
    if waiting:
        raise InterruptedError("cancelled")
    return results


class Plan:
    """Stands in for a file system in the base class's put, get or copy, and notes what it would transfer."""

    def __init__(self, system: Any) -> None:
        self._system = system
        self._pairs: list[tuple[Any, Any]] = []

    def __getattr__(self, name: str) -> Any:
        return getattr(self._system, name)

    def cp_file(self, source: Any, target: Any, **_: Any) -> None:
        self._pairs.append((source, target))

    get_file = put_file = cp_file

    def run(self, transfer: Callable[[Any, Any], None], name_of: Callable[[Any], str]) -> None:
        targets = {name_of(target) for _, target in self._pairs}
        if len(targets) < len(self._pairs) or targets & {name_of(source) for source, _ in self._pairs}:
            for pair in self._pairs:  # the order matters
                transfer(*pair)
            return
        levels = collections.defaultdict(list)  # so that directories come before what is in them
        for source, target in self._pairs:
            levels[name_of(target).count("/")].append((source, target))
        for depth in sorted(levels):
            overlap(transfer, levels[depth])
