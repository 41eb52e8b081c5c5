#!/usr/bin/env python3
"""`cairn up --masters`: one mounted cluster grows from one master to several, and returns."""

import json
import os
import time

from harness import Cluster, attempt, main, require, run, wait_until

ETCD = {"etcd1", "etcd2", "etcd3"}
TWO = {"master1", "master2"}


def check(group: Cluster, servers: set[str]) -> None:
    """Exactly these run and have data, and the mount still writes to its file."""
    parts = group.json("status")["local"]["parts"]
    running = {part["name"] for part in parts if part["state"] == "running"}
    require(running == servers | {"cs1", "mount"}, f"running: {running}")
    stored = set(os.listdir(group.data("")))
    require(stored == servers | {"cs1", "cluster-key"}, f"data directories: {stored}")
    require(all(group.log(name) for name in servers), "a log is empty")
    layout = json.loads((group.directory / "cluster.json").read_text())
    require(layout["format"] == (1 if servers == {"master"} else 2), f"layout: {layout}")
    with open(group.directory / "mnt/file", "r+") as file:
        require(file.read().startswith("kept"), "the file changed")
        file.write(".")
        file.flush()
        os.fsync(file.fileno())


def a_missing_etcd_is_named_before_anything_is_made(group: Cluster) -> None:
    result = attempt("env", "PATH=/absent", *group.command(), "up", "--masters", "3")
    require(result.returncode > 0 and "etcd-server" in result.stderr, str(result))
    require(not group.directory.exists(), "the directory was made")


def one_master_becomes_several(group: Cluster) -> None:
    os.environ["ETCD_NAME"] = "other"  # etcd refuses to start if a variable repeats a flag
    group.require_refusal("no-such-flag", "up", "--chunkservers", "1", "--master-flag=--no-such-flag")
    group.cairn("up", "--chunkservers", "1", "--mount", group.directory / "mnt")
    (group.directory / "mnt/file").write_text("kept")
    group.require_refusal("unknown part", "up", "--only", "master2")
    group.require_refusal("does not go with", "up", "--masters", "2", "--only", "cs1")
    group.cairn("up", "--masters=2")
    group.require_refusal("unknown part", "up", "--only", "etcd4")
    group.cairn("up", "--only", "master3")
    roles = group.roles()
    require(sorted(roles.values()) == ["leader", "standby", "standby"], f"`up` returned early: {roles}")
    check(group, ETCD | TWO | {"master3"})


def a_master_is_removed(group: Cluster) -> None:
    obstacle = group.data("master3") / "meta/obstacle"  # interrupts the deletion
    (obstacle / "inner").mkdir(parents=True)
    run("mount", "--bind", "-o", "ro", obstacle, obstacle)
    group.require_refusal("Read-only", "up", "--masters", "2")
    require(not group.data("master3").exists(), "half a store kept its name")
    run("umount", *group.data("").glob("*/meta/obstacle"))
    group.cairn("up", "--masters=2")
    require(set(group.roles()) == TWO, f"masters: {group.roles()}")
    check(group, ETCD | TWO)


def a_wiped_etcd_member_counts_for_the_quorum_again(group: Cluster) -> None:
    group.wipe("etcd2")
    group.cairn("up", "--only", "etcd2")
    require(not list(group.directory.glob("*/etcd2.err")), "a later failure would quote etcdctl's output")
    group.cairn("down", "--only", "etcd1")
    (group.directory / "mnt/with-etcd2").mkdir()


def everything_restarts(group: Cluster) -> None:
    pids = [group.pid(name) for name in TWO | ETCD - {"etcd1"}]
    require("killed" not in group.cairn("down"), "a part ignored SIGTERM")
    group.cairn("up")
    require(not any(os.path.exists(f"/proc/{pid}") for pid in pids), "a part outlived `cairn down`")
    check(group, ETCD | TWO)


def the_printed_steps_recover_a_lost_etcd(group: Cluster) -> None:
    group.require_refusal("nothing to recover", "up", "--recover", "--yes")
    [behind] = group.standbys(1)
    group.cairn("down", "--only", behind)
    (group.directory / "mnt/in-one-store").mkdir()
    group.wipe("etcd1", "etcd2")
    group.require_refusal("etcd1 and etcd2 have lost their data", "up")
    group.wipe("etcd3")
    group.cairn("up", "--only", "etcd1")
    time.sleep(2)  # a leader may answer for so long after its last write to etcd
    result = group.attempt("up")
    steps = [line for line in result.stderr.splitlines() if line.startswith("  ")]
    require("cannot join" in result.stderr and len(steps) == 1, str(result))
    group.require_refusal("--yes", "up", "--recover")
    run("sh", "-ec", steps[0] + " --yes")
    group.cairn("stat", "/in-one-store")
    require(bool(list(group.data(behind).glob("meta.old-*/CURRENT"))), "the other store was not kept")
    check(group, ETCD | TWO)


def a_backup_is_restored_on_all_masters(group: Cluster) -> None:
    group.cairn("master", "backup", group.directory / "backup")
    group.cairn("mkdir", "/after-the-backup")
    group.cairn("down")
    group.cairn("up", "--recover", "--from", group.directory / "backup", "--yes")
    require(group.attempt("stat", "/after-the-backup").returncode != 0, "a newer store was used")
    check(group, ETCD | TWO)


def an_open_cluster_returns_from_the_copies_on_its_disks(group: Cluster) -> None:
    other = Cluster(group.directory.with_name("open"), group.binaries)
    with other.running("--open", "--chunkservers=1"):
        other.cairn("mkdir", "/kept")
        index = other.json("status")["log_index"]

        def copied() -> bool:
            shown = run(group.binaries / "cairn-master", "--data", other.directory / "none/none",
                        "--show-copies", other.data("cs1"))
            return any(each["log_index"] >= int(index) for each in json.loads(shown)["copies"])

        require(wait_until(copied, 60, 0.5), "no copy has the change")
        other.wipe("master")
        other.cairn("up", "--recover", "--yes")
        other.cairn("stat", "/kept")


def several_masters_become_one(group: Cluster) -> None:
    group.cairn("up", "--masters=1")
    check(group, {"master"})


if __name__ == "__main__":
    main(a_missing_etcd_is_named_before_anything_is_made, one_master_becomes_several, a_master_is_removed,
         a_wiped_etcd_member_counts_for_the_quorum_again, everything_restarts,
         the_printed_steps_recover_a_lost_etcd, a_backup_is_restored_on_all_masters,
         an_open_cluster_returns_from_the_copies_on_its_disks, several_masters_become_one, etcd=True)
