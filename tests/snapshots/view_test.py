#!/usr/bin/env python3
"""Snapshots as mounts and commands see them, and `cairn clone`. Usage: view_test.py FOLDER-OF-PROGRAMS"""

import fcntl
import mmap
import os

from harness import error_of, main, require, run, wait_until
from harness.libc import handle_of, open_by_handle
from stream_test import describe, require_tree

DATA = os.urandom(200_000)


def start(cluster):
    cluster.cairn("up", "--open", "--no-mount")
    cluster.cairn("volume", "create", "v")
    cluster.cairn("volume", "create", "w")
    cluster.cairn("policy", "set", "/v", "chunk_bytes=1MiB")
    cluster.top = cluster.mount("one", "-o", "strictatime")
    live = cluster.live = cluster.top / "v"
    cluster.past = live / ".snapshots/first"
    (live / "d/empty").mkdir(parents=True)
    (live / "d/f").write_bytes(DATA)
    os.link(live / "d/f", live / "hard")
    os.setxattr(live / "d/f", "user.tag", b"old")
    os.mkfifo(live / "fifo")
    (live / "link").symlink_to("d/f")
    with open(live / "sparse", "wb") as file:
        os.pwrite(file.fileno(), b"far", 6 << 20)
    (live / "secret").write_text("secret")
    os.chown(live / "secret", 1600, 1601)
    (live / "secret").chmod(0o4600)
    (live / "d").chmod(0o555)
    cluster.tree = describe(live)


def the_directory_appears_but_is_not_listed(cluster):
    require(not (cluster.live / ".snapshots").exists(), "it exists without a snapshot")
    cluster.cairn("snapshot", "create", "/v", "first")
    require(".snapshots" not in os.listdir(cluster.live), "it is listed")
    require(os.listdir(cluster.live / ".snapshots") == ["first"], "a cached listing hides it")
    require(not (cluster.live / ".snapshots/second").exists(), "it exists too early")
    cluster.cairn("snapshot", "create", "/v", "second")
    require(os.listdir(cluster.live / ".snapshots") == ["first", "second"], "a stale listing")
    for path in ("v/d/.snapshots", "v/.snapshots~", "w/.snapshots", "v/.snapshots/first/.snapshots"):
        require(not (cluster.top / path).exists(), f"{path} exists")


def a_snapshot_stays_as_it_was(cluster):
    live, past = cluster.live, cluster.past
    with open(live / "hard", "r+b") as file:
        file.write(b"changed")
    os.setxattr(live / "hard", "user.tag", b"new")
    (live / "d/f").rename(live / "moved")
    (live / "link").unlink()
    (live / "secret").chmod(0o644)
    atime = (past / "hard").stat().st_atime_ns
    require_tree(cluster.tree, past)
    require((past / "hard").stat().st_atime_ns == atime, "reading moved the access time")
    require(len({(top / "hard").stat().st_ino for top in (live, past, past.parent / "second")}) == 3,
            "programs would take two versions for one file")
    require(cluster.as_user(1700, "cat", "/v/secret").stdout == "secret", "the live mode does not count")
    require("denied" in cluster.as_user(1700, "cat", "/v/.snapshots/first/secret").stderr, "the old mode")


def nothing_in_it_can_be_changed(cluster):
    live, past = cluster.live, cluster.past
    file = past / "hard"
    for call in ((open, file, "r+b"), (open, past / "new", "wb"), (os.truncate, file, 0), (os.unlink, file),
                 (os.chmod, file, 0), (os.utime, file), (os.setxattr, file, "user.x", b""),
                 (os.removexattr, file, "user.tag"), (os.mkfifo, past / "new"), (os.link, file, live / "new"),
                 (os.symlink, "x", past / "new"), (os.rename, file, live / "new"), (os.rmdir, past),
                 (os.rename, live / "hard", past / "new"), (os.mkdir, past.parent / "new"),
                 (os.rmdir, past.parent), (os.rename, past.parent, live / "new"),
                 (os.rename, live / "d", past.parent)):
        require(error_of(*call) == "EROFS", f"{call}: {error_of(*call)}")
    cluster.require_refusal("exists", "mkdir", "/v/.snapshots")
    cluster.require_refusal("read-only", "policy", "set", "/v/.snapshots/first/d", "replicas=2")
    require_tree(cluster.tree, past)


def every_way_of_reading_works(cluster):
    past = cluster.past
    with open(past / "hard", "rb") as file, open(cluster.live / "copy", "wb") as copy:
        os.fsync(file.fileno())
        with mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as mapped:
            require(mapped[:] == DATA, "mmap")
        os.copy_file_range(file.fileno(), copy.fileno(), len(DATA))
    require((cluster.live / "copy").read_bytes() == DATA, "copy_file_range")
    with open(past / "sparse", "rb") as file:
        require(os.lseek(file.fileno(), 0, os.SEEK_DATA) == 6 << 20, "holes")
    require(os.statvfs(past).f_blocks > 0, "statfs")
    require(cluster.cairn("du", "-sb", "/v/.snapshots/first/d").split()[0] == str(len(DATA)), "du")
    require(cluster.cairn("cat", "/v/.snapshots/first/d/../../../secret") == "secret", "the way up")
    require("cs1" in cluster.cairn("file", "explain", "/v/.snapshots/first/hard"), "file explain")


