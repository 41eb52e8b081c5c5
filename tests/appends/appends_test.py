#!/usr/bin/env python3
"""Two mounts append to one file; each system call must arrive in one piece.

Usage: appends_test.py BINARY_DIRECTORY [unittest arguments]. CAIRN_LONG_TESTS=1 runs more turns.
"""

import ctypes
import errno
import fcntl
import mmap
import multiprocessing
import os
import platform
import re
import signal
import struct
import sys
import unittest
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from harness import (MIB, Cluster, enter_namespaces, find_binaries, mount_statistic, require,
                     scratch_directory, wait_until)

RWF_NOAPPEND = 0x20
TURNS = 40 if os.environ.get("CAIRN_LONG_TESTS") == "1" else 6
Append = Callable[[int, bytes], int]


def in_segments(fd: int, record: bytes) -> int:
    return os.writev(fd, [record[at:at + 3] for at in range(0, len(record), 3)])


def after_fcntl(fd: int, record: bytes) -> int:
    fcntl.fcntl(fd, fcntl.F_SETFL, os.O_APPEND)
    return os.write(fd, record)


def direct_after_fcntl(fd: int, record: bytes) -> int:
    fcntl.fcntl(fd, fcntl.F_SETFL, os.O_APPEND | os.O_DIRECT)
    return os.write(fd, record)


def with_flag(fd: int, record: bytes) -> int:
    return os.pwritev(fd, [record], 0, os.RWF_APPEND)


def from_unfaulted_pages(fd: int, record: bytes) -> int:
    fcntl.fcntl(fd, fcntl.F_SETFL, os.O_APPEND)
    with mmap.mmap(-1, len(record)) as pages:
        pages.write(record)
        pages.madvise(mmap.MADV_DONTNEED, mmap.PAGESIZE)  # shared memory keeps its contents
        return os.write(fd, pages)


class LinuxAio:
    """Writes by io_submit, on x86-64."""

    SETUP, GET_EVENTS, SUBMIT = 206, 208, 209

    def __init__(self) -> None:
        self.call = ctypes.CDLL(None).syscall
        self.context = ctypes.c_ulong()

    def __call__(self, fd: int, record: bytes) -> int:
        if not self.context.value:
            require(self.call(self.SETUP, 1, ctypes.byref(self.context)) == 0, "io_setup failed")
        data, event = ctypes.create_string_buffer(record), ctypes.create_string_buffer(32)
        block = ctypes.c_char_p(struct.pack("16xHhIQQ24x", 1, 0, fd, ctypes.addressof(data), len(record)))
        require(self.call(self.SUBMIT, self.context, 1, ctypes.byref(block)) == 1, "io_submit failed")
        require(self.call(self.GET_EVENTS, self.context, 1, 1, event, None) == 1, "io_getevents failed")
        return int(struct.unpack("16xq8x", event.raw)[0])


