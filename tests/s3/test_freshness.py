"""Ages and headers follow the content, whatever a mount does to the mtime."""

import email.utils
import gzip
import os
import time
import zlib
from pathlib import Path

import pytest
from harness import run, wait_until
from harness.s3 import Gateway, outcome

LONG_AGO = 1_000_000_000
TEXT = b"the new text\n" * 50
CHANGES = {
    "cp": "cp -p new/f site/f",
    "append": "rsync -t --append new/f site/f",
    "overwrite": "printf x 1<>site/f && touch -r new/f site/f",
    "truncate": "truncate -s 1 site/f && touch -r new/f site/f",
    "mv": "mv new/f site/f",
    "link": "ln -f new/f site/f",
    "folder": "mv site old && mv new site",
}


def prepare(bucket, name):
    bucket.put(f"{name}/site/f", b"old")
    bucket.put(f"{name}/new/f", TEXT)
    os.utime(bucket.path / name / "new/f", (LONG_AGO, LONG_AGO))


def change(bucket, name):
    run("env", "-C", bucket.path / name, "sh", "-c", CHANGES[name])


def expire_after(bucket, days):
    bucket.put_bucket_lifecycle_configuration(LifecycleConfiguration={
        "Rules": [{"Status": "Enabled", "Expiration": {"Days": days}, "Filter": {}}]})


def test_writes_start_the_age_anew_and_moves_do_not(site, bucket, monkeypatch):
    for name in CHANGES:
        prepare(bucket, name)
    time.sleep(9)
    began = time.time()
    for name in CHANGES:
        change(bucket, name)
    bucket.keys()  # ends the write leases, which would keep the files
    expire_after(bucket, 8)
    with monkeypatch.context() as patch:  # the gateway's clock does not count
        patch.setenv("LD_PRELOAD", str(next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"))))
        patch.setenv("FAKETIME", "+10m")
        patch.setenv("DONT_FAKE_MONOTONIC", "1")
        patch.setenv("ASAN_OPTIONS", "verify_asan_link_order=0", prepend=":")
        gateway = Gateway(site, "--lifecycle-day-seconds=1")
    gone = {}

    def all_gone():
        left = bucket.keys()
        for name in CHANGES:
            if f"{name}/site/f" not in left:
                gone.setdefault(name, time.time() - began)
        return len(gone) == len(CHANGES)

    assert wait_until(all_gone)
    gateway.process.kill()
    assert min(gone[name] for name in ("cp", "append", "overwrite", "truncate")) >= 8, gone
    assert gone["folder"] <= gone["truncate"] >= gone["mv"]


def test_objects_expire_at_midnight(bucket):
    expire_after(bucket, 1)
    bucket.put("f")
    assert wait_until(lambda: "Expiration" in bucket.head_object(Key="f"))
    assert " 00:00:00 GMT" in bucket.head_object(Key="f")["Expiration"]


def test_conditions_on_dates_see_older_files_that_take_the_place(site, bucket):
    def ask(name, condition, when):
        headers = {f"if-{condition}-since": email.utils.formatdate(when, usegmt=True)}
        return site.gateway.ask("GET", f"/{bucket.name}/{name}/site/f", headers=headers)

    for name in (*CHANGES, "same"):
        prepare(bucket, name)
    time.sleep(1.1)
    seen = time.time()
    time.sleep(1.1)
    for name in CHANGES:
        change(bucket, name)
        assert ask(name, "modified", seen) == 200, name
        assert ask(name, "unmodified", seen) == "PreconditionFailed", name
        assert bucket.head_object(Key=f"{name}/site/f")["LastModified"].timestamp() == LONG_AGO
        for when in (LONG_AGO, time.time() + 1):
            assert (ask(name, "modified", when), ask(name, "unmodified", when)) == (304, 200), name
    (bucket.path / "same/site/f").chmod(0o640)
    bucket.put_object_tagging(Key="same/site/f", Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    assert (ask("same", "modified", seen), ask("same", "unmodified", seen)) == (304, 200)


@pytest.mark.parametrize(("encoding", "packed"), [
    ("gzip", gzip.compress(TEXT)), ("deflate, GZIP", gzip.compress(zlib.compress(TEXT))),
    ("deflate", zlib.compress(TEXT)), ("br", b"\x0b\x01\x80new\x03"),
    ("zstd", b"\x28\xb5\x2f\xfd\x20\x03\x19\0\0new")], ids=["gzip", "two", "deflate", "br", "zstd"])
def test_an_encoding_lasts_while_the_content_has_it(bucket, encoding, packed):
    def served():
        bucket.copy_object(Key="copy", CopySource=f"{bucket.name}/f")
        answers = [bucket.head_object(Key="f"), bucket.get_object(Key="f"), bucket.head_object(Key="copy")]
        assert {each["CacheControl"] for each in answers} == {"no-store"}
        return {each.get("ContentEncoding") for each in answers}

    bucket.put("f", b"as the uploader says", ContentEncoding=encoding, CacheControl="no-store")
    assert served() == {encoding}
    for content, expected in ((TEXT, None), (b"", None), (b"\x89PNG\r\n\x1a\n\0", None), (packed, encoding)):
        (bucket.path / "f").write_bytes(content)
        assert served() == {expected}


def with_own_quota(site, bucket):
    bucket.put("team/f")
    site.cairn("quota", "set", f"/v/{bucket.name}/team", "--bytes=1GiB")
    bucket.delete_object(Key="team/f")
    return bucket


def test_deleting_a_bucket_takes_copied_parts_and_not_their_originals(site, bucket):
    _, whole = with_own_quota(site, bucket).upload("team/f", b"part")
    run("cp", "-a", bucket.path / "team", bucket.path / "team2")
    run("cp", "-a", bucket.path, site.top / "twin")
    site.s3.delete_bucket(Bucket="twin")
    bucket.complete_multipart_upload(**whole)
    assert bucket.get("team/f") == b"part"


def test_parts_expire_wherever_they_are_but_only_when_idle(site, bucket):
    other = with_own_quota(site, site.bucket())
    other.upload("team/f", b"part")
    run("cp", "-r", other.path / "team", bucket.path / "copied")
    os.rename(other.path / "team", bucket.path / "moved")
    other.upload("f", b"part")
    run("cp", "-r", other.path, bucket.path / "twin")
    os.rename(other.path, bucket.path / "whole")
    lookalike = f"backup/.cairn-s3/open-{48 * '0'}/00001"
    bucket.put_object(Key=lookalike, Body=b"object")
    upload, _ = with_own_quota(site, bucket).upload("team/f", b"part")
    gateway = Gateway(site, "--upload-expiry-seconds=10")
    began = time.monotonic()

    def swept():
        # Parts that only begin count too.
        site.gateway.begin("PUT", f"/{bucket.name}/team/f?partNumber=2&uploadId={upload['UploadId']}", b"x",
                           {"content-length": 2}).close()
        left = any(os.listdir(bucket.path / name) for name in ("copied", "moved", "twin", "whole"))
        return time.monotonic() > began + 22 and not left

    assert wait_until(swept, 60, pause_s=0.5)
    assert outcome(bucket.list_parts, **upload) == "ok"
    assert bucket.get(lookalike) == b"object"
    assert wait_until(lambda: not os.listdir(bucket.path / "team"))
    gateway.process.kill()
    site.require_sound()
