"""What the copies of the metadata on the data disks cost, and how a restore from one grows with its files."""

import argparse
import contextlib
import json
import os
import random
import shutil
import statistics
import subprocess
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import MIB, Cluster, require, run, scratch_directory, wait_for
from harness.bench import begin

FILES_PER_DIRECTORY = 1000


def rate(count: int, work: Callable[[int], object]) -> float:
    began = time.monotonic()
    for number in range(count):
        work(number)
    return count / (time.monotonic() - began)


STEPS: dict[str, Callable[[Path], object]] = {
    "creates": lambda path: path.write_bytes(b"x" * 4096),
    "renames": lambda path: path.rename(f"{path}r"),
    "deletes": lambda path: os.unlink(f"{path}r")}


def compare_rates(work: Path, binaries: Path, masters: int, rounds: int, count: int) -> None:
    """Both clusters run throughout and take short turns, because the machine's speed drifts."""
    ratios: dict[str, list[float]] = {name: [] for name in STEPS}
    tops = {copies: work / f"mount-{masters}-{copies}" for copies in (3, 0)}
    with contextlib.ExitStack() as stack:
        for copies, top in tops.items():
            stack.enter_context(Cluster(work / f"cluster-{masters}-{copies}", binaries).running(
                "--mount", top, f"--masters={masters}", f"--master-flag=--metadata-copies={copies}"))
        for turn in range(rounds):
            for name, step in STEPS.items():
                rates = {copies: rate(count, lambda n: step(tops[copies] / f"{turn}-{n}"))
                         for copies in ((3, 0) if turn % 2 else (0, 3))}
                ratios[name].append(rates[3] / rates[0])
                time.sleep(0.3 if name == "renames" else 2.5)  # for the seals and erasures
    for name, each in ratios.items():
        print(f"{name}, {masters} master(s), copies on against off: {statistics.median(each):.2f} "
              f"({min(each):.2f} to {max(each):.2f})")


def path_of(top: Path, number: int) -> Path:
    return top / f"d{number // FILES_PER_DIRECTORY}" / f"file-{number}.dat"


def fill(top: Path, first: int, end: int) -> None:
    def fill_directory(start: int) -> None:
        path_of(top, start).parent.mkdir()
        for number in range(start, start + FILES_PER_DIRECTORY):
            path_of(top, number).write_bytes(b"x")

    with ThreadPoolExecutor(8) as threads:
        list(threads.map(fill_directory, range(first, end, FILES_PER_DIRECTORY)))
    print(f"{end} files are written")


def settled_copy(cluster: Cluster) -> Path:
    """The copy on cs1, once it has stopped growing."""
    def state() -> list[tuple[Path, int]]:
        return [(path, path.stat().st_size) for path in cluster.data("cs1").glob("metadata-copies/*.pieces")]

    def settled() -> bool:
        before = state()
        time.sleep(8)
        return len(before) == 1 and state() == before

    wait_for("the copy to settle", settled, 600)
    return state()[0][0]


def restore_cost(cluster: Cluster) -> tuple[float, float]:
    """Seconds, and the largest resident memory in MiB."""
    target = cluster.scratch / "restored"
    key = ["--cluster-key-file", str(cluster.data("cluster-key"))]
    copy = settled_copy(cluster)
    program = cluster.binaries / "cairn-master"
    shown = json.loads(run(program, "--data", target, *key, "--show-copies", cluster.data("cs1")))
    require(shown["copies"][0]["usable"], shown)
    began = time.monotonic()
    restore = subprocess.Popen([str(word) for word in (program, "--data", target, *key, "--restore", copy)],
                               stderr=subprocess.DEVNULL)
    _, status, usage = os.wait4(restore.pid, 0)
    require(status == 0, "the restore failed")
    seconds = time.monotonic() - began
    shutil.rmtree(target)
    print(f"restore of {copy.stat().st_size / MIB:.1f} MiB: {seconds:.1f} s, {usage.ru_maxrss >> 10} MiB")
    return seconds, usage.ru_maxrss / 1024


def traffic(cluster: Cluster, top: Path, files: int, seconds: int) -> None:
    """Rewrites 1 % of the files per hour, at an even pace."""
    copy = settled_copy(cluster)
    before = copy.stat().st_size
    changes = max(1, files // 100 * seconds // 3600)
    for number in random.Random(1).sample(range(files), changes):
        path_of(top, number).write_bytes(b"changed")
        time.sleep(seconds / changes)
    require(settled_copy(cluster) == copy, "the copy was written anew meanwhile; measure again")
    per_hour = (copy.stat().st_size - before) / changes * files / 100
    cluster.cairn("master", "backup", cluster.scratch / "backup")
    store = sum(path.stat().st_size for path in (cluster.scratch / "backup").iterdir())
    print(f"sent per copy and hour, from {changes} changes: {per_hour / MIB:.2f} MiB, "
          f"{per_hour / store:.3f} of the store's {store / MIB:.0f} MiB")


def measure_size(work: Path, binaries: Path, files: int, seconds: int) -> None:
    cluster, top = Cluster(work / "cluster", binaries), work / "mount"
    with cluster.running("--mount", top):
        fill(top, 0, files // 10)
        small = restore_cost(cluster)
        fill(top, files // 10, files)
        large = restore_cost(cluster)
        print(f"restore of 10N against N files: time {large[0] / small[0]:.1f}, "
              f"memory {large[1] / small[1]:.1f}")
        traffic(cluster, top, files, seconds)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, prog="bench/metadata-copies")
    parser.add_argument("--only", choices=["rates", "size"])
    parser.add_argument("--files", type=int, default=1_000_000, help="for size; a multiple of 10,000")
    parser.add_argument("--seconds", type=int, default=120, help="of changes, from which an hour is computed")
    parser.add_argument("--count", type=int, default=1000, help="files of one round of rates")
    parser.add_argument("--rounds", type=int, default=9)
    parser.add_argument("--bin", type=Path, help="these programs; builds nothing")
    flags = parser.parse_args()
    if flags.files <= 0 or flags.files % (10 * FILES_PER_DIRECTORY) != 0:
        parser.error("--files needs a multiple of 10,000")
    binaries = begin(flags.bin)
    with scratch_directory() as work:
        if flags.only != "size":
            for masters in (1, 3):
                compare_rates(work, binaries, masters, flags.rounds, flags.count)
        if flags.only != "rates":
            measure_size(work, binaries, flags.files, flags.seconds)


if __name__ == "__main__":
    main()
