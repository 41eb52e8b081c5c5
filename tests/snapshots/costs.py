#!/usr/bin/env python3
"""The measurement behind bench/snapshots. Usage: costs.py FOLDER-OF-PROGRAMS [FILES]"""

import os
import shutil
import statistics
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import MIB, Cluster, main, memory_bytes, require, run
from harness.files import make_empty_files
from systems import MooseFs, set_up_network

PER_DIRECTORY = 1000
SIZES = (PER_DIRECTORY, int(sys.argv[2]) if len(sys.argv) > 2 else 1_000_000)
RUNS = 9


def milliseconds(work, *arguments):
    start = time.monotonic()
    work(*arguments)
    return (time.monotonic() - start) * 1000


def show(label, *values):
    print(f"{label:44}" + "".join(f"{value:14,.1f}" for value in values), flush=True)


def in_turns(label, work):
    runs = [[milliseconds(work, files, number) for files in SIZES] for number in range(RUNS)]
    show(label, *map(statistics.median, zip(*runs)))


def make_trees(cluster):
    require(SIZES[1] > PER_DIRECTORY and SIZES[1] % PER_DIRECTORY == 0, "FILES must be 2000, 3000, ...")
    cluster.cairn("up", "--no-mount")
    cluster.top = cluster.mount("mnt")
    for files in SIZES:
        cluster.cairn("volume", "create", f"v{files}")
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(make_empty_files,
                          [cluster.top / f"v{files}/{n}" for n in range(files // PER_DIRECTORY)]))


def longest_write(cluster, files):
    stop = threading.Event()

    def write():
        longest = 0
        with open(cluster.top / f"v{files}/log", "wb", 0) as file:
            while not stop.wait(0.001):
                longest = max(longest, milliseconds(file.write, b"x" * 4096))
        return longest

    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(write)
        try:
            for number in range(RUNS):
                time.sleep(0.2)
                cluster.cairn("snapshot", "create", f"/v{files}", f"busy{number}")
        finally:
            stop.set()
        return writer.result()


def master_mib(cluster):
    return memory_bytes(cluster.pid("master"), "VmRSS") / MIB


def send(cluster, volume, *arguments):
    stream = cluster.scratch / "stream"
    stream.unlink(missing_ok=True)
    cluster.cairn("snapshot", "send", volume, *arguments, "-o", stream)
    return stream.stat().st_size


def by_the_size_of_the_tree(cluster):
    show("files", *SIZES)
    memory = master_mib(cluster)
    in_turns("snapshot, ms", lambda files, n: cluster.cairn("snapshot", "create", f"/v{files}", f"s{n}"))
    for files in SIZES:
        for number in range(100):
            (cluster.top / f"v{files}/0/{number}").write_bytes(os.urandom(1000))
        cluster.cairn("snapshot", "create", f"/v{files}", "changed")
    in_turns("diff of 100 changed files, ms",
             lambda files, _: cluster.cairn("snapshot", "diff", f"/v{files}", "s0", "changed"))
    in_turns("their stream, ms", lambda files, _: send(cluster, f"/v{files}", "changed", "--from=s0"))
    show("longest write beside snapshots, ms", *(longest_write(cluster, files) for files in SIZES))
    show("master before and after all this, MiB", memory, master_mib(cluster))


def write_and_sync(path):
    with open(path, "r+b", 0) as file:
        file.write(os.urandom(4096))
        os.fsync(file.fileno())


def by_the_size_of_the_data(cluster):
    cluster.cairn("volume", "create", "data")
    top = cluster.top / "data"
    (top / "old").mkdir()
    for number in range(16):
        for size in (4, 65536):
            (top / f"old/{size}-{number}").write_bytes(os.urandom(size << 10))
    cluster.cairn("snapshot", "create", "/data", "before")
    (top / "old").rename(top / "new")
    cluster.cairn("snapshot", "create", "/data", "after")
    show("stream of a renamed 1 GiB tree, bytes", send(cluster, "/data", "after", "--from=before"))
    for size in (4, 65536):
        runs = [[milliseconds(write_and_sync, top / f"new/{size}-{n}") for _ in range(2)]
                for n in range(RUNS)]
        show(f"first and second write, {size} KiB chunk, ms", *map(statistics.median, zip(*runs)))
    cluster.cairn("snapshot", "create", "/data", "written")
    show(f"stream of those {2 * RUNS} blocks, bytes", send(cluster, "/data", "written", "--from=after"))


def beside_moosefs(cluster):
    set_up_network()
    moosefs = MooseFs(cluster.directory)
    moosefs.start()
    top, times = moosefs.mount_point, []
    make_empty_files(top / "first")
    for files in SIZES:
        (top / f"v{files}").mkdir()
        for number in range(files // PER_DIRECTORY):
            run("mfsmakesnapshot", top / "first", top / f"v{files}/{number}")
        times.append(statistics.median(
            milliseconds(run, "mfsmakesnapshot", top / f"v{files}", top / f"s{files}-{n}") for n in range(3)))
    show("MooseFS's snapshot, ms", *times)
    moosefs.unmount()


def on_a_disk(given):
    """Syncs are much of the cost, and the usual directory of tests is in memory."""
    cluster = Cluster(Path(tempfile.mkdtemp(prefix="cairn-snapshots-", dir="/var/tmp")) / "cluster",
                      given.binaries)
    try:
        for step in (make_trees, by_the_size_of_the_tree, by_the_size_of_the_data, beside_moosefs):
            step(cluster)
    finally:
        run("umount", "--lazy", cluster.top)
        cluster.cairn("down")
        shutil.rmtree(cluster.scratch, ignore_errors=True)


if __name__ == "__main__":
    main(on_a_disk)
