#!/usr/bin/env python3
"""`cairn snapshot restore`, and the master's side of a receive. Usage: restore_test.py FOLDER-OF-PROGRAMS"""

import os
import random
import shutil
import subprocess

from harness import main, require, run, wait_until
from stream_builder import DIRECTORY, REGULAR, data, header, inode, removal, stream
from stream_test import describe, nothing_stays, require_tree, stored, totals, write

CHUNK = 64 << 10
MANY = 1000


def restore(cluster, volume, name):
    cluster.cairn("snapshot", "restore", volume, name, "--yes")


def transfer(cluster, source, target, name, *options):
    cluster.cairn("snapshot", "send", source, name, "-o", "sent", *options)
    cluster.cairn("snapshot", "receive", target, "sent")
    require_tree(describe(cluster.top / source[1:] / ".snapshots" / name), cluster.top / target[1:])


def start(cluster):
    os.chdir(cluster.scratch)
    cluster.cairn("up", "--no-mount", "--policy", f"chunk_bytes={CHUNK}",
                  "--master-flag=--session-lease-ms=4000")
    cluster.top = cluster.mount("mnt")
    cluster.line = cluster.command("snapshot")
    cluster.cairn("volume", "create", "a")


def a_restore_goes_back_and_forth(cluster):
    top = cluster.top / "a"
    for name in ("outer/inner", "gone/deep", "bin/trashed"):
        (top / name).mkdir(parents=True)
    cluster.cairn("policy", "set", "/a/bin", "trash=1d")
    cluster.cairn("quota", "set", "/a/outer", "--inodes", "100")
    for name in ("x", "y", "outer/inner/f", "gone/deep/f", "bin/trashed/f"):
        (top / name).write_text(name)
    (top / "big").write_bytes(random.Random(1).randbytes(70 * CHUNK))  # more than one step
    os.link(top / "x", top / "gone/link")
    os.symlink("x", top / "gone/symlink")
    os.setxattr(top / "x", "user.old", b"1")
    run("setfacl", "-m", "u:1600:rx,d:g:1601:r", top / "gone")
    one, number = describe(top), (top / "gone/deep/f").stat().st_ino
    cluster.cairn("snapshot", "create", "/a", "one")

    os.removexattr(top / "x", "user.old")
    os.setxattr(top / "x", "user.new", b"2")
    for source, target in (("x", "z"), ("y", "x"), ("z", "y"), ("outer/inner", "z"), ("outer", "z/inner"),
                           ("z", "outer")):
        (top / source).rename(top / target)
    shutil.rmtree(top / "gone")
    shutil.rmtree(top / "bin/trashed")
    os.link(top / "x", top / "gone")
    os.truncate(top / "big", 66 * CHUNK + 5)
    for index in (0, 63, 64, 90):
        write(top / "big", index * CHUNK, b"changed")
    top.chmod(0o711)
    two = describe(top)
    cluster.cairn("snapshot", "create", "/a", "two")

    for name, tree in (("one", one), ("two", two), ("one", one)):
        restore(cluster, "/a", name)
        require_tree(tree, top)
        cluster.require_sound()
        write(top / "big", 1, b"in no snapshot")
    require((top / "gone/deep/f").stat().st_ino == number, "the inode number changed")
    require_tree(one, top / ".snapshots/one")
    require_tree(two, top / ".snapshots/two")
    require("/a was restored to snapshot 'two'" in cluster.cairn("events"), "no event")


def open_files_follow_and_newer_ones_stay_open(cluster):
    top = cluster.top / "a"
    with open(top / "x", "r+b", 0) as old, open(top / "new", "w+b", 0) as new:
        for file in (old, new):
            file.write(b"buffered")
        restore(cluster, "/a", "one")
        new.write(b"!")
        found = [os.pread(file.fileno(), 99, 0) for file in (old, new)]
        require(found == [b"x", b"buffered!"] and not (top / "new").exists(), str(found))


