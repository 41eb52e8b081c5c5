"""Programs on a `hard` mount across one outage.

Each program is a generator that yields after every step, with a function that verifies its files so far.
"""

import concurrent.futures
import contextlib
import fcntl
import itertools
import os
import signal
import sqlite3
import threading
import time

import streams
from harness import equal

COLD_MIB = 64


@contextlib.contextmanager
def signalled(cairn, how, *parts):
    for part in parts:
        cairn.parts[part].send_signal(how)
    yield
    for part in parts:
        if how == signal.SIGKILL:
            cairn.start_part(part)
        else:
            cairn.parts[part].send_signal(signal.SIGCONT)


FAULTS = {
    "network-cut": lambda cairn, link: link.cut(),
    "master-killed": lambda cairn, link: signalled(cairn, signal.SIGKILL, "master"),
    "master-frozen": lambda cairn, link: signalled(cairn, signal.SIGSTOP, "master"),
    "servers-killed": lambda cairn, link: signalled(cairn, signal.SIGKILL, "cs1", "cs2"),
    "servers-frozen": lambda cairn, link: signalled(cairn, signal.SIGSTOP, "cs1", "cs2"),
}


def stream_writer(home):
    with open(home / "0", "wb") as file:
        for n in itertools.count():
            file.write(streams.block(0, n))
            yield lambda: streams.read(home, 1, n + 1)


def cold_reader(home):
    with open(home.parent / "cold/0", "rb") as file:
        for n in itertools.count(step=37):
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
            index = n % COLD_MIB
            equal(os.pread(file.fileno(), 32, index * streams.MIB), streams.block(0, index)[:32])
            yield lambda: None


def locked_log(home):
    with open(home / "log", "ab", buffering=0) as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        for n in itertools.count():
            file.write(b"%d\n" % n)
            os.fsync(file.fileno())
            yield lambda: equal((home / "log").read_text().split(), [str(i) for i in range(n + 1)])


def attributes(home):
    def verify():
        found = (home / "file").stat()
        equal((found.st_size, found.st_mode & 0o777, found.st_mtime), (size, 0o600 + n % 64, n))

    with open(home / "file", "wb", buffering=0) as file:
        for n in itertools.count():
            size = 1000 * (n % 7)
            os.pwrite(file.fileno(), b"x" * 3000, 0)
            file.truncate(size)
            os.fchmod(file.fileno(), 0o600 + n % 64)
            os.utime(file.fileno(), (n, n))
            yield verify


def replacer(home):
    for n in itertools.count():
        (home / "new").write_text(str(n))
        (home / "new").rename(home / "current")
        yield lambda: equal({path.name: path.read_text() for path in home.iterdir()}, {"current": str(n)})


def remover(home):
    while True:
        (home / "file").write_text("x")
        yield lambda: equal(os.listdir(home), ["file"])
        (home / "file").unlink()


def database(home):
    def verify():
        with contextlib.closing(sqlite3.connect(home / "db")) as again:
            equal(again.execute("select n from t").fetchall(), [(i,) for i in range(n + 1)])

    with contextlib.closing(sqlite3.connect(home / "db", isolation_level=None)) as connection:
        connection.execute("create table t (n)")
        for n in itertools.count():
            connection.execute("insert into t values (?)", (n,))
            yield verify


PROGRAMS = (stream_writer, cold_reader, locked_log, attributes, replacer, remover, database)


def check(cairn, link, scenario, outage_s):
    cairn.mount_options = "hard"
    cairn.start()
    link.shape(500)
    streams.write(cairn.mount_point / "cold", 1, COLD_MIB)
    cairn.remount()
    steps, stop = dict.fromkeys(PROGRAMS, 0), threading.Event()

    def drive(program):
        streams.keep_descriptors_private()
        home = cairn.mount_point / program.__name__
        home.mkdir()
        with contextlib.closing(program(home)) as running:
            for verify in running:
                steps[program] += 1
                if stop.wait(0.2):
                    return verify

    def await_steps(count):
        before, deadline = dict(steps), time.monotonic() + 120
        while late := [program.__name__ for program in PROGRAMS if steps[program] < before[program] + count]:
            failed = {name: repr(run.exception()) for name, run in runs.items() if run.done()}
            assert not failed, f"{scenario}: {failed}"
            assert time.monotonic() < deadline, f"{scenario}: no progress in {late}"
            time.sleep(0.05)

    with concurrent.futures.ThreadPoolExecutor(len(PROGRAMS)) as pool:
        runs = {program.__name__: pool.submit(drive, program) for program in PROGRAMS}
        try:
            await_steps(10)
            print(f"{scenario}: the outage of {outage_s} s begins")
            with FAULTS[scenario](cairn, link):
                time.sleep(outage_s)
            ended = time.monotonic()
            await_steps(1)
            print(f"{scenario}: all programs ran again {time.monotonic() - ended:.1f} s after the outage")
            await_steps(10)
        except BaseException:
            cairn.parts["mount"].kill()  # releases the programs that still wait
            raise
        finally:
            stop.set()
    cairn.remount()
    for run in runs.values():
        run.result()()
