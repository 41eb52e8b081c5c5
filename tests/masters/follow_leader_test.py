#!/usr/bin/env python3
"""Mounts and chunkservers follow the leader through a freeze and a loss of etcd's quorum."""

import errno
import fcntl
import os
from multiprocessing.pool import Pool, ThreadPool

from harness import attempt, main, require, wait_until


def mount_states(group):
    return attempt(group.binaries / "cairn", "mount", "status").stdout


def check_frozen_leader(group, writer, reader):
    first = group.leader()
    group.freeze(first)
    (writer / "after-freeze").write_text("data")
    require((reader / "after-freeze").read_text() == "data", "the other mount reads something else")
    group.thaw(first)
    second = group.address(group.leader(other_than=first))
    require(f"leader {second}" in mount_states(group), mount_states(group))


def check_lost_quorum(group, hard, soft):
    pool = ThreadPool(1)
    with group.paused("etcd1", "etcd2"):
        require(wait_until(lambda: mount_states(group).count("no leading") == 3), mount_states(group))
        waiting = pool.apply_async((hard / "waited").mkdir)
        require(wait_until(lambda: "quorum" in mount_states(group)), mount_states(group))
        refused = attempt("mkdir", soft / "refused")
        require(os.strerror(errno.EIO) in refused.stderr, str(refused))
        require(wait_until(lambda: "quorum" in (group.directory / "log/soft").read_text()), "no reason")
        require(not waiting.ready(), "a hard mount did not wait")
    waiting.get(90)


def files_and_locks_outlast_outages(group):
    group.cairn("up", "--masters=3")
    standby = group.standbys()[0]
    hard = group.mount("hard", "-o", "hard", through=group.leader())
    other = group.mount("other", "-o", "hard", through=standby)
    soft = group.mount("soft", "-o", "request_timeout_ms=2000", through=standby)
    # Forked before any file is open: a child that closes an inherited descriptor would flush it.
    outside = Pool(1)
    pool = ThreadPool(1)

    holder = os.open(hard / "locked", os.O_CREAT | os.O_RDWR)
    fcntl.flock(holder, fcntl.LOCK_EX)
    waiter = os.open(other / "locked", os.O_RDONLY)
    granted = pool.apply_async(fcntl.flock, (waiter, fcntl.LOCK_EX))
    require(wait_until(lambda: "1 waited for" in mount_states(group)), mount_states(group))
    unlinked = os.open(other / "unlinked", os.O_CREAT | os.O_RDWR)
    os.write(unlinked, b"orphan")
    os.unlink(other / "unlinked")

    os.write(holder, b"one ")
    outside.apply(check_frozen_leader, (group, hard, other))
    os.write(holder, b"two ")
    outside.apply(check_lost_quorum, (group, hard, soft))
    os.write(holder, b"three")

    require(not granted.ready(), "the lock was granted twice, or its waiter failed")
    os.close(holder)
    granted.get(90)
    require(os.read(waiter, 100) == b"one two three", "buffered writes were lost")
    require(os.pread(unlinked, 100, 0) == b"orphan", "an unlinked open file was lost")
    require("session." not in group.cairn("events", "--json"), group.cairn("events"))


if __name__ == "__main__":
    main(files_and_locks_outlast_outages, etcd=True)
