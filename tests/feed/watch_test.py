#!/usr/bin/env python3
"""`cairn feed` and `cairn watch` on a real cluster. Usage: watch_test.py FOLDER-OF-PROGRAMS"""

import base64
import contextlib
import json
import os
import random
import signal
import subprocess
from pathlib import Path
from typing import Any

from harness import Cluster, main, require, run, wait_until

EXIT_USAGE, EXIT_EXPIRED = 2, 9
Tree = dict[str, tuple[int, int, int]]  # path -> inode, mode, size


def now(cluster: Cluster, path: str = "/a") -> str:
    return cluster.cairn("feed", "cursor", path).strip()


def watch(path: str, since: str) -> list[str]:
    return ["watch", path, "--json", "--no-follow", "--since", since]


def parse(text: str) -> list[Any]:
    return [json.loads(row) for row in text.split("\n")[:-1]]


def require_changes(text: str, *wanted: str) -> None:
    """Repeats count once, because a writer may report a file several times."""
    found = list(dict.fromkeys(f"{change['kind']} {change['path']}" for change in parse(text)))
    require(found == list(wanted), f"{found} instead of {wanted}")


def require_exit(result: subprocess.CompletedProcess[str], code: int, reason: str) -> None:
    require(result.returncode == code and reason in result.stderr and not result.stdout, str(result))


def listing(top: str) -> Tree:
    rows = (row.split() for row in run("find", "one" + top, "-printf", r"%p %i %m %s %y\n").splitlines())
    return {path.removeprefix("one"): (int(inode), int(mode, 8), 0 if kind == "d" else int(size))
            for path, inode, mode, size, kind in rows}


def within(path: str, top: str) -> bool:
    return (path + "/").startswith(top + "/")


class Follower:
    """Keeps a tree by the feed."""

    def __init__(self, cluster: Cluster, top: str) -> None:
        self.cluster, self.top = cluster, top
        self.cursor, self.tree = now(cluster, top), listing(top)

    def check(self) -> list[Any]:
        changes = parse(self.cluster.cairn(*watch(self.top, self.cursor)))
        real = listing(self.top)
        for change in changes:
            kind, path, self.cursor = change["kind"], change["path"], change["cursor"]
            old = change.get("old_path", path)
            require(path == self.top or os.path.dirname(path) in self.tree, f"no parent: {change}")
            source = real if change["rescan"] else {} if kind in ("created", "removed") else self.tree
            self.tree = {p: v for p, v in self.tree.items() if not within(p, old) and not within(p, path)}
            self.tree.update({path + p[len(old):]: v for p, v in source.items() if within(p, old)})
            if kind != "removed":
                self.tree[path] = (change["inode"], change["mode"], change["size"])
        require(self.tree == real, f"the trees differ in {sorted(self.tree.items() ^ real.items())}")
        return changes


def churn(seed: int) -> None:
    """Random changes through both mounts. Many are refused."""
    chance = random.Random(seed)
    for _ in range(250):
        top = Path(chance.choice(("one/a", "two/a")))
        path, other = (top.joinpath(*chance.choices("pqr", k=chance.choice((1, 2, 2, 3)))) for _ in range(2))
        with contextlib.suppress(OSError):
            match chance.randrange(9):
                case 0 | 1:
                    path.mkdir(parents=True)
                case 2 | 3:
                    path.write_bytes(b"x" * chance.randrange(5000))
                case 4 | 5:
                    path.rename(other)
                case 6:
                    os.link(path, other)
                case 7:
                    path.chmod(chance.choice((0o755, 0o750)))
                case 8:
                    (os.rmdir if path.is_dir() else os.unlink)(path)


def start(cluster: Cluster) -> None:
    cluster.cairn("up", "--open", "--metrics", "--no-mount", "--master-flag=--session-lease-ms=3000")
    os.chdir(cluster.directory)
    for volume, mount in (("a", "one"), ("b", "two")):
        cluster.cairn("volume", "create", volume)
        cluster.mount(mount)
    cluster.require_refusal("cairn feed enable /a", "watch", "/a")
    for volume in ("/", "/a", "/b"):
        cluster.cairn("feed", "enable", volume)


