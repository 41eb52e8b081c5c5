"""Times of files under wrong clocks and across a shutdown. On one machine with ext4 all of this holds."""

import os
import signal
import time
from pathlib import Path
from unittest import mock

import pytest
from harness import fake_clock, run, wait_until


def skewed(offset):
    """For the programs that start within."""
    return mock.patch.dict(os.environ,
                           [word.split("=") for word in [*fake_clock()[1:], f"FAKETIME={offset}"]])


def append(path):
    with open(path, "a") as file:
        file.write("more")


def allocate(path):
    with open(path, "a") as file:
        os.posix_fallocate(file.fileno(), 0, path.stat().st_size + 10)


def copy_into(path):
    with open(path.with_name("large"), "rb") as source, open(path, "r+b") as target:
        os.copy_file_range(source.fileno(), target.fileno(), 1 << 20)


CHANGES = [append, os.utime, lambda path: os.truncate(path, 2), allocate, copy_into, Path.touch,
           lambda path: path.write_text("anew")]


def test_changes_of_slow_and_fast_clients_are_stamped_in_order(start):
    cluster = start()
    with skewed("-50"):
        slow = cluster.mount("slow")
    with skewed("+50"):
        fast = cluster.mount("fast")
    right = cluster.mount("right")
    (right / "large").write_bytes(os.urandom(1 << 20))
    times = [time.time_ns()]
    for top in (slow, fast, right, slow):
        for change in CHANGES:
            (top / "by the master").mkdir()
            times.append((top / "by the master").stat().st_mtime_ns)
            (top / "by the master").rmdir()
            change(top / "file")
            info = (top / "file").stat()
            times += [info.st_mtime_ns, info.st_ctime_ns]
        assert (right / "file").stat().st_mtime_ns == info.st_mtime_ns
    times.append(time.time_ns())
    assert times == sorted(times)

    assert wait_until(lambda: cluster.json("status")["skewed_sessions"] == "2")
    behind, ahead = ([line for line in cluster.json("status")[kind] if f"{top} " in line]
                     for kind, top in (("notes", slow), ("warnings", fast)))
    assert "s behind" in behind[0] and "s ahead of" in ahead[0]
    assert cluster.cairn("session", "list").count("its clock is") == 2


def test_backups_see_a_change_after_the_masters_clock_was_put_back(start):
    cluster = start()
    top = cluster.mount("top")
    cluster.kill("master")
    with skewed("+200"):
        start()
    (top / "file").write_text("old")
    cluster.cairn("cat", "/file")
    before = (top / "file").stat()
    assert before.st_mtime > time.time() + 100
    cluster.kill("master")
    start()
    with open(top / "file", "r+") as file:
        file.write("new")
    for seen in ((top / "file").stat(), (cluster.mount("backup") / "file").stat()):
        assert seen.st_mtime <= seen.st_ctime <= time.time()


@pytest.mark.parametrize("masters, stopped", [(1, ("master", "cs")), (1, ("cs",)), (1, ("master",)),
                                              (3, ("master", "cs"))])
def test_closed_files_keep_their_times_when_servers_stop_before_the_mount(start, tmp_path, masters, stopped):
    options = [f"--masters={masters}"]
    cluster = start(*options)
    top = cluster.mount("top", "--pid-file", tmp_path / "run/top.pid", "-o", "write_timeout_ms=3000")
    source = tmp_path / "source"
    source.write_text("copied")
    os.utime(source, (1577836800, 1577836800))
    pids = [cluster.pid(part) for stem in stopped for part in cluster.addresses(stem)]
    mount = cluster.pid("top")
    (top / "overwritten").write_text("before")
    cluster.cairn("snapshot", "create", "/", "before")
    for number in range(5):
        run("cp", "-p", source, top / f"copied{number}")
        (top / f"written{number}").write_text("written")
    source.chmod(0o444)
    run("rsync", "-a", source, top / "read-only")  # its times are committed while it is still open
    with open(top / "overwritten", "r+") as file:
        file.write("after")

    def times(folder):
        return {file.name: (file.stat().st_mtime_ns, file.stat().st_ctime_ns) for file in folder.iterdir()}

    before = times(top)
    for pid in pids:
        os.kill(pid, signal.SIGTERM)
    assert wait_until(lambda: not any(os.path.exists(f"/proc/{pid}") for pid in pids), pause_s=0.01)
    run("umount", "-ci", top)
    assert wait_until(lambda: not os.path.exists(f"/proc/{mount}"))
    again = start(*options).mount("again")
    assert {file.read_text() for file in again.iterdir()} == {"copied", "written", "aftere"}
    assert times(again) == before


def test_a_mount_without_servers_waits_for_them_only_once(start, tmp_path):
    cluster = start()
    top = cluster.mount("top", "--pid-file", tmp_path / "run/top.pid", "-o", "write_timeout_ms=3000")
    files = [open(top / str(number), "wb", buffering=0) for number in range(800)]
    for file in files[::2]:  # the others have nothing to sync
        file.write(b"data")
    for file in files:
        file.close()
    mount = cluster.pid("top")
    cluster.kill("master", "cs1", "cs2", "cs3")
    os.kill(mount, signal.SIGTERM)
    assert wait_until(lambda: not os.path.exists(f"/proc/{mount}"), 60), "each batch of files waited anew"
