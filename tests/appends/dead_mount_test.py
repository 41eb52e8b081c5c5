#!/usr/bin/env python3
"""A mount dies while programs append. Each file must keep a prefix of whole calls, and stay usable.

Usage: dead_mount_test.py BINARY_DIRECTORY. CAIRN_LONG_TESTS=1 kills more mounts.
"""

import fcntl
import multiprocessing
import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from harness import MIB, Cluster, enter_namespaces, find_binaries, require, run, scratch_directory, wait_until

ROUNDS = 6 if os.environ.get("CAIRN_LONG_TESTS") == "1" else 1
ACKNOWLEDGED = 2  # records before the fsync
BYTES_BEFORE_KILL = 3 * MIB


def in_segments(fd: int, record: bytes) -> int:
    step = len(record) // 1000
    return os.writev(fd, [record[at:at + step] for at in range(0, len(record), step)])


def through_cache(fd: int, record: bytes) -> int:
    fcntl.fcntl(fd, fcntl.F_SETFL, os.O_APPEND)
    return os.write(fd, record)


@dataclass(frozen=True)
class Case:
    path: str
    size: int
    flags: int = os.O_APPEND
    append: Callable[[int, bytes], int] = os.write
    closed_meanwhile: bool = False

    def record(self, number: int) -> bytes:
        return (b"%09d " % number * (self.size // 10 + 1))[:self.size]


CASES = [
    Case("large-chunks/lines", 1000),
    Case("large-chunks/largest", MIB),
    Case("large-chunks/segments", 300_000, append=in_segments),
    Case("large-chunks/closed", 300_000, append=in_segments, closed_meanwhile=True),
    Case("large-chunks/cached", 70_001, 0, through_cache),
    Case("small-chunks/lines", 1000),
    Case("small-chunks/largest", MIB),
    Case("small-chunks/segments", 999_000, append=in_segments),
    Case("small-chunks/synced", 900_001, os.O_APPEND | os.O_SYNC),
    Case("small-chunks/direct", 900_001, os.O_APPEND | os.O_DIRECT),
]


def keep_closing(path: Path) -> None:
    with suppress(OSError):  # the mount has died
        while True:
            os.close(os.open(path, os.O_WRONLY | os.O_APPEND))
            time.sleep(0.001)


def produce(mount: Path, case: Case, count: Any, all_warm: Any) -> None:
    fd = os.open(mount / case.path, os.O_WRONLY | os.O_CREAT | case.flags)
    if case.closed_meanwhile:
        threading.Thread(target=keep_closing, args=(mount / case.path,), daemon=True).start()
    warm = BYTES_BEFORE_KILL // case.size
    with suppress(OSError):  # the mount has died
        while case.append(fd, case.record(count.value)) == case.size:
            count.value += 1
            if count.value == ACKNOWLEDGED:
                os.fsync(fd)
            if count.value == warm:
                all_warm.wait()
            if count.value * case.size > 32 * MIB:
                time.sleep(0.02)  # bounds the file while slower producers catch up


def kill_while_appending(cluster: Cluster, mount: Path) -> list[int]:
    """Returns the number of calls that succeeded, by case."""
    mount.mkdir()
    daemon = subprocess.Popen([cluster.binaries / "cairn-mount", cluster.address("master"), mount, "-f",
                               "--log-file", cluster.directory / "log" / mount.name])
    fork = multiprocessing.get_context("fork")
    counts = [fork.RawValue("q") for _ in CASES]
    all_warm = fork.Barrier(len(CASES), timeout=90)
    producers = [fork.Process(target=produce, args=(mount, case, count, all_warm))
                 for case, count in zip(CASES, counts)]
    try:
        require(wait_until(mount.is_mount), "the mount did not appear")
        for producer in producers:
            producer.start()
        require(wait_until(lambda: all(count.value * case.size > BYTES_BEFORE_KILL + 2 * MIB
                                       for case, count in zip(CASES, counts))), "a producer is stuck")
    finally:
        daemon.send_signal(signal.SIGKILL)
        daemon.wait()
        run("umount", "-l", mount)
    for producer in producers:
        producer.join()
    return [count.value for count in counts]


def check(path: Path, case: Case, returned: int) -> None:
    data = path.read_bytes()
    kept, torn = divmod(len(data), case.size)
    require(torn == 0, f"it ends with {torn} bytes of a record")
    require(data == b"".join(map(case.record, range(kept))), "its records are not the first ones written")
    least = returned if case.flags & (os.O_SYNC | os.O_DIRECT) else ACKNOWLEDGED
    require(least <= kept <= returned + 1, f"it has {kept} records; {least} were acknowledged")
    with path.open("ab") as file:
        file.write(b"next")
    os.truncate(path, len(data) + MIB)
    require(path.read_bytes() == data + b"next".ljust(MIB, b"\0"), "removed bytes reappeared as it grew")


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    enter_namespaces()
    failures = []
    with scratch_directory() as folder:
        cluster, survivor = Cluster(folder / "cluster", find_binaries(sys.argv[1])), folder / "mnt"
        with cluster.running("--mount", survivor):
            for name in ("large-chunks", "small-chunks"):
                (survivor / name).mkdir()
            cluster.cairn("policy", "set", "/small-chunks", "--chunk-size", "64K")
            for number in range(ROUNDS):
                counts = kill_while_appending(cluster, cluster.directory / f"victim{number}")
                for case in CASES:
                    (survivor / case.path).stat()  # waits for the recovery
                cluster.cairn("fsck", "--metadata-only")
                for case, count in zip(CASES, counts):
                    try:
                        check(survivor / case.path, case, count)
                    except AssertionError as failure:
                        failures.append(f"{case.path}: {failure}")
                    (survivor / case.path).unlink()
            require(not failures, "\n".join(failures))


if __name__ == "__main__":
    main()
