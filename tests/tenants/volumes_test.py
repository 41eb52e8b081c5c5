#!/usr/bin/env python3
"""Volumes through the command line and two mounts. Usage: volumes_test.py FOLDER-OF-PROGRAMS"""

import os
from concurrent.futures import ThreadPoolExecutor

from harness import main, require, require_error, run, wait_until

DATA = os.urandom(200_000)


def info(cluster, name):
    return cluster.json("volume", "list", name)["volumes"][0]


def start(cluster):
    cluster.cairn("up", "--open", "--no-mount", "--chunkservers", "4")
    cluster.one, cluster.two = cluster.mount("one"), cluster.mount("two")


def a_new_volume_shows_in_mounts_that_cached_its_absence(cluster):
    require(not (cluster.one / "a").exists() and os.listdir(cluster.two) == [], "not empty")
    cluster.cairn("volume", "create", "a", "--quota", "1G", "--inodes", "1000", "--owner", "1600:1601")
    require((cluster.one / "a").stat()[4:6] == (1600, 1601) and os.listdir(cluster.two) == ["a"], "stale")
    cluster.cairn("volume", "set", "/a/", "--owner", "0:0")
    require((cluster.one / "a").stat().st_uid == 0, "a stale owner")
    require(int(info(cluster, "a")["quota_bytes"]) == 1 << 30, "set changed what it was not given")
    cluster.cairn("volume", "create", "b")
    require([v["name"] for v in cluster.json("status")["volumes"]] == ["a", "b"], "not in the status")


def bad_input_changes_nothing(cluster):
    (cluster.one / "plain").mkdir()
    before = cluster.cairn("volume", "list")
    for name in ("", "..", "x/y", "x:ro", "x" * 64, os.fsdecode(b"\xff\n")):
        cluster.require_refusal("not a volume name", "volume", "create", name)
    for reason, line in (("exists already", "create a"), ("not a volume", "create plain"),
                         ("no volume", "remove plain"), ("nothing to set", "set a"),
                         ("--quota", "create c --quota lots"), ("minimum", "create c --bandwidth 1K"),
                         ("at most 16", "create c --replicas 17"),
                         ("does not fit", "set a --requests-per-second 5 --write-quorum 4"),
                         ("cs9", "create c --servers cs1,cs2,cs9"), ("empty", "set a --servers cs1,"),
                         ("3 replicas", "set a --servers cs1,cs1,cs2")):
        cluster.require_refusal(reason, "volume", *line.split())
    require(cluster.cairn("volume", "list") == before and not (cluster.one / "c").exists(), "changed")


def nothing_crosses_a_border(cluster):
    top = cluster.one
    (top / "a/f").write_bytes(DATA)
    for other in ("b/f", "plain/f", "f"):
        require_error("EXDEV", os.rename, top / "a/f", top / other)
        require_error("EXDEV", os.link, top / "a/f", top / other)
    for source, target in (("b", "c"), ("b", "a/b"), ("plain", "b")):
        require_error("EBUSY", os.rename, top / source, top / target)
    require_error("EBUSY", os.rmdir, top / "b")
    require(wait_until(lambda: int(info(cluster, "a")["used_bytes"]) >= len(DATA)), "no usage")


def mv_copies(cluster):
    a, b = cluster.one / "a", cluster.one / "b"
    (a / "d/sub").mkdir(parents=True)
    (a / "f").rename(a / "d/f")
    os.link(a / "d/f", a / "d/sub/hard")
    os.symlink("nowhere", a / "d/soft")
    os.chown(a / "d/f", 7, 8)
    os.setxattr(a / "d/f", "user.x", b"y")
    run("mv", a / "d", b)
    cluster.cairn("mv", "/b/d/", "/a")
    require(os.listdir(a) == ["d"] and os.listdir(b) == [], "something was left")
    require((a / "d/f").read_bytes() == DATA and (a / "d/sub/hard").stat()[3:6] == (2, 7, 8), "the file")
    require(os.getxattr(a / "d/f", "user.x") == b"y" and os.readlink(a / "d/soft") == "nowhere", "metadata")
    cluster.cairn("volume", "set", "b", "--inodes", "3")
    cluster.require_refusal("was not moved", "mv", "/a/d", "/b")
    require(os.listdir(b) == [] and len(os.listdir(a / "d")) == 3, "a failed move changed something")
    cluster.cairn("volume", "set", "b", "--inodes", "0")
    (b / "f").write_text("old")
    cluster.cairn("mv", "/a/d/f", "/b/f")
    require((b / "f").read_bytes() == DATA and not (a / "d/f").exists(), "not replaced")


def only_an_empty_volume_is_removed(cluster):
    b = cluster.one / "b"
    cluster.require_refusal("not empty", "volume", "remove", "b")
    cluster.cairn("policy", "set", "/", "--trash", "1d")
    (cluster.one / "a/d/sub/hard").unlink()
    with open(b / "f"):
        (b / "f").unlink()
        cluster.require_refusal("trash", "volume", "remove", "b")
        cluster.require_refusal("another volume", "undelete", "/b/f", "--to", "/a/f")
        cluster.cairn("trash", "purge", "--all", "--yes", "--below", "/b")
        cluster.require_refusal("holds open", "volume", "remove", "b")
    cluster.cairn("undelete", "/a/d/sub/hard")
    require((cluster.two / "b").exists(), "gone too early")
    cluster.cairn("volume", "remove", "b")
    require(not (cluster.two / "b").exists(), "still cached")
    events = cluster.cairn("events")
    require("volume b was removed" in events and "quota_inodes=3" in events, events)


