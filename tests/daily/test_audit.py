"""Who deleted it?"""

import json
import time

from harness import run


def search(site, *arguments):
    return [json.loads(line) for line in site.cairn("feed", "search", "--json", *arguments).splitlines()
            if line.startswith("{")]


def test_the_feed_names_identity_host_and_uid_and_is_searched(start):
    site = start(3)
    site.top.chmod(0o777)
    site.cairn("feed", "enable", "/v")
    (site.top / "early").mkdir()
    site.cairn("feed", "enable", "/v", "--audit")
    site.cairn("feed", "enable", "/v", "--max-age=1d")
    mount = site.mount("office", "--identity", site.join("office", "host", "--volume=v"), "-o", "allow_other")

    def act(uid, script):
        run("env", "-C", mount / "v", "setpriv", f"--reuid={uid}", "sh", "-c", script)

    act(1001, "umask 0; mkdir d; echo a > d/a.csv; echo b > d/b")
    assert {change["actor"]["uid"] for change in search(site, "/v/d", "--kind=modified")} == {1001}
    site.take("s")
    site.kill("master")
    site.cairn("up", "--only", "master")
    middle = int(time.time()) + 1
    site.expect(lambda: time.time() > middle + 0.1)
    act(1002, "rm -r d")
    removal, = search(site, "/v/d/a.csv", f"--after=@{middle}")
    assert str(mount) in removal["actor"].pop("client")
    assert removal["actor"] == {"identity": "office", "address": "127.0.0.1", "uid": 1002}
    assert [change["path"] for change in search(site, "/v", "--uid=1002", "--name=*.csv")] == ["/v/d/a.csv"]
    assert search(site, "/v", "--kind=removed", f"--before=@{middle}") == []
    assert "actor" not in search(site, "/v/early")[0]
    assert site.cairn("watch", "/v", f"--since=@{middle}", "--no-follow").count("\n") == 3
    site.require_refusal("is no time", "feed", "search", "/v", "--after=30.12.")
    site.cairn("umount", mount)
    site.back_up()
    site.restore_metadata()
    assert site.json("feed", "status")["feeds"][0]["audit"]


def test_renames_links_and_every_writer_of_a_busy_log_are_told_as_they_were(start):
    site = start(3)
    site.cairn("feed", "enable", "/v", "--audit")
    mount = site.mount("shared", "-o", "allow_other")
    run("env", "-C", mount / "v", "sh", "-c", "mkdir p; touch p/f; mv p q; ln -s q link; umask 0; echo > log")

    def append():
        for uid in (1001, 1002):
            run("env", "-C", mount / "v", "setpriv", f"--reuid={uid}", "sh", "-c", "echo >> log")
        return site.json("feed", "status")["feeds"][0]["changes"]

    for _ in range(2):  # the other file is told once at most
        before = append()
        site.expect(lambda: append() > before)
    assert {change["actor"]["uid"] for change in search(site, "/v/log")} == {0, 1001, 1002}
    for path in ("/v/p", "/v/p/f"):
        assert [change["path"] for change in search(site, path, "--kind=renamed,removed")] == ["/v/q"]
    assert [change["path"] for change in search(site, "/v/link")] == ["/v/link"]
    site.cairn("umount", mount)


def test_removals_by_a_rename_or_after_a_move_are_found(start):
    site = start(3)
    (site.top / "old").symlink_to("anywhere")
    site.cairn("feed", "enable", "/v", "--audit")
    site.cairn("mkdir", "-p", "/v/top/p")
    site.cairn("touch", "/v/a", "/v/new", "/v/top/p/f", "/v/top/p/g")
    first, = search(site, "/v/a", "--kind=created")
    for command in ("mv /v/new /v/a", "mv -T /v/a /v/old", "mv /v/top/p /v/q", "mv /v/q /v/r", "rm /v/r/g",
                    "rm -r /v/r", "mkdir /v/q /v/r", "touch /v/q/f /v/r/f", "rm /v/q/f /v/r/f"):
        site.cairn(*command.split())
    replaced, = search(site, "/v/a", "--kind=removed")
    assert (replaced["kind"], replaced["path"], replaced["inode"]) == ("removed", "/v/a", first["inode"])
    assert replaced["actor"]["client"].endswith(":cairn-mv")
    expected = {"/v/top/p/f": ["/v/r/f"], "/v/top/": ["/v/r/g", "/v/r/f", "/v/r"], "/v/new": []}
    for path, removed in expected.items():
        found = search(site, path, "--kind=removed", "--after=yesterday")
        assert [change["path"] for change in found] == removed
    unclear = site.attempt("feed", "search", "/v/old", "--kind=removed")
    assert "may have replaced a file: 1" in unclear.stderr
