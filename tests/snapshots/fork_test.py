#!/usr/bin/env python3
"""Changing chunks that a snapshot shares. Usage: fork_test.py FOLDER-OF-PROGRAMS [FOLDER-OF-OLD-PROGRAMS]

With old programs, their mount does the writing. CAIRN_LONG_TESTS=1 adds a fork on slow disks.
"""

import errno
import itertools
import os
import random
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import Cluster, main, require, run, wait_until

CHUNK = 1 << 20
OLD = Path(sys.argv[2]) if len(sys.argv) > 2 else None
SERVERS = ("cs1", "cs2", "cs3")
NUMBERS = itertools.count()


def start(cluster):
    cluster.cairn("up", "--no-mount", f"--policy=chunk_bytes={CHUNK}", *(["--open"] if OLD else []))
    cluster.top = Cluster(cluster.directory, OLD or cluster.binaries).mount("writer")
    cluster.other = cluster.mount("reader")


def write(path, offset, data=b"changed"):
    with open(path, "r+b", 0) as file:
        os.pwrite(file.fileno(), data, offset)
        os.fsync(file.fileno())


class Frozen:
    """A file that is in a snapshot, and a local model of it."""

    def __init__(self, cluster, size=4 * CHUNK, prepare=None):
        self.cluster, self.name = cluster, f"f{next(NUMBERS)}"
        self.path, self.model = cluster.top / self.name, cluster.scratch / self.name
        for path in (self.model, self.path):
            path.write_bytes(random.Random(self.name).randbytes(size))
            if prepare:
                prepare(path)
        self.original = self.model.read_bytes()
        cluster.cairn("snapshot", "create", "/", self.name)
        self.before = self.chunks()

    def chunks(self):
        found = self.cluster.json("chunk", "explain", "--all", "/" + self.name)
        return {int(chunk["index"]): chunk["chunk"] for chunk in found}

    def change(self, change):
        change(self.model)
        change(self.path)

    def check(self, *forked):
        for top in (self.cluster.top, self.cluster.other):
            require((top / self.name).read_bytes() == self.model.read_bytes(), f"{top / self.name} is wrong")
        kept = self.cluster.other / ".snapshots" / self.name / self.name
        require(kept.read_bytes() == self.original, f"{kept} changed")
        new = tuple(index for index, chunk in self.chunks().items() if chunk != self.before.get(index))
        require(bool(OLD) or new == forked, f"{self.name} has new chunks at {new}, not at {forked}")


def only_changed_chunks_are_copied(cluster):
    def copy(path):
        with open(path, "r+b", 0) as file:
            done = 0
            while done < CHUNK // 2:
                done += os.copy_file_range(file.fileno(), file.fileno(), CHUNK // 2 - done, done,
                                           2 * CHUNK + done)

    def cut_and_grow(path):
        os.truncate(path, CHUNK + 100)
        os.truncate(path, 3 * CHUNK)

    def cut_under_the_lease(path):
        write(path, 0)
        os.truncate(path, 2 * CHUNK + 5000)
        write(path, 2 * CHUNK + 9000)

    for change, forked in [
        (lambda path: write(path, CHUNK + 5), [1]),
        (lambda path: write(path, 0, b"s" * 3 * CHUNK), [0, 1, 2]),  # a stream announces chunk 3 ahead
        (lambda path: os.truncate(path, 2 * CHUNK), []),
        (lambda path: run("fallocate", "-p", "-o", str(CHUNK - 5000), "-l", "20000", path), [0, 1]),
        (copy, [2]),
        (cut_and_grow, [1]),
        (cut_under_the_lease, [0, 2]),
    ]:
        file = Frozen(cluster)
        file.change(change)
        file.check(*forked)


def holes_stay_holes(cluster):
    file = Frozen(cluster, 5000, lambda path: write(path, CHUNK - 100))
    file.change(lambda path: write(path, 10))
    file.check(0)
    used = (cluster.other / file.name).stat().st_blocks * 512
    require(used == 3 * 4096, f"three blocks take {used} bytes")


def a_shared_bad_block_is_repaired(cluster):
    file = Frozen(cluster, CHUNK)
    cluster.wait_healthy()
    mark = file.original[500_000:500_032]

    def damaged():
        return [(path, at) for path in (cluster.directory / "data/cs1").rglob("*.seg")
                if (at := path.read_bytes().find(mark)) >= 0]

    (segment, offset), = damaged()
    write(segment, offset, bytes(32))
    file.change(lambda path: write(path, 0))
    file.check(0)

    def intact(path):
        result = subprocess.run(cluster.command("cat", "--quorum=all", path), capture_output=True)
        return result.returncode == 0 and not result.stderr

    require(wait_until(lambda: intact(f"/{file.name}") and intact(f"/.snapshots/{file.name}/{file.name}")),
            "cs1 did not get intact replicas of both chunks")
    require(bool(damaged()), "cs1 did not store the block again")