def handles_stay_within_a_mounted_directory(cluster):
    cluster.below = cluster.mount("below", "-o", "subdir=/v/.snapshots/first/d")
    with open(open_by_handle(cluster.below, handle_of(cluster.past / "hard")), "rb") as file:
        require(file.read() == DATA, "a handle within")
    for outside in (cluster.past / "secret", cluster.past.parent / "second/hard", cluster.live / "hard"):
        require(error_of(open_by_handle, cluster.below, handle_of(outside)) == "ESTALE",
                f"{outside} is reachable")


def open_files_and_locks_survive_a_restart_of_the_master(cluster):
    with open(cluster.past / "hard", "rb") as held, open(cluster.below / "f", "rb") as other:
        fcntl.flock(held, fcntl.LOCK_EX)
        cluster.kill("master")
        cluster.cairn("up", "--no-mount")
        require(error_of(fcntl.flock, other, fcntl.LOCK_SH | fcntl.LOCK_NB) == "EAGAIN", "the lock is lost")
        require(held.read() == DATA, "the open file is lost")


def a_real_entry_keeps_its_name(cluster):
    top = cluster.top
    (top / ".snapshots").write_text("mine")
    cluster.cairn("snapshot", "create", "/", "root")
    require((top / ".snapshots").read_text() == "mine", "it is hidden")
    require(os.listdir(top / ".snapshots~/root") == [".snapshots"], "other volumes are in the snapshot")
    (top / ".snapshots").unlink()
    require(wait_until(lambda: (top / ".snapshots/root/.snapshots").exists(), 5), "the name is not reused")


def a_clone_shares_chunks_until_it_is_written(cluster):
    clone = cluster.top / "w/clone"
    cluster.cairn("clone", "/v/.snapshots/first/", clone)
    require_tree(cluster.tree, clone)
    chunks = {os.getxattr(top / "hard", "user.cairn.layout").split()[1] for top in (clone, cluster.past)}
    require(len(chunks) == 1, f"the data was copied: {chunks}")
    with open(clone / "hard", "ab", buffering=0) as file:
        file.write(b"more")
        cluster.cairn("clone", "/w/clone/hard", "/w/file")
        file.write(b"later")
    require((cluster.top / "w/file").read_bytes() == DATA + b"more", "the clone of an open file")
    require((clone / "d/f").read_bytes() == DATA + b"morelater", "the written clone")
    require_tree(cluster.tree, cluster.past)


def a_refused_clone_leaves_nothing(cluster):
    (cluster.top / "w").chmod(0o777)
    for reason, source, destination in (("exists", "/v/d", "/w/clone"), ("missing", "/v/missing", "/w/x"),
                                        ("missing", "/v/d", "/w/missing/x"), ("itself", "/w", "/w/clone/x"),
                                        ("read-only", "/v/d", "/v/.snapshots/x"), ("empty", "", "/w/x")):
        cluster.require_refusal(reason, "clone", source, destination)
    refused = cluster.as_user(1700, "clone", "/v/.snapshots/first", "/w/x")
    require(refused.returncode == 1 and "first/secret" in refused.stderr, f"{refused}")
    require(sorted(os.listdir(cluster.top / "w")) == ["clone", "file"], "something was left")
    cloned = cluster.as_user(1700, "clone", "/v/.snapshots/first/d", "/w/x")
    require(cloned.returncode == 0 and (cluster.top / "w/x/f").stat().st_uid == 1700, f"{cloned}")


def a_removed_snapshot_is_stale(cluster):
    handle = handle_of(cluster.past / "hard")
    with open(cluster.past / "hard", "rb") as file:
        require(file.read() == DATA, "before the removal")
        cluster.cairn("snapshot", "remove", "/v", "first")
        require(not cluster.past.exists(), "its name is cached")
        require(wait_until(lambda: error_of(os.pread, file.fileno(), 1, 0) == "ESTALE", 20), "still readable")
    cluster.cairn("snapshot", "remove", "/v", "second")
    require(not cluster.past.parent.exists(), ".snapshots outlives the last snapshot")
    cluster.cairn("snapshot", "create", "/v", "first")
    require(error_of(open_by_handle, cluster.top, handle) == "ESTALE",
            "an old handle leads into a new snapshot")
    cluster.require_refusal("in a snapshot", "fsck", "/v/.snapshots/first")
    cluster.require_sound()


def numbers_skip_ahead_after_a_restore_of_the_metadata(cluster):
    page = cluster.past.stat().st_ino >> 32
    cluster.cairn("umount", cluster.below)
    cluster.cairn("umount", cluster.top)
    cluster.kill("master")
    run(cluster.binaries / "cairn-master", "--data", cluster.directory / "data/master", "--accept-rollback")
    cluster.cairn("up", "--no-mount")
    live = cluster.mount("restored") / "v"
    (live / "far").mkdir()
    os.link(live / "hard", live / "far/near")
    require((live / "far").stat().st_ino >> 32 != 0, "the snapshot would need only one page")
    cluster.cairn("snapshot", "create", "/v", "later")
    require_tree(describe(live), live / ".snapshots/later")
    require((live / ".snapshots/later").stat().st_ino >> 32 != page + 1, "lost snapshots' numbers recur")


if __name__ == "__main__":
    main(start, the_directory_appears_but_is_not_listed, a_snapshot_stays_as_it_was,
         nothing_in_it_can_be_changed, every_way_of_reading_works, handles_stay_within_a_mounted_directory,
         open_files_and_locks_survive_a_restart_of_the_master, a_real_entry_keeps_its_name,
         a_clone_shares_chunks_until_it_is_written, a_refused_clone_leaves_nothing,
         a_removed_snapshot_is_stale, numbers_skip_ahead_after_a_restore_of_the_metadata)
