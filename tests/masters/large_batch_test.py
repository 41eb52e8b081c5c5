#!/usr/bin/env python3
"""Unlinking a 1 TiB file is one batch, larger than a request to etcd may be."""

import os

from harness import Cluster, main, require

CHUNK_BYTES = 64 << 20
CHUNKS = 16384


def a_terabyte_file_is_unlinked(group: Cluster) -> None:
    group.cairn("up", "--masters=3")
    leader = group.leader()
    file = group.mount("first", through=leader) / "large"
    with file.open("wb", buffering=0) as out:
        for chunk in range(1, CHUNKS + 1):
            os.pwrite(out.fileno(), b"x", chunk * CHUNK_BYTES - 1)
        os.fsync(out.fileno())
    require(int(group.json("status")["chunks"]) >= CHUNKS, "the file lacks chunks")
    file.unlink()
    group.cairn("master", "verify")
    group.kill(leader)
    group.leader(other_than=leader)
    require(os.listdir(group.mount("second", through=group.leader())) == [], "the file is back")


if __name__ == "__main__":
    main(a_terabyte_file_is_unlinked, etcd=True)
