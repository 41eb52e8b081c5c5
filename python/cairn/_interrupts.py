"""Lets signals end a call that waits, without ending one halfway that does not.

Python runs signal handlers only in the main thread, and not while that is inside the library. So the main
thread hands its work to a helper, and waits where handlers can run. If one raises, the work gets a moment to
finish, and is then cancelled. No handler runs in the middle of the work.
"""

import _thread
import contextvars
import copy
import ctypes
import errno
import functools
import math
import os
import queue
import sys
import threading
import time
from collections.abc import Callable
from typing import Any, TypeVar, cast

_Function = TypeVar("_Function", bound=Callable[..., Any])
_GRACE_S = 0.25
_CLEANUP_S = 10.0
_POLL_S = 0.1  # a signal that another thread receives does not wake the main one

_main = threading.main_thread().ident
_idle: "list[queue.SimpleQueue[_Job]]" = []
cancel_flag: "contextvars.ContextVar[Any]" = contextvars.ContextVar("cancel_flag", default=None)
unseen_errors: dict[int, OSError] = {}  # by file handle, for its next write, flush, fsync or close


def handles_signals() -> bool:
    return _thread.get_ident() == _main and not sys.is_finalizing()


def keep_unseen(error: BaseException | None) -> None:
    """For an error in whose place a handler's exception is raised. The library reports a lost write once."""
    if isinstance(error, OSError) and error.errno != errno.ECANCELED and hasattr(error, "_cairn_file"):
        unseen_errors[error._cairn_file] = copy.copy(error)  # without the traceback, which holds the file


class _Job:
    result: Any = None
    error: BaseException | None = None
    done = abandoned = False

    def __init__(self, work: Callable[[], Any]) -> None:
        self.work: Any = work
        self.cancelled = ctypes.c_int()
        self.claim, self.running = _thread.allocate_lock(), _thread.allocate_lock()
        self.running.acquire()

    def run(self, inbox: "queue.SimpleQueue[_Job]") -> None:
        if self.claim.acquire(False):
            cancel_flag.set(ctypes.byref(self.cancelled))
            try:
                self.result = self.work()
            except BaseException as error:
                self.error = error
                if self.abandoned:
                    keep_unseen(error)
            cancel_flag.set(None)
        self.work = None  # the caller's objects must not end later, in this thread
        _idle.append(inbox)
        self.done = True
        self.running.release()

    def wait(self, limit_s: float = math.inf) -> None:
        deadline = time.monotonic() + limit_s
        while not self.done and time.monotonic() < deadline:
            self.running.acquire(True, _POLL_S)

    def stop(self) -> None:
        if self.done or self.claim.acquire(False):
            return
        try:
            self.running.acquire(True, _GRACE_S)
        finally:
            self.cancelled.value = 1
        self.wait()


def _serve(inbox: "queue.SimpleQueue[_Job]") -> None:
    while True:
        inbox.get().run(inbox)


def _helper() -> "queue.SimpleQueue[_Job] | None":
    if _idle:
        return _idle.pop()
    inbox: "queue.SimpleQueue[_Job]" = queue.SimpleQueue()
    try:
        _thread.start_new_thread(_serve, (inbox,))
    except RuntimeError:  # at exit, or at the limit of threads
        return None
    return inbox


def _without_helper(work: Callable[[], Any]) -> Any:
    global _main
    _main = None  # so that no call is cut short and repeated
    try:
        return work()
    finally:
        _main = _thread.get_ident()


def _wait_for_cleanup(job: _Job) -> None:
    """In an outage, the timeouts of all that a program closes after Ctrl-C would add up."""
    ending = sys.exc_info()[1]
    if isinstance(ending, KeyboardInterrupt):
        job.wait(getattr(ending, "_cairn_patience_s", _CLEANUP_S))
        if not job.done:
            setattr(ending, "_cairn_patience_s", _GRACE_S)
            raise ending
    job.wait()


def cleanup(function: _Function) -> _Function:
    return interruptible(function, _wait_for_cleanup)


def interruptible(function: _Function, wait: Callable[[_Job], None] = _Job.wait) -> _Function:
    @functools.wraps(function)
    def call(*arguments: Any, **options: Any) -> Any:
        if not handles_signals():
            return function(*arguments, **options)
        job = _Job(functools.partial(function, *arguments, **options))
        inbox = _helper()
        if inbox is None:
            return _without_helper(job.work)
        try:
            inbox.put(job)
            wait(job)
            if job.error is not None:
                raise job.error
            return job.result
        except BaseException as raised:
            if raised is not job.error:
                job.abandoned = True
                keep_unseen(job.error)
            job.stop()
            raise
        finally:
            job.result = job.error = None

    return cast(_Function, call)


def _forget_parent() -> None:
    global _main
    _main = _thread.get_ident()
    _idle.clear()
    unseen_errors.clear()


os.register_at_fork(after_in_child=_forget_parent)
