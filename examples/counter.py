#!/usr/bin/env python3
"""A counter by compare-and-swap. No two callers get the same number.

    counter.py PATH [TIMES]
"""

import sys

import cairn


def increment(cluster: cairn.Connection, path: str) -> int:
    while True:
        try:
            content, version = cluster.get(path)
        except FileNotFoundError:
            content, version = b"0", cairn.ABSENT
        number = int(content) + 1
        try:
            cluster.swap(path, version, b"%d\n" % number)
            return number
        except cairn.Conflict:
            continue  # another caller was faster


if __name__ == "__main__":
    if len(sys.argv) not in (2, 3) or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    with cairn.connect() as connection:
        for _ in range(int(sys.argv[2]) if sys.argv[2:] else 1):
            print(increment(connection, sys.argv[1]), flush=True)
