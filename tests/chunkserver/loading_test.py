#!/usr/bin/env python3
"""A chunkserver that loads its disks keeps its replicas, unless they are endangered.

Usage: loading_test.py FOLDER-OF-PROGRAMS
"""

import os
import subprocess
from pathlib import Path

from harness import Cluster, main, require, wait_until


def members(cluster: Cluster, path: str) -> set[int]:
    return {member["server"] for member in cluster.json("chunk", "explain", "--all", path)[0]["members"]}


def start(cluster: Cluster) -> None:
    cluster.cairn("up", "--no-mount", "--masters", "2", "--master-flag=--repair-grace-ms=200")
    cluster.cairn("rebalance", "auto", "off")
    for name, quorum in (("safe", 2), ("endangered", 3)):
        cluster.cairn("mkdir", f"/{name}")
        cluster.cairn("policy", "set", f"/{name}", f"write_quorum={quorum}")
        cluster.cairn("cp", __file__, f"cairn:/{name}/file")
    cluster.wait_healthy()


def only_endangered_chunks_are_repaired(cluster: Cluster) -> None:
    command = Path(f"/proc/{cluster.pid('cs1')}/cmdline").read_text().split("\0")[:-1]
    cluster.kill("cs1")
    state = next(cluster.directory.glob("**/cs1/**/STATE"))
    saved = state.read_bytes()
    state.unlink()
    os.mkfifo(state)  # the server loads until this is written
    subprocess.Popen(command)
    require(wait_until(lambda: "loading: 0 of 1 disks open" in cluster.cairn("status")), "not shown")
    require(cluster.json("status")["servers"][0]["loading"]["disks"] == 1, "not shown in JSON")

    cluster.cairn("up", "--chunkservers", "4", "--only", "cs4")
    require(wait_until(lambda: 4 in members(cluster, "/endangered/file")), "not repaired")
    require("loading" in cluster.cairn("chunk", "explain", "/safe/file"), "repair does not wait")
    state.write_bytes(saved)
    cluster.wait_healthy()
    require(members(cluster, "/safe/file") == {1, 2, 3}, "the replica was replaced")


main(start, only_endangered_chunks_are_repaired)
