"""Runs workloads side by side until the power is cut, and collects what they find afterwards."""

import contextlib
import os
import random
import signal
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from enum import IntEnum

from harness import run


class Syncs(IntEnum):
    """Which syncs a workload causes. A sync saves other files on its disk too, and so hides their faults."""
    NONE = 0
    IMPLIED = 1  # by a rename, a truncation or the warming of a chunk
    EXPLICIT = 2


def sync_tree(top):
    """FUSE does not pass on syncfs."""
    run("sync", *top.rglob("*"), top, top.parent)


def read(path):
    with contextlib.suppress(FileNotFoundError):
        return path.read_bytes()


class Workload:
    """Works in `top`, and keeps its inputs in `local`, which no cut reaches."""
    syncs = Syncs.NONE
    pause_s = 0.1  # between steps, on average

    def __init__(self, top, local):
        self.top, self.local = top / type(self).__name__, local / type(self).__name__
        self.top.mkdir()
        self.local.mkdir()
        self.random = random.Random(0)

    def prepare(self, load):
        """Brings a known state to the disk."""

    def step(self, load):
        raise NotImplementedError

    def check(self, cut, findings):
        raise NotImplementedError


class Findings:
    def __init__(self):
        self.faults = []
        self.losses = {}  # by path, what became of each file that lost closed data

    def expect(self, condition, path, expected, found):
        if not condition:
            self.faults.append(f"{path}\n  expected {expected}\n  found {found}")
        return condition


class Load:
    """The programs that run before one cut."""

    def __init__(self):
        self.over = threading.Event()
        self.lock = threading.Lock()
        self.programs = []

    def spawn(self, *command, **options):
        with self.lock:
            assert not self.over.is_set(), "the power is off"
            self.programs.append(subprocess.Popen(
                command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, bufsize=0,
                start_new_session=True, **options))
            return self.programs[-1]

    def run(self, *command, **options):
        program = self.spawn(*command, **options)
        output = program.communicate()[0].decode(errors="replace")
        assert program.returncode == 0, f"{command} failed before the cut: {output}"
        return output

    def repeat(self, workload, until):
        try:
            while not self.over.wait(workload.random.uniform(0, 2 * workload.pause_s)):
                workload.step(self)
                if time.monotonic() > until:
                    break
        except (AssertionError, OSError):
            if not self.over.is_set():
                raise

    def until_cut(self, workloads, seconds, cut_power):
        """Returns a time just before the cut. Whatever ended later counts as unfinished."""
        with ThreadPoolExecutor(len(workloads)) as pool:
            try:
                list(pool.map(lambda workload: workload.prepare(self), workloads))
                # A quarter end early, so that the cut also meets files at rest.
                jobs = [pool.submit(self.repeat, each, time.monotonic() + each.random.uniform(0, 4 * seconds))
                        for each in workloads]
                time.sleep(seconds)
                self.over.set()
                at = time.monotonic()
                cut_power()
            finally:
                self.kill()  # only now, since that closes their files
        for program in self.programs:
            program.stdin.close()
            program.stdout.close()
            program.wait()
        for job in jobs:
            job.result()
        return at

    def kill(self):
        self.over.set()
        with self.lock:
            for program in self.programs:
                if program.returncode is None:
                    with contextlib.suppress(ProcessLookupError):
                        os.killpg(program.pid, signal.SIGKILL)
