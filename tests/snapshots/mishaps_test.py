#!/usr/bin/env python3
"""An operator's slips, and a restore of older metadata. Usage: mishaps_test.py FOLDER-OF-PROGRAMS"""

import os
from pathlib import Path

from harness import Cluster, main, require, wait_until, write_at
from mirror_test import between, snapshots, update


def volumes(cluster, *names):
    for name in names:
        cluster.cairn("volume", "create", name)
    (cluster.top / names[0] / "f").write_text("old")


def start(cluster):
    cluster.cairn("up", "--no-mount")
    cluster.top = cluster.mount("mnt")
    cluster.stream = str(cluster.scratch / "stream")
    volumes(cluster, "v")
    cluster.cairn("snapshot", "create", "/v", "s")
    cluster.cairn("snapshot", "send", "/v", "s", "-o", cluster.stream)


def a_mount_does_not_override_the_chosen_cluster(cluster):
    far = Cluster(cluster.scratch / "far", cluster.binaries)
    far.cairn("up", "--no-mount", "--chunkservers", "1")
    path = str(cluster.top / "v")
    far.require_refusal("another cluster", "snapshot", "create", path, "wrong")
    far.require_refusal("another cluster", "clone", f"{path}/f", f"{path}/wrong")
    far.cairn("down")
    cluster.cairn("snapshot", "list", path)


def a_snapshot_of_the_root_says_what_it_lacks(cluster):
    result = cluster.attempt("snapshot", "create", "/", "s")
    require(result.returncode == 0 and "such as /v" in result.stderr, f"{result}")


def a_clone_keeps_the_attributes_of_a_symlink(cluster):
    (cluster.top / "v/link").symlink_to("nowhere")
    os.setxattr(cluster.top / "v/link", "trusted.t", b"1", follow_symlinks=False)
    cluster.cairn("clone", "/v/link", "/v/clone")
    require(os.getxattr(cluster.top / "v/clone", "trusted.t", follow_symlinks=False) == b"1", "it differs")


def parting_the_servers_of_clones_warns(cluster):
    volumes(cluster, "left", "right")
    cluster.cairn("clone", "/left/f", "/right/f")
    result = cluster.attempt("volume", "set", "right", "--servers", "cs1,cs2,cs3")
    require(result.returncode == 0 and "cloned files" in result.stderr, f"{result}")


def only_zeros_may_follow_a_stream(cluster):
    padded = cluster.scratch / "padded"
    padded.write_bytes(Path(cluster.stream).read_bytes() + bytes(10_000))
    cluster.cairn("snapshot", "receive", "/padded", padded)
    padded.write_bytes(padded.read_bytes() + b"\n")
    cluster.require_refusal("head -c", "snapshot", "receive", "/padded", str(padded))


def a_forced_receive_does_not_pretend_to_restore(cluster):
    for _ in range(2):
        cluster.cairn("snapshot", "receive", "/copy", cluster.stream, "--force")
    (cluster.top / "copy/f").unlink()
    cluster.require_refusal("snapshot restore", "snapshot", "receive", "/copy", cluster.stream, "--force")


def only_its_mirror_changes_a_target(cluster):
    volumes(cluster, "a", "b")
    update(cluster, "a", "b")
    cluster.require_refusal("read-only", "volume", "set", "b", "--owner", "9:9")
    cluster.require_refusal("it mirrors", "snapshot", "receive", "/b", cluster.stream, "--force")
    (cluster.top / "plain").mkdir()
    cluster.require_refusal("root of a volume", *between(cluster, "plain", "missing"))
    cluster.require_refusal("not an address", "mirror", "run", "/a", "--to", f"{cluster.masters()}:/b")


def a_run_without_keep_leaves_the_history(cluster):
    for name in "xy":
        (cluster.top / "a" / name).touch()
        update(cluster, "a", "b", "--keep", "9")
    update(cluster, "a", "b")
    require(len(snapshots(cluster, "b")) == 3, "snapshots were removed")


def the_base_of_a_mirror_is_guarded(cluster):
    remove = "snapshot", "remove", "/a", *snapshots(cluster, "a")
    cluster.require_refusal("builds on", *remove)
    cluster.cairn(*remove, "--yes")
    cluster.require_refusal("no longer has", *between(cluster, "a", "b"), "--once")
    update(cluster, "a", "b", "--force")