def chunks_stay_on_the_volumes_servers(cluster):
    def servers():
        chunks = (cluster.json("chunk", "explain", f"/s/d/{n}") for n in range(4))
        return {int(member["server"]) for chunk in chunks for member in chunk["members"]}

    cluster.cairn("volume", "create", "s", "--replicas", "2", "--servers", "cs1,cs2")
    (cluster.one / "s/d").mkdir()
    cluster.cairn("policy", "set", "/s", "--trash", "1h")
    cluster.cairn("policy", "set", "/s/d", "replicas=3")
    for n in range(4):
        (cluster.one / f"s/d/{n}").write_bytes(DATA)
    require(servers() == {1, 2}, f"a policy escaped: {servers()}")
    cluster.cairn("policy", "set", "/s/d", "replicas=2")
    cluster.cairn("volume", "set", "s", "--servers", "cs3,cs4")
    require(wait_until(lambda: servers() == {3, 4}), "the data did not move")
    cluster.require_refusal("of the volume", "server", "drain", "cs3")
    cluster.cairn("volume", "set", "s", "--servers", "cs2,cs3,cs4")
    cluster.cairn("server", "drain", "cs3")
    require(wait_until(lambda: servers() == {2, 4}), "the drain left the set")
    require((cluster.two / "s/d/0").read_bytes() == DATA, "damaged by moving")


def limits_delay_without_failing(cluster):
    cluster.cairn("volume", "create", "slow", "--bandwidth", "512K")
    mounts = [cluster.mount("three") / "slow", cluster.mount("four") / "slow"]
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda n: (mounts[n] / str(n)).write_bytes(DATA), range(2)))
        writes = int(info(cluster, "slow")["delayed_transfers"])
        require(all(pool.map(lambda n: (mounts[1 - n] / str(n)).read_bytes() == DATA, range(2))), "data")
        require(0 < writes < int(info(cluster, "slow")["delayed_transfers"]), "a transfer did not wait")
        cluster.cairn("volume", "set", "slow", "--requests-per-second", "5")
        list(pool.map(lambda n: (mounts[n % 2] / f"d{n}").mkdir(), range(4)))
    require(int(info(cluster, "slow")["delayed_requests"]) > 0, "no request waited")


def setting_a_size_or_an_mtime_is_limited(cluster):
    cluster.cairn("volume", "create", "attrs")
    top = cluster.one / "attrs"
    with open(top / "f", "wb", 0) as file:
        file.write(DATA)
        cluster.cairn("volume", "set", "attrs", "--requests-per-second", "20")
        for change in (lambda n: file.truncate(1000 - n), lambda n: os.utime(top, (n, n))):
            before = int(info(cluster, "attrs")["delayed_requests"])
            for n in range(20):
                change(n)
            require(int(info(cluster, "attrs")["delayed_requests"]) > before, "no request waited")
    require((cluster.two / "attrs/f").read_bytes() == DATA[:981], "a truncation was lost")


def a_waiting_read_keeps_no_stale_pages(cluster):
    cluster.cairn("volume", "create", "paced")
    writer, reader = (cluster.directory / name / "paced/f" for name in ("three", "four"))
    writer.write_bytes(b"a" * (16 << 20))
    with open(reader, "rb", 0) as file, open(writer, "r+b", 0) as other:
        late = 15 << 20
        cluster.cairn("volume", "set", "paced", "--bandwidth", "64K")
        require(os.pread(file.fileno(), 1, late) == b"a", "not written")
        before = int(info(cluster, "paced")["delayed_transfers"])
        os.posix_fadvise(file.fileno(), 0, 1 << 20, os.POSIX_FADV_WILLNEED)  # locks pages until they are read
        require(wait_until(lambda: int(info(cluster, "paced")["delayed_transfers"]) > before), "no wait")
        os.pwrite(other.fileno(), b"b", late)
        log = (cluster.directory / "log/four").read_text()
        cluster.cairn("volume", "set", "paced", "--bandwidth", "0")
        require("has not dropped the pages" not in log, "the recall gave up on the reader's pages")
        require(os.pread(file.fileno(), 1, late) == b"b", "a stale page")


def volumes_survive_a_restart(cluster):
    cluster.kill("master")
    cluster.cairn("up")
    require(info(cluster, "s")["servers"] == [2, 3, 4], "the servers were forgotten")
    cluster.cairn("mkdir", "-p", "/slow/v/w/x/y/z")
    require(int(info(cluster, "slow")["delayed_requests"]) > 0, "the limit was forgotten")
    cluster.cairn("fsck", "--metadata-only")


if __name__ == "__main__":
    main(start, a_new_volume_shows_in_mounts_that_cached_its_absence, bad_input_changes_nothing,
         nothing_crosses_a_border, mv_copies, only_an_empty_volume_is_removed,
         chunks_stay_on_the_volumes_servers, limits_delay_without_failing,
         setting_a_size_or_an_mtime_is_limited,
         a_waiting_read_keeps_no_stale_pages, volumes_survive_a_restart)
