"""Creates files on three masters while sampling etcd's size, and measures failovers before and after.

A pause is the longest time that one create, write, fsync, close and unlink of a 4 KiB file took together.
"""

import argparse
import concurrent.futures
import contextlib
import json
import multiprocessing
import os
import signal
import statistics
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from creates import create_files
from harness import Cluster, bench, run, scratch_directory, wait_for

FIRST_STEP = 1000
AFTERMATH_S = 3  # the probe goes on for so long after service is back, to catch a second pause
PATIENCE_S = 600


def wait_settled(cluster: Cluster) -> None:
    def settled() -> bool:
        status = cluster.json("status")
        roles = sorted(master["role"] for master in status["master_group"]["masters"])
        return status["health"] == "healthy" and roles == ["leader", "standby", "standby"]
    wait_for("a healthy cluster", settled, PATIENCE_S, 0.5)


@contextlib.contextmanager
def kill(cluster: Cluster, leader: int) -> Iterator[None]:
    os.kill(leader, signal.SIGKILL)
    yield
    cluster.cairn("up")


@contextlib.contextmanager
def freeze(cluster: Cluster, leader: int) -> Iterator[None]:
    os.kill(leader, signal.SIGSTOP)
    yield
    os.kill(leader, signal.SIGCONT)


@contextlib.contextmanager
def hand_over(cluster: Cluster, leader: int) -> Iterator[None]:
    cluster.cairn("master", "handover")
    yield


@contextlib.contextmanager
def kill_with_mount(cluster: Cluster, leader: int) -> Iterator[None]:
    other = cluster.mount("other", "--pid-file", cluster.directory / "run/other.pid", through="master1")
    (other / "leased").write_bytes(b"x")
    os.kill(leader, signal.SIGSTOP)  # so that it does not see the mount die
    os.kill(cluster.pid("other"), signal.SIGKILL)
    with kill(cluster, leader):
        yield
    run("umount", "-l", other)
    other.rmdir()
    for session in cluster.json("session", "list"):
        if str(other) in str(session):  # its last write may lack a copy, which keeps the cluster degraded
            cluster.cairn("session", "evict", str(session["session"]))


FAULTS = {"kill": kill, "SIGSTOP": freeze, "handover": hand_over, "kill with a mount": kill_with_mount}


def write_one(path: Path) -> float:
    start = time.monotonic()
    with open(path, "xb", buffering=0) as file:
        file.write(b"p" * 4096)
        os.fsync(file.fileno())
    path.unlink()
    return time.monotonic() - start


def probe(path: Path, stop: Path) -> float:
    longest = 0.0
    while not stop.exists():
        longest = max(longest, write_one(path))
        time.sleep(0.005)
    return longest


def measure_pause(cluster: Cluster, fault: str) -> float:
    wait_settled(cluster)
    leader = cluster.json("master", "list")["leader"]
    stop = cluster.scratch / "stop"
    stop.unlink(missing_ok=True)
    # A process, because a child that inherits the probe's descriptor would wait for the mount to close it.
    with multiprocessing.Pool(1) as pool:
        longest = pool.apply_async(probe, (cluster.scratch / "mnt/probe", stop))
        time.sleep(1)
        with FAULTS[fault](cluster, cluster.pid(leader)):
            write_one(cluster.scratch / "mnt/back")
            time.sleep(AFTERMATH_S)
            stop.touch()
            if cluster.json("master", "list")["leader"] == leader:
                raise RuntimeError(f"{leader} still leads after: {fault}")
            return longest.get(PATIENCE_S)


def grow(cluster: Cluster, first: int, end: int, arguments: argparse.Namespace) -> dict[str, Any]:
    start, epoch = time.monotonic(), int(cluster.json("master", "list")["epoch"])
    sizes: list[float] = []
    with concurrent.futures.ProcessPoolExecutor(1) as pool:
        job = pool.submit(create_files, cluster.scratch / f"mnt/to{end}", end - first, arguments.bytes,
                          arguments.processes)
        while not sizes or not job.done():
            concurrent.futures.wait([job], timeout=2)
            seconds = time.monotonic() - start
            group = cluster.json("master", "list")
            sizes.append(max(int(member["database_bytes"]) for member in group["etcd"]["members"]) / 2**20)
            if len(sizes) % 15 == 0:
                inodes = cluster.json("status")["inodes"]
                print(f"  {seconds:.0f} s: {inodes} inodes, etcd {sizes[-1]:.0f} MiB", flush=True)
        job.result()
    rate, failovers = (end - first) / seconds, int(group["epoch"]) - epoch
    print(f"{end} files: {rate:.0f} creates/s, etcd's database at most {max(sizes):.0f} MiB, "
          f"{failovers} unplanned failovers", flush=True)
    return {"files": end, "bytes": arguments.bytes, "creates_per_s": rate, "etcd_mib": sizes,
            "unplanned_failovers": failovers, "pauses_s": {}}


def measure(cluster: Cluster, arguments: argparse.Namespace) -> None:
    rows: list[dict[str, Any]] = []
    for files in sorted({FIRST_STEP, arguments.files}):
        rows.append(grow(cluster, rows[-1]["files"] if rows else 0, files, arguments))
        for fault in FAULTS:
            pauses = [measure_pause(cluster, fault) for _ in range(arguments.rounds)]
            print(f"  {fault:18} median pause {statistics.median(pauses):.2f} s "
                  f"({min(pauses):.2f}–{max(pauses):.2f})", flush=True)
            rows[-1]["pauses_s"][fault] = pauses
            if arguments.json:
                arguments.json.write_text(json.dumps(rows, indent=1) + "\n")
        wait_settled(cluster)
    print(cluster.cairn("master", "verify"), end="")


def main() -> None:
    parser = argparse.ArgumentParser(prog="bench/failover", description=__doc__,
                                     formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--files", type=int, default=1_000_000, help="files in the end")
    parser.add_argument("--bytes", type=int, default=1, help="of each file; 0 is faster, but makes no chunks")
    parser.add_argument("--processes", type=int, default=32, help="that create the files")
    parser.add_argument("--rounds", type=int, default=3, help="failovers of each kind at each size")
    parser.add_argument("--work", default="/var/tmp", help="where the cluster keeps its data during the run")
    parser.add_argument("--bin", type=Path, help="the programs; if given, nothing is built")
    parser.add_argument("--json", type=Path, help="also write all samples to this file")
    arguments = parser.parse_args()
    if arguments.files < FIRST_STEP or arguments.bytes < 0 or min(arguments.processes, arguments.rounds) < 1:
        parser.error(f"at least {FIRST_STEP} files, 0 bytes, 1 process and 1 round")
    binaries = bench.begin(arguments.bin)
    with scratch_directory(arguments.work) as work:
        cluster = Cluster(work / "cluster", binaries)
        with cluster.running("--masters=3", "--mount", work / "mnt"):
            measure(cluster, arguments)


if __name__ == "__main__":
    main()
