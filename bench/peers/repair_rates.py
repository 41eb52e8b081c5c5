"""How fast a local cluster of five servers repairs itself, with no operator command.

small  files of 4 KiB, one server destroyed: chunks repaired per second
tree   a tree, two servers destroyed: the time until every chunk has three copies again. Fails unless every
       file is identical and writable afterwards.

Build first (scripts/build release). Data goes below $TMPDIR, or /var/tmp.
"""

import argparse
import contextlib
import os
import shutil
import signal
import time
from collections.abc import Iterator
from pathlib import Path

from harness import Cluster, bench, require, run, scratch_directory
from harness.commands import BUILT


@contextlib.contextmanager
def five_servers(binaries: Path, grace_ms: int) -> Iterator[Cluster]:
    with scratch_directory(os.environ.get("TMPDIR", "/var/tmp")) as work:
        cluster = Cluster(work / "cluster", binaries)
        with cluster.running("--mount", work / "mnt", "--chunkservers=5",
                             f"--master-flag=--repair-grace-ms={grace_ms}", force=True):
            cluster.cairn("rebalance", "auto", "off")
            yield cluster


def destroy_and_wait(cluster: Cluster, grace_ms: int, *servers: str) -> tuple[int, int]:
    """Returns the repairs, and the milliseconds until the last one, after which 3 s passed without any."""
    cluster.remount()
    before, began = int(cluster.json("status")["repaired_chunks"]), time.monotonic()
    for server in servers:
        os.kill(cluster.pid(server), signal.SIGKILL)
    repaired = took_ms = now_ms = below = 0
    while not repaired or below or now_ms - took_ms <= 3000:
        require(now_ms - took_ms < grace_ms + 60_000, f"repair stopped with {below} chunks below policy")
        time.sleep(0.1)
        status, now_ms = cluster.json("status"), int((time.monotonic() - began) * 1000)
        below = int(status["chunks_below_policy"])
        if (count := int(status["repaired_chunks"]) - before) > repaired:
            repaired, took_ms = count, now_ms
    for server in servers:
        shutil.rmtree(cluster.data(server))
    return repaired, took_ms


def small(binaries: Path, files: int) -> float:
    with five_servers(binaries, 0) as cluster:
        for number in range(files):
            (cluster.scratch / f"mnt/f{number:08}").write_bytes(os.urandom(4096))
        repaired, took_ms = destroy_and_wait(cluster, 0, "cs1")
    print(f"{binaries}: {repaired} chunks in {took_ms} ms, {repaired * 1000 // took_ms} per second")
    return repaired / took_ms


def tree(binaries: Path, source: str, grace_ms: int) -> None:
    with five_servers(binaries, grace_ms) as cluster:
        copy = cluster.scratch / "mnt/tree"
        run("cp", "-a", f"{source}/.", copy)
        repaired, took_ms = destroy_and_wait(cluster, grace_ms, "cs1", "cs2")
        print(f"three copies again after {took_ms} ms (grace time {grace_ms} ms): {repaired} copies made")
        run("diff", "-r", "--no-dereference", f"{source}/.", copy)
        files = [path for path in copy.rglob("*") if path.is_file() and not path.is_symlink()]
        for path in files:
            with open(path, "a") as file:
                file.write("\n")
        print(f"{len(files)} files identical and writable")


def main() -> None:
    parser = argparse.ArgumentParser(prog="bench/repair", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("mode", choices=("small", "tree"))
    parser.add_argument("--bin", type=Path, default=BUILT, help="the programs")
    parser.add_argument("--against", type=Path, help="small: programs that run in turn with these")
    parser.add_argument("--files", type=int, default=20_000, help="small (default: 20000)")
    parser.add_argument("--rounds", type=int, default=1, help="small (default: 1)")
    parser.add_argument("--source", default="/usr/include", help="tree (default: /usr/include)")
    parser.add_argument("--grace-ms", type=int, default=30_000, help="tree (default: 30000)")
    options = parser.parse_args()
    binaries = bench.begin(options.bin, isolate=False)
    if options.mode == "tree":
        return tree(binaries, options.source, options.grace_ms)
    for _ in range(options.rounds):
        rate = small(binaries, options.files)
        if options.against:
            print(f"ratio {rate / small(options.against, options.files):.1f}")


if __name__ == "__main__":
    main()
