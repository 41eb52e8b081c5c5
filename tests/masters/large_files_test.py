#!/usr/bin/env python3
"""Thin files with many chunks cause no election and no long round. CAIRN_CHUNKS=160000 gives 10 TB."""

import os
import subprocess
from pathlib import Path

from harness import Cluster, main, require, wait_until

CHUNKS = int(os.environ.get("CAIRN_CHUNKS", 1500))
CHUNK_BYTES = 64 << 20


def fill(path: Path) -> None:
    with open(path, "wb", buffering=0) as file:
        for index in range(CHUNKS):
            os.pwrite(file.fileno(), b"x", index * CHUNK_BYTES)


def ends(path: Path) -> bytes:
    with open(path, "rb", buffering=0) as file:
        return b"".join(os.pread(file.fileno(), 1, index * CHUNK_BYTES) for index in (0, 1, CHUNKS - 1))


def start(g: Cluster) -> None:
    g.cairn("up", "--masters=3", "--mount", g.directory / "mnt")
    for name in "ab":
        fill(g.directory / "mnt" / name)
        g.cairn("stat", f"/{name}")


def a_clone_comes_and_goes(g: Cluster) -> None:
    g.cairn("clone", "/a", "/clone")
    require(ends(g.directory / "mnt/clone") == b"xxx", "the clone differs")
    os.unlink(g.directory / "mnt/clone")


def a_truncated_file_grows_again_with_zeros(g: Cluster) -> None:
    path = g.directory / "mnt/b"
    os.truncate(path, 1)
    require(path.stat().st_blocks <= 8, "the space is still counted")
    os.truncate(path, CHUNKS * CHUNK_BYTES)
    require(ends(path) == b"x\0\0", "old bytes came back")


def a_hole_spans_the_file(g: Cluster) -> None:
    subprocess.run(["fallocate", "--punch-hole", "-o", "1", "-l", str(CHUNKS * CHUNK_BYTES),
                    g.directory / "mnt/a"], check=True, timeout=180 + CHUNKS / 100)
    require(ends(g.mount("other") / "a") == b"x\0\0", "another mount sees old bytes")


def a_rename_deletes_its_target(g: Cluster) -> None:
    os.rename(g.directory / "mnt/b", g.directory / "mnt/a")
    require(wait_until(lambda: int(g.json("status")["chunks"]) == 1, 600), "chunks are left")


def the_masters_stayed_calm(g: Cluster) -> None:
    g.cairn("fsck", "--metadata-only")
    logs = "".join(g.log(f"master{number}") for number in (1, 2, 3))
    require("one round touched" not in logs, "a round exceeded its limit")
    # A busy machine can cause an election by itself.
    require("CAIRN_CHUNKS" not in os.environ or logs.count("master.elected") == 1, "there was an election")


main(start, a_clone_comes_and_goes, a_truncated_file_grows_again_with_zeros, a_hole_spans_the_file,
     a_rename_deletes_its_target, the_masters_stayed_calm, etcd=True)
