#!/usr/bin/env python3
"""The measurement behind `bench/snapshots image`. Usage: image_costs.py FOLDER-OF-PROGRAMS"""

import os
import random
import re
import statistics
import time
from pathlib import Path

from harness import MIB, VolumeCluster, main, require, run, scratch_directory

CHUNK, CHUNKS, SNAPSHOTS = 64 * MIB, 16, 24
RNG = random.Random(1)


def show(label, *values):
    print(f"{label:58}", *(f"{value:9.2f}" for value in values), flush=True)


def scatter(cluster):
    """Writes 1 MiB in blocks. Returns the ms of the first and second write and fsync in each chunk."""
    times = []
    with open(cluster.top / "image", "r+b", 0) as file:
        for chunk in range(CHUNKS):
            pair = []
            for block in range(MIB // CHUNKS // 4096):
                start = time.monotonic()
                os.pwrite(file.fileno(), os.urandom(4096), chunk * CHUNK + RNG.randrange(0, CHUNK, 4096))
                if block in (0, 1, 15):
                    os.fsync(file)
                    pair.append(1000 * (time.monotonic() - start))
            times.append(pair[:2])
    return times


def gib_per_replica(cluster, servers):
    time.sleep(45)  # for the erasures, and the space that they give back
    return int(run("du", "-smc", *map(cluster.data, servers)).split()[-2]) / 3 / 1024


def written(cluster, server):
    return int(re.search(r"write_bytes: (\d+)", Path(f"/proc/{cluster.pid(server)}/io").read_text())[1])


def space(cluster):
    first = ("cs1", "cs2", "cs3")
    for at in range(0, CHUNKS * CHUNK, 16 * MIB):  # deleting the filler makes every segment worth compacting
        cluster.write("image", at, os.urandom(16 * MIB))
        cluster.write("../filler", at * 3 // 2, os.urandom(24 * MIB))
    times = []
    for number in range(SNAPSHOTS):
        cluster.take(f"s{number}")
        times += scatter(cluster)
    show("first and second write with fsync, ms", *map(statistics.median, zip(*times)))
    show("GiB per replica", gib_per_replica(cluster, first) - 1.5)
    oldest = sorted((cluster.data("cs1") / "segments").iterdir())[:9]
    (cluster.top / "../filler").unlink()
    while any(segment.exists() for segment in oldest):
        time.sleep(1)
    show("after compaction", gib_per_replica(cluster, first))
    cluster.cairn("up", "--chunkservers", "5")
    start = time.monotonic()
    cluster.lose("cs1")
    while cluster.used("chunks")["cs4"] + cluster.used("chunks")["cs5"] < CHUNKS * (SNAPSHOTS + 1):
        time.sleep(1)
    show("repair of a lost server, s", time.monotonic() - start)
    show("GiB of the repaired replica", 3 * gib_per_replica(cluster, ("cs4", "cs5")))


def mirror(cluster):
    cluster.cairn("volume", "create", "copy", "--replicas=1", "--servers=cs2")
    require(cluster.mirror().returncode == 0, "the first copy failed")
    seconds, mib = [], []
    for _ in range(5):
        scatter(cluster)
        time.sleep(2)
        before, start = written(cluster, "cs2"), time.monotonic()
        require(cluster.mirror().returncode == 0, "an update failed")
        seconds.append(time.monotonic() - start)
        time.sleep(8)
        mib.append((written(cluster, "cs2") - before) / MIB)
    show("mirror of 1 MiB: s, and MiB written by a target's disk", *map(statistics.mean, (seconds, mib)))


def listing(cluster):
    cluster.cairn("volume", "create", "many")
    for number in range(1, 1001):
        (cluster.top / "../many/f").write_text(str(number))
        cluster.cairn("snapshot", "create", "/many", str(number))
        if number in (250, 1000):
            start = time.monotonic()
            cluster.cairn("snapshot", "list", "/many")
            show(f"snapshot list of {number}, s", time.monotonic() - start)


def on_a_disk(given):
    with scratch_directory("/var/tmp") as folder:
        cluster = VolumeCluster(folder / "cluster", given.binaries)
        with cluster.running("--mount", cluster.top.parent, force=True):
            cluster.cairn("volume", "create", "v")
            for step in (space, mirror, listing):
                step(cluster)


if __name__ == "__main__":
    main(on_a_disk)
