#!/usr/bin/env python3
"""Shared and snapshot-only chunks are looked after like all others.

Usage: shared_chunks_test.py FOLDER-OF-PROGRAMS [--slow]
--slow adds what waits for fixed delays: the scrubber finds the damaged blocks, and a loss is accepted.
"""

import os
import shutil
import sys

from harness import main, require, wait_until

CHUNK = 64 << 10
BLOCK = 4096
SLOW = "--slow" in sys.argv
KEPT = "a/.snapshots/s/dir/deleted"
CLONE = "b/clone"
DATA = {KEPT: os.urandom(6 * CHUNK), CLONE: os.urandom(6 * CHUNK - 100)}


def chunks(cluster, name):
    return cluster.json("chunk", "explain", "--all", f"/{name}")


def ids(cluster, name):
    return [chunk["chunk"] for chunk in chunks(cluster, name)]


def holders(cluster, *names):
    return [{f"cs{member['server']}" for member in chunk["members"] if member["state"] == "current"}
            for name in names or DATA for chunk in chunks(cluster, name)]


def wait_for(cluster, wanted, *names):
    if not wait_until(lambda: all(map(wanted, holders(cluster, *names)))):
        raise AssertionError(f"the replicas stay on {holders(cluster, *names)}")


def counts(cluster):
    status = cluster.json("status")
    return int(status["chunks"]), int(status["chunks_deleting"])


def findings(cluster, *command):
    result = cluster.attempt(*command)
    return result.stdout + result.stderr


