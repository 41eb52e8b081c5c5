"""An object is a file, and two gateways serve one volume."""

import glob
import hashlib
import http.client
import os
import random
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import MIB, wait_until
from harness.s3 import Gateway, outcome


@pytest.fixture(scope="module")
def second(site):
    return Gateway(site)


def md5(data):
    return f'"{hashlib.md5(data).hexdigest()}"'


def test_each_side_sees_the_other_at_once(bucket):
    for size in (1, 0, 4097, 3 * MIB):
        data = os.urandom(size)
        assert bucket.put("a/b", data, Metadata={"colour": "red"}, ContentType="text/x") == md5(data)
        assert (bucket.path / "a/b").read_bytes() == data
        assert os.getxattr(bucket.path / "a/b", "user.s3.x-amz-meta-colour") == b"red"
        with open(bucket.path / "a/b", "ab", buffering=0) as file:
            file.write(b"more")
            assert bucket.list_objects_v2()["Contents"][0]["Size"] == size + 4
            file.write(b"!")
            assert bucket.get("a/b") == data + b"more!"
        assert bucket.get("a/b", Range="bytes=-3") == b"re!"
    assert (bucket.path / "a/b").stat().st_uid == 1000


def test_the_etag_follows_the_content_and_not_the_times(site, bucket):
    seen, path = [bucket.put("f", b"0")], bucket.path / "f"
    before = path.stat()
    path.chmod(0o640)
    bucket.put_object_tagging(Key="f", Tagging={"TagSet": [{"Key": "a b", "Value": "&="}]})
    assert bucket.get_object_tagging(Key="f")["TagSet"] == [{"Key": "a b", "Value": "&="}]
    assert bucket.etag("f") == seen[0]
    site.take("tagged")
    for data in (b"1", b"2"):
        site.write(f"{bucket.name}/f", 0, data)
        os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))
        seen.append(bucket.etag("f"))
        assert bucket.list_objects()["Contents"][0]["ETag"] == seen[-1]
    assert len(set(seen)) == 3
    assert site.gateway.ask("PUT", f"/{bucket.name}/f", b"x", {"if-match": seen[1]}) == "PreconditionFailed"
    assert site.gateway.ask("PUT", f"/{bucket.name}/f", b"x", {"if-match": seen[2]}) == 200
    site.cairn("snapshot", "restore", "/v", "tagged", "--yes")
    assert (bucket.get("f"), bucket.etag("f")) == (b"0", seen[0])


def test_a_download_outlasts_a_put_but_is_cut_when_a_mount_writes(site, bucket, second):
    data = os.urandom(40 * MIB)
    bucket.put("f", data)
    for writer in (bucket, bucket.through(second.client())):
        body = bucket.get_object(Key="f")["Body"]
        writer.put("f", data[::-1])
        assert md5(body.read()) == md5(data)
        data = data[::-1]
    response = http.client.HTTPResponse(site.gateway.begin("GET", f"/{bucket.name}/f"))
    response.begin()
    site.write(f"{bucket.name}/f", 39 * MIB, b"changed")
    with pytest.raises(http.client.IncompleteRead):
        response.read()


def test_only_implicit_directories_go_with_their_last_object(site, bucket):
    (bucket.path / "mounted").mkdir()
    os.chown(bucket.path / "mounted", 1000, 1000)
    bucket.put("made/")
    keys = ["made/a/f", "mounted/a/f", "x/" * 500 + "f", "ruled/f"]
    for key in keys:
        bucket.put(key, b"x")
    site.cairn("policy", "set", f"/v/{bucket.name}/ruled", "replicas=2")
    assert bucket.keys() == sorted(["made/", *keys])
    assert "Errors" not in bucket.delete_objects(Delete={"Objects": [{"Key": key} for key in keys]})
    assert bucket.keys() == ["made/", "mounted/", "ruled/"]
    assert outcome(bucket.delete_bucket) == "BucketNotEmpty"
    for key in bucket.keys():
        assert bucket.etag(key) == md5(b"")
        bucket.delete_object(Key=key)
    bucket.upload("unfinished", b"x")
    bucket.delete_bucket()
    assert not bucket.path.exists()


def test_all_listings_page_through_the_same_keys(bucket):
    keys = sorted(["a/b", "a.txt", "a-/c", "a0", "a/", "a/b c/+", "é/<&>", "z\x01", "%41"])
    for key in keys:
        bucket.put(key)
    (bucket.path / "link").symlink_to("a")
    (bucket.path / os.fsdecode(b"\xff")).touch()
    bucket.upload("unfinished", b"x")
    top = sorted({"".join(key.partition("/")[:2]) for key in keys})
    for call in ("list_objects", "list_objects_v2", "list_object_versions"):
        for size in range(1, len(keys) + 2):
            assert bucket.keys(call, MaxKeys=size) == keys
            assert bucket.keys(call, MaxKeys=size, Delimiter="/") == top


