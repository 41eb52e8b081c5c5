"""The concurrent random model: processes on several mounts take turns at one file and at its local twin.

A turn begins with a lock on the file, or with opening it. Other processes meanwhile stat, list, touch and
read the file without a lock. The file never holds a zero byte, so a zero was written by nobody.
"""

import collections
import contextlib
import multiprocessing
import os
import random
import time
import traceback

import size_calls as calls

WORKERS_PER_MOUNT = 3
LARGEST = 300_000
NO_ZEROS = bytes([1, *range(1, 256)])


def run_together(workers, bystanders):
    """Runs generators in a process each, and counts what they yield. Bystanders end with the last worker.

    All reach their first yield before any goes on, so what they open first uses the page cache.
    """
    ready = multiprocessing.Barrier(len(workers) + len(bystanders))
    stop = multiprocessing.RawValue("b", 0)
    results = multiprocessing.Queue()

    def run(steps):
        counts = collections.Counter()
        try:
            next(steps)
            ready.wait(120)
            for name in steps:
                counts[name] += 1
                if stop.value:
                    break
            results.put((counts, ""))
        except Exception:
            results.put((counts, traceback.format_exc()))

    processes = [multiprocessing.Process(target=run, args=(steps,)) for steps in workers + bystanders]
    for process in processes:
        process.start()
    total = collections.Counter()
    try:
        for finished in range(1, len(processes) + 1):
            counts, failure = results.get()
            if failure:
                raise AssertionError(failure)
            total += counts
            stop.value = finished >= len(workers)
    finally:
        for process in processes:
            process.kill()
        for process in processes:
            process.join()
    return total


def step(rng, fd, reference, may_truncate):
    size = os.fstat(reference).st_size
    data = rng.randbytes(rng.choice([1, 100, 4096 - size % 4096, rng.randint(1, 9000)])).translate(NO_ZEROS)
    choice = rng.random()
    if may_truncate and (choice < 0.15 or size > LARGEST):
        call = os.ftruncate
        argument = rng.choice([0, max(0, size - 1), size - size % 4096, rng.randint(0, size)])
    elif choice < 0.5:
        call, argument = rng.choice(calls.APPENDS), data
    elif choice < 0.55:
        def pwrite(target, offset):
            return os.pwrite(target, data, offset)
        call, argument = pwrite, rng.randint(max(0, size - calls.TAIL), size)
    else:
        call, argument = rng.choice(calls.READS), size
    calls.compare(call, fd, reference, argument)
    return call.__name__


def worker(seed, path, twin, lock, turns, may_truncate):
    rng = random.Random(seed)
    kept, reference = os.open(path, os.O_RDWR), os.open(twin, os.O_RDWR)
    yield
    for _ in range(turns):
        with contextlib.ExitStack() as turn:
            if not lock:
                calls.flock(reference, True)
                turn.callback(calls.flock, reference, False)
            fd = kept if lock and rng.random() < 0.7 else turn.enter_context(calls.opened(path))
            if lock:
                lock(fd, True)
                turn.callback(lock, fd, False)
            names = [step(rng, fd, reference, may_truncate) for _ in range(rng.randint(1, 2))]
        yield from [lock.__name__ if lock else "open", *names]


def watcher(seed, path):
    rng = random.Random(seed)
    yield
    while True:
        choice = rng.random()
        if choice < 0.03:
            os.utime(path)
        elif choice < 0.1:
            os.listdir(path.parent)
        os.stat(path)
        yield "concurrent stat"
        time.sleep(0.0003)


def follower(path, strict):
    fd = os.open(path, os.O_RDONLY)
    yield
    offset = 0
    while True:
        data = os.pread(fd, 65536, offset)
        if strict and 0 in data:
            raise AssertionError(f"{data.count(0)} zeros at {offset + data.index(0)} in a read of "
                                 f"{len(data)} bytes at {offset} of {path}; a second read gives "
                                 f"{calls.describe(os.pread(fd, 65536, offset))}")
        offset = offset + len(data) - 1 if data else offset // 2
        yield "concurrent read"
        time.sleep(0.0003)


def run_seed(seed, directories, local, turns):
    """Only the last mount truncates. As on ext4, its own unlocked reads may see zeros meanwhile."""
    lock = [*calls.LOCKS, None][seed % 4]
    twin, *paths = (directory / f"model{seed}" for directory in [local, *directories])
    twin.touch()
    paths[0].touch()
    workers, bystanders = [], []
    for mount, path in enumerate(paths):
        last = path == paths[-1]
        workers += [worker(f"{seed} {mount} {n}", path, twin, lock, turns, last)
                    for n in range(WORKERS_PER_MOUNT)]
        bystanders += [watcher(f"{seed} {mount}", path), follower(path, strict=not last)]
    counts = run_together(workers, bystanders)
    for path in paths:
        if path.read_bytes() != twin.read_bytes():
            raise AssertionError(f"{path} differs from its twin")
    return counts
