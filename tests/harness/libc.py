"""System calls that Python lacks."""

import ctypes
import os
import struct
from pathlib import Path

LIBC = ctypes.CDLL(None, use_errno=True)
AT_FDCWD = -100


def checked(result: int) -> int:
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def handle_of(path: Path) -> bytes:
    handle = ctypes.create_string_buffer(struct.pack("Ii", 128, 0), 136)
    checked(LIBC.name_to_handle_at(AT_FDCWD, bytes(path), handle, ctypes.byref(ctypes.c_int()), 0))
    return handle.raw


def open_by_handle(mount: Path, handle: bytes, flags: int = os.O_RDONLY) -> int:
    root = os.open(mount, os.O_RDONLY)
    try:
        return checked(LIBC.open_by_handle_at(root, handle, flags))
    finally:
        os.close(root)
