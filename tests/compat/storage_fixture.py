#!/usr/bin/python3
"""storage_fixture.py BIN_DIR: writes 8859c7ae.tar.xz with the programs of that commit. Needs root.

The archive holds a killed cluster with shared blocks, fragments, S3 objects and a trimmed queue, and
expected.json: what those programs showed. Its keys protect nothing. Never remake it with a later build.
"""

import json
import os
from typing import Any

import fixture
from fixture import HOME, MOUNT, content
from harness import MIB, require, wait_until
from harness.s3 import Bucket, Gateway, S3Cluster, sha256
from make_fixture import remount, write
from secure_fixture import answer, describe_snapshot, pipe

ARCHIVE = fixture.ARCHIVE.with_name("8859c7ae.tar.xz")
COLD = {"coded": "cold_code=2+2", "packed": "cold_compress=zstd", "both": "cold_code=2+2,cold_compress=zstd"}
COLD_BYTES = MIB + 5000
PART = content("part", 4096) * 1280  # the smallest that another part may follow
RECORDS = [f"job {number} " + "x" * 30_000 for number in range(8)]
# As in fixture.py.
STABLE_ANSWERS = ["policy get /both", "s3 key list", "record status /team/jobs", "record read /team/jobs",
                  "snapshot list /team", "snapshot diff /team one two"]
CHANGING_ANSWERS = ["status", "volume list", "chunk explain /both/file"]


def open_bucket(site: S3Cluster, key: Any) -> Bucket:
    site.gateways.clear()
    return Bucket(Gateway(site).client(key), "album", MOUNT / "objects/album")


def describe_objects(bucket: Bucket) -> dict[str, Any]:
    objects = {}
    for key in bucket.keys():
        got = bucket.get_object(Key=key, ChecksumMode="ENABLED")
        del got["ResponseMetadata"]
        objects[key] = got | {"Body": sha256(got["Body"].read()),
                              "LastModified": got["LastModified"].timestamp(),
                              "Tags": bucket.get_object_tagging(Key=key)["TagSet"]}
    return objects


def is_cold(site: S3Cluster, name: str) -> bool:
    return all("fragment" in member for member in site.json("chunk", "explain", f"/{name}/file")["members"])


def make_cold_files(site: S3Cluster) -> None:
    for name, policy in COLD.items():
        site.cairn("mkdir", f"/{name}")
        write(f"{name}/file", COLD_BYTES)
        site.cairn("policy", "set", f"/{name}", f"cold_after=1s,{policy}")
    require(wait_until(lambda: all(is_cold(site, name) for name in COLD)), "the files did not cool")


def make_history(site: S3Cluster) -> None:
    site.cairn("volume", "create", "team")
    write("team/image", 1_200_000)  # the fork of a small chunk would be a copy
    site.cairn("policy", "set", "/team", "chunk_bytes=128KiB")
    pipe(site, RECORDS, "record", "append", "--sync", "/team/jobs")
    site.cairn("snapshot", "create", "/team", "one")
    site.cairn("snapshot", "hold", "/team", "one")
    write("team/image", 5000, offset=130_001)


def change_history(site: S3Cluster) -> None:
    site.cairn("record", "read", "/team/jobs", "--consumer=billing", "--limit=5")
    site.cairn("record", "trim", "/team/jobs", "--consumed")
    site.cairn("record", "read", "/team/jobs", "--consumer=billing", "--limit=1")
    pipe(site, ["last"], "record", "append", "--sync", "/team/sealed")
    site.cairn("record", "seal", "/team/sealed")
    site.cairn("snapshot", "create", "/team", "two")
    site.cairn("clone", "/team/image", "/team/clone")
    write("team/clone", 100, offset=9000)
    write("team/image", 100, offset=50_000)
    require(site.json("snapshot", "list", "/team")["volumes"][0]["snapshot_bytes"] < MIB, "nothing is shared")


def make_objects(site: S3Cluster) -> dict[str, Any]:
    site.cairn("volume", "create", "objects")
    os.chown(MOUNT / "objects", 1000, 1000)
    keys = {name: site.json("s3", "key", "create", name, "--volume=objects", "--uid=1000", *options)
            for name, *options in (["writer"], ["reader", "--read-only"], ["revoked"])}
    site.cairn("s3", "key", "revoke", "revoked")
    bucket = open_bucket(site, keys["writer"])
    bucket.create_bucket()
    bucket.put("a/größe", content("object", 70_000), ContentType="image/png", CacheControl="no-cache",
               Metadata={"camera": "one"}, Tagging="year=2026", ChecksumAlgorithm="SHA256")
    bucket.put("empty/")
    bucket.copy_object(Key="copy", CopySource="album/a/größe")
    bucket.complete_multipart_upload(**bucket.upload("joined", b"one part")[1])
    upload = bucket.upload("unfinished", PART)[1]
    objects = describe_objects(bucket)
    site.gateways[0].process.terminate()
    site.gateways[0].process.wait()
    return {"keys": keys, "upload": upload, "objects": objects}


def make(site: S3Cluster) -> None:
    site.cairn("up", "--chunkservers=4", "--mount", MOUNT, "--master-flag=--session-lease-ms=6000")
    make_cold_files(site)
    make_history(site)
    site.cairn("down")  # puts the above into RocksDB's tables
    site.cairn("up")
    change_history(site)
    expected = make_objects(site)
    remount(site)
    expected |= {
        "tree": fixture.describe_tree(),
        "snapshots": {name: describe_snapshot(name) for name in ("one", "two")},
        "answers": {command: answer(site, command) for command in STABLE_ANSWERS + CHANGING_ANSWERS},
    }
    (HOME / "expected.json").write_text(json.dumps(expected, indent=1))
    site.kill("mount", "master", *site.addresses("cs"))
    fixture.pack(ARCHIVE)


if __name__ == "__main__":
    fixture.generate(ARCHIVE, make, S3Cluster)