def each_kind_of_change_is_told(cluster: Cluster) -> None:
    file = Path("one/a/d/f")
    file.parent.mkdir()
    cluster.cairn("policy", "set", "/a/d", "trash=1d")
    file.write_text("data")
    require_changes(cluster.cairn(*watch("/a", "oldest")),
                    "created /a/d", "created /a/d/f", "modified /a/d/f")
    since, before = now(cluster), file.stat()
    with open(file, "r+") as opened:
        opened.write("DATA")
    os.utime(file, ns=(before.st_atime_ns, before.st_mtime_ns))
    require_changes(cluster.cairn(*watch("/a/d/f", since)), "modified /a/d/f")
    since = now(cluster)
    require(Path("two/a/d/f").read_text() == "DATA", "the write is missing")
    os.setxattr(file, "user.tag", b"1")
    file.rename("one/a/d/g").unlink()
    cluster.cairn("trash", "restore", str(before.st_ino))
    os.rename("one/a/d", "one/a/e")
    require_changes(cluster.cairn(*watch("/a/d", since)),
                    "attributes /a/d/f", "renamed /a/d/g", "removed /a/d/g", "created /a/d/g", "removed /a/d")
    require_changes(cluster.cairn(*watch("/", "oldest")))


def a_rebuilt_tree_equals_the_real_one(cluster: Cluster) -> None:
    follower = Follower(cluster, "/a")
    for seed in (1, 2):
        churn(seed)
        cluster.cairn("clone", "/a/e/g", f"/a/clone{seed}")
        changes = follower.check()
        require(len({change["kind"] for change in changes}) == 5, "a kind of change did not occur")
        require(not any(change["rescan"] for change in changes), "the feed alone should suffice")
        cluster.cairn("snapshot", "create", "/a", f"s{seed}")


def restores_and_receives_are_told(cluster: Cluster) -> None:
    source, target = Follower(cluster, "/a"), Follower(cluster, "/b")
    os.rename("one/a/e", "one/a/moved")
    Path("one/a/clone1").write_text("else")  # of the same size
    source.check()
    cluster.cairn("snapshot", "restore", "/a", "s1", "--yes")
    require(("modified", "/a/clone1") in [(c["kind"], c["path"]) for c in source.check()], "not modified")
    for arguments in (["s1"], ["s2", "--from", "s1"]):
        cluster.cairn("snapshot", "send", "/a", *arguments, "-o", "sent")
        cluster.cairn("snapshot", "receive", "/b", "sent")
        target.check()
    cluster.require_sound()


def a_transaction_is_told_whole_or_not_at_all(cluster: Cluster) -> None:
    since, steps = now(cluster), "mkdir /a/t\nput /a/t/f one\nrename /a/t /a/u\nput /a/u/f two\n"
    Path("script").write_text(steps + "require-absent /a/u\n")
    cluster.require_refusal("exists", "transaction", "script")
    require(now(cluster) == since, "an aborted transaction left a change")
    Path("script").write_text(steps)
    cluster.cairn("transaction", "script")
    require_changes(cluster.cairn(*watch("/a", since)),
                    "created /a/t", "created /a/t/f", "renamed /a/u", "created /a/u/f")


def reading_passes_pages_without_a_match(cluster: Cluster) -> None:
    since = now(cluster)
    for seconds in range(1100):
        os.utime("one/a/e", (seconds, seconds))
    os.unlink("one/a/u/f")
    require_changes(cluster.cairn(*watch("/a/u", since)), "removed /a/u/f")
    require(len(parse(cluster.cairn(*watch("/a", since)))) == 1101, "changes are lost or repeated")


def a_user_sees_only_what_it_could_list(cluster: Cluster) -> None:
    for name in ("private", "shared"):
        Path("one/a", name).mkdir(0o700)
    run("setfacl", "-m", "u:1600:rx", "one/a/shared")
    since = now(cluster)
    os.mkdir("one/a/private/secret")
    os.rename("one/a/private/secret", "one/a/shared/x")
    os.rename("one/a/shared/x", "one/a/private/secret")
    seen = cluster.as_user(1600, *watch("/a", since))
    require(seen.returncode == 0 and "secret" not in seen.stdout, str(seen))
    require_changes(seen.stdout, "created /a/shared/x", "removed /a/shared/x")
    require_exit(cluster.as_user(1601, *watch("/a", since)), 0, "")
    require_exit(cluster.as_user(1600, *watch("/a/private", since)), 1, "denied")
    require_exit(cluster.as_user(1600, "feed", "disable", "/a"), 1, "may not")
    os.chown("one/a", 1600, 0)
    require_exit(cluster.as_user(1600, "feed", "enable", "/a", "--max-size", "1G"), 1, "administrator")
    require("128" in cluster.as_user(1600, "feed", "enable", "/a", "--max-size", "128M").stdout, "refused")


def names_stay_text(cluster: Cluster) -> None:
    since, path = now(cluster), b"/a/\x1b[2J\n\xff"
    os.mkdir(b"one" + path)
    os.rmdir(b"one" + path)
    require(base64.b64decode(parse(cluster.cairn(*watch("/a", since)))[0]["path_base64"]) == path, "inexact")
    text = cluster.cairn("watch", "/a", "--no-follow", "--since", since)
    require(text.count("\n") == 2 and "\x1b" not in text, text)


