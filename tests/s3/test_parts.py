"""Completing an upload shares its parts' chunks, and takes their quota."""

import glob
import hashlib
import os

import pytest
from harness import MIB, wait_until
from harness.s3 import outcome


def chunks(site, *paths):
    return [chunk for path in paths
            for chunk in site.json("chunk", "explain", "--all", f"/v/{path.relative_to(site.top)}")]


def complete(site, bucket, whole, parts):
    bucket.complete_multipart_upload(**whole)
    assert wait_until(lambda: not glob.glob(f"{bucket.path}/**/0000?", recursive=True, include_hidden=True))
    assert hashlib.md5(bucket.get(whole["Key"])).digest() == hashlib.md5(b"".join(parts)).digest()
    site.require_sound()


def test_parts_become_the_object_which_turns_cold(site, bucket):
    parts = [os.urandom(size * MIB) for size in (8, 8, 2)]
    _, whole = bucket.upload("f", *parts)
    before = [each["chunk"] for each in chunks(site, *sorted(bucket.path.rglob("0000?")))]
    complete(site, bucket, whole, parts)
    assert [each["chunk"] for each in chunks(site, bucket.path / "f")] == before
    site.cairn("policy", "set", f"/v/{bucket.name}", "replicas=2,cold_after=1s,cold_code=2+1")
    assert wait_until(lambda: all("fragment" in c["members"][0] for c in chunks(site, bucket.path / "f")))


@pytest.mark.parametrize("size", [5 * MIB, 8 * MIB])
def test_parts_follow_their_destination_and_need_its_quota_once(site, bucket, size):
    bucket.put("team/")
    site.cairn("quota", "set", f"/v/{bucket.name}/team", f"--bytes={2 * size + MIB}")
    site.cairn("policy", "set", f"/v/{bucket.name}/team", "replicas=2,trash=1d")
    parts = [os.urandom(size), os.urandom(size)]
    upload, whole = bucket.upload("team/new/f", *parts)
    assert outcome(bucket.upload_part, **upload, PartNumber=3, Body=parts[0]) == "QuotaExceeded"
    assert {len(each["members"]) for each in chunks(site, *bucket.path.rglob("0000?"))} == {2}
    assert [each["Size"] for each in bucket.list_parts(**upload)["Parts"]] == [size, size]
    assert bucket.keys() == ["team/"]
    complete(site, bucket, whole, parts)
    assert outcome(bucket.put, "team/g", bytes(2 * MIB)) == "QuotaExceeded"
    assert wait_until(lambda: os.listdir(bucket.path / "team") == ["new"])
    assert ".cairn-s3" not in site.cairn("trash", "list")


def test_parts_outlast_a_rename_a_snapshot_and_a_metadata_restore(site, bucket):
    bucket.put("team/")
    site.cairn("quota", "set", f"/v/{bucket.name}/team", "--bytes=1GiB")
    parts = [os.urandom(8 * MIB), os.urandom(8 * MIB), b"end"]
    _, whole = bucket.upload("team/f", *parts)
    os.rename(bucket.path / "team", bucket.path / "moved")
    site.take("parts")
    site.back_up()
    complete(site, bucket, whole, parts)
    site.restore_metadata()
    site.wait_healthy()
    del whole["MultipartUpload"]["Parts"][1], parts[1]
    complete(site, bucket, whole, parts)
