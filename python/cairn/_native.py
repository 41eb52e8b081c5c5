"""cairn/cairn.h for ctypes, and the checks of arguments that ctypes would truncate silently."""

import ctypes
import errno
import functools
import itertools
import operator
import os
from collections.abc import Iterator
from contextlib import contextmanager
from ctypes import c_char_p, c_int, c_int32, c_int64, c_size_t, c_uint32, c_uint64, c_void_p
from typing import Any, Union

from ._interrupts import cancel_flag, handles_signals, interruptible, keep_unseen, unseen_errors
from .errors import Conflict, CursorExpired, Sealed, Trimmed, UnknownOutcome

Path = Union[str, bytes, "os.PathLike[str]"]
Data = Union[bytes, bytearray, memoryview]

READ, WRITE, CREATE, EXCLUSIVE, TRUNCATE, APPEND = 0x1, 0x2, 0x4, 0x8, 0x10, 0x20
SYNC, QUORUM, QUORUM_ALL, NOFOLLOW, COMPRESS = 0x40, 0x80, 0x100, 0x200, 0x400
CONSUMED, FORCE = 0x800, 0x1000
MODE_GIVEN = 0x10000
START, END, EXISTING = 2**63 + 1, 2**63 + 2, 2**63 + 3
CURSOR_BYTES, CLUSTER_ID_BYTES = 64, 33


def _fields(kind: Any, names: str) -> list[tuple[str, Any]]:
    return [(name, kind) for name in names.split()]


class Options(ctypes.Structure):
    _fields_ = (_fields(c_uint32, "size flags") + _fields(c_char_p, "identity name")
                + _fields(c_int64, "connect_timeout_ms request_timeout_ms data_timeout_ms"))


class Time(ctypes.Structure):
    _fields_ = _fields(c_int64, "seconds nanoseconds")

    def total_ns(self) -> int:
        return int(self.seconds * 1_000_000_000 + self.nanoseconds)


class Attributes(ctypes.Structure):
    _fields_ = (_fields(c_uint64, "inode size allocated_bytes chunk_bytes")
                + _fields(c_uint32, "mode nlink uid gid") + _fields(Time, "atime mtime ctime btime"))


class Entry(ctypes.Structure):
    _fields_ = [("name", c_char_p), ("attributes", Attributes)]


class Replica(ctypes.Structure):
    _fields_ = _fields(c_char_p, "server address host rack zone") + [("up", c_int32)]


class Chunk(ctypes.Structure):
    _fields_ = (_fields(c_uint64, "offset length id")
                + [("replica_count", c_size_t), ("replicas", ctypes.POINTER(Replica))])


class Bytes(ctypes.Structure):
    _fields_ = [("data", c_char_p), ("size", c_size_t)]


class Record(ctypes.Structure):
    _fields_ = _fields(c_uint64, "offset next_offset") + [("data", c_void_p), ("size", c_size_t)]


class Consumer(ctypes.Structure):
    _fields_ = [("name", c_char_p)] + _fields(c_uint64, "offset lag_bytes")


class Queue(ctypes.Structure):
    _fields_ = (_fields(c_uint64, "start end sealed")
                + [("consumer_count", c_size_t), ("consumers", ctypes.POINTER(Consumer))])


class Advance(ctypes.Structure):
    _fields_ = _fields(c_uint64, "reader inode from to")


class Version(ctypes.Structure):
    _fields_ = _fields(c_uint64, "inode generation")


class Step(ctypes.Structure):
    _fields_ = (_fields(c_uint32, "kind mode") + _fields(c_char_p, "path target data")
                + [("size", c_size_t), ("version", Version)])


class Change(ctypes.Structure):
    _fields_ = (_fields(c_uint32, "kind rescan") + _fields(c_char_p, "path old_path cursor")
                + _fields(c_uint64, "inode size") + [("time", Time)] + _fields(c_uint32, "mode uid gid"))


