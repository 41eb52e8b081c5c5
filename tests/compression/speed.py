#!/usr/bin/env python3
"""Times `cairn cp` over a shaped link, in pairs with and without --compress. The disks are a tmpfs."""

import argparse
import collections
import random
import time
from pathlib import Path
from statistics import median

from distant import distant_cluster
from harness import MIB, ROOT, bench, require, run


def measure(cluster, name, content, pairs):
    source, back = cluster.work / "source", cluster.work / "back"
    source.write_bytes(content)
    copies = {"upload": (source, "cairn:/file"), "download": ("cairn:/file", back)}
    rates = collections.defaultdict(list)
    for pair in range(pairs):
        for compress in (False, True) if pair % 2 else (True, False):
            for direction, paths in copies.items():
                start = time.monotonic()
                cluster.client("cp", "--quiet", *(["--compress"] if compress else []), *paths)
                rates[direction, compress].append(len(content) / 1e6 / (time.monotonic() - start))
            require(back.read_bytes() == content, "the copy differs")
            back.unlink()
            cluster.client("rm", "/file")
    for direction in copies:
        plain, compressed = rates[direction, False], rates[direction, True]
        ratios = [after / before for before, after in zip(plain, compressed)]
        print(f"| {name}, {len(content) / MIB:.0f} MiB, {direction} | {median(plain):.1f} "
              f"| {median(compressed):.1f} | {median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f}) |",
              flush=True)


def positive(text):
    if int(text) < 1:
        raise ValueError
    return int(text)


def main():
    parser = argparse.ArgumentParser(prog="bench/compression", description=__doc__)
    parser.add_argument("--bin", type=Path, help="the programs; if given, nothing is built")
    parser.add_argument("--mbit", type=positive, default=100, help="the link's rate (100)")
    parser.add_argument("--pairs", type=positive, default=5, help="the median of so many is shown (5)")
    parser.add_argument("--tar", type=Path, help="instead of `git archive` of this repository")
    arguments = parser.parse_args()
    with distant_cluster(bench.begin(arguments.bin)) as cluster:
        tar = arguments.tar or cluster.work / "tree.tar"
        if not arguments.tar:
            run("git", "-C", ROOT, "archive", "--output", tar, "HEAD")
        cluster.link.shape(arguments.mbit)
        print(f"{arguments.mbit} Mbit/s, {cluster.settings}\n")
        print("| Copy | Plain, MB/s | Compressed, MB/s | Ratio |\n| --- | --- | --- | --- |")
        measure(cluster, "source tar", tar.read_bytes(), arguments.pairs)
        measure(cluster, "random bytes", random.Random(1).randbytes(24 * MIB), arguments.pairs)


if __name__ == "__main__":
    main()
