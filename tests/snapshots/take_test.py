#!/usr/bin/env python3
"""Taking, listing, removing and scheduling snapshots. Usage: take_test.py FOLDER-OF-PROGRAMS"""

import contextlib
import os
import re
import subprocess
import sys

from harness import main, require, run, wait_until

DATA = os.urandom(1 << 18)


def listed(cluster, *volume):
    return {each["name"]: each for each in cluster.json("snapshot", "list", *volume)["snapshots"]}


def begin_create(cluster, volume, name):
    return subprocess.Popen(cluster.command("snapshot", "create", volume, name), stdout=subprocess.PIPE,
                            stderr=subprocess.STDOUT, text=True)


@contextlib.contextmanager
def writing(path, text):
    """Keeps the file open and unflushed. In this process, each fork would flush it."""
    script = f"file = open({str(path)!r}, 'wb', 0); file.write(b{text!r}); print(); input()"
    with subprocess.Popen([sys.executable, "-uc", script], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE) as writer:
        writer.stdout.readline()
        yield
        writer.communicate(b"\n")


def await_log(cluster, pattern):
    require(wait_until(lambda: re.search(pattern, cluster.log("master")), 20), f"never logged: {pattern}")


def up(cluster):
    cluster.cairn("up", "--no-mount", "--master-flag=--write-timeout-ms=2000")


def start(cluster):
    up(cluster)
    for name in ("v", "timed"):
        cluster.cairn("volume", "create", name)
    cluster.one, cluster.two = cluster.mount("one"), cluster.mount("two")
    cluster.cairn("snapshot", "create", "/timed", "empty")


def buffered_writes_are_in_the_snapshot(cluster):
    with writing(cluster.one / "v/open", "buffered"):
        made = cluster.json("snapshot", "create", cluster.two / "v", "first")
    (cluster.one / "v/open").write_text("later")
    require(made["path"] == "/v/.snapshots/first", str(made))
    require(cluster.cairn("cat", made["path"] + "/open") == "buffered", "not what was written")


def bad_input_changes_nothing(cluster):
    (cluster.one / "plain").mkdir()
    before = listed(cluster)
    require(list(before) == ["empty", "first"], f"not all volumes: {before}")
    for name in ("", "..", "a/b", "x" * 256):
        cluster.require_refusal("name", "snapshot", "create", "/v", name)
    for reason, line in (("already", "create /v first"), ("volume", "create /plain s"),
                         ("volume", "create /v/.snapshots/first s"), ("/none", "list /none"),
                         ("no snapshot 'typo'", "remove /v first typo"), ("--keep", "schedule /v --every 1h"),
                         ("--every", "schedule /v --every 0 --keep 1"),
                         ("1023", "schedule /v --every 1h --keep 99999"),
                         ("name", "schedule /v --every 1h --keep 1 --name a/b"),
                         ("no schedule", "schedule /v --remove typo")):
        cluster.require_refusal(reason, "snapshot", *line.split())
    cluster.require_refusal("snapshot", "volume", "remove", "timed")
    require(listed(cluster) == before, "changed")
    require(not cluster.json("snapshot", "schedule", "/v")["schedules"], "a refused schedule exists")


def one_of_several_commands_gets_a_name(cluster):
    commands = [begin_create(cluster, "/v", name) for name in ("same", "same", "same", "other")]
    codes = [command.wait() for command in commands]
    require(sorted(codes[:3]) == [0, 1, 1] and codes[3] == 0, f"exit codes {codes}")
    cluster.cairn("snapshot", "remove", "/v", "same", "other", "same")
    require(list(listed(cluster, "/v")) == ["first"], "not removed")