def a_target_does_not_overwrite_its_source(cluster):
    (cluster.top / "a/last").touch()
    cluster.cairn("mirror", "demote", "/a")
    for flags in (["--force"], []):
        cluster.require_refusal("mirror promote", *between(cluster, "b", "a"), "--once", *flags)
    require(update(cluster, "a", "b")["changed"], "the last change is lost")


def restore_older_metadata(cluster):
    volumes(cluster, "forked")
    cluster.cairn("snapshot", "create", "/forked", "stays")
    volumes(cluster, "mine", "theirs")
    cluster.cairn("clone", "/mine/f", "/theirs/f")
    volumes(cluster, "twins")
    cluster.cairn("clone", "/twins/f", "/twins/clone")
    cluster.cairn("master", "backup", cluster.scratch / "backup")
    os.truncate(cluster.top / "theirs/f", 0)
    os.truncate(cluster.top / "twins/clone", 0)
    write_at(cluster.top / "twins/f", 0, b"private")
    cluster.cairn("snapshot", "remove", "/v", "s")
    for name in ("forked", "v", "mine"):
        write_at(cluster.top / name / "f", 0, b"new")
    cluster.cairn("umount", cluster.top)
    cluster.cairn("down")
    cluster.cairn("master", "restore", cluster.scratch / "backup")
    cluster.cairn("up", "--no-mount")


def require_listed(cluster, path):
    require(wait_until(lambda: path in cluster.cairn("master", "changes"), 20), f"{path} is not listed")


def a_write_that_went_into_a_fork_is_listed(cluster):
    require_listed(cluster, "/forked/f")
    require_listed(cluster, "/mine/f")


def an_altered_snapshot_is_listed_and_not_restored(cluster):
    require_listed(cluster, "/v/.snapshots/s/f")
    cluster.require_refusal("master changes", "snapshot", "restore", "/v", "s", "--yes")


def later_writes_wait_for_a_decision(cluster):
    def ask(*words):
        return cluster.attempt(*words).stdout

    for path in ("/v/.snapshots/s/f", "/twins/clone"):
        cluster.require_refusal("overwritten after", "cat", path)
        require_listed(cluster, path)
    for path in ("/v/f", "/twins/clone"):
        require(wait_until(lambda: path in ask("loss", "list"), 30), f"{path} is not listed")
    cluster.cairn("rm", "/twins/clone")
    require(wait_until(lambda: ask("cat", "/twins/f") == "private"), "the last file lacks its newer data")
    cluster.cairn("loss", "accept", "/v/f", "--reason", "seen", "--yes")
    require(ask("cat", "/v/.snapshots/s/f") == "new", "the accepted data does not show")
    require("snapshot.altered" in ask("events", "--json"), "no event")


def a_stream_carries_what_was_altered_in_its_base(cluster):
    cluster.cairn("snapshot", "create", "/v", "next")
    cluster.cairn("snapshot", "send", "/v", "next", "--from", "s", "-o", cluster.stream)
    cluster.cairn("snapshot", "receive", "/copy", cluster.stream, "--force")
    require(cluster.cairn("cat", "/copy/f") == "new", "the copy differs from its source")


def later_writes_do_not_show_in_another_volume(cluster):
    changes = {one["path"]: one["change"] for one in cluster.json("master", "changes")["files"]}
    require(changes["/theirs/f"] in ("uncertain", "gone"), f"{changes}")


if __name__ == "__main__":
    main(start, a_mount_does_not_override_the_chosen_cluster, a_snapshot_of_the_root_says_what_it_lacks,
         a_clone_keeps_the_attributes_of_a_symlink, only_zeros_may_follow_a_stream,
         parting_the_servers_of_clones_warns,
         a_forced_receive_does_not_pretend_to_restore, only_its_mirror_changes_a_target,
         a_run_without_keep_leaves_the_history, the_base_of_a_mirror_is_guarded,
         a_target_does_not_overwrite_its_source, restore_older_metadata,
         a_write_that_went_into_a_fork_is_listed, an_altered_snapshot_is_listed_and_not_restored,
         later_writes_wait_for_a_decision, a_stream_carries_what_was_altered_in_its_base,
         later_writes_do_not_show_in_another_volume)
