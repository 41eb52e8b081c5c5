#!/usr/bin/env python3
"""Mounts and chunkservers follow the leader through a freeze and a loss of etcd's quorum."""

import errno
import fcntl
import os
import signal
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "compat"))
from cluster import Cluster, attempt, enter_namespaces, require, run, wait_until  # noqa: E402


def address(cluster, master):
    return (cluster.directory / f"run/{master}.address").read_text().strip()


def mount(cluster, name, master, options):
    path = cluster.directory / name
    path.mkdir()
    run(cluster.binaries / "cairn-mount", address(cluster, master), path, "-o", options,
        "--log-file", cluster.directory / "log" / name)
    return path


def mount_states(cluster):
    return attempt(cluster.binaries / "cairn", "mount", "status").stdout


def leader(cluster):
    return next(each["name"] for each in cluster.json("master", "list")["masters"] if each["role"] == "leader")


def send(cluster, number, *parts):
    for part in parts:
        os.kill(cluster.pid(part), number)


def check_frozen_leader(cluster, hard, soft):
    first = leader(cluster)
    send(cluster, signal.SIGSTOP, first)
    (hard / "after-freeze").write_text("data")
    require((soft / "after-freeze").read_text() == "data", "the other mount reads something else")
    send(cluster, signal.SIGCONT, first)
    require(wait_until(lambda: leader(cluster) != first), "the frozen master still leads")
    require(f"leader {address(cluster, leader(cluster))}" in mount_states(cluster), mount_states(cluster))


def check_lost_quorum(cluster, hard, soft, pool):
    send(cluster, signal.SIGSTOP, "etcd1", "etcd2")
    require(wait_until(lambda: "quorum" in mount_states(cluster)), mount_states(cluster))
    waiting = pool.submit((hard / "waited").mkdir)
    try:
        (soft / "refused").mkdir()
        require(False, "a change succeeded without a quorum")
    except OSError as error:
        require(error.errno == errno.EIO, str(error))
    require(wait_until(lambda: "quorum" in (cluster.directory / "log/soft").read_text()), "no reason is logged")
    require(not waiting.done(), "a hard mount did not wait")
    send(cluster, signal.SIGCONT, "etcd1", "etcd2")
    waiting.result(90)


def check(cluster):
    cluster.cairn("up", "--masters", "3", "--no-mount")
    first = leader(cluster)
    standby = "master2" if first == "master1" else "master1"
    hard = mount(cluster, "hard", first, "hard")
    other = mount(cluster, "other", standby, "hard")
    soft = mount(cluster, "soft", standby, "request_timeout_ms=2000")
    pool = ThreadPoolExecutor()

    holder = os.open(hard / "locked", os.O_CREAT | os.O_RDWR)
    fcntl.flock(holder, fcntl.LOCK_EX)
    waiter = os.open(other / "locked", os.O_RDONLY)
    granted = pool.submit(fcntl.flock, waiter, fcntl.LOCK_EX)
    require(wait_until(lambda: "1 waited for" in mount_states(cluster)), mount_states(cluster))
    unlinked = os.open(other / "unlinked", os.O_CREAT | os.O_RDWR)
    os.write(unlinked, b"orphan")
    os.unlink(other / "unlinked")

    os.write(holder, b"one ")
    check_frozen_leader(cluster, hard, other)
    os.write(holder, b"two ")
    check_lost_quorum(cluster, hard, soft, pool)
    os.write(holder, b"three")

    require(not granted.done(), "the lock was granted twice, or its waiter failed")
    os.close(holder)
    granted.result(90)
    require(os.read(waiter, 100) == b"one two three", "buffered writes were lost")
    require(os.pread(unlinked, 100, 0) == b"orphan", "an unlinked open file was lost")
    require("session." not in cluster.cairn("events", "--json"), cluster.cairn("events"))


def main():
    enter_namespaces()
    run("mount", "-t", "tmpfs", "tmpfs", "/mnt")
    cluster = Cluster(Path(tempfile.mkdtemp(dir="/mnt")), Path(sys.argv[1]).resolve())
    try:
        check(cluster)
    except Exception:
        sys.excepthook(*sys.exc_info())
        print(cluster.log_tails(), flush=True)
        os._exit(1)  # threads may be blocked in a mount


if __name__ == "__main__":
    main()
