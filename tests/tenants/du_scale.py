#!/usr/bin/env python3
"""The measurement behind bench/du. Usage: du_scale.py FOLDER-OF-PROGRAMS [FILES]"""

import statistics
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from harness import main, require
from harness.files import make_empty_files

PER_DIRECTORY = 1000


def milliseconds(cluster, files, *flags):
    start = time.monotonic()
    counted = cluster.json("du", "-s", f"/{files}", *flags)[0]["files"]
    require(counted == files, f"du found {counted} of {files} files")
    return (time.monotonic() - start) * 1000


def measure(cluster):
    most = int(sys.argv[2]) if len(sys.argv) > 2 else 1_000_000
    require(most > PER_DIRECTORY and most % PER_DIRECTORY == 0, "FILES must be 2000, 3000, ...")
    cluster.cairn("up", "--no-mount")
    top = cluster.mount("mnt")
    print(f"{'files':>9}{'du -s, ms':>12}{'walk, ms':>12}")
    for files in (PER_DIRECTORY, most):
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(make_empty_files,
                          [top / str(files) / str(n) for n in range(files // PER_DIRECTORY)]))
        quick = statistics.median(milliseconds(cluster, files) for _ in range(21))
        print(f"{files:9}{quick:12.1f}{milliseconds(cluster, files, '--exclude=nothing'):12.0f}", flush=True)


if __name__ == "__main__":
    main(measure)
