#!/usr/bin/env python3
"""`cairn snapshot diff`. Usage: diff_test.py FOLDER-OF-PROGRAMS"""

import base64
import os

from harness import main, require


def require_diff(cluster, snapshots, *expected):
    lines = sorted(cluster.cairn("snapshot", "diff", "/v", *snapshots.split()).splitlines())
    require(lines == sorted(expected), f"diff {snapshots}: {lines}")


def start(cluster):
    cluster.cairn("up", "--no-mount")
    cluster.cairn("volume", "create", "v")
    cluster.top = cluster.mount("one") / "v"
    (cluster.top / "tree/deep").mkdir(parents=True)
    for name in ("tree/deep/same", "tree/deep/edited", "mode", "gone", "linked"):
        (cluster.top / name).write_text("old")
    cluster.cairn("snapshot", "create", "/v", "a")


def reading_changes_nothing(cluster):
    (cluster.top / "tree/deep/same").read_text()
    require_diff(cluster, "a")
    require(cluster.json("snapshot", "diff", cluster.top, "a", "a") == {"changes": []}, "not an empty list")


def each_kind_of_change_is_one_line_in_both_directions(cluster):
    top = cluster.top
    with open(top / "tree/deep/edited", "r+") as file:
        file.write("new")
    (top / "tree").rename(top / "moved")
    (top / "mode").chmod(0o600)
    (top / "gone").unlink()
    os.link(top / "linked", top / "link")
    (top / "brief").write_text("x")
    (top / "brief").unlink()
    forward = ("M ./", "M moved/deep/edited", "R tree/ -> moved/", "M mode", "- gone", "+ link")
    require_diff(cluster, "a", *forward)
    cluster.cairn("snapshot", "create", "/v", "b")
    require_diff(cluster, "a b", *forward)
    require_diff(cluster, "b a",
                 "M ./", "M tree/deep/edited", "R moved/ -> tree/", "M mode", "+ gone", "- link")
    rows = {row.pop("path"): row for row in cluster.json("snapshot", "diff", "/v", "a", "b")["changes"]}
    require(rows["moved"] == {"change": "renamed", "old_path": "tree", "type": "directory"}, str(rows))
    require(rows["moved/deep/edited"]["content_changed"] and not rows["mode"]["content_changed"], str(rows))


def a_long_list_has_every_name_exactly(cluster):
    names = [b"%d\n\xff" % number for number in range(300)]
    for name in names:
        os.symlink("target", cluster.top / os.fsdecode(name))
    rows = cluster.json("snapshot", "diff", "/v", "b")["changes"]
    added = [base64.b64decode(row["path_base64"]) for row in rows if row["change"] == "added"]
    require(sorted(added) == sorted(names), f"{len(added)} names")


def a_restored_volume_does_not_differ(cluster):
    cluster.cairn("snapshot", "restore", "/v", "a", "--yes")
    require_diff(cluster, "a")
    cluster.cairn("snapshot", "remove", "/v", "b")
    require_diff(cluster, "a")
    cluster.cairn("fsck", "--metadata-only")


def unknown_snapshots_and_volumes_are_refused(cluster):
    cluster.require_refusal("no snapshot 'b'", "snapshot", "diff", "/v", "a", "b")
    cluster.require_refusal("no snapshot 'a'", "snapshot", "diff", "/", "a")
    cluster.require_refusal("volume", "snapshot", "diff", "/v/tree", "a")


main(start, reading_changes_nothing, each_kind_of_change_is_one_line_in_both_directions,
     a_long_list_has_every_name_exactly, a_restored_volume_does_not_differ,
     unknown_snapshots_and_volumes_are_refused)
