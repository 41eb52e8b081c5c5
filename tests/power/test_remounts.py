"""Disks that drop out and are mounted again have lost their cache, although no machine has booted."""

import os
from collections.abc import Callable

import pytest
from harness import error_of, run, wait_until
from power_site import PowerSite

Start = Callable[..., PowerSite]


def write_unsynced(site: PowerSite) -> None:
    """The master knows the version of /sealed, and nothing of what is in /open."""
    for name in ("sealed", "open"):
        (site.top / name).write_text("synced ")
        site.cairn("sync", f"/{name}")
    for name in ("sealed", "open"):
        with open(site.top / name, "a") as file:
            file.write("unsynced")
        if name == "sealed":
            site.cairn("cat", "/sealed")


@pytest.mark.parametrize("end", ["killed", "stopped"])
def test_files_that_lost_writes_are_short_and_listed(start: Start, end: str) -> None:
    site = start(periodic_sync=False)
    write_unsynced(site)
    site.cut("mount")
    if end == "killed":
        site.cut(*site.chunkservers)
    else:
        site.cairn("down", "--only", "master")  # so that it sees no disk fail
        for part in site.chunkservers:
            site.disks[part].cut()
        site.cairn("down")
        site.off.update(site.chunkservers)
    site.boot(reboot=False)
    assert {each["path"] for each in site.rolled_back()} == {"/sealed", "/open"}
    assert [(site.top / name).read_text() for name in ("sealed", "open")] == ["synced "] * 2


def test_a_writer_that_survives_is_told_although_it_has_started_a_child(start: Start) -> None:
    site = start(periodic_sync=False)
    for name in "abc":  # on a busy machine, the chunk may be sealed before the cut
        file = os.open(site.top / name, os.O_WRONLY | os.O_CREAT)
        os.write(file, b"unsynced")
        os.close(os.dup(file))
        site.freeze(*site.chunkservers)
        site.cut(*site.chunkservers)
        site.boot(*site.chunkservers, reboot=False)
        if wait_until(lambda: "went back to" in site.log("mount"), 30):
            break
        os.close(file)
    run("true")
    assert [error_of(os.write, file, b"x") for _ in range(2)] == ["EIO", None]
    assert error_of(os.close, file) == "EIO"


def test_a_write_is_found_whose_lease_went_with_the_masters_disk(start: Start) -> None:
    site = start("--master-flag=--metadata-sync-ms=10s", "--master-flag=--write-timeout-ms=2s")
    (site.top / "file").write_text("old")
    site.cairn("cat", "/file")
    site.cairn("sync", "/file")
    site.kill("cs3")
    with open(site.top / "file", "r+") as file:
        file.write("new")
    site.cut("master", "mount")
    site.kill("cs1", "cs2")
    site.boot("master", "cs3", reboot=False)
    assert site.attempt("cat", "/file").stdout == ""  # only cs3 has answered, which has the old bytes
    site.boot(reboot=False)
    assert (site.top / "file").read_text() == "new"


def test_crashes_and_a_new_sandbox_lose_and_report_nothing(start: Start) -> None:
    site = start(periodic_sync=False)
    write_unsynced(site)
    site.cut("mount")
    site.kill("master", *site.chunkservers)
    for part in ("master", *site.chunkservers):
        run("unshare", "--mount", site.binaries / "cairn", "--dir", site.directory, "up", "--only", part)
    assert site.cairn("cat", "/sealed", "/open") == "synced unsynced" * 2
    assert site.rolled_back() == []
    assert "may have forgotten" not in site.log("master")
    site.kill("master", *site.chunkservers)  # their namespaces hold the disks
