#!/usr/bin/python3
"""tails_fixture.py BIN_DIR: writes 7a85b669.tar.xz with the programs of that commit. Needs root.

The archive holds three killed masters whose tails have changes that etcd lacks, settings of the cluster and
of a bucket, a Kubernetes claim, and expected.json: what those programs showed. Its keys protect nothing.
Never remake it with a later build.
"""

import contextlib
import json
import os
import subprocess
from collections.abc import Iterator
from typing import Any

import fixture
from fixture import HOME, MOUNT, content
from harness import require, wait_until
from harness.csi import Plugin, outcome
from harness.s3 import Bucket, S3Cluster
from make_fixture import remount, write
from secure_fixture import answer
from storage_fixture import describe_objects, open_bucket

ARCHIVE = fixture.ARCHIVE.with_name("7a85b669.tar.xz")
LATE_NAMES = [str(number) for number in range(5)]  # in /late, and not in etcd
LATE_VALUE = content("late", 10_000)  # a piece of several blocks
PART = content("part", 4096) * 2048  # of a size that the object shares
# As in fixture.py.
STABLE_ANSWERS = ["policy get /pods/csi/claims/claim", "quota list"]
CHANGING_ANSWERS = ["status", "master list", "config show", "disk list"]


def await_tails(site: S3Cluster) -> None:
    require(wait_until(lambda: "every master's synced tail" in site.cairn("master", "list")), "no tails")


@contextlib.contextmanager
def controller(site: S3Cluster) -> Iterator[Plugin]:
    plugin = Plugin(HOME / "run/csi.sock")
    with subprocess.Popen([site.binaries / "cairn-csi", "controller", "--socket", plugin.socket,
                           "--volume=pods", "--identity", HOME / "provisioner"]) as process:
        try:
            require(wait_until(lambda: outcome(plugin.call, "Probe") == "OK"), "the controller did not start")
            yield plugin
        finally:
            process.terminate()


def claim(plugin: Plugin) -> str:
    return plugin.create("claim", replicas="2", inodes="100")


def snapshot(plugin: Plugin, volume: str) -> str:
    def ask() -> Any:
        return plugin.settled("CreateSnapshot", name="kept", source_volume_id=volume).snapshot

    require(wait_until(lambda: ask().ready_to_use), "the snapshot is not ready")
    return ask().snapshot_id


def make_claim(site: S3Cluster) -> dict[str, str]:
    site.cairn("volume", "create", "pods")
    token = site.cairn("token", "create", "--role=host", "--volume=pods", "--provisioner")
    site.cairn("join", token.strip(), "--identity", HOME / "provisioner")
    with controller(site) as plugin:
        volume = claim(plugin)
        write("pods/csi/claims/claim/data/file", 100_000)
        return {"claim": volume, "snapshot": snapshot(plugin, volume)}


def describe_bucket(bucket: Bucket) -> dict[str, Any]:
    return {"cors": bucket.get_bucket_cors()["CORSRules"], "policy": bucket.get_bucket_policy()["Policy"],
            "lifecycle": bucket.get_bucket_lifecycle_configuration()["Rules"],
            "objects": describe_objects(bucket)}


def make_bucket(site: S3Cluster) -> dict[str, Any]:
    site.cairn("volume", "create", "objects")
    os.chown(MOUNT / "objects", 1000, 1000)
    key = site.json("s3", "key", "create", "writer", "--volume=objects", "--uid=1000")
    site.cairn("s3", "public", "allow", "objects")
    bucket = open_bucket(site, key)
    bucket.create_bucket()
    bucket.complete_multipart_upload(**bucket.upload("joined", PART, b"end")[1])
    require(wait_until(lambda: not list(bucket.path.rglob("0000?"))), "the parts stay")
    bucket.put_bucket_cors(CORSConfiguration={"CORSRules": [
        {"AllowedOrigins": ["https://app.example"], "AllowedMethods": ["GET"]}]})
    bucket.put_bucket_lifecycle_configuration(LifecycleConfiguration={"Rules": [
        {"ID": "logs", "Status": "Enabled", "Filter": {"Prefix": "logs/"}, "Expiration": {"Days": 7}}]})
    bucket.put_bucket_policy(Policy=json.dumps({"Statement": [
        {"Effect": "Deny", "Principal": "*", "Action": "s3:*", "Resource": "arn:aws:s3:::album/closed/*"}]}))
    described = describe_bucket(bucket)
    with site.gateways[0].process as gateway:
        gateway.terminate()
    return {"key": key, "bucket": described}


def crash_ahead_of_etcd(site: S3Cluster) -> None:
    await_tails(site)
    (MOUNT / "late").mkdir()  # the first piece goes to etcd too
    for member in site.addresses("etcd"):
        site.freeze(member)
    for name in LATE_NAMES:
        (MOUNT / "late" / name).mkdir()
    os.setxattr(MOUNT / "late", "user.late", LATE_VALUE)
    site.kill("mount", *(f"{kind}{number}" for kind in ("master", "etcd", "cs") for number in "123"))


def make(site: S3Cluster) -> None:
    site.cairn("up", "--masters=3", "--mount", MOUNT, "--master-flag=--session-lease-ms=6000")
    site.cairn("config", "set", "sync-rate", "50MiB/s")
    expected: dict[str, Any] = make_claim(site)
    site.cairn("down")  # puts the above into RocksDB's tables, and completes the disks' chunk lists
    site.cairn("up")
    site.cairn("config", "set", "max-sessions", "777")
    expected |= make_bucket(site)
    remount(site)
    await_tails(site)
    expected |= {
        "tree": fixture.describe_tree(),
        "answers": {command: answer(site, command) for command in STABLE_ANSWERS + CHANGING_ANSWERS},
    }
    (HOME / "expected.json").write_text(json.dumps(expected, indent=1))
    crash_ahead_of_etcd(site)
    fixture.pack(ARCHIVE, "provisioner")


if __name__ == "__main__":
    fixture.generate(ARCHIVE, make, S3Cluster)
