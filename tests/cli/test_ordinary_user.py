"""The local cluster and its mount, for a user who is not root."""

import contextlib
import os
import shutil
import stat
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from harness import Cluster, as_uid, attempt, log_tails, mounted, run

UID = 65534  # nobody: fusermount3 needs a user with a name
TOP = Path("/var/local")
HOME = TOP / "home"
Shell = Callable[[str], str]


@pytest.fixture
def shell(namespaces: None, binaries: Path) -> Iterator[Shell]:
    """Runs commands as the user, with an empty home and Debian's default FUSE settings."""
    user = [*as_uid(UID), "env", "-i", f"--chdir={HOME}", f"HOME={HOME}", f"PATH={TOP}/bin:/usr/bin:/bin"]
    with contextlib.ExitStack() as mounts:
        def mount(*arguments: str | Path) -> None:
            mounts.enter_context(mounted(*arguments))

        mount("-t", "tmpfs", "-o", "size=16g,mode=755", "tmpfs", TOP)
        mount("--mkdir", "--bind", binaries, TOP / "bin")
        HOME.mkdir(0o700)
        os.chown(HOME, UID, UID)
        # udev gives the device this mode. Containers have no udev.
        os.mknod(TOP / "fuse", stat.S_IFCHR, os.stat("/dev/fuse").st_rdev)
        os.chmod(TOP / "fuse", 0o666)
        mount("--bind", TOP / "fuse", "/dev/fuse")
        mount("--bind", "/dev/null", "/etc/fuse.conf")
        yield lambda script: run(*user, "bash", "-euxo", "pipefail", "-c", script)
        print(log_tails(HOME.glob(".local/share/cairn/log/*")))
        attempt(*user, "cairn", "down", "--force")


def is_mounted() -> bool:
    return f" {HOME}/cairn fuse.cairn " in Path("/proc/mounts").read_text()


def test_the_commands_of_the_readme_work(shell: Shell) -> None:
    shell("cairn up --mount ~/cairn")
    assert is_mounted()
    shell("cp -a /usr/share/common-licenses cairn/doc; diff -r /usr/share/common-licenses cairn/doc")
    assert shell("stat -c %u cairn/doc") == f"{UID}\n"
    assert "Apache-2.0" in shell("cairn ls -l /doc")
    shell("cairn down --only cs2; echo degraded > cairn/file; sync cairn/file; cairn up")
    assert "3 of 3 up" in shell("cairn status")
    shell("cairn down")
    assert not is_mounted()
    shell("cairn up")
    assert shell("cat cairn/file; cairn cat /file") == "degraded\n" * 2
    shell("cairn down --purge --yes")
    assert not is_mounted() and not (HOME / ".local/share/cairn/data").exists()


def test_a_support_bundle_has_no_logs_of_another_cluster(shell: Shell) -> None:
    shell("cairn up --chunkservers 2; cairn down --only cs2; cairn --dir other up --chunkservers 1")
    try:
        master = Cluster(HOME / "other", TOP / "bin").masters()
        shell(f"cairn --master {master} support-bundle theirs; cairn support-bundle ours")
    finally:
        shell("cairn --dir other down")
    assert (HOME / "ours/cs2.log").exists() and not (HOME / "theirs/cs2.log").exists()


def test_the_user_administers_the_cluster(shell: Shell) -> None:
    shell("cairn up --mount ~/cairn; echo old > cairn/file; cairn snapshot create / first")
    assert shell("echo new > cairn/file; cat cairn/.snapshots/first/file") == "old\n"
    shell("cairn policy set / trash=1d; cairn quota set / --bytes 1G; cairn fsck; cairn umount ~/cairn")
    assert not is_mounted()


def test_the_user_restarts_the_mount(shell: Shell) -> None:
    shell("cairn up --mount ~/cairn; exec 3> cairn/file; echo 1 >&3; cairn mount restart cairn; echo 2 >&3")
    assert shell("cairn umount ~/cairn > /dev/null; cairn cat /file") == "1\n2\n"


def test_a_busy_mount_is_recognised_whatever_fusermount_says(shell: Shell) -> None:
    (HOME / "fusermount3").write_text('#!/bin/sh\nexec /usr/bin/fusermount3 "$@" 2> /dev/null\n')
    (HOME / "fusermount3").chmod(0o755)
    shell("cairn up --mount ~/cairn; exec 3< cairn; PATH=~:$PATH cairn down --force")
    assert not is_mounted()


def test_root_does_not_lock_the_owner_out(shell: Shell) -> None:
    shell("cairn up")
    as_root = [TOP / "bin/cairn", "--dir", HOME / ".local/share/cairn"]
    run(*as_root, "down", "--only", "cs2")
    assert attempt(*as_root, "up").returncode != 0
    assert "3 of 3 up" in shell("cairn up; cairn status")


def test_a_killed_mount_is_replaced(shell: Shell) -> None:
    shell("cairn up --mount ~/cairn --master-flag=--session-lease-ms=4000")
    shell("echo kept > cairn/file; sync cairn/file")
    shell("pid=$(cat .local/share/cairn/run/mount.pid); kill -9 $pid; tail --pid=$pid -s 0.1 -f /dev/null")
    shell("cairn up")
    assert shell("cat cairn/file") == "kept\n"


@pytest.mark.skipif(not shutil.which("etcd"), reason="this needs etcd (scripts/install-packages)")
def test_standby_masters_are_added_under_the_mount(shell: Shell) -> None:
    shell("cairn up --mount ~/cairn; echo one > cairn/file; cairn up --masters 3; echo two >> cairn/file")
    assert "master3" in shell("cairn master list")
    assert shell("cairn cat /file") == "one\ntwo\n"
