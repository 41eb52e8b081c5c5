"""Assertions, and waiting for a condition."""

import errno
import subprocess
import time
from collections.abc import Callable


def require(condition: object, complaint: object) -> None:
    if not condition:
        raise AssertionError(complaint)


def equal(found: object, wanted: object) -> None:
    require(found == wanted, f"wanted {wanted!r:.2000}, found {found!r:.2000}")


def require_failure(result: subprocess.CompletedProcess[str], reason: str) -> None:
    require(result.returncode > 0 and reason in result.stderr, f"expected '{reason}': {result}")


def error_of(call: Callable[..., object], *arguments: object) -> str | None:
    """The name of the call's errno, such as "EXDEV"."""
    try:
        call(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno]
    return None


def require_error(wanted: str | None, call: Callable[..., object], *arguments: object) -> None:
    got = error_of(call, *arguments)
    require(got == wanted, f"{call}{arguments}: wanted {wanted}, got {got}")


def wait_until(condition: Callable[[], object], timeout_s: float = 90, pause_s: float = 0.2) -> bool:
    deadline = time.monotonic() + timeout_s
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(pause_s)
    return True


def wait_for(what: str, condition: Callable[[], object], timeout_s: float = 90, pause_s: float = 0.2) -> None:
    require(wait_until(condition, timeout_s, pause_s), f"gave up waiting for {what} after {timeout_s} s")
