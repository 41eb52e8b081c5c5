"""This build serves the cluster that release 8859c7ae wrote: shared blocks, fragments, objects, a queue."""

import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import fixture
import pytest
from fixture import HOME, MOUNT, content
from fixture_test import without_new_keys
from harness import wait_until
from harness.s3 import Bucket, S3Cluster, outcome, sha256
from secure_fixture import describe_snapshot, pipe, require_same_answers
from storage_fixture import (ARCHIVE, COLD, COLD_BYTES, PART, RECORDS, STABLE_ANSWERS, describe_objects,
                             is_cold, open_bucket)


@pytest.fixture(scope="class")
def site(namespaces: None, binaries: Path, request: pytest.FixtureRequest) -> Iterator[S3Cluster]:
    made = S3Cluster(HOME, binaries)
    made.top = MOUNT
    with fixture.unpacked(ARCHIVE, request.cls.boot_id), made.running(force=True):
        made.wait_healthy()
        yield made
        assert made.feature_level() == 9
        made.require_sound()


@pytest.fixture
def expected(site: S3Cluster) -> Any:
    return json.loads((HOME / "expected.json").read_text())


@pytest.fixture
def bucket(site: S3Cluster, expected: Any) -> Iterator[Bucket]:
    for upload in MOUNT.glob("objects/album/.cairn-s3/*"):
        os.utime(upload)  # or the gateway would abort it as idle since the archive was made
    yield open_bucket(site, expected["keys"]["writer"])
    with site.gateways[0].process as gateway:
        gateway.terminate()


class TestReadingAfterACrash:
    boot_id = fixture.FIRST_BOOT

    def test_files_and_snapshots_are_unchanged(self, expected: Any) -> None:
        assert fixture.describe_tree() == expected["tree"]
        assert {name: describe_snapshot(name) for name in ("one", "two")} == expected["snapshots"]

    def test_commands_answer_as_before(self, site: S3Cluster, expected: Any) -> None:
        require_same_answers(site, expected, STABLE_ANSWERS)

    def test_objects_and_keys_are_unchanged(self, site: S3Cluster, bucket: Bucket, expected: Any) -> None:
        reader, revoked = (bucket.through(site.gateways[0].client(expected["keys"][name]))
                           for name in ("reader", "revoked"))
        assert reader.keys() == list(expected["objects"])
        assert without_new_keys(describe_objects(reader), expected["objects"]) == expected["objects"]
        assert outcome(reader.put, "new") == "AccessDenied"
        assert outcome(revoked.get, "copy") == "InvalidAccessKeyId"


class TestWritingAfterAReboot:
    boot_id = fixture.LATER_BOOT

    def test_the_upload_is_completed(self, bucket: Bucket, expected: Any) -> None:
        upload = expected["upload"]
        part = bucket.upload_part(Key="unfinished", UploadId=upload["UploadId"], PartNumber=2, Body=b"end")
        upload["MultipartUpload"]["Parts"].append({"PartNumber": 2, "ETag": part["ETag"]})
        bucket.complete_multipart_upload(**upload)
        assert sha256(bucket.get("unfinished")) == sha256(PART + b"end")

    def test_the_queue_goes_on_and_the_seal_holds(self, site: S3Cluster) -> None:
        site.require_refusal("trimmed", "record", "read", "/team/jobs", "--from=0")
        pipe(site, ["new"], "record", "append", "/team/jobs")
        unread = site.cairn("record", "read", "/team/jobs", "--consumer=billing")
        assert unread.splitlines() == [*RECORDS[6:], "new"]
        site.cairn("record", "trim", "/team/jobs", "--consumed")
        assert site.cairn("record", "read", "/team/jobs") == ""
        with pytest.raises(subprocess.CalledProcessError, match="status 10"):
            pipe(site, ["late"], "record", "append", "/team/sealed")

    def test_shared_blocks_outlive_other_versions(self, site: S3Cluster, expected: Any) -> None:
        site.write("team/image", 0, b"changed")
        site.require_refusal("hold", "snapshot", "remove", "/team", "one")
        site.cairn("snapshot", "release", "/team", "one")
        site.cairn("snapshot", "remove", "/team", "one")
        assert wait_until(lambda: site.json("snapshot", "list")["removing"] == 0
                          and int(site.json("status")["chunks_deleting"]) == 0)
        assert site.cairn("cat", "/team/image").startswith("changed")
        assert describe_snapshot("two") == expected["snapshots"]["two"]
        assert fixture.describe(MOUNT / "team/clone") == expected["tree"]["team/clone"]

    def test_cold_files_are_read_from_parity_and_written(self, site: S3Cluster) -> None:
        def require_content(start: bytes) -> None:
            for name in COLD:
                wanted = start + content(ascii(f"{name}/file"), COLD_BYTES)[len(start):]
                assert sha256(site.cairn("cat", f"/{name}/file").encode()) == sha256(wanted), name

        assert all(is_cold(site, name) for name in COLD)
        members = site.json("chunk", "explain", "/coded/file")["members"]
        site.kill(*(f"cs{member['server']}" for member in members if member["fragment"] < 2))
        require_content(b"")
        site.cairn("up")
        site.wait_healthy()
        for name in COLD:
            site.cairn("policy", "set", f"/{name}", "cold_after=1h")
            site.write(f"{name}/file", 0, b"changed")
        require_content(b"changed")
        site.wait_healthy()