def a_quorum_is_enough(cluster):
    file = Frozen(cluster)
    cluster.wait_healthy()
    with cluster.paused("cs3"):
        file.change(lambda path: write(path, 0))
    file.check(0)


def replicas(cluster):
    return sum(int(server["disks"][0]["chunks"]) for server in cluster.json("status")["servers"])


def require_no_leftovers(cluster):
    def clean():
        status = cluster.json("status")
        return int(status["chunks_deleting"]) == 0 and replicas(cluster) == 3 * int(status["chunks"])

    require(wait_until(clean), "an unfinished copy stays")
    cluster.require_sound()


def a_fork_starts_over_at_a_new_master(cluster):
    file = Frozen(cluster)
    cluster.wait_healthy()
    with ThreadPoolExecutor(1) as pool:
        with cluster.paused("cs2", "cs3"):
            # In another process: children of this one would block in closing its descriptor.
            writer = pool.submit(file.change, lambda path: run(
                "dd", "if=/dev/zero", f"of={path}", "count=1", "conv=notrunc,fsync"))
            require(wait_until(lambda: int(cluster.json("status")["chunks_deleting"]) > 0), "no fork began")
            cluster.kill("master")
        cluster.cairn("up")
        writer.result()
    file.check(0)


def a_slow_fork_outlasts_the_write_timeout(cluster):
    cluster.cairn("policy", "set", "/", "--chunk-size=64MiB")

    def fill_family(path):
        """A fork shares blocks, and is quick, until its family has 128 chunks."""
        for number in range(127):
            if path.parent == cluster.top:
                cluster.cairn("snapshot", "create", "/", f"turn{number}")
            write(path, 0)

    file = Frozen(cluster, 48 << 20, fill_family)
    cluster.cairn("policy", "set", "/", f"--chunk-size={CHUNK}")
    cluster.wait_healthy()
    pids = [cluster.pid(server) for server in SERVERS]
    with subprocess.Popen(["strace", "-fqo/dev/null", "--trace=/^pread", "--inject=/^pread:delay_enter=300ms",
                           *(f"-p{pid}" for pid in pids)]) as brake:
        try:
            require(wait_until(lambda: "TracerPid:\t0" not in Path(f"/proc/{pids[-1]}/status").read_text()),
                    "strace did not attach")
            file.change(lambda path: write(path, 0))
        finally:
            brake.terminate()
    file.check(0)
    volume, = cluster.json("snapshot", "list", "/")["volumes"]
    require(volume["snapshot_bytes"] >= 48 << 20, "the fork did not copy")


def interrupt_a_truncation(cluster, path):
    """Kills it during its fork, and returns the size that its mount then shows."""
    require(wait_until(lambda: int(cluster.json("status")["chunks_deleting"]) == 0), "a copy stays")
    with cluster.paused("cs2", "cs3"):
        script = f"import os; os.truncate('{path}', {CHUNK + 9})"
        with subprocess.Popen([sys.executable, "-c", script]) as cut:
            require(wait_until(lambda: int(cluster.json("status")["chunks_deleting"]) > 0), "no fork began")
            cut.kill()
        return int(subprocess.check_output(["stat", "--cached=never", "-c%s", path]))


def full_disks_refuse_the_change(cluster):
    file = Frozen(cluster)
    cluster.wait_healthy()
    cluster.kill("cs2", "cs3")
    cluster.cairn("up", "--chunkserver-flag=--reserve-mib=20000")
    size = interrupt_a_truncation(cluster, file.path)
    require(bool(OLD) or size == len(file.original), "the mount cut the file, but the master did not")
    for change in (lambda: os.truncate(file.path, 100), lambda: write(file.path, 0)):
        try:
            change()
        except OSError as error:
            require(error.errno == errno.ENOSPC, f"full disks gave {error}")
        else:
            require(False, "a chunk was copied to full disks")
    require((cluster.other / file.name).read_bytes() == file.original, "a refused change took effect")
    file.change(lambda path: os.truncate(path, CHUNK))
    file.check()


if __name__ == "__main__":
    slow = [a_slow_fork_outlasts_the_write_timeout] if os.environ.get("CAIRN_LONG_TESTS") and not OLD else []
    main(start, only_changed_chunks_are_copied, holes_stay_holes, a_shared_bad_block_is_repaired,
         a_quorum_is_enough, a_fork_starts_over_at_a_new_master, *slow, full_disks_refuse_the_change,
         require_no_leftovers)
