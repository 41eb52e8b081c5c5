#!/usr/bin/env python3
"""make_fixture.py BIN_DIR: writes eadb0ee.tar.xz with the programs of that commit. Needs root and faketime.

The archive holds a cluster of four chunkservers that was killed while a file was being written, a backup, a
saved rebalancing plan, and expected.json: what those programs showed. Never remake it with a later build.
"""

import json
import os
import stat
from pathlib import Path
from typing import Any

import fixture
from fixture import HOME, MOUNT, content
from harness import Cluster, require, run, wait_until


def write(name: str, size: int, offset: int = 0) -> None:
    descriptor = os.open(MOUNT / name, os.O_WRONLY | os.O_CREAT, 0o644)
    os.pwrite(descriptor, content(ascii(name), size), offset)
    os.fsync(descriptor)
    os.close(descriptor)


def make_names() -> None:
    plain = MOUNT / "plain"
    (plain / "a/b/c").mkdir(parents=True)
    for size in (0, 1, 4095, 4096, 4097, 1_200_000):
        write(f"plain/{size}", size)
    for name in ("a/b/c/deep", "with space\nand newline", "größe", os.fsdecode(b"\xff\xfe"), "n" * 255):
        write(f"plain/{name}", 100)
    os.link(plain / "4097", plain / "a/hard")
    os.symlink("../4096", plain / "a/soft")
    os.symlink("nowhere/" * 100, plain / "dangling")
    os.mkfifo(plain / "fifo")
    os.mknod(plain / "socket", stat.S_IFSOCK | 0o600)
    os.mknod(plain / "character", stat.S_IFCHR | 0o600, os.makedev(1, 3))
    os.mknod(plain / "block", stat.S_IFBLK | 0o600, os.makedev(240, 300))
    os.chown(plain / "1", 1234, 4_000_000_000)
    os.chmod(plain / "1", 0o6751)
    os.chmod(plain / "a/b", 0o1777)
    os.utime(plain / "0", ns=(0, -14_182_939_500_000_000))
    os.utime(plain / "4095", ns=(0, 4_102_444_800_123_456_789))
    for name, value in {"user.empty": b"", "user.binary": bytes(range(256)) * 20, "trusted.t": b"t"}.items():
        os.setxattr(plain / "4096", name, value)
    run("setfacl", "-m", "u:4321:rw,g:8765:r", plain / "4097")
    run("setfacl", "-d", "-m", "u:4321:rx", plain / "a")
    write("plain/a/inherited", 10)


def make_policies(cluster: Cluster) -> None:
    policies = {"chunks": "chunk_bytes=64KiB,scatter_width=2", "home": "trash=366d",
                "pair": "replicas=2,write_quorum=2,failure_domain=rack,storage_class=ssd"}
    for name, policy in policies.items():
        (MOUNT / name).mkdir()
        cluster.cairn("policy", "set", f"/{name}", policy)
    for name in ("several", "overwritten", "cut", "punched", "deleted"):
        write(f"chunks/{name}", 200_000)
    write("chunks/sparse", 5000, offset=3_000_000)
    write("pair/file", 30_000)
    (MOUNT / "home/folder").mkdir()
    write("home/folder/report", 9000)


def fill_trash(cluster: Cluster) -> None:
    """The trash keeps files for a year at most, so these are deleted by a master whose clock is far ahead."""
    library = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"))
    cluster.cairn("down")
    run("env", f"LD_PRELOAD={library}", "FAKETIME=+70y", "DONT_FAKE_MONOTONIC=1",
        cluster.binaries / "cairn", "up", "--dir", HOME, "--only", "master")
    cluster.cairn("up")
    run("rm", "-r", MOUNT / "home/folder")


def change_files() -> None:
    chunks = MOUNT / "chunks"
    write("chunks/overwritten", 10_000, offset=60_001)
    os.truncate(chunks / "cut", 70_001)
    os.truncate(chunks / "cut", 140_000)
    run("fallocate", "--punch-hole", "--offset", "5000", "--length", "130000", chunks / "punched")
    run("cp", chunks / "several", chunks / "copy")
    os.unlink(chunks / "deleted")
    run("sync", *chunks.iterdir(), chunks)


def remount(cluster: Cluster) -> None:
    """Afterwards the mount shows what the servers have, not what it had cached."""
    cluster.remount()
    cluster.wait_healthy()


def make(cluster: Cluster) -> None:
    cluster.cairn("up", "--chunkservers", "4", "--mount", MOUNT, "--metrics",
                  "--chunkserver-flag=--storage-class=ssd")
    for number, rack in enumerate("AABB", 1):
        cluster.cairn("server", "set", f"cs{number}", "--rack", rack, "--name", f"store-{number}")
    make_names()
    make_policies(cluster)
    fill_trash(cluster)
    cluster.cairn("down")  # puts the above into RocksDB's tables
    cluster.cairn("up")
    change_files()
    require(wait_until(lambda: int(cluster.json("status")["chunks_deleting"]) == 0), "the delete did not end")
    remount(cluster)
    cluster.cairn("rebalance", "plan", "--threshold", "7", "--only", "rack:A", "--save", HOME / "plan.json")
    expected: dict[str, Any] = {"tree_in_backup": fixture.describe_tree()}
    cluster.cairn("master", "backup", HOME / "backup")

    write("only-in-the-log", 7000)
    os.rename(MOUNT / "plain/a/b/c", MOUNT / "moved")
    remount(cluster)
    expected["tree"] = fixture.describe_tree()
    expected["servers"] = fixture.servers(cluster)
    expected["answers"] = {command: cluster.json(*command.split())
                           for command in fixture.STABLE_ANSWERS + fixture.CHANGING_ANSWERS}
    (HOME / "expected.json").write_text(json.dumps(expected, indent=1))

    # Never closed: leaves a session, write leases, unsealed chunks and an orphan.
    for name in ("orphan", "open"):
        descriptor = os.open(MOUNT / name, os.O_WRONLY | os.O_CREAT, 0o644)
        os.write(descriptor, content(name, 20_000))
        if name == "orphan":
            os.unlink(MOUNT / name)
        os.fsync(descriptor)
    cluster.kill("mount", "master", "cs1", "cs2", "cs3", "cs4")
    require(any(b"only-in-the-log" in log.read_bytes() for log in (HOME / "data/master").rglob("*.log")),
            "the master flushed its log")
    # RocksDB's LOG describes the machine. The master makes a new token.
    run("tar", "-C", HOME, "--sparse", "--sort=name", "--numeric-owner", "--exclude=LOG",
        "--exclude=LOG.old.*", "--exclude=admin-token", "-cJf", fixture.ARCHIVE,
        "backup", "cluster.json", "data", "expected.json", "plan.json")


if __name__ == "__main__":
    fixture.generate(fixture.ARCHIVE, make)