def require_intact(cluster):
    """Reads through a mount whose layouts are out of date."""
    for name, data in DATA.items():
        with open(cluster.top / name, "rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
            require(file.read() == data, f"{name} changed")
    cluster.cairn("fsck", "--metadata-only")


def start(cluster):
    flags = ("repair-grace-ms=200", "delete-grace-ms=100", "write-timeout-ms=3000")
    cluster.cairn("up", "--no-mount", "--policy", "chunk_bytes=64KiB", "--chunkserver-flag=--scrub-rate=0",
                  *(f"--master-flag=--{flag}" for flag in flags))
    cluster.top = top = cluster.mount("top")
    for volume in "ab":
        cluster.cairn("volume", "create", volume)
    (top / "a/dir").mkdir()
    (top / "a/dir/deleted").write_bytes(DATA[KEPT])
    cluster.cairn("snapshot", "create", "/a", "s")
    shutil.rmtree(top / "a/dir")
    (top / "a/source").write_bytes(DATA[CLONE])
    cluster.cairn("clone", "/a/source", f"/{CLONE}")
    require(ids(cluster, CLONE) == ids(cluster, "a/source"), "the clone has chunks of its own")
    cluster.cairn("clone", "/a/source", "/a/second")
    (top / "a/source").unlink()
    require(counts(cluster) == (12, 0), f"chunks: {counts(cluster)}")


def damaged_blocks_are_replaced(cluster):
    def places(server, block):
        files = (path for path in (cluster.directory / "data" / server).rglob("*") if path.is_file())
        return [(path, at) for path in files if (at := head(path).find(block)) >= 0]

    def head(path):
        with open(path, "rb") as file:
            return file.read(16 << 20)

    # Whichever replica a reader picks has a bad block.
    damage = {name: {f"cs{n}": data[n * BLOCK:][:BLOCK] for n in (1, 2, 3)} for name, data in DATA.items()}
    for server, block in (item for blocks in damage.values() for item in blocks.items()):
        require(wait_until(lambda: places(server, block)), f"{server} does not store the block")
        for path, at in places(server, block):
            with open(path, "r+b") as file:
                os.pwrite(file.fileno(), b"bit rot!", at)
    if SLOW:
        for server in damage[KEPT]:
            cluster.cairn("down", "--only", server)
        cluster.cairn("up", "--chunkserver-flag=--scrub-rate=8")
    for name, blocks in damage.items():
        if not SLOW:  # by a tenant that has only this volume
            tenant = cluster.join(f"tenant-{name[0]}", "host", "--volume", name[0])
            copied = cluster.as_identity(tenant, "cp", f"cairn:/{name}", cluster.scratch / "copy")
            require(copied.returncode == 0, copied.stderr)
            require((cluster.scratch / "copy").read_bytes() == DATA[name], f"{name} shows the damage")
            if name == CLONE:  # that tenant's word does not count for the other volume
                (cluster.top / name).read_bytes()
        enough = all if SLOW else any
        require(wait_until(lambda: enough(places(*item) for item in blocks.items())), f"{name} stays damaged")
    require_intact(cluster)


def rebalancing_moves_them(cluster):
    cluster.cairn("up", "--chunkservers", "5")
    for name, servers in ((KEPT, ("cs1", "cs4")), (CLONE, ("cs2", "cs5"))):
        cluster.cairn("rebalance", "apply", "--threshold", "0", "--path", f"/{name[0]}",
                      "--only", ",".join(servers))
        require(wait_until(lambda: any(servers[1] in each for each in holders(cluster, name))),
                f"{name} did not move")
    require_intact(cluster)


def the_strongest_policy_holds(cluster):
    cluster.cairn("policy", "set", "/a", "--replicas", "2")
    cluster.cairn("policy", "set", "/b", "--replicas", "4")
    wait_for(cluster, lambda servers: len(servers) == 2, KEPT)
    wait_for(cluster, lambda servers: len(servers) == 4, CLONE)
    cluster.cairn("clone", f"/{KEPT}", "/b/revived")
    wait_for(cluster, lambda servers: len(servers) == 4)
    (cluster.top / "b/revived").unlink()
    wait_for(cluster, lambda servers: len(servers) == 2, KEPT)
    for volume in ("/a", "/b"):
        cluster.cairn("policy", "set", volume, "--replicas", "3")
    wait_for(cluster, lambda servers: len(servers) == 3)


def they_leave_a_draining_and_a_dead_server(cluster):
    def holder_of_both():
        kept, shared = holders(cluster, KEPT), holders(cluster, CLONE)
        return min(set.union(*kept) & set.union(*shared))

    drained = holder_of_both()
    cluster.cairn("server", "drain", drained)
    wait_for(cluster, lambda servers: len(servers) == 3 and drained not in servers)
    dead = holder_of_both()
    cluster.kill(dead)
    wait_for(cluster, lambda servers: len(servers) == 3 and dead not in servers)
    require_intact(cluster)
    cluster.members = sorted(holders(cluster)[0])
    cluster.kill(drained)


def reports_name_their_files(cluster):
    paths = {f"/{KEPT}", f"/{CLONE}", "/a/second"}
    impact = findings(cluster, "whatif", "--lose", ",".join(cluster.members))
    require(all(path in impact for path in paths), impact)
    cluster.kill(*cluster.members[:2])
    require(wait_until(lambda: f"/{KEPT}" in findings(cluster, "fsck", "/a")), "fsck misses the snapshot")
    require("below-policy" in findings(cluster, "fsck", "/b"), "fsck misses the clone")


def only_the_last_reference_needs_a_quorum(cluster):
    cluster.cairn("rm", "/a/second")
    cluster.cairn("snapshot", "remove", "/a", "s")
    require(wait_until(lambda: not int(cluster.json("snapshot", "list", "/a")["removing"])), "not removed")
    require(counts(cluster) == (12, 0), f"deleted without a quorum: {counts(cluster)}")
    del DATA[KEPT]
    require_intact(cluster)
    cluster.kill("master")
    cluster.cairn("up")
    require(wait_until(lambda: counts(cluster) == (6, 0)), "the snapshot's chunks stay")
    cluster.cairn("rm", f"/{CLONE}")
    require(wait_until(lambda: counts(cluster) == (0, 0)), "the clone's chunks stay")
    # Within one volume, the last file owns the chunk again.
    (cluster.top / "a/first").write_bytes(b"data")
    cluster.cairn("clone", "/a/first", "/a/last")
    wait_for(cluster, lambda servers: len(servers) == 3, "a/last")
    cluster.kill(*holders(cluster, "a/last")[0])
    cluster.cairn("rm", "/a/first")
    cluster.require_refusal("delete refused", "rm", "/a/last")
    cluster.cairn("up")
    cluster.cairn("rm", "/a/last")
    cluster.cairn("fsck", "--metadata-only")


def a_clone_of_many_chunks_outlives_its_open_source(cluster):
    data = os.urandom(140 * CHUNK)  # more than the master handles in one slice
    with open(cluster.top / "a/large", "w+b", buffering=0) as source:
        source.write(data)
        cluster.cairn("clone", "/a/large", "/b/large")
        os.pwrite(source.fileno(), b"only in the source", 130 * CHUNK)
        os.unlink(source.name)
    require(wait_until(lambda: counts(cluster) == (140, 0)), "the source's own chunk stays")
    require((cluster.top / "b/large").read_bytes() == data, "the clone changed")
    cluster.cairn("volume", "create", "small", "--quota", "1M")
    cluster.require_refusal("quota", "clone", "/b/large", "/small/large")
    cluster.cairn("volume", "create", "apart", "--servers", ",".join(cluster.members))
    cluster.require_refusal("different servers", "clone", "/b/large", "/apart/large")
    cluster.cairn("snapshot", "create", "/b", "s")
    (cluster.top / "b/large").unlink()
    cluster.cairn("fsck", "--metadata-only")
    cluster.cairn("snapshot", "remove", "/b", "s")
    require(wait_until(lambda: counts(cluster) == (0, 0)), "chunks stay")


def an_accepted_loss_reaches_every_file(cluster):
    cluster.cairn("policy", "set", "/a", "--replicas", "1")
    (cluster.top / "a/f").write_bytes(b"gone")
    cluster.cairn("snapshot", "create", "/a", "t")
    names = ("a/.snapshots/t/f", "a/one", "a/two")
    for name in names[1:]:
        cluster.cairn("clone", "/a/f", f"/{name}")
    (cluster.top / "a/f").unlink()
    require(all((cluster.top / name).read_bytes() == b"gone" for name in names), "wrong content")
    cluster.kill(*holders(cluster, "a/one")[0])
    if not wait_until(lambda: all(map(findings(cluster, "loss", "list", "/a/one").count, names))):
        raise AssertionError(findings(cluster, "loss", "list", "/a/one"))
    cluster.cairn("loss", "accept", f"/{names[0]}", "--reason", "burnt", "--yes")
    require(wait_until(lambda: all((cluster.top / name).read_bytes() == bytes(4) for name in names)), "stale")
    cluster.cairn("fsck", "--metadata-only")


main(start, damaged_blocks_are_replaced, rebalancing_moves_them, the_strongest_policy_holds,
     they_leave_a_draining_and_a_dead_server, reports_name_their_files,
     only_the_last_reference_needs_a_quorum, a_clone_of_many_chunks_outlives_its_open_source,
     *([an_accepted_loss_reaches_every_file] if SLOW else []))
