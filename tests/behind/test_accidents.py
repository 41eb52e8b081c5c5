"""What is left of a queue when its mount dies, falls silent, restarts or meets an outage."""

import contextlib
import fcntl
import os
import random
import threading
import time

import pytest
from harness import error_of, run, wait_for
from queue_site import sync


def content(number):
    return f"{number}\n".encode() * 500


def replace_in_turn(folder, done):
    """Makes numbered files, and now and then replaces `current` or syncs."""
    with contextlib.suppress(OSError):
        for number in range(1_000_000):
            (folder / str(number)).write_bytes(content(number))
            if number % 50 == 0:
                (folder / "new").write_bytes(content(number))
                (folder / "new").rename(folder / "current")
            if number % 170 == 0:
                sync(folder / str(number))
                done["synced"] = number
            done["closed"] = number


@pytest.mark.parametrize("seed", range(3))
def test_a_dead_mount_leaves_a_prefix_and_sync_fails_once(site, seed):
    done = {"closed": -1}
    program = threading.Thread(target=replace_in_turn, args=(site.leased_folder("d"), done))
    program.start()
    wait_for("some files", lambda: done["closed"] > random.Random(seed).randrange(200, 900), pause_s=0.001)
    site.kill("fast")
    program.join()
    site.require_refusal("write_behind may have lost its last changes in /v/d", "sync", "cairn:/v")
    site.cairn("sync", "cairn:/v")
    left = sorted(int(name) for name in os.listdir(site.top / "d") if name.isdigit())
    assert left == list(range(len(left)))
    current = (site.top / "d/current").read_bytes()
    assert current == content(replaced := int(current.split()[0]))
    for number in range(max(replaced, done["synced"]) + 1):
        assert (site.top / f"d/{number}").read_bytes() == content(number)
    assert "/v/d: a mount with write_behind" in site.attempt("loss", "list", "--rolled-back").stdout


def test_a_silent_mount_discards_its_queue_loudly_and_never_replays_it(site):
    folder = site.leased_folder("d")
    with open(folder / "old", "w") as old:
        os.fsync(old)
    directory = os.open(folder, os.O_RDONLY)
    with site.paused("master"):
        (folder / "first").write_text("goes out with the first batch")
        time.sleep(0.1)
        (folder / "lost").write_text("mine")
        (folder / "job").mkdir()
        late = os.open(folder / "open", os.O_CREAT | os.O_WRONLY)
        site.freeze("fast")
    try:
        (site.top / "d/lost").write_text("theirs")
    finally:
        site.thaw("fast")
    wait_for("the discard", lambda: site.queue()["discarded"])
    assert "create /v/d/lost" in site.queue()["last_discarded"]
    assert "create /v/d/lost" in site.cairn("mount", "status", site.fast.parent)
    assert "discarded: create /v/d/open" in (site.directory / "log/fast").read_text()
    (folder / "job").mkdir()
    (folder / "done").touch()
    assert error_of(sync, folder / "done") == "EIO"
    assert site.attempt("sync", "cairn:/v/d/job").returncode != 0
    assert error_of(os.fsync, late) == "EIO"
    assert error_of(os.fsync, directory) == "EIO"
    assert error_of(os.close, late) == "EIO"
    os.close(directory)
    for top in (site.fast, site.top):
        assert (top / "d/lost").read_text() == "theirs"
        assert not (top / "d/open").exists()
    assert site.attempt("sync", "cairn:/v/d").returncode != 0


@pytest.mark.parametrize("accident", ["failover", "all servers", "restart", "unmount"])
def test_a_living_mount_loses_nothing(begin, accident):
    site = begin(*["--masters=3"] * (accident == "failover"))
    folder = site.leased_folder("d")

    def strike():
        if accident == "failover":
            site.kill(site.leader())
        elif accident == "all servers":
            site.kill("cs1", "cs2", "cs3")
            site.cairn("up")
        elif accident == "restart":
            site.cairn("mount", "restart", site.fast.parent)

    striker = threading.Thread(target=strike)
    number = 0
    while number < 400 or striker.is_alive():
        if number == 200:
            striker.start()
        (folder / str(number // 5)).mkdir(exist_ok=True)
        (folder / f"{number // 5}/{number}").write_bytes(content(number))
        if number % 40 == 0:
            (folder / "new").write_bytes(content(number))
            (folder / "new").unlink()
        number += 1
        time.sleep(0.002 * (number > 1000))
    if accident == "unmount":
        run("umount", site.fast.parent)
    site.cairn("sync", "cairn:/v")
    for each in range(number):
        assert (site.top / f"d/{each // 5}/{each}").read_bytes() == content(each)


def test_a_stuck_queue_holds_others_up_only_for_a_while(begin):
    site = begin("--master-flag=--write-timeout-ms=2000")
    folder = site.leased_folder("d")
    with site.paused("cs1", "cs2"):
        (folder / "stuck").write_text("no quorum")
        (folder / "stuck").rename(folder / "renamed")
        assert os.listdir(site.top / "d") in ([], ["stuck"])
        wait_for("the discard", lambda: site.queue()["discarded"])
    assert "rename /v/d/stuck to /v/d/renamed" in site.queue()["last_discarded"]
    assert site.attempt("sync", "cairn:/v").returncode != 0


def test_an_unlink_without_a_quorum_fails_itself(begin):
    site = begin("--master-flag=--write-timeout-ms=2000")
    (site.top / "d").mkdir()
    (site.top / "d/kept").write_text("data")
    site.wait_sealed("d/kept")
    site.kill("cs1", "cs2")
    wait_for("the mount to hear of it",
             lambda: site.json("mount", "status", site.fast.parent)[0]["servers_down"][1:])
    for number in range(5):
        (site.fast / f"d/{number}").mkdir()
    assert error_of((site.fast / "d/kept").unlink) == "EIO"
    assert site.queue()["discarded"] == 0
    assert "kept" in os.listdir(site.fast / "d")


def test_a_lock_that_waits_for_the_queue_times_out_like_any_call(site):
    site.mount_fast("second", "write_behind,request_timeout_ms=1s")
    folder = site.leased_folder("d")
    with open(folder / "lock", "w") as file:
        os.fsync(file)
        with site.paused("cs1", "cs2"):
            (folder / "queued").write_text("needs a quorum")
            assert error_of(lambda: fcntl.flock(file, fcntl.LOCK_EX)) == "EIO"
