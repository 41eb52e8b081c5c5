#!/usr/bin/env python3
"""Real etcd and RocksDB run out of space, and service returns without an operator."""

import errno
import os
import shutil
from pathlib import Path

from harness import Cluster, attempt, main, require, run, wait_until

QUOTA_BYTES = 8 << 20


def churn(file: Path, log_bytes: int) -> None:
    """Grows the log without growing the stores."""
    for _ in range(log_bytes // 30_000):
        value = os.urandom(30_000)
        os.setxattr(file, "user.churn", value)
        require(os.getxattr(file, "user.churn") == value, "an acknowledged change is lost")


def fill(file: Path) -> None:
    try:
        with file.open("wb", buffering=0) as out:
            while True:
                out.write(bytes(1 << 20))
    except OSError as error:
        if error.errno != errno.ENOSPC:
            raise


def a_full_etcd_is_cleared_with_a_standby_dead(group: Cluster) -> None:
    wrapper = group.scratch / "etcd"
    wrapper.write_text(f'#!/bin/sh\nexec {shutil.which("etcd")} "$@" --quota-backend-bytes={QUOTA_BYTES}\n')
    wrapper.chmod(0o755)
    os.environ["PATH"] = f"{wrapper.parent}:{os.environ['PATH']}"
    group.cairn("up", "--masters=3")
    file = group.mount("first", "-o", "hard", through="master1") / "file"
    file.touch()
    dead = group.standbys()[0]
    group.kill(dead)
    churn(file, QUOTA_BYTES * 5 // 4)
    require(any("etcd is full" in group.log(name) for name in group.roles()), "etcd never filled")
    require("NOSPACE" not in group.etcdctl("alarm", "list"), "the alarm was not cleared")
    group.cairn("up", "--masters=3")
    group.standbys()
    require(wait_until(lambda: not group.etcdctl("get", "--prefix", "--keys-only", "/cairn/log/").strip()),
            "the log is not trimmed")


def a_leader_with_a_full_disk_is_replaced(group: Cluster) -> None:
    name = group.standbys()[0]
    group.wipe(name)
    disk = group.data(name)
    disk.mkdir()
    run("mount", "-t", "tmpfs", "-o", "size=4g", "tmpfs", disk)
    group.cairn("up", "--masters=3")
    handover = group.command("master", "handover", name)
    require(wait_until(lambda: attempt(*map(str, handover)).returncode == 0), f"{name} does not take over")
    file = group.mount("second", "-o", "hard", through=name) / "file"
    with group.paused(name):
        for wal in disk.glob("meta/*.log"):  # the store reserves space far beyond the end of its log
            end = wal.stat().st_size + (64 << 10)
            run("fallocate", "--punch-hole", f"--offset={end}", "--length=1G", wal)
        run("mount", "-o", f"remount,size={shutil.disk_usage(disk).used + (1 << 20)}", disk)
        fill(disk / "filler")
    group.leader(other_than=name)
    churn(file, 1 << 20)
    require(wait_until(lambda: "No space left" in group.log(name)), f"{name} does not report its full disk")
    run("mount", "-o", "remount,size=4g", disk)
    require(wait_until(lambda: attempt(*map(str, handover)).returncode == 0), f"{name} does not recover")
    group.cairn("master", "verify")


if __name__ == "__main__":
    main(a_full_etcd_is_cleared_with_a_standby_dead, a_leader_with_a_full_disk_is_replaced, etcd=True)
