#!/usr/bin/env python3
"""Several masters that share no disk: each needs the cluster key, and none serves as open without it."""

import json
import shutil
import subprocess

from harness import attempt, main, require, run, wait_until

ETCD = "127.0.0.1:2379"
ADDRESSES = {f"m{n}": f"127.0.0.1:{9400 + n}" for n in (1, 2, 3)}
running = {}


def data(cluster, name):
    return cluster.directory / name / "data"


def start(cluster, name, *options):
    running[name] = subprocess.Popen([
        cluster.binaries / "cairn-master", "--data", data(cluster, name), "--name", name, "--etcd", ETCD,
        "--listen", ADDRESSES[name], "--log-file", cluster.directory / "log" / name, *options])


def stop(*names):
    """One at a time: a standby that outlives its leader takes over, and then has the newer store."""
    for name in names:
        running[name].terminate()
        require(running.pop(name).wait() == 0, f"{name} failed")


def offline(cluster, name, command):
    return attempt(cluster.binaries / "cairn-master", "--data", data(cluster, name), "--etcd", ETCD, command)


def cairn(cluster, name, *words, how=run):
    return how(cluster.binaries / "cairn", "--master", ADDRESSES[name],
               "--admin-token-file", data(cluster, name) / "admin-token", *words)


def await_master(cluster, asked, name, role, detail=""):
    listed = []

    def reached():
        answer = cairn(cluster, asked, "master", "list", "--json", how=attempt)
        listed[:] = json.loads(answer.stdout or "{}").get("masters", [])
        return any(m["name"] == name and m["role"] == role and detail in m["detail"] for m in listed)

    require(wait_until(reached, 60), f"{name} did not become {role} ({detail}): {listed}")


def copy_key(cluster, source, target):
    shutil.copy(data(cluster, source) / "cluster-key", data(cluster, target))


def require_enforced(cluster, name):
    require("enforced" in cairn(cluster, name, "security", "status"), f"{name} is not enforced")


def three_empty_masters_make_one_authority(cluster):
    (cluster.directory / "log").mkdir(parents=True)
    subprocess.Popen([shutil.which("etcd"), "--data-dir", cluster.scratch / "etcd"], env={},
                     stderr=subprocess.DEVNULL)
    for name in ADDRESSES:
        start(cluster, name, "--secure")

    def holders():
        return [name for name in ADDRESSES if (data(cluster, name) / "cluster-key").exists()]

    require(wait_until(holders), "nobody founded the cluster")
    founder = holders()[0]
    joins, copies = (name for name in ADDRESSES if name != founder)
    for name in (joins, copies):
        await_master(cluster, founder, name, "seeding", "no cluster key")
    require(holders() == [founder], "there are several keys")
    token = cairn(cluster, founder, "token", "create", "--role", "master").strip()
    run(cluster.binaries / "cairn", "join", token, "--identity", cluster.directory / joins)
    copy_key(cluster, founder, copies)
    for name in (joins, copies):
        await_master(cluster, founder, name, "standby")
    cairn(cluster, founder, "master", "handover", joins)
    require_enforced(cluster, joins)
    stop(*ADDRESSES)
    for name in ADDRESSES:
        shutil.rmtree(cluster.directory / name)
    run("etcdctl", "--endpoints", ETCD, "del", "--prefix", "/cairn/")


def enabling_does_not_lose_failover_silently(cluster):
    start(cluster, "m1")
    await_master(cluster, "m1", "m1", "leader")
    start(cluster, "m2", "--secure")  # it joins an open cluster all the same
    await_master(cluster, "m1", "m2", "standby")
    refusal = cairn(cluster, "m1", "security", "enable", how=attempt)
    require(refusal.returncode == 1 and "m2 cannot take over" in refusal.stderr, str(refusal))
    require("open" in cairn(cluster, "m1", "security", "status"), "the refusal changed the mode")
    cairn(cluster, "m1", "security", "enable", "--force")
    cairn(cluster, "m1", "security", "enforce")
    await_master(cluster, "m1", "m2", "blocked", "no cluster key")
    require("no cluster key" in cairn(cluster, "m1", "status", how=attempt).stdout, "the status is silent")
    stop("m1")
    copy_key(cluster, "m1", "m2")
    await_master(cluster, "m2", "m2", "leader")
    require_enforced(cluster, "m2")


def an_empty_standby_learns_that_the_cluster_is_secure(cluster):
    start(cluster, "m3")
    await_master(cluster, "m2", "m3", "seeding", "no cluster key")
    answer = cairn(cluster, "m3", "master", "list", how=attempt)
    require(answer.returncode > 0 and "no cluster key" in answer.stderr, str(answer))
    copy_key(cluster, "m2", "m3")
    await_master(cluster, "m2", "m3", "standby")


def a_new_authority_shuts_out_the_old_key(cluster):
    stop("m3", "m2")
    require("--leave-etcd" in offline(cluster, "m2", "--new-authority").stderr, "it bypassed the log")
    for command in ("--leave-etcd", "--new-authority"):
        result = offline(cluster, "m2", command)
        require(result.returncode == 0, str(result))
    start(cluster, "m2")
    start(cluster, "m3")
    await_master(cluster, "m2", "m3", "seeding", "does not fit")
    copy_key(cluster, "m2", "m3")
    await_master(cluster, "m2", "m3", "standby")
    cairn(cluster, "m3", "master", "verify")


def identities_outlive_etcd(cluster):
    token = cairn(cluster, "m2", "token", "create", "--role", "admin").strip()
    identity = cluster.scratch / "identity"
    cairn(cluster, "m3", "join", token, "--identity", identity)
    stop("m3", "m2")
    run("etcdctl", "--endpoints", ETCD, "del", "--prefix", "/cairn/")
    result = offline(cluster, "m2", "--recover-etcd")
    require(result.returncode == 0, str(result))
    start(cluster, "m2")
    start(cluster, "m3")
    await_master(cluster, "m2", "m3", "standby")
    require("enforced" in run(cluster.binaries / "cairn", "--identity", identity, "security", "status"),
            "the cluster is not enforced")


if __name__ == "__main__":
    main(three_empty_masters_make_one_authority, enabling_does_not_lose_failover_silently,
         an_empty_standby_learns_that_the_cluster_is_secure, a_new_authority_shuts_out_the_old_key,
         identities_outlive_etcd, etcd=True)
