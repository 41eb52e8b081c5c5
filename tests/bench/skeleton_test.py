#!/usr/bin/env python3
"""The skeleton is a fair limit only if it waits for whom Cairn has to wait, and for nobody else. Argument: its program."""

import concurrent.futures
import contextlib
import mmap
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import time
import unittest

PROGRAM = sys.argv.pop(1)
PATIENCE_S = 60


def holders_of(paths):
    """The processes that have one of the files open."""
    wanted, found = {str(path.resolve()) for path in paths}, []
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError):
            if any(os.readlink(fd) in wanted for fd in pathlib.Path(f"/proc/{pid}/fd").iterdir()):
                found.append(int(pid))
    return found


class SkeletonTest(unittest.TestCase):
    def setUp(self):
        work = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="cairn-skeleton-")))
        self.root = work / "mnt"
        self.root.mkdir()
        self.caller = self.enterContext(concurrent.futures.ThreadPoolExecutor(1))
        self.addCleanup(subprocess.run, ["fusermount3", "-uzq", self.root])  # if it died
        mount = subprocess.Popen([PROGRAM, self.root, work])
        self.addCleanup(lambda: self.assertEqual(mount.wait(PATIENCE_S), 0))
        self.addCleanup(mount.terminate)
        while not os.path.ismount(self.root):
            self.assertIsNone(mount.poll())
            time.sleep(0.02)
        self.logs = sorted(work.glob("replica*.log"))
        self.master, self.replicas = holders_of([work / "master.log"]), holders_of(self.logs)
        self.assertEqual((len(self.master), len(self.replicas)), (1, 3))

    @contextlib.contextmanager
    def stopped(self, pids):
        try:
            for pid in pids:
                os.kill(pid, signal.SIGSTOP)
                while pathlib.Path(f"/proc/{pid}/stat").read_text().split()[2] != "T":
                    time.sleep(0.01)
            yield
        finally:
            for pid in pids:
                os.kill(pid, signal.SIGCONT)

    def waits_for(self, pids, call, *arguments):
        with self.stopped(pids):
            running = self.caller.submit(call, *arguments)
            self.assertFalse(concurrent.futures.wait([running], 0.2).done, call)
        return running.result(PATIENCE_S)

    def does_without(self, pids, call, *arguments):
        with self.stopped(pids):
            return self.caller.submit(call, *arguments).result(PATIENCE_S)

    def test_names_wait_for_the_master(self):
        self.waits_for(self.master, os.mkdir, self.root / "d")
        os.close(self.waits_for(self.master, os.open, self.root / "d/a", os.O_CREAT | os.O_WRONLY))
        self.waits_for(self.master, os.rename, self.root / "d/a", self.root / "d/b")
        self.assertEqual(self.does_without(self.master, os.listdir, self.root / "d"), ["b"])
        self.waits_for(self.master, os.unlink, self.root / "d/b")
        self.waits_for(self.master, os.rmdir, self.root / "d")

    def test_close_waits_for_two_replicas(self):
        first, second = (os.open(self.root / name, os.O_CREAT | os.O_WRONLY) for name in "ab")
        self.does_without(self.master + self.replicas, os.write, first, b"first")
        self.does_without(self.master + self.replicas[:1], os.close, first)
        os.write(second, b"second")
        self.waits_for(self.replicas[1:], os.close, second)
        self.assertGreaterEqual(sum(b"second" in log.read_bytes() for log in self.logs), 2)
        self.assertEqual((self.root / "b").read_bytes(), b"second")

    def test_direct_writes_and_syncs_wait(self):
        (self.root / "a").touch()
        fd = os.open(self.root / "a", os.O_WRONLY | os.O_DIRECT)
        self.addCleanup(os.close, fd)
        self.waits_for(self.replicas[1:], os.write, fd, mmap.mmap(-1, 4096))
        self.waits_for(self.master, os.fsync, fd)
        self.does_without(self.master, os.fsync, fd)
        self.waits_for(self.replicas[1:], os.fsync, fd)


if __name__ == "__main__":
    if not os.access("/dev/fuse", os.R_OK | os.W_OK):
        print("skipped: /dev/fuse cannot be used here")
        sys.exit(77)
    unittest.main()