def bad_input_is_refused(cluster: Cluster) -> None:
    for reason, *arguments in (["not a cursor", *watch("/a", now(cluster)[:-1])],
                               ["needs a cursor", *watch("/a", "")],
                               ["snapshots have no", "watch", "/a/.snapshots/s1"],
                               ["whole volume", "feed", "disable", "/a/e"],
                               ["between", "feed", "enable", "/a", "--max-size", "1K"],
                               ["--max-age", "feed", "enable", "/a", "--max-age", "0"]):
        require_exit(cluster.attempt(*arguments), EXIT_USAGE, reason)
    cluster.require_refusal("no such file", "watch", "/a/absent")
    cluster.require_refusal("no such file", *watch("/absent", now(cluster)))
    require_exit(cluster.attempt(*watch("/b", now(cluster))), EXIT_EXPIRED, "another volume")


def a_watcher_outlives_the_master_and_a_writer(cluster: Cluster) -> None:
    since, output = now(cluster), Path("watched")

    def await_size(path: str, size: int) -> None:
        require(wait_until(lambda: (path, size) in [(c["path"], c["size"])
                                                    for c in parse(output.read_text())]),
                f"{path} never had {size} bytes")

    with open(output, "w") as sink:
        watcher = subprocess.Popen(cluster.command("watch", "/a", "--json", "--since", since), stdout=sink)
    os.mkdir("one/a/begun")
    await_size("/a/begun", 0)
    cluster.kill("master")
    cluster.cairn("up", "--only", "master")
    os.mkdir("three")
    mount = subprocess.Popen([cluster.binaries / "cairn-mount", cluster.masters(), "three", "-f"],
                             stderr=subprocess.DEVNULL)
    require(wait_until(lambda: os.path.exists("three/a")), "no mount")
    Path("three/a/orphaned").write_text("closed")
    mount.kill()
    mount.wait()
    Path("one/a/closed").write_text("closed")
    await_size("/a/closed", 6)
    await_size("/a/orphaned", 6)
    watcher.send_signal(signal.SIGINT)
    require(watcher.wait() == 130, "wrong exit code")
    require(cluster.cairn(*watch("/a", since)).startswith(output.read_text()), "a second reading differs")


def status_shows_the_feeds(cluster: Cluster) -> None:
    listed = {feed["volume"]: feed["changes"] for feed in cluster.json("feed", "status")["feeds"]}
    shown = {feed["volume"]: int(feed["changes"]) for feed in cluster.json("status")["feeds"]}
    require(listed == shown and listed["/b"] == len(parse(cluster.cairn(*watch("/b", "oldest")))), str(shown))
    require(f'feed_changes_total{{volume="b"}} {listed["/b"]}\n' in cluster.metrics(), "no metric")
    cluster.cairn("volume", "create", "c")
    cluster.cairn("feed", "enable", "/c")
    cluster.cairn("volume", "remove", "c")
    require("Change feeds: 3" in cluster.cairn("status"), "a feed outlives its volume")


def cursors_expire(cluster: Cluster) -> None:
    since = cluster.json("feed", "enable", "/b", "--max-age", "1s")["oldest_cursor"]
    require(wait_until(lambda: cluster.json("feed", "status", "/b")["feeds"][0]["bytes"] == 0), "none aged")
    require_exit(cluster.attempt(*watch("/b", since)), EXIT_EXPIRED, "limits")
    require_exit(cluster.attempt(*watch("/b/removed", since)), EXIT_EXPIRED, "limits")
    since = now(cluster, "/b")
    for action in ("disable", "enable"):
        cluster.cairn("feed", action, "/b")
        require_exit(cluster.attempt(*watch("/b", since)), EXIT_EXPIRED, "disabled")
    since = now(cluster)
    cluster.cairn("down", "--only", "master")
    run(cluster.binaries / "cairn-master", "--data", "data/master", "--accept-rollback")
    cluster.cairn("up", "--only", "master")
    require_exit(cluster.attempt(*watch("/a", since)), EXIT_EXPIRED, "restored")
    os.rmdir("one/a/begun")
    require_changes(cluster.cairn(*watch("/a", "oldest")), "removed /a/begun")


if __name__ == "__main__":
    main(start, each_kind_of_change_is_told, a_rebuilt_tree_equals_the_real_one,
         restores_and_receives_are_told, a_transaction_is_told_whole_or_not_at_all,
         reading_passes_pages_without_a_match, a_user_sees_only_what_it_could_list, names_stay_text,
         bad_input_is_refused, a_watcher_outlives_the_master_and_a_writer, status_shows_the_feeds,
         cursors_expire)
