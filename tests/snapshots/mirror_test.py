#!/usr/bin/env python3
"""`cairn mirror`, mostly between volumes of one cluster. Usage: mirror_test.py FOLDER-OF-PROGRAMS"""

import json
import os
import subprocess

from harness import MIB, Cluster, main, require, run, wait_until
from model_test import require_equal
from stream_builder import DIRECTORY, REGULAR, SYMLINK, data, header, inode, stream


def between(cluster, source, target, verb="run"):
    return "mirror", verb, f"/{source}", "--to", f"{cluster.masters()}/{target}"


def update(cluster, source, target, *flags):
    sent = cluster.json(*between(cluster, source, target), "--once", *flags)
    require_equal(cluster.top / source, cluster.top / target)
    return sent


def spawn(cluster, *arguments):
    return subprocess.Popen(cluster.command(*arguments, "--quiet"), stdin=subprocess.DEVNULL,
                            stderr=subprocess.PIPE, text=True)


def mirrors(cluster, volume):
    return cluster.json("mirror", "status", f"/{volume}")["mirrors"]


def snapshots(cluster, volume):
    return [one["name"] for one in cluster.json("snapshot", "list", f"/{volume}")["snapshots"]]


def start_slow_transfer(cluster, name, *flags):
    (cluster.top / "a" / name).write_bytes(os.urandom(16 * MIB))
    running = spawn(cluster, *between(cluster, "a", "b"), "--once", "--rate", "1MiB/s", *flags)
    require(wait_until(lambda: mirrors(cluster, "b")[0]["state"] == "sending"), "no progress is reported")
    return running


def start(cluster):
    cluster.cairn("up", "--no-mount", "--metrics")
    for name in "abc":
        cluster.cairn("volume", "create", name)
    cluster.top = cluster.mount("mnt")
    (cluster.top / "a/dir").mkdir()
    (cluster.top / "a/dir/file").write_bytes(os.urandom(MIB))


def a_refused_mirror_changes_nothing(cluster):
    (cluster.top / "b/own").write_text("own")
    for reason, target, flags in (("--force", "b", ()), ("source itself", "a", ()),
                                  ("volume create", "missing", ()), ("root of a volume", "a/dir", ()),
                                  ("--rate", "c", ("--rate", "5")), ("--every", "c", ("--every", "0")),
                                  ("--keep", "c", ("--keep", "0"))):
        cluster.require_refusal(reason, *between(cluster, "a", target), *flags)
    reader = cluster.join("reader", "host", "--volume", "c:ro")
    cluster.require_refusal("read", *between(cluster, "a", "c"), "--to-identity", str(reader))
    cluster.require_refusal("writable already", "mirror", "promote", "/b")
    cluster.require_refusal("in common", *between(cluster, "a", "b", "verify"))
    require(cluster.json("status")["snapshots"] == [], "a mirror, a snapshot or a read-only flag is left")


def only_changes_travel_and_old_snapshots_go(cluster):
    require(update(cluster, "a", "b", "--force")["data_bytes"] == MIB, "the first copy")
    names = []
    for old, new in (("dir", "moved"), ("moved", "dir")):
        (cluster.top / "a" / old).rename(cluster.top / "a" / new)
        sent = update(cluster, "a", "b")
        require(sent["changed"] and sent["data_bytes"] == 0, f"a rename: {sent}")
        names.append(sent["snapshot"])
    require(not update(cluster, "a", "b")["changed"], "an idle volume was sent")
    require((snapshots(cluster, "a"), snapshots(cluster, "b")) == (names[1:], names), "retention")
    require([one["count"] for one in cluster.json("status")["snapshots"]] == [1, 2], "the counts in status")
    require(names[0] not in cluster.cairn("events"), "routine snapshots fill the event log")
    cluster.require_refusal("mirror demote", *between(cluster, "b", "a"), "--force")
    cluster.require_refusal("mirror forget", *between(cluster, "c", "b"), "--force")


