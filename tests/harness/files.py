"""Makes files and checksums."""

import os
from pathlib import Path

MIB = 1 << 20


def write_at(path: Path, offset: int, data: bytes) -> None:
    """Creates the file if need be, and syncs it."""
    fd = os.open(path, os.O_WRONLY | os.O_CREAT)
    try:
        assert os.pwrite(fd, data, offset) == len(data)
        os.fsync(fd)
    finally:
        os.close(fd)


def make_empty_files(directory: Path, count: int = 1000) -> None:
    directory.mkdir(parents=True)
    for number in range(count):
        os.mknod(directory / str(number))


def crc32c(data: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return crc ^ 0xFFFFFFFF
