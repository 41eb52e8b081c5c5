#!/usr/bin/env python3
"""`cairn cat --quorum` and `cairn locate` on altered replicas. Usage: read_test.py FOLDER-OF-PROGRAMS"""

import os
import random
from pathlib import Path

from harness import MIB, Cluster, main, require, wait_until

CHUNK = 2 * MIB
# CRC-32C's polynomial: adding it to a block leaves the checksum as it is.
SAME_CHECKSUM = bytes.fromhex("f176ec0501")
DATA: dict[str, Path] = {}  # by server id


class Stored:
    """A file of random text."""

    def __init__(self, cluster: Cluster, path: str, size: int = 20_000, replicas: int = 3) -> None:
        self.cluster, self.path = cluster, path
        self.text = random.Random(path).randbytes(size // 2).hex()
        (cluster.scratch / "source").write_text(self.text)
        cluster.cairn("cp", cluster.scratch / "source", "cairn:" + path)
        require(wait_until(lambda: all(len(self.servers(at)) == replicas for at in range(0, size, CHUNK))),
                f"{path} lacks replicas")

    def servers(self, offset: int = 0) -> list[str]:
        chunk = self.cluster.json("locate", self.path)["chunks"][offset // CHUNK]
        return [replica["server"] for replica in chunk["replicas"]]

    def intact(self, server: str, offset: int) -> list[tuple[Path, int]]:
        """Where the server keeps the right bytes for this offset."""
        mark = self.text[offset:offset + 32].encode()
        return [(path, at) for path in DATA[server].rglob("*.seg")
                if (at := path.read_bytes().rfind(mark)) >= 0]

    def alter(self, server: str, offset: int, pattern: bytes = SAME_CHECKSUM) -> None:
        (segment, at), = self.intact(server, offset)
        with open(segment, "r+b", 0) as file:
            os.pwrite(file.fileno(), bytes(a ^ b for a, b in zip(self.text[offset:].encode(), pattern)), at)

    def read(self, flag: str = "--quorum=all") -> str:
        """Checks the content, and returns what was reported."""
        result = self.cluster.attempt("cat", flag, self.path)
        require(result.returncode == 0 and result.stdout == self.text, f"{self.path}: {result.stderr}")
        return result.stderr

    def require_repair(self, server: str, offset: int) -> None:
        require(wait_until(lambda: bool(self.intact(server, offset))), f"{server} is not repaired")
        self.cluster.wait_healthy()


def counts(cluster: Cluster) -> tuple[int, int]:
    status = cluster.json("status")
    return int(status["replicas_outvoted"]), int(status["chunks_disputed"])


def start(cluster: Cluster) -> None:
    cluster.cairn("up", "--no-mount", "--metrics", "--chunkservers=3", f"--policy=chunk_bytes={CHUNK}")
    parts = {address: name for name, address in cluster.addresses("cs").items()}
    for server in cluster.json("status")["servers"]:
        DATA[f"cs{server['server']}"] = cluster.directory / "data" / parts[server["address"]]
    for name, policy in (("one", "replicas=1"), ("two", "replicas=2"), ("r3", "replicas=3,write_quorum=1")):
        cluster.cairn("mkdir", "/" + name)
        cluster.cairn("policy", "set", "/" + name, policy)


def equal_replicas_are_read_in_silence(cluster: Cluster) -> None:
    for file in (Stored(cluster, "/equal", CHUNK + 10), Stored(cluster, "/empty", 0),
                 Stored(cluster, "/one/file", replicas=1)):
        require(file.read() + file.read("--quorum") == "", f"{file.path} has a report")


def locate_leaves_out_holes(cluster: Cluster) -> None:
    with open(cluster.scratch / "sparse", "wb") as file:
        for offset in (0, 3 * CHUNK):
            os.pwrite(file.fileno(), b"data", offset)
    cluster.cairn("cp", cluster.scratch / "sparse", "cairn:/sparse")
    require(cluster.cairn("cat", "--quorum", "/spars?") == Path(file.name).read_text(), "holes are not zeros")
    chunks = cluster.json("locate", "/sparse")["chunks"]
    require([(c["offset"], c["length"]) for c in chunks] == [(0, CHUNK), (3 * CHUNK, 4)], str(chunks))
    replica = chunks[0]["replicas"][0]
    require(replica["address"] in cluster.addresses("cs").values() and replica["up"]
            and replica["host"] == "127.0.0.1", str(replica))
    require(replica["address"] in cluster.cairn("locate", "/sparse"), "the table lacks a replica")
    require("/sparse" in cluster.cairn("chunk", "explain", chunks[1]["chunk"]), "not the file's chunk")
    require(cluster.json("locate", "/empty")["chunks"] == [], "an empty file has chunks")


def an_outvoted_replica_is_repaired(cluster: Cluster) -> None:
    file = Stored(cluster, "/r3/outvoted", CHUNK + 20_000)
    file.alter("cs2", CHUNK + 5000)
    report = file.read("--quorum")
    require(report.count("\n") == 1 and "being repaired" in report
            and f"cs2 differs from the majority at byte {CHUNK + 4096} " in report, report)
    file.require_repair("cs2", CHUNK + 5000)
    require(file.read() == "" and counts(cluster) == (1, 0), "it still differs")
    require(file.path in cluster.cairn("events", "--kind", "replica.outvoted"), "no event")


def repair_does_not_spread_a_second_fault(cluster: Cluster) -> None:
    file = Stored(cluster, "/twice", CHUNK)
    faults = {"cs3": 100, "cs1": MIB + 100}
    for server, offset in faults.items():
        file.alter(server, offset)
    file.read()
    for server, offset in faults.items():
        file.require_repair(server, offset)
    require(file.read() == "" and counts(cluster) == (3, 0), cluster.cairn("events"))


def a_mere_reader_gets_a_snapshot_repaired(cluster: Cluster) -> None:
    file = Stored(cluster, "/frozen")
    cluster.cairn("chmod", "644", file.path)
    cluster.cairn("snapshot", "create", "/", "s")
    cluster.cairn("rm", file.path)
    for server, pattern, words in (("cs1", SAME_CHECKSUM, "differs"), ("cs2", b"\1", "fails its checksum")):
        file.alter(server, 100, pattern)
        result = cluster.as_user(1600, "cat", "--quorum=all", "/.snapshots/s/frozen")
        require(result.stdout == file.text and f"{server} {words}" in result.stderr, result.stderr)
        file.require_repair(server, 100)


def the_second_of_two_replicas_is_awaited(cluster: Cluster) -> None:
    file = Stored(cluster, "/two/rotten", replicas=2)
    server = file.servers()[0]
    file.alter(server, 100, b"\1")
    require("fails its checksum" in file.read("--quorum") and bool(file.intact(server, 100)), "one sufficed")


def nothing_is_guessed(cluster: Cluster) -> None:
    tie, split = Stored(cluster, "/two/tie", replicas=2), Stored(cluster, "/split")
    spread = Stored(cluster, "/spread", 300_000)
    faults = [(tie, tie.servers()[0], 100), (split, "cs1", 100), (split, "cs2", 200),
              (spread, "cs1", 100), (spread, "cs2", 100_000), (spread, "cs3", 200_000)]
    for file, server, offset in faults:
        file.alter(server, offset)
    for file in (tie, split):
        result = cluster.attempt("cat", "--quorum", file.path)
        require((result.returncode, result.stdout) == (1, "") and "majority" in result.stderr, str(result))
    require(spread.read().count("no replica agrees with the majority everywhere") == 3, "no verdict")
    require(counts(cluster) == (4, 3) and "3 chunks differ" in cluster.cairn("status"), str(counts(cluster)))
    require("/split" in cluster.cairn("events", "--kind", "chunk.disputed"), "no event")
    wanted = {"cairn_master_replicas_outvoted_total 4", "cairn_master_chunks_disputed 3"}
    require(wait_until(lambda: wanted <= set(cluster.metrics().splitlines())), "the metrics are wrong")
    require(not any(file.intact(server, offset) for file, server, offset in faults), "a replica was replaced")
    cluster.cairn("rm", tie.path, split.path, spread.path)
    require(wait_until(lambda: counts(cluster) == (4, 0)), "removed chunks stay disputed")


def bad_arguments_are_refused(cluster: Cluster) -> None:
    cluster.require_refusal("--quorum=all", "cat", "--quorum=2", "/equal")
    cluster.cairn("chmod", "600", "/equal")
    for words in (["locate"], ["cat", "--quorum"]):
        cluster.require_refusal("is a directory", *words, "/two")
        cluster.require_refusal("/missing", *words, "/missing")
        result = cluster.as_user(1600, *words, "/equal")
        require((result.returncode, result.stdout) == (1, ""), "another user's file was opened")


def a_frozen_server_is_passed_over(cluster: Cluster) -> None:
    file = Stored(cluster, "/patient")
    for part in ("cs1", "cs2"):  # one of them is among the first two that are asked
        cluster.freeze(part)
        require(file.read("--quorum") == "", "silence counts as a difference")
        cluster.thaw(part)


if __name__ == "__main__":
    main(start, equal_replicas_are_read_in_silence, locate_leaves_out_holes, an_outvoted_replica_is_repaired,
         repair_does_not_spread_a_second_fault, a_mere_reader_gets_a_snapshot_repaired,
         the_second_of_two_replicas_is_awaited, nothing_is_guessed, bad_arguments_are_refused,
         a_frozen_server_is_passed_over)
