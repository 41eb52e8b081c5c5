#!/usr/bin/env python3
"""Whoever opens or locks a file sees its true size, and nobody reads bytes that were never written.

    tests/coherence/size_test.py build/release/bin [-k PATTERN]

CAIRN_MODEL_SEED, CAIRN_MODEL_RUNS and CAIRN_MODEL_STEPS make the random runs longer.
"""

import collections
import itertools
import mmap
import os
import queue
import shutil
import signal
import stat
import subprocess
import sys
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import size_calls as calls
import size_model as model
from harness import Cluster, enter_namespaces, run, scratch_directory, wait_until

NOBODY = 65534
STEPS = int(os.environ.get("CAIRN_MODEL_STEPS", 300))


def reopen(fd, _take):
    os.close(os.open(f"/proc/self/fd/{fd}", os.O_RDONLY))


def check_after_resize(here, there, twin, refresh, call, size, unlink=False):
    for path in there, twin:
        path.write_bytes(b"a" * 9000)
    with calls.opened(here) as fd, calls.opened(twin) as reference:
        calls.compare(calls.pread, fd, reference, 9000)
        for path in there, twin:
            with calls.opened(path) as other:
                if unlink:
                    path.unlink()
                os.pwrite(other, b"b" * 9000, 9000)
                os.ftruncate(other, size)
        refresh(fd, True)
        calls.compare(call, fd, reference, b"c" if call in calls.APPENDS else size)
        calls.compare(calls.pread, fd, reference, size)


def appender(path, lines):
    yield
    fd = os.open(path, os.O_WRONLY | os.O_APPEND)
    for _ in range(lines):
        os.write(fd, b"x" * 99 + b"\n")
        yield "line"
        time.sleep(0.0005)


def rewriter(path, times):
    yield
    for number in range(times):
        path.write_bytes(b"x" * (number * 3001 % 20000))
        yield "rewrite"


def report(title, counts):
    print(f"\n{title}:", ", ".join(f"{count} {name}" for name, count in sorted(counts.items())), flush=True)


class SizeTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        os.umask(0)
        cls.top = cls.enterClassContext(scratch_directory())
        cls.local, cls.there = cls.top / "local", cls.top / "there"
        cls.local.mkdir()
        cls.there.mkdir()
        cls.cluster = Cluster(cls.top / "cluster", Path(sys.argv[1]).resolve())
        cls.enterClassContext(cls.cluster.running("--mount", cls.there))
        cls.there.chmod(0o777)
        cls.here = cls.cluster.mount("here")
        cls.addClassCleanup(run, "umount", cls.here)
        cls.numbers = itertools.count()

    def new_file(self, mount=None):
        name = f"file{next(self.numbers)}"
        return (mount or self.here) / name, self.there / name, self.local / name

    def start_mount(self, *options, user=0):
        """The mount point and the process of another mount."""
        place = self.top / f"mount{next(self.numbers)}"
        place.mkdir()
        os.chown(place, user, user)
        program = self.cluster.binaries / "cairn-mount"
        if user:  # who may be unable to reach the build directory
            program = shutil.copy(program, self.top)
        master = self.cluster.masters()
        log = self.local / f"{place.name}.log"
        process = subprocess.Popen([program, master, place, "-f", "--log-file", log, *options],
                                   user=user, group=user, extra_groups=[], cwd="/")
        self.addCleanup(process.wait, 60)
        self.addCleanup(subprocess.call, ["umount", "-clq", place])
        self.assertTrue(wait_until(lambda: f" {place} " in Path("/proc/mounts").read_text(), 30))
        return place, process

    def test_every_call_sees_the_size_after_a_lock_or_an_open(self):
        for refresh, call, size in itertools.product([*calls.LOCKS, reopen], calls.READS + calls.APPENDS,
                                                     [0, 5000, 9001, 16385]):
            with self.subTest(after=refresh.__name__, call=call.__name__, size=size):
                check_after_resize(*self.new_file(), refresh, call, size)

    def test_an_unlinked_file_gets_its_size(self):
        for size in 100, 16385:
            check_after_resize(*self.new_file(), calls.flock, calls.rwf_append, size, unlink=True)

    def test_an_unprivileged_mount_gets_the_size(self):
        # A device node with Debian's mode, in this test's mount namespace only.
        devices = self.top / "dev"
        devices.mkdir()
        run("mount", "-t", "tmpfs", "tmpfs", devices)
        self.addCleanup(run, "umount", devices)
        os.mknod(devices / "fuse", stat.S_IFCHR | 0o666, os.stat("/dev/fuse").st_rdev)
        run("mount", "--bind", devices / "fuse", "/dev/fuse")
        self.addCleanup(run, "umount", "-l", "/dev/fuse")
        place, _ = self.start_mount(user=NOBODY)
        cases = [(*self.new_file(place), lock, call, size) for lock in calls.LOCKS
                 for call in (calls.rwf_append, calls.mapping) for size in (100, 16385)]

        def as_nobody():
            os.setgid(NOBODY)
            os.setuid(NOBODY)
            yield
            for case in cases:
                check_after_resize(*case)
                yield "case"

        self.assertEqual(model.run_together([as_nobody()], [])["case"], len(cases))

    def test_a_detached_mount_still_grants_locks_and_finds_the_end(self):
        place, _ = self.start_mount()
        here, there, _ = self.new_file(place)
        there.write_bytes(b"a" * 9000)
        with calls.opened(here) as fd:
            run("umount", "-l", place)
            for size in 100, 20000:
                there.write_bytes(b"b" * size)
                calls.flock(fd, True)
                self.assertEqual(calls.sendfile(fd, 0), b"b" * size)
                self.assertEqual(calls.lseek(fd, 0), size)
        self.assertIn("the mount is no longer at", (self.local / f"{place.name}.log").read_text())

    def test_a_new_mode_arrives_together_with_a_new_size(self):
        here, there, _ = self.new_file()
        there.write_bytes(b"#!/bin/sh\n")
        with calls.opened(here, os.O_RDONLY):
            there.write_bytes(b"#!/bin/sh\ntrue\n")
            there.chmod(0o755)
            self.assertTrue(os.access(here, os.X_OK))

    def test_the_thread_that_calls_its_own_mount_does_not_keep_it_alive(self):
        place, process = self.start_mount()
        check_after_resize(*self.new_file(place), calls.flock, calls.rwf_append, 100)
        tables = [sorted(os.listdir(table)) for table in Path(f"/proc/{process.pid}/task").glob("*/fd")]
        self.assertIn(["0", "1", "2"], tables)
        run("umount", place)

    def test_a_follower_reads_no_zeros(self):
        for title, writer_mount in ("log of another mount", 1), ("log of the same mount", 0):
            with self.subTest(title):
                paths = self.new_file()
                paths[1].touch()
                followers = [model.follower(paths[0], strict=True) for _ in range(2)]
                watchers = [model.watcher(seed, paths[0]) for seed in range(2)]
                writer = appender(paths[writer_mount], STEPS)
                report(title, model.run_together([writer], followers + watchers))

    def test_a_reader_that_waits_for_the_last_page_of_a_write_gets_no_zeros(self):
        place, other_mount = self.start_mount()
        here, _, _ = self.new_file()
        with calls.opened(here, os.O_RDWR | os.O_CREAT) as fd, ThreadPoolExecutor() as pool:
            def until_blocked(function, call, *arguments):
                threads = queue.Queue()
                result = pool.submit(lambda: threads.put(threading.get_native_id()) or call(*arguments))
                wchan = Path(f"/proc/self/task/{threads.get()}/wchan")
                self.assertTrue(wait_until(lambda: result.done() or function in wchan.read_text(), 5))
                return result

            os.write(fd, b"x" * 2000)
            (place / here.name).read_bytes()
            self.enterContext(mmap.mmap(fd, 2000))
            calls.flock(fd, True)
            os.pread(fd, 2000, 0)
            other_mount.send_signal(signal.SIGSTOP)  # the write waits for its lease
            try:
                until_blocked("request_wait_answer", os.pwrite, fd, b"x" * 4096, 2000)
                time.sleep(0.2)
                until_blocked("request_wait_answer", calls.flock, fd, False)  # drops a mapped file's pages
                time.sleep(0.2)
                read = until_blocked("folio_wait", os.pread, fd, 65536, 0)
                time.sleep(0.2)
            finally:
                other_mount.send_signal(signal.SIGCONT)
            self.assertEqual(set(read.result()), set(b"x"))

    def test_a_reader_of_a_rewritten_file_reads_no_zeros(self):
        here, there, _ = self.new_file()
        there.touch()
        bystanders = [model.follower(here, strict=True) for _ in range(2)] + [model.watcher(0, here)]
        report("rewritten file", model.run_together([rewriter(there, STEPS // 2)], bystanders))

    def test_random_calls_match_a_local_file(self):
        first, runs = int(os.environ.get("CAIRN_MODEL_SEED", 1)), int(os.environ.get("CAIRN_MODEL_RUNS", 4))
        counts = collections.Counter()
        for seed in range(first, first + runs):
            with self.subTest(seed=seed):
                turns = STEPS // (2 * model.WORKERS_PER_MOUNT)
                counts += model.run_seed(seed, [self.here, self.there], self.local, turns)
        report(f"{runs} seeds, {model.WORKERS_PER_MOUNT + 2} processes on each of 2 mounts", counts)


if __name__ == "__main__":
    enter_namespaces()
    unittest.main(argv=[sys.argv[0], *sys.argv[2:]], verbosity=2)
