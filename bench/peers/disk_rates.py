"""Measures how chunkservers use their disks. Build first (scripts/build release).

  parallel   `cairn cp` of 16 files to a server with one throttled disk, then with four (target: 3x)
  aged       a cold read after random overwrites and a rest, against a fresh file (target: 0.8x)
  moves      small files to a new disk against a new server, with syncs of 8 ms (target: 0.7x); needs root
  latency    small direct writes through a mount, with and without fsync; compare builds with --against

Servers run with default flags. Data goes below $TMPDIR, or /var/tmp. Exits with 1 if a target is missed.
"""

import argparse
import contextlib
import json
import mmap
import os
import random
import statistics
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from harness import MIB, Cluster, bench, run, scratch_directory, wait_for
from harness.commands import BUILT

WORK = os.environ.get("TMPDIR", "/var/tmp")
PATIENCE_S = 600


@contextlib.contextmanager
def daemon(*command: str | Path, env: dict[str, str] | None = None) -> Iterator[None]:
    with subprocess.Popen([*command, "--listen", "127.0.0.1:0"], env=env, stdout=subprocess.DEVNULL,
                          stderr=subprocess.DEVNULL) as process:
        try:
            yield
        finally:
            process.terminate()


@contextlib.contextmanager
def cluster(binaries: Path, work: Path) -> Iterator[Path]:
    with Cluster(work / "cluster", binaries).running("--mount", work / "mnt"):
        yield work / "mnt"


def fill(path: Path, mib: int) -> None:
    data = os.urandom(MIB)
    with path.open("wb") as file:
        for _ in range(mib):
            file.write(data)
        os.fsync(file.fileno())


def throttled(**settings: str) -> dict[str, str]:
    throttle = next(BUILT.parent.rglob("libslow_disk.so"),
                    None) or sys.exit("build the target slow_disk first")
    return {**os.environ, "LD_PRELOAD": str(throttle), **settings}


@contextlib.contextmanager
def lone_master(binaries: Path, work: Path) -> Iterator[str]:
    with daemon(binaries / "cairn-master", "--data", work / "master", "--address-file", work / "address"):
        wait_for("the master", (work / "address").exists, PATIENCE_S)
        yield "--master=" + (work / "address").read_text().strip()


def copy_seconds(binaries: Path, source: Path, disks: int) -> float:
    with scratch_directory(WORK) as work, lone_master(binaries, work) as master:
        data = [f"--data={work}/disk{i}" for i in range(disks)]
        with daemon(binaries / "cairn-chunkserver", master, *data, env=throttled()):
            run(binaries / "cairn", "policy", "set", master, "/", "replicas=1,write_quorum=1")
            run(binaries / "cairn", "cp", master, __file__, "cairn:/first")  # waits for the server
            began = time.monotonic()
            run(binaries / "cairn", "cp", "-r", master, source, "cairn:/copy")
            return time.monotonic() - began


