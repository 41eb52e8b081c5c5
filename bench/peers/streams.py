"""Parallel streams whose every MiB says where it belongs, so that reading also verifies."""

import concurrent.futures
import ctypes
import os
import pathlib
import random
from collections.abc import Callable

CLONE_FILES = 0x400
MIB = 1 << 20
NOISE = random.Random(1).randbytes(MIB - 32)


def block(stream: int, index: int) -> bytes:
    return b"%16d%16d" % (stream, index) + NOISE


def keep_descriptors_private() -> None:
    """For the calling thread. Other threads' subprocesses would inherit its files, and flush them on exec."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_FILES) != 0:
        raise OSError(ctypes.get_errno(), "unshare")


def in_parallel(count: int, work: Callable[[int], object]) -> None:
    with concurrent.futures.ThreadPoolExecutor(count) as pool:
        list(pool.map(work, range(count)))


def write(directory: pathlib.Path, count: int, mib_each: int) -> None:
    def one(stream: int) -> None:
        with open(directory / str(stream), "wb") as file:
            for index in range(mib_each):
                file.write(block(stream, index))
            file.flush()
            os.fsync(file.fileno())

    directory.mkdir()
    in_parallel(count, one)


def read(directory: pathlib.Path, count: int, mib_each: int) -> None:
    def one(stream: int) -> None:
        with open(directory / str(stream), "rb") as file:
            for index in range(mib_each):
                if file.read(MIB) != block(stream, index):
                    raise RuntimeError(f"{file.name}: MiB {index} differs from what was written")
            if file.read(1):
                raise RuntimeError(f"{file.name} is longer than what was written")

    in_parallel(count, one)