def what_was_deleted_while_open_comes_back(cluster):
    top = cluster.top / "a"
    held = [os.open(top / name, os.O_RDONLY) for name in ("gone/deep", "gone/deep/f", "bin/trashed")]
    run("rm", "-r", top / "gone", top / "bin/trashed")
    restore(cluster, "/a", "one")
    for descriptor in held:
        require_tree(describe(top / ".snapshots/one"), top)
        os.close(descriptor)


def a_refused_restore_changes_nothing(cluster):
    restore(cluster, "/a", "two")
    cluster.require_refusal("--yes", "snapshot", "restore", "/a", "one")
    cluster.require_refusal("nope", "snapshot", "restore", "/a", "nope", "--yes")
    require(cluster.as_user(1600, "snapshot", "restore", "/a", "one", "--yes").returncode == 1, "a user may")
    cluster.cairn("quota", "set", "/a", "--inodes", "9")
    cluster.require_refusal("quota of /a", "snapshot", "restore", "/a", "one", "--yes")
    cluster.cairn("quota", "remove", "/a")
    require_tree(describe(cluster.top / "a/.snapshots/two"), cluster.top / "a")


def restoring_the_root_spares_other_volumes(cluster):
    (cluster.top / "name").write_text("file")
    cluster.cairn("snapshot", "create", "/", "root")
    (cluster.top / "name").unlink()
    for name in ("name", "b"):
        cluster.cairn("volume", "create", name)
    cluster.require_refusal("name of a volume", "snapshot", "restore", "/", "root", "--yes")
    cluster.cairn("volume", "remove", "name")
    restore(cluster, "/", "root")
    require(sorted(os.listdir(cluster.top)) == ["a", "b", "name"], str(os.listdir(cluster.top)))
    (cluster.top / "name").unlink()
    cluster.cairn("snapshot", "remove", "/", "root")


def inodes_that_return_pass_along_a_chain(cluster):
    restore(cluster, "/a", "one")
    cluster.cairn("snapshot", "create", "/a", "three")
    root = os.open(cluster.top / "b", os.O_RDONLY)
    transfer(cluster, "/a", "/b", "one")
    require("outer" in os.listdir(root), "a program in the volume's root does not see the files")
    os.close(root)
    shutil.rmtree(cluster.top / "b/outer")
    restore(cluster, "/b", "one")  # counts as unchanged
    transfer(cluster, "/a", "/b", "two", "--from", "one")
    transfer(cluster, "/a", "/b", "three", "--from", "two")
    transfer(cluster, "/b", "/c", "one")
    transfer(cluster, "/b", "/c", "three", "--from", "one")


def a_full_stream_replaces_files_only_by_force(cluster):
    small = stored(stream(header(b"small"), inode(1, REGULAR, (0, b"outer"), size=2), data(0, b"hi")))
    cluster.require_refusal("--force", "snapshot", "receive", "/c", small)
    cluster.cairn("snapshot", "receive", "/c", small, "--force")
    require([path.read_text() for path in (cluster.top / "c").iterdir()] == ["hi"], "wrong content")


def a_change_during_the_transfer_or_a_killed_receiver_leaves_nothing(cluster):
    empty = b"".join(inode(10 + n, REGULAR, (0, b"%d" % n)) for n in range(300))  # fills the first batch
    content = stream(header(b"next", b"small"), inode(1, REGULAR, (0, b"outer"), size=3), empty)
    for killed in (True, False):
        before = totals(cluster)[0]
        with nothing_stays(cluster), subprocess.Popen([*cluster.line, "receive", "/c"], stdin=subprocess.PIPE,
                                                      stderr=subprocess.PIPE, bufsize=0) as receiver:
            receiver.stdin.write(content[:-1])
            require(wait_until(lambda: totals(cluster)[0] != before), "nothing is staged")
            cluster.require_refusal("is receiving", "snapshot", "restore", "/c", "small", "--yes")
            cluster.require_refusal("is receiving", "snapshot", "receive", "/c", "--abort")
            cluster.require_refusal("receiv", "snapshot", "remove", "/c", "small")
            if killed:
                receiver.kill()
                receiver.wait()
                cluster.cairn("snapshot", "receive", "/c", "--abort")
            else:
                (cluster.top / "c/outer").chmod(0o600)
                error = receiver.communicate(content[-1:])[1]
                require(b"/c/outer" in error and b"--force" in error, str(error))
    with nothing_stays(cluster):
        for limit, reason in (("200", "adds 0 bytes and 300 inodes"), ("20", "larger than the whole quota")):
            cluster.cairn("quota", "set", "/c", "--inodes", limit)
            cluster.require_refusal(reason, "snapshot", "receive", "/c", stored(content), "--force")
    cluster.cairn("quota", "remove", "/c")