_AT = (c_int64, c_char_p)  # a connection and a path
_PROTOTYPES: dict[str, tuple[Any, ...]] = {  # the result, then the arguments
    "last_error": (c_char_p,),
    "free": (None, c_void_p),
    "connect": (c_int64, c_char_p, c_void_p),
    "cluster_id": (c_int, c_int64, c_void_p),
    "close": (c_int, c_int64),
    "stat": (c_int, *_AT, c_uint32, c_void_p),
    "list": (c_int64, *_AT, c_void_p),
    "mkdir": (c_int, *_AT, c_uint32),
    "rmdir": (c_int, *_AT),
    "unlink": (c_int, *_AT),
    "rename": (c_int, *_AT, c_char_p, c_uint32),
    "symlink": (c_int, *_AT, c_char_p),
    "readlink": (c_int, *_AT, c_void_p),
    "chmod": (c_int, *_AT, c_uint32),
    "set_times": (c_int, *_AT, c_void_p, c_void_p),
    "open": (c_int64, *_AT, c_uint32, c_uint32),
    "pread": (c_int64, c_int64, c_void_p, c_size_t, c_uint64),
    "pwrite": (c_int64, c_int64, c_void_p, c_size_t, c_uint64),
    "fstat": (c_int, c_int64, c_void_p),
    "truncate": (c_int, c_int64, c_uint64),
    "flush": (c_int, c_int64),
    "fsync": (c_int, c_int64),
    "differences": (c_int64, c_int64, c_void_p),
    "read_file": (c_int64, *_AT, c_uint32, c_void_p),
    "write_file": (c_int, *_AT, c_void_p, c_size_t, c_uint32, c_uint32),
    "copy": (c_int64, *_AT, c_char_p, c_uint32),
    "locate": (c_int64, *_AT, c_void_p),
    "producer_open": (c_int64, *_AT, c_uint32, c_uint32),
    "append_batch": (c_int, c_int64, c_void_p, c_size_t, c_void_p, c_void_p),
    "reader_open": (c_int64, *_AT, c_uint64),
    "reader_next": (c_int, c_int64, c_int64, c_void_p),
    "commit": (c_int, c_int64, c_void_p, c_size_t, c_void_p, c_void_p),
    "version_of": (c_int, *_AT, c_uint32, c_void_p),
    "get": (c_int64, *_AT, c_void_p, c_void_p),
    "swap": (c_int, *_AT, c_void_p, c_size_t, c_void_p),
    "watch_open": (c_int64, *_AT, c_char_p),
    "watch_next": (c_int, c_int64, c_int64, c_void_p),
    "watch_cursor": (c_int, c_int64, c_void_p),
    "close_all": (None,),
    "cancel_when": (None, c_void_p, c_int64),
    "queue_status": (c_int, *_AT, c_void_p),
    "trim": (c_int64, *_AT, c_int64, c_int64, c_int64, c_uint32),
    "seal": (c_int64, *_AT),
    "consumer_open": (c_int64, *_AT, c_char_p, c_uint64, c_void_p),
    "consumer_set": (c_int64, *_AT, c_char_p, c_uint64),
    "consumer_remove": (c_int, *_AT, c_char_p),
}
# These can be repeated and are mostly quick. The main thread tries them itself, which saves two wake-ups.
_REPEATABLE = frozenset("cluster_id stat list readlink pread pwrite fstat differences read_file reader_next "
                        "watch_next watch_cursor".split())
_WRITING = ("pwrite", "flush", "fsync")  # these report the loss of buffered writes, as close does
_FIRST_TRY_MS, _FIRST_TRY_BYTES = 40, 4 << 20
_limit_ms = 0
_ERRORS: dict[int, type[OSError]] = {
    errno.EAGAIN: Conflict, errno.EINPROGRESS: UnknownOutcome, errno.EKEYEXPIRED: CursorExpired,
    errno.EIDRM: Trimmed, errno.ESHUTDOWN: Sealed}