def parallel(options: argparse.Namespace) -> bool:
    with scratch_directory(WORK) as source:
        for number in range(16):
            fill(source / str(number), options.mib // 16)
        one, four = (options.mib / copy_seconds(options.bin, source, disks) for disks in (1, 4))
    print(f"parallel: one disk {one:.1f} MiB/s, four disks {four:.1f} MiB/s: {four / one:.2f}x")
    return bool(four >= 3 * one)


def moves_per_second(binaries: Path, source: Path, servers: list[list[str]]) -> float:
    with scratch_directory(WORK) as work, lone_master(binaries,
                                                      work) as master, contextlib.ExitStack() as stack:
        os.environ["CAIRN_ADMIN_TOKEN_FILE"] = str(work / "master/admin-token")
        stack.callback(os.environ.pop, "CAIRN_ADMIN_TOKEN_FILE")

        def ask(*command: str) -> Any:
            return json.loads(run(binaries / "cairn", master, *command, "--json"))

        def server(disks: list[str]) -> contextlib.AbstractContextManager[None]:
            data = [f"--data={work / disk}" for disk in disks]
            return daemon(binaries / "cairn-chunkserver", master, *data, env=throttled(SLOW_DISK_SYNCS="1"))

        for disk in ("old", "new"):  # disks that share a file system are not balanced
            run("mount", "--mkdir", "-t", "tmpfs", "-o", "size=1g", "none", work / disk)
            stack.callback(run, "umount", work / disk)
        with server(["old"]):
            ask("rebalance", "auto", "off")
            ask("policy", "set", "/", "replicas=1,write_quorum=1")
            run(binaries / "cairn", "cp", "-r", master, source, "cairn:/files")
        for disks in servers:
            stack.enter_context(server(disks))
        wait_for("both disks", lambda: len(ask("disk", "list")) == 2, PATIENCE_S)
        time.sleep(15)  # rebalancing waits for a server that has just returned
        planned = ask("rebalance", "plan", "--threshold=0.1")["plan"]["eta_seconds"]
        ask("rebalance", "apply", "--threshold=0.1")
        began = time.monotonic()
        wait_for("the rebalancing", lambda: bool(ask("rebalance", "status")["state"] == "idle"), PATIENCE_S)
        seconds, moved = time.monotonic() - began, int(ask("rebalance", "status")["moved_chunks"])
    print(f"moves: {moved} on {len(servers)} server(s) in {seconds:.1f} s, planned {planned} s")
    return moved / seconds


def moves(options: argparse.Namespace) -> bool:
    with scratch_directory(WORK) as source:
        for number in range(options.mib * 256):
            (source / str(number)).write_bytes(os.urandom(4096))
        disks = moves_per_second(options.bin, source, [["old", "new"]])
        servers = moves_per_second(options.bin, source, [["old"], ["new"]])
    print(f"moves: between disks {disks:.0f}/s, between servers {servers:.0f}/s: {disks / servers:.2f}x")
    return disks >= 0.7 * servers


def cold_read_seconds(work: Path, path: Path) -> float:
    for segment in work.glob("cluster/data/**/*.seg"):
        with contextlib.suppress(FileNotFoundError), segment.open("rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    buffer = bytearray(MIB)
    began = time.monotonic()
    with path.open("rb", buffering=0) as file:
        while file.readinto(buffer):
            pass
    return time.monotonic() - began


def aged(options: argparse.Namespace) -> bool:
    rates: dict[str, list[float]] = {"fresh": [], "aged": []}
    with scratch_directory(WORK) as work:
        with cluster(options.bin, work) as mount:
            for name in ("warm-up", *rates):
                fill(mount / name, 32 if name == "warm-up" else options.mib)
            blocks = options.mib * 256
            with (mount / "aged").open("r+b", buffering=0) as file:
                for block in random.Random(1).choices(range(blocks), k=blocks):
                    os.pwrite(file.fileno(), b"x" * 4096, block * 4096)
                os.fsync(file.fileno())
            time.sleep(options.rest_s)
        for turn in range(6):
            with cluster(options.bin, work) as mount:  # the restart empties Cairn's own caches
                cold_read_seconds(work, mount / "warm-up")
                for name in sorted(rates, reverse=turn % 2 == 0):
                    rates[name].append(options.mib / cold_read_seconds(work, mount / name))
    fresh, old = (statistics.median(each) for each in rates.values())
    print(f"aged: fresh {fresh:.0f} MiB/s, after overwrites and a rest {old:.0f} MiB/s: {old / fresh:.2f}x")
    return old >= 0.8 * fresh


def latency(options: argparse.Namespace) -> bool:
    block = mmap.mmap(-1, 4096)
    with contextlib.ExitStack() as stack:
        builds = [options.bin, *filter(None, [options.against])]
        mounts = [stack.enter_context(cluster(build, stack.enter_context(scratch_directory(WORK))))
                  for build in builds]
        files = [os.open(mount / "log", os.O_CREAT | os.O_WRONLY | os.O_DIRECT) for mount in mounts]
        for fd in files:
            stack.callback(os.close, fd)
        for name, sync in (("write", False), ("write and fsync", True)):
            took: dict[int, list[float]] = {fd: [] for fd in files}
            for fd in files * 40:  # in turns, so that noise hits both builds
                for _ in range(100):
                    began = time.monotonic()
                    os.write(fd, block)
                    if sync:
                        os.fdatasync(fd)
                    took[fd].append(time.monotonic() - began)
            medians = " against ".join(f"{statistics.median(times) * 1e6:.0f} us" for times in took.values())
            print(f"latency: 4 KiB {name}, median {medians}")
    return True


def main() -> int:
    parts = {part.__name__: part for part in (parallel, aged, moves, latency)}
    parser = argparse.ArgumentParser(prog="bench/disks", description=__doc__,
                                     formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("part", nargs="?", choices=parts, help="default: all")
    parser.add_argument("--bin", type=Path, default=BUILT, help="directory of the programs")
    parser.add_argument("--against", type=Path, help="programs to compare the latency with")
    parser.add_argument("--mib", type=int, default=256, help="data size, a multiple of 16")
    parser.add_argument("--rest-s", type=float, default=30, help="rest after the overwrites")
    options = parser.parse_args()
    if options.mib <= 0 or options.mib % 16 != 0:
        parser.error("--mib must be a positive multiple of 16")
    for binaries in (options.bin, options.against or options.bin):
        if not (binaries / "cairn").exists():
            parser.error(f"no programs in {binaries}: run scripts/build release")
    bench.begin(isolate=False)
    met = [part(options) for name, part in parts.items() if options.part in (None, name)]
    return 0 if all(met) else 1


if __name__ == "__main__":
    sys.exit(main())