def the_master_finishes_after_a_crash(cluster):
    files = [inode(10 + n, REGULAR, (2, b"%04d" % n)) for n in range(MANY)]
    content = stream(header(b"many", b"small"), b"".join(files), inode(2, DIRECTORY, (0, b"d")))
    before = totals(cluster)[0]
    with subprocess.Popen([*cluster.line, "receive", "/c", stored(content), "--force", "-q"]) as receiver:
        while totals(cluster)[0] == before and receiver.poll() is None:
            pass
        cluster.kill("master")
        cluster.cairn("up", "--only", "master")
        require(receiver.wait() == 0, "the receive failed")
    for name in ("c/d", "c/.snapshots/many/d"):
        require(len(os.listdir(cluster.top / name)) == MANY, f"{name} is incomplete")
    partial = stream(header(b"next", b"many"), removal(2), b"".join(removal(10 + n) for n in range(300)))
    cluster.require_refusal("not its entry '0300'", "snapshot", "receive", "/c", stored(partial))
    cluster.require_sound()


def a_deleted_directory_returns_with_its_policy(cluster):
    cluster.cairn("policy", "set", "/a/gone", "--replicas", "2")
    policy = cluster.json("policy", "get", "/a/gone")
    cluster.cairn("snapshot", "create", "/a", "policy")
    shutil.rmtree(cluster.top / "a/gone")
    restore(cluster, "/a", "policy")
    require(cluster.json("policy", "get", "/a/gone") == policy, "the policy is lost")


def a_commit_waits_for_no_chunkserver(cluster):
    (cluster.top / "a/never-synced").write_text("data")
    for name in ("base", "same"):
        cluster.cairn("snapshot", "create", "/a", name)
    cluster.cairn("snapshot", "send", "/a", "same", "--from", "base", "-o", "sent")
    cluster.cairn("snapshot", "remove", "/a", "same")
    cluster.kill("cs2", "cs3")
    subprocess.run([*cluster.line, "receive", "/a", "sent", "-q"], check=True, timeout=60)
    require((cluster.top / "a/.snapshots/same/never-synced").exists(), "the snapshot is missing")
    for server in ("cs2", "cs3"):
        cluster.cairn("up", "--only", server)


def nothing_is_left_in_the_end(cluster):
    restore(cluster, "/c", "small")
    for name in "abc":
        cluster.cairn("snapshot", "remove", f"/{name}", *os.listdir(cluster.top / name / ".snapshots"))
        run("rm", "-r", *(cluster.top / name).iterdir())
    cluster.cairn("trash", "purge", "--all", "--yes")
    require(wait_until(lambda: [int(n) for n in totals(cluster)[:2]] == [4, 0]), str(totals(cluster)))
    cluster.require_sound()


if __name__ == "__main__":
    main(start, a_restore_goes_back_and_forth, open_files_follow_and_newer_ones_stay_open,
         what_was_deleted_while_open_comes_back,
         a_refused_restore_changes_nothing, restoring_the_root_spares_other_volumes,
         inodes_that_return_pass_along_a_chain, a_full_stream_replaces_files_only_by_force,
         a_change_during_the_transfer_or_a_killed_receiver_leaves_nothing, the_master_finishes_after_a_crash,
         a_deleted_directory_returns_with_its_policy, a_commit_waits_for_no_chunkserver,
         nothing_is_left_in_the_end)
