"""One sick server stops no command whose files have a write quorum, and passes off none that lack it."""

import os
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

import pytest
from harness import VolumeCluster, as_uid, attempt, wait_for

Start = Callable[..., VolumeCluster]


def make_files(folder: Path, count: int) -> Path:
    folder.mkdir()
    for number in range(count):
        (folder / str(number)).write_text(f"file {number}")
    return folder


@pytest.mark.parametrize("command", ["cp", "rsync", "mv", "sync"])
def test_a_frozen_server_outside_the_volume_fails_nothing(start: Start, tmp_path: Path, command: str) -> None:
    site = start(4)
    for volume in ("ours", "other"):
        site.cairn("volume", "create", volume, "--servers", "cs1,cs2,cs3")
    source = make_files(tmp_path / "source", 300)
    site.cairn("cp", "-r", source, "cairn:/other/tree")
    arguments = {
        "cp": ["cp", "-r", source, "cairn:/ours/tree"],
        "rsync": ["rsync", f"{source}/.", "cairn:/ours/tree"],
        "mv": ["mv", "/other/tree", "/ours/tree"],
        "sync": ["sync", "/other"],
    }[command]
    with site.paused("cs4"):
        site.cairn(*arguments)
        assert site.cairn("cat", "/other/tree/299" if command == "sync" else "/ours/tree/299") == "file 299"


def test_a_copy_that_its_owner_cannot_read_is_synced_beside_a_dead_server(start: Start) -> None:
    site = start(3)
    site.top.parent.chmod(0o777)
    site.kill("cs3")
    wait_for("cs3 to be down", lambda: site.json("status")["health"] != "healthy")
    copy = " ".join(map(str, site.command("--master", site.masters(), "cp", "-", "cairn:/secret")))
    result = attempt(*as_uid(1000), "sh", "-c", f"umask 0577; echo text | {copy}")
    assert result.returncode == 0, result.stderr
    assert (site.top.parent / "secret").stat().st_mode & 0o777 == 0o200


def test_a_copy_fails_if_the_servers_of_an_earlier_file_went_down(start: Start, tmp_path: Path) -> None:
    site = start(2, "--master-flag=--write-timeout-ms=3s")
    for volume, server in (("first", "cs1"), ("second", "cs2")):
        site.cairn("volume", "create", volume, "--servers", server, "--replicas=1")
    source = tmp_path / "source"
    for volume, size in (("first", 10), ("second", 1 << 20)):
        (source / volume).mkdir(parents=True)
        (source / volume / "file").write_text("x" * size)
    command = site.command("cp", "-r", "--bwlimit=100", source / "first", source / "second", "cairn:/")
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as copy:
        wait_for("the first file", lambda: site.attempt("cat", "/first/file").stdout != "" or copy.poll())
        site.kill("cs1")
        assert "not on the disks of their write quorum" in copy.communicate()[1]
    assert copy.returncode != 0


def test_an_old_mount_reads_files_that_left_a_removed_server(start: Start, tmp_path: Path) -> None:
    site = start(2, "--chunkserver-flag=--no-local-reads")
    site.policy("replicas=1,write_quorum=1")
    site.cairn("cp", "-r", make_files(tmp_path / "source", 60), "cairn:/v/tree")

    def read_all() -> None:
        for number in range(60):
            with (site.top / f"tree/{number}").open("rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                assert file.read() == f"file {number}".encode()

    read_all()
    site.cairn("server", "drain", "cs1", "--wait")
    with site.paused("cs1"):
        site.cairn("server", "remove", "cs1")
        began = time.monotonic()
        read_all()
        assert time.monotonic() - began < 4.5, "a read waited out its request"