@functools.cache
def _functions() -> dict[str, Any]:
    try:
        library = ctypes.CDLL(os.environ.get("CAIRN_LIBRARY") or "libcairn.so.0")
        functions = {name: getattr(library, f"cairn_{name}") for name in _PROTOTYPES}
    except (OSError, AttributeError) as error:
        raise ImportError(f"{error}; install or upgrade the package libcairn0, "
                          "or set CAIRN_LIBRARY to the path of libcairn.so.0") from None
    for name, function in functions.items():
        function.restype, *function.argtypes = _PROTOTYPES[name]
    return functions


def _error_of(name: str, arguments: tuple[Any, ...], code: int) -> OSError:
    error = _ERRORS.get(-code, OSError)(-code, _functions()["last_error"]().decode(errors="replace"))
    if name in _WRITING:
        setattr(error, "_cairn_file", arguments[0])
    return error


def _call_here(name: str, arguments: tuple[Any, ...], limit_ms: int = 0) -> int:
    if name in _WRITING and arguments[0] in unseen_errors:
        raise unseen_errors.pop(arguments[0])
    functions = _functions()
    codes: list[int] = []
    try:
        try:
            functions["cancel_when"](cancel_flag.get(), limit_ms or _limit_ms)
            # A signal handler would run between a plain call and the assignment of its result.
            codes.extend(itertools.starmap(functions[name], [arguments]))
        finally:
            functions["cancel_when"](None, 0)
        if codes[0] >= 0 and not (name == "close" and arguments[0] in unseen_errors):
            return codes[0]
        error = _error_of(name, arguments, codes[0]) if codes[0] < 0 else unseen_errors.pop(arguments[0])
    except BaseException:
        if codes and codes[0] < 0:
            keep_unseen(_error_of(name, arguments, codes[0]))
        raise
    try:
        raise error
    finally:
        del error  # or its traceback would form a cycle that keeps the caller's files open


_call_aside = interruptible(_call_here)


def call(name: str, *arguments: Any) -> int:
    """Calls cairn_NAME, and raises its error."""
    large = name in ("pread", "pwrite") and arguments[2] > _FIRST_TRY_BYTES
    if name in _REPEATABLE and not large and handles_signals():
        try:
            return _call_here(name, arguments, _FIRST_TRY_MS + (arguments[1] if "_next" in name else 0))
        except OSError as error:
            if error.errno != errno.ECANCELED:
                raise
    return _call_aside(name, arguments)


def limit_every_call() -> None:
    global _limit_ms
    _limit_ms = 1000


def free(pointer: Any) -> None:
    _functions()["free"](pointer)


def close_all_after_finalization() -> None:
    if hasattr(ctypes, "pythonapi") and _functions.cache_info().currsize:
        ctypes.pythonapi.Py_AtExit(_functions()["close_all"])


@contextmanager
def result(kind: Any) -> Iterator[Any]:
    """A pointer for the library to fill. What it points to is freed at the end."""
    pointer = ctypes.POINTER(kind)()
    try:
        yield pointer
    finally:
        free(pointer)


def text(value: Path) -> bytes:
    encoded = os.fsencode(value)
    if b"\0" in encoded:
        raise ValueError(f"{value!r} contains a null byte")
    return encoded


def optional_text(value: Path | None) -> bytes | None:
    return None if value is None else text(value)


def data(value: Data) -> bytes:
    return value if isinstance(value, bytes) else bytes(memoryview(value))


def number(what: str, value: int, most: int = 2**63 - 1) -> int:
    if not 0 <= operator.index(value) <= most:
        raise ValueError(f"{what} must be from 0 to {most}, not {value}")
    return operator.index(value)


def mode(value: int) -> int:
    return number("a mode", value, 0o7777)


def flag(bit: int, wanted: object) -> int:
    return bit if wanted else 0