def a_stopped_transfer_resumes_inside_a_file(cluster):
    running = start_slow_transfer(cluster, "big")
    cluster.require_refusal("feeds it", *between(cluster, "a", "b"), "--once")
    require(wait_until(lambda: int(mirrors(cluster, "b")[0]["sent_bytes"]) >= 4 * MIB), "it stalls")
    running.terminate()
    require(running.wait() == 130 and not (cluster.top / "b/big").exists(), running.stderr.read())
    (cluster.top / "a/later").touch()
    sent = update(cluster, "a", "b")
    require(sent["resumed"] and 0 < sent["data_bytes"] < 16 * MIB, f"it started over: {sent}")


def a_transfer_that_fits_the_buffers_resumes_on_a_slow_link(cluster):
    def carried():
        return json.loads(run("tc", "-s", "-j", "qdisc", "show", "dev", "lo"))[0]["bytes"]

    (cluster.top / "a/slow").write_bytes(os.urandom(8 * MIB))
    cluster.cairn("stat", "/a/slow")  # so that the third replica is complete, too
    run("tc", "qdisc", "add", "dev", "lo", "root", "tbf", "rate", "32mbit", "burst", "256k", "limit", "1m")
    running = spawn(cluster, *between(cluster, "a", "b"), "--once")
    # Of at least 32: the source's 8, more if reads are hedged, and three copies.
    require(wait_until(lambda: carried() > 20 * MIB, pause_s=0.05), "it stalls")
    running.terminate()
    require(running.wait() == 130, running.stderr.read())
    run("tc", "qdisc", "del", "dev", "lo", "root")
    sent = update(cluster, "a", "b")
    require(sent["resumed"] and sent["data_bytes"] < 8 * MIB, f"it started over: {sent}")
    (cluster.top / "a/slow").unlink()
    update(cluster, "a", "b")


def promotion_shuts_the_source_out(cluster):
    (cluster.top / "a/big").unlink()
    running = start_slow_transfer(cluster, "unsent", "--force")
    cluster.cairn("mirror", "promote", "/b")
    (cluster.top / "b/big").unlink()
    require(running.wait() == 1 and "promoted" in running.stderr.read(), "the transfer went on")
    cluster.require_refusal("promoted", *between(cluster, "a", "b"), "--force")
    require(not (cluster.top / "b/unsent").exists(), "half a snapshot shows")
    require(any("promoted" in text for text in cluster.json("status")["warnings"]), "no warning")
    require(wait_until(lambda: "\ncairn_master_mirrors_behind 1" in cluster.metrics()), "no metric")
    require('cairn_master_mirror_lag_seconds{end="source"' in cluster.metrics(), "no lag")


def failback_sends_only_changes_and_loses_no_write(cluster):
    cluster.cairn("mirror", "demote", "/a")
    cluster.require_refusal("--force", *between(cluster, "b", "a"), "--once")
    with open(cluster.top / "b/open", "wb", buffering=0) as file:
        file.write(b"buffered")
        cluster.cairn("mirror", "demote", "/b")
        late = subprocess.run(["echo", "late"], stdout=file, stderr=subprocess.PIPE, text=True)
        require("Read-only" in late.stderr, f"an open file is still writable: {late}")
    require(update(cluster, "b", "a", "--force")["data_bytes"] == len("buffered"), "failback")
    cluster.cairn("mirror", "promote", "/a")
    require(not update(cluster, "a", "b")["changed"], "the two are equal")


def a_snapshot_beyond_the_quota_does_not_block_later_ones(cluster):
    cluster.cairn("volume", "set", "b", "--quota", "2MiB")
    (cluster.top / "a/big").write_bytes(os.urandom(4 * MIB))
    cluster.require_refusal("quota", *between(cluster, "a", "b"), "--once")
    (cluster.top / "a/big").unlink()
    update(cluster, "a", "b")
    require([one["state"] for one in mirrors(cluster, "b")] == ["ok"], "the failure is still shown")


def a_refused_transfer_is_not_repeated_at_once(cluster):
    (cluster.top / "c/staged").write_bytes(os.urandom(3 * MIB))
    running = spawn(cluster, *between(cluster, "a", "b"), "--every", "1s", "--rate", "2MiB/s")
    for name in ("first", "second"):  # the second arrives after a whole pass has succeeded
        (cluster.top / "a" / name).touch()
        require(wait_until((cluster.top / "b" / name).exists), "the mirror does not run")
    cluster.cairn("clone", "/c/staged", "/a/big")
    warning = running.stderr.readline()
    running.terminate()
    running.wait()
    require("quota" in warning and int(warning.split()[-2]) >= 10, warning)
    for name in ("a/big", "c/staged"):
        (cluster.top / name).unlink()