def test_a_copy_shares_chunks_and_stays_apart(site, bucket):
    data = os.urandom(3 * MIB)
    etag = bucket.put("f", data, Metadata={"a": "b"})
    assert bucket.copy_object(Key="g", CopySource=f"{bucket.name}/f")["CopyObjectResult"]["ETag"] == etag
    assert len({os.getxattr(bucket.path / name, "user.cairn.layout") for name in "fg"}) == 1
    site.write(f"{bucket.name}/f", 0, b"changed")
    assert md5(bucket.get("g")) == bucket.etag("g") == etag
    assert bucket.head_object(Key="g")["Metadata"] == {"a": "b"}
    current_cli = {"x-amz-copy-source": f"{bucket.name}/g", "x-amz-object-annotation-directive": "EXCLUDE"}
    assert site.gateway.ask("PUT", f"/{bucket.name}/h", headers=current_cli) == 200


def test_racing_conditional_puts_have_one_winner(site, bucket, second):
    with ThreadPoolExecutor(8) as pool:
        for turn in range(20):
            key = f"{turn // 2}/f"
            condition = {"if-match": bucket.etag(key)} if turn % 2 else {"if-none-match": "*"}
            results = list(pool.map(lambda n: (site.gateway, second)[n % 2].ask(
                "PUT", f"/{bucket.name}/{key}", b"%d %d" % (turn, n), condition), range(8)))
            assert results.count("PreconditionFailed") == 7, results
            assert bucket.get(key) == b"%d %d" % (turn, results.index(200))


def test_puts_gets_and_deletes_race_over_keys_and_parents_without_an_error(site, bucket, second):
    def work(seed):
        rng, gateway = random.Random(seed), (site.gateway, second)[seed % 2]
        return {gateway.ask(method, f"/{bucket.name}/a/b/{rng.randrange(2)}", b"x" * (method == "PUT"))
                for method in rng.choices(["PUT", "GET", "DELETE"], k=600)}

    with ThreadPoolExecutor(6) as pool:
        assert set().union(*pool.map(work, range(6))) == {200, 204, "NoSuchKey"}


def test_a_completion_races_an_abort_and_a_new_part(bucket, second):
    other, first = bucket.through(second.client()), os.urandom(5 * MIB + 1)
    with ThreadPoolExecutor(3) as pool:
        for turn in range(12):
            bucket.put("f", b"old")
            upload, whole = bucket.upload("f", first, b"end")
            completions = [pool.submit(outcome, via.complete_multipart_upload, **whole)
                           for via in (bucket, other)]
            wait_until(completions[0].done, turn * 0.01, 0.001)
            if turn % 2:
                assert outcome(other.upload_part, **upload, PartNumber=2, Body=b"x") in ("ok", "NoSuchUpload")
            aborted = outcome(other.abort_multipart_upload, **upload) == "ok"
            results = {each.result() for each in completions}
            assert results <= {"InvalidPart", "NoSuchUpload" if aborted else "ok"}
            assert aborted != ("ok" in results)
            assert md5(bucket.get("f")) == md5(b"old" if aborted else first + b"end")
    assert wait_until(lambda: not glob.glob(f"{bucket.path}/.cairn-s3/*/*", include_hidden=True))


@pytest.mark.parametrize("sizes", [(8 * MIB, 8 * MIB, 5), (8 * MIB, 5 * MIB, 8 * MIB), (16 * MIB, 0)])
def test_a_completion_can_be_repeated_without_undoing_a_later_put(site, bucket, sizes):
    parts = [os.urandom(size) for size in sizes]
    _, whole = bucket.upload("f", *parts)
    etag = bucket.complete_multipart_upload(**whole)["ETag"]
    assert wait_until(lambda: not glob.glob(f"{bucket.path}/.cairn-s3/*/*", include_hidden=True))
    assert md5((bucket.path / "f").read_bytes()) == md5(bucket.get("f")) == md5(b"".join(parts))
    assert md5(bucket.get("f", PartNumber=2)) == md5(parts[1])
    site.require_sound()
    bucket.put("f", b"later")
    assert bucket.complete_multipart_upload(**whole)["ETag"] == etag
    assert bucket.get("f") == b"later"


def test_idle_uploads_expire_and_their_parts_skip_the_trash(site, bucket):
    site.cairn("policy", "set", f"/v/{bucket.name}", "trash=1d")
    bucket.put("replaced", b"old")
    bucket.put("replaced", b"new")
    upload, _ = bucket.upload("f", b"part")
    assert [each["UploadId"] for each in bucket.list_multipart_uploads()["Uploads"]] == [upload["UploadId"]]
    sweeper = Gateway(site, "--upload-expiry-seconds=1")
    assert wait_until(lambda: os.listdir(bucket.path) == ["replaced"])
    sweeper.process.terminate()
    assert outcome(bucket.list_parts, **upload) == "NoSuchUpload"
    trash = site.cairn("trash", "list")
    assert "replaced" in trash and ".cairn-s3" not in trash