def removing_frees_what_the_list_says(cluster):
    (cluster.one / "v/big").write_bytes(DATA)
    for name in ("a", "b"):
        cluster.cairn("snapshot", "create", "/v", name)
    (cluster.one / "v/big").unlink()
    require([listed(cluster)[name]["unique_bytes"] for name in "ab"] == [0, 0], "both hold the file")
    cluster.cairn("snapshot", "remove", "/v", "b")
    require(wait_until(lambda: listed(cluster)["a"]["unique_bytes"] == len(DATA), 20), str(listed(cluster)))
    chunks = int(cluster.json("status")["chunks"])
    cluster.cairn("snapshot", "remove", "/v", "a")
    require(wait_until(lambda: int(cluster.json("status")["chunks"]) == chunks - 1, 20), "the chunk stays")
    events = cluster.cairn("events")
    require("snapshot a of /v was removed" in events and "uid 0" in events, events)


def a_stopped_writer_is_named_and_holds_up_nobody_else(cluster):
    one, two = (int(run("pgrep", "--newest", "--full", mount)) for mount in (cluster.one, cluster.two))
    cluster.cairn("touch", "/v/slow")
    with writing(cluster.one / "v/open", "early"):
        cluster.freeze(one)
        command = begin_create(cluster, "/v", "patient")
        await_log(cluster, "patient of /v waits for")
        # This lease comes after the first recalls, so it is still out when writers are barred.
        with writing(cluster.two / "v/slow", "slow"):
            cluster.freeze(two)
            cluster.thaw(one)
            try:
                await_log(cluster, "patient of /v starts over: .*session .*/v/slow")
                (cluster.one / "v/open").write_text("meanwhile")
            finally:
                cluster.thaw(two)
    require(command.wait() == 0, command.stdout.read())
    kept = cluster.cairn("cat", "/v/.snapshots/patient/slow", "/v/.snapshots/patient/open")
    require(kept == "slowmeanwhile", "the write waited for the snapshot")


def schedules_keep_their_newest_and_survive_a_crash(cluster):
    def scheduled():
        return {name for name, each in listed(cluster, "/timed").items() if each["schedule"] == "often"}

    cluster.cairn("snapshot", "schedule", "/timed", "--every", "1s", "--keep", "2", "--name", "often")
    require(wait_until(scheduled, 20), "no first snapshot")
    before = scheduled()
    cluster.kill("master")
    up(cluster)
    require(wait_until(lambda: len(now := scheduled()) == 2 and not now & before, 30), str(scheduled()))
    require(not cluster.json("snapshot", "schedule", "/timed", "--remove", "often")["schedules"], "it stays")
    require(len(scheduled()) >= 2 and "empty" in listed(cluster), "too much was removed")


def too_few_disks_are_refused_and_a_quorum_is_enough(cluster):
    cluster.cairn("volume", "create", "strict", "--replicas", "3", "--write-quorum", "3")
    for volume in ("v", "strict"):
        (cluster.one / volume / "unsynced").write_bytes(DATA)
        require((cluster.two / volume / "unsynced").read_bytes() == DATA, "not written")
    cluster.kill("cs1")
    refused = begin_create(cluster, "/strict", "s")
    cluster.cairn("snapshot", "create", "/v", "degraded")
    require(not listed(cluster, "/strict"), "a pending snapshot shows")
    said = refused.communicate()[0]
    require(refused.returncode > 0 and "/strict/unsynced is on 2 of the 3" in said and "down" in said, said)


def a_pending_snapshot_starts_over_after_a_crash(cluster):
    command = begin_create(cluster, "/strict", "again")
    await_log(cluster, "again of /strict is pending")
    cluster.kill("master")
    up(cluster)
    require(command.wait() == 0, command.stdout.read())
    require(list(listed(cluster, "/strict")) == ["again"], str(listed(cluster)))
    require((cluster.two / "strict/.snapshots/again/unsynced").read_bytes() == DATA, "other content")
    require(wait_until(lambda: cluster.json("snapshot", "list")["removing"] == 0, 20), "leftovers")
    cluster.cairn("fsck", "--metadata-only")


main(start, buffered_writes_are_in_the_snapshot, bad_input_changes_nothing,
     one_of_several_commands_gets_a_name, removing_frees_what_the_list_says,
     a_stopped_writer_is_named_and_holds_up_nobody_else, schedules_keep_their_newest_and_survive_a_crash,
     too_few_disks_are_refused_and_a_quorum_is_enough, a_pending_snapshot_starts_over_after_a_crash)