def a_target_takes_policies_of_its_own(cluster):
    cluster.cairn("volume", "set", "b", "--replicas", "2")
    cluster.cairn("policy", "set", "/b/dir", "--replicas", "3")
    update(cluster, "a", "b")
    require(mirrors(cluster, "b")[0]["every_seconds"] == 1, "--once made it forget the interval")


def a_running_mirror_outlives_the_master_and_a_verify(cluster):
    running = spawn(cluster, *between(cluster, "a", "b"), "--every", "1s", "--keep", "1")
    verifying = spawn(cluster, *between(cluster, "a", "b", "verify"), "--rate", "400KiB/s")

    def verified():
        (cluster.top / "a/later").touch()
        return verifying.poll() is not None

    require(wait_until(verified) and verifying.returncode == 0, verifying.stderr.read())
    cluster.kill("master")
    cluster.cairn("up", "--only", "master")
    (cluster.top / "a/restarted").touch()
    require(wait_until((cluster.top / "b/restarted").exists), "the mirror has stopped")
    running.terminate()
    require(running.wait() == 0, running.stderr.read())


def a_target_feeds_another_until_that_is_forgotten(cluster):
    update(cluster, "b", "c")
    (cluster.top / "a/chained").write_text("x")
    update(cluster, "a", "b")
    sent = update(cluster, "b", "c")
    require(sent["data_bytes"] == 1, f"{sent}")
    cluster.cairn("mirror", "forget", "/c", sent["id"])
    cluster.require_refusal("no mirror", "mirror", "forget", "/c", sent["id"])
    require(cluster.json("mirror", "status", "/c") == {"mirrors": [], "read_only": ["/c"]}, "forget")
    cluster.require_sound()


def verify_finds_differences(cluster):
    for name in (b"x", b"y"):  # two streams that claim to be the same snapshot
        path = cluster.scratch / "stream"
        path.write_bytes(stream(
            header(b"same"), inode(0, DIRECTORY), inode(1, DIRECTORY, (0, b"d")),
            inode(2, REGULAR, (1, b"sparse"), size=1 << 40), data(1 << 39, name),
            inode(3, REGULAR, (1, name)), inode(4, SYMLINK, (0, b"link"), target=name),
            inode(5, REGULAR, (0, b"size"), size=name[0]), inode(6, REGULAR, (0, b"equal"), size=9)))
        cluster.cairn("snapshot", "receive", "/" + name.decode(), path)
    (cluster.top / "y/new").touch()
    result = cluster.attempt(*between(cluster, "x", "y", "verify"), "--json")
    require(result.returncode == 6, f"{result}")
    found = {one["path"]: one["difference"] for one in json.loads(result.stdout)["differences"]}
    require("has changed" in found.pop(".") and found == {
        "./d/sparse": f"content differs at byte {1 << 39}", "./d/x": "only in the source",
        "./d/y": "only in the target", "./link": "link target differs", "./size": "size differs"}, f"{found}")


def an_open_target_needs_a_flag(cluster):
    far = Cluster(cluster.scratch / "far", cluster.binaries)
    far.cairn("up", "--no-mount", "--open")
    far.cairn("volume", "create", "a")
    command = "mirror", "run", "/a", "--to", far.masters(), "--once"
    cluster.require_refusal("--allow-plaintext", *command)
    cluster.cairn(*command, "--allow-plaintext")
    require(far.cairn("cat", "/a/open") == "buffered", "the copy")


if __name__ == "__main__":
    main(start, a_refused_mirror_changes_nothing, only_changes_travel_and_old_snapshots_go,
         a_stopped_transfer_resumes_inside_a_file, a_transfer_that_fits_the_buffers_resumes_on_a_slow_link,
         promotion_shuts_the_source_out, failback_sends_only_changes_and_loses_no_write,
         a_snapshot_beyond_the_quota_does_not_block_later_ones,
         a_refused_transfer_is_not_repeated_at_once, a_target_takes_policies_of_its_own,
         a_running_mirror_outlives_the_master_and_a_verify, a_target_feeds_another_until_that_is_forgotten,
         verify_finds_differences, an_open_target_needs_a_flag)