class AppendsTest(unittest.TestCase):
    cluster: Cluster
    mounts: list[Path]

    def setUp(self) -> None:
        self.name = self.id().rpartition(".")[2]
        self.first, self.second = (mount / self.name for mount in self.mounts)
        self.first.touch()
        self.addCleanup(self.first.unlink)
        self.earlier_stalls = self.stalls()

    def stalls(self) -> int:
        logs = [self.cluster.directory / "log" / mount.name for mount in self.mounts]
        return sum(log.read_text().count("append that has stalled") for log in logs)

    def open(self, path: Path, flags: int = 0) -> int:
        fd = os.open(path, os.O_WRONLY | flags)
        self.addCleanup(os.close, fd)
        return fd

    def start(self, work: Callable[..., object], *arguments: object) -> Any:
        process = multiprocessing.get_context("fork").Process(target=work, args=arguments)
        process.start()
        self.addCleanup(process.join)
        self.addCleanup(process.kill)
        return process

    def finish(self, *processes: Any) -> None:
        for process in processes:
            process.join(120)
            self.assertEqual(process.exitcode, 0)

    def race(self, size: int, flags: int, append: Append = os.write, per_mount: int = 1) -> None:
        """Nobody stops before all have had TURNS turns, so a starved writer fails the test."""
        fds = [self.open(path, flags) for path in [self.first, self.second] * per_mount]
        counts, turns = (multiprocessing.RawArray("q", len(fds)) for _ in range(2))
        records = [b"<" + bytes([ord("a") + who]) * (size - 2) + b">" for who in range(len(fds))]
        ready = multiprocessing.Barrier(len(fds))

        def work(who: int) -> None:
            ready.wait()
            seen = -1
            while min(turns) < TURNS:
                require(counts[who] * size < TURNS * 64 * MIB, "another writer is starved")
                require(append(fds[who], records[who]) == size, "short write")
                counts[who] += 1
                turns[who] += counts[who ^ 1] != seen
                seen = counts[who ^ 1]

        self.finish(*[self.start(work, who) for who in range(len(fds))])
        found = [0] * len(fds)
        with self.first.open("rb") as file:
            while record := file.read(size):
                self.assertTrue(record in records, f"record {sum(found)} of {sum(counts)} is torn")
                found[records.index(record)] += 1
        self.assertEqual(found, list(counts))
        self.assertEqual(self.stalls(), self.earlier_stalls)

    def test_lines(self) -> None:
        self.race(200, os.O_APPEND)

    def test_large_unaligned_writes(self) -> None:
        self.race(2 * MIB + 1, os.O_APPEND)

    def test_long_vectors_from_several_processes(self) -> None:
        self.race(3000, os.O_APPEND, in_segments, per_mount=2)

    def test_flag_set_by_fcntl(self) -> None:
        self.race(9000, 0, after_fcntl)

    def test_unfaulted_buffers(self) -> None:
        self.race(50_001, 0, from_unfaulted_pages)

    def test_direct(self) -> None:
        self.race(3000, os.O_APPEND | os.O_DIRECT, in_segments)

    def test_direct_with_all_requests_in_flight(self) -> None:
        self.race(2 * MIB, 0, direct_after_fcntl)

    def test_synchronous_with_extended_attributes(self) -> None:
        os.setxattr(self.first, "user.colour", b"red")
        self.race(3000, os.O_APPEND | os.O_SYNC, in_segments)

    def test_rwf_append(self) -> None:
        self.race(9000, 0, with_flag)

    def test_rwf_append_direct(self) -> None:
        self.race(2 * MIB, os.O_DIRECT, with_flag)

    @unittest.skipUnless(platform.machine() == "x86_64", "uses the system call numbers of x86-64")
    def test_linux_aio(self) -> None:
        self.race(9001, os.O_APPEND, LinuxAio())

    def test_only_rwf_append_moves_a_write_at_the_old_end(self) -> None:
        fd, other = self.open(self.first), self.open(self.second, os.O_APPEND)
        os.write(fd, b"00")
        os.write(other, b"bbbb")
        os.pwrite(fd, b"P", 2)
        with_flag(fd, b"A")
        os.pwrite(fd, b"Q", 4)
        self.assertEqual(self.second.read_bytes(), b"00PbQbA")
        os.ftruncate(other, 1)
        with_flag(fd, b"B")
        self.assertEqual(self.second.read_bytes(), b"0B")

    def test_rwf_noappend_writes_in_place(self) -> None:
        fd = self.open(self.first, os.O_APPEND)
        os.write(fd, b"0123")
        try:
            os.pwritev(fd, [b"X"], 1, RWF_NOAPPEND)
        except OSError as error:
            self.assertEqual(error.errno, errno.EOPNOTSUPP)
            self.skipTest("RWF_NOAPPEND needs Linux 6.9")
        os.write(fd, b"4")
        self.assertEqual(self.second.read_bytes(), b"0X234")

    def test_stopped_or_busy_writer_holds_nobody_up(self) -> None:
        def spin() -> None:
            while True:
                pass

        def work(then: Callable[[], None]) -> None:
            os.write(fd, bytes(MIB))
            written.release()
            then()

        fd, other = self.open(self.first, os.O_APPEND), self.open(self.second, os.O_APPEND)
        written = multiprocessing.Semaphore(0)
        for then in (lambda: os.kill(os.getpid(), signal.SIGSTOP), lambda: None, spin):
            self.start(work, then)
            self.assertTrue(written.acquire(timeout=60))
            os.write(other, b"b")
        self.assertTrue(self.second.read_bytes() == (bytes(MIB) + b"b") * 3)
        self.assertEqual(self.stalls(), self.earlier_stalls)

    @contextmanager
    def stalled_append(self, expected_result: int) -> Iterator[None]:
        """Appends 1 MiB and a page. The page is mapped from a third mount, which is stopped meanwhile."""
        source = self.cluster.scratch / "mnt" / f"{self.name}.source"
        (self.mounts[1] / source.name).write_bytes(b"a" * 4096)
        head = mmap.mmap(-1, MIB)
        head.write(b"a" * MIB)
        fd = self.open(self.first, os.O_APPEND)
        step = multiprocessing.Barrier(2, timeout=60)

        def work() -> None:
            tail = mmap.mmap(os.open(source, os.O_RDONLY), 4096, mmap.MAP_PRIVATE, mmap.PROT_READ)
            step.wait()
            step.wait()
            self.assertEqual(os.writev(fd, [head, tail]), expected_result)

        before = mount_statistic(self.mounts[0], "bytes_written")
        writer = self.start(work)
        step.wait()
        third = self.cluster.pid("mount")
        with self.cluster.paused(third):
            threads = list(Path(f"/proc/{third}/task").glob("*/status"))
            self.assertTrue(wait_until(lambda: all("(stopped)" in thread.read_text() for thread in threads)))
            step.wait()
            self.assertTrue(wait_until(lambda: mount_statistic(self.mounts[0], "bytes_written") > before))
            yield
        self.finish(writer)

    def runs(self) -> list[tuple[bytes, int]]:
        return [(run[:1], len(run)) for run in re.findall(b"a+|[^a]+", self.second.read_bytes())]

    def test_recall_waits_for_a_page_fault_inside_the_call(self) -> None:
        other = self.open(self.second, os.O_APPEND)
        with self.stalled_append(MIB + 4096):
            recalls = mount_statistic(self.mounts[0], "lease_recalls")
            rival = self.start(os.write, other, b"b")
            self.assertTrue(wait_until(lambda: mount_statistic(self.mounts[0], "lease_recalls") > recalls))
        self.finish(rival)
        self.assertEqual(self.runs(), [(b"a", MIB + 4096), (b"b", 1)])

    def test_stalled_call_loses_its_turn_and_returns_short(self) -> None:
        other = self.open(self.second, os.O_APPEND)
        with self.stalled_append(MIB):
            os.write(other, b"b")
        self.assertEqual(self.runs(), [(b"a", MIB), (b"b", 1)])
        self.assertGreater(self.stalls(), self.earlier_stalls)


def main() -> None:
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    enter_namespaces()
    with scratch_directory() as folder:
        cluster = AppendsTest.cluster = Cluster(folder / "cluster", find_binaries(sys.argv.pop(1)))
        with cluster.running("--mount", folder / "mnt"):
            AppendsTest.mounts = [cluster.mount("first"), cluster.mount("second")]
            require(unittest.main(exit=False, verbosity=2).result.wasSuccessful(), "a test failed")


if __name__ == "__main__":
    main()
