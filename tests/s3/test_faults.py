"""What was answered survives, and what was not leaves the old object and no garbage."""

import contextlib
import itertools
import os
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import MIB, run, wait_until
from harness.loop_disk import shut_down
from harness.s3 import Gateway, S3Cluster, answer, outcome

pytestmark = pytest.mark.usefixtures("namespaces")


def content(number):
    return b"%8d" % number * (1 + number % 5 * 20_000)


@contextlib.contextmanager
def writing(gateway, bucket):
    """Yields the outcomes by the number of the object, until the gateway is gone or the block ends."""
    results, numbers, stop = {}, itertools.count(), threading.Event()

    def write():
        with contextlib.suppress(OSError):
            while not stop.is_set():
                n = next(numbers)
                results[n] = gateway.ask("PUT", f"/{bucket.name}/{n}", content(n), {"if-none-match": "*"})

    with ThreadPoolExecutor(4) as pool:
        for _ in range(4):
            pool.submit(write)
        try:
            assert wait_until(lambda: len(results) > 30, pause_s=0.01)
            yield results
        finally:
            stop.set()


def check(bucket, results):
    present = {int(key) for key in bucket.keys()}
    assert {number for number, result in results.items() if result == 200} <= present
    assert [number for number in present if bucket.get(str(number)) != content(number)] == []


@pytest.mark.parametrize("accident", ["cut", "stall", "kill"])
def test_an_unfinished_put_leaves_nothing(site, bucket, accident):
    def counts():
        status = site.json("status")
        return int(status["inodes"]), int(status["chunks"])

    bucket.put("f", b"old")
    before, gateway = counts(), Gateway(site, "--idle-timeout-ms=3s")
    upload = gateway.begin("PUT", f"/{bucket.name}/f", os.urandom(20 * MIB), {"content-length": 21 * MIB})
    assert bucket.get("f") == b"old"
    if accident == "stall":
        assert answer(upload) == "RequestTimeout"
    elif accident == "kill":
        gateway.process.kill()
    upload.close()
    assert wait_until(lambda: counts() == before)
    assert (bucket.path / "f").read_bytes() == b"old"


def test_a_stopping_gateway_finishes_its_uploads(site, bucket):
    gateway = Gateway(site)
    upload = gateway.begin("PUT", f"/{bucket.name}/f", b"", {"content-length": 1, "expect": "100-continue"})
    assert b" 100 " in upload.recv(100)
    gateway.process.terminate()
    upload.sendall(b"x")
    assert (answer(upload), gateway.process.wait(), bucket.get("f")) == (200, 0, b"x")


def test_a_metadata_restore_keeps_keys_and_leaves_no_wrong_etag(site, bucket):
    etags = [bucket.put(key, key.encode()) for key in "fg"]
    site.back_up()
    site.write(f"{bucket.name}/g", 0, b"x")
    site.restore_metadata()
    site.wait_healthy()
    assert (bucket.get("f"), bucket.etag("f")) == (b"f", etags[0])
    assert (bucket.get("g") == b"g") == (bucket.etag("g") == etags[1])


def test_without_room_or_a_quorum_the_old_object_stays(binaries, tmp_path):
    with S3Cluster.serving(tmp_path, binaries, "--master-flag=--write-timeout-ms=3s", small_disks=3) as site:
        bucket = site.bucket()
        for key in "fg":
            bucket.put(key, b"old")
        _, whole = bucket.upload("parts", os.urandom(8 * MIB), b"end")
        site.fill("cs1", "cs2", "cs3")
        assert outcome(bucket.put, "f", os.urandom(20 * MIB)) == "InsufficientStorage"
        bucket.complete_multipart_upload(**whole)
        bucket.delete_object(Key="g")
        for filler in site.directory.glob("data/*/filler"):
            filler.unlink()
        assert wait_until(lambda: outcome(bucket.put, "g", b"new") == "ok")
        site.kill("cs1", "cs2")
        assert outcome(bucket.put, "f", b"new") == "ServiceUnavailable"
        assert outcome(bucket.delete_object, Key="f") == "ServiceUnavailable"
        site.cairn("up")
        assert bucket.get("f") == b"old"


def test_a_failover_fails_no_put(binaries, tmp_path):
    with S3Cluster.serving(tmp_path, binaries, "--masters=3") as site:
        bucket = site.bucket()
        with writing(site.gateway, bucket) as results:
            site.kill(site.json("status")["master_group"]["leader"])
            enough = len(results) + 30
            assert wait_until(lambda: len(results) > enough)
        assert set(results.values()) == {200}
        check(bucket, results)


def test_answered_puts_survive_a_power_cut_of_everything(binaries, tmp_path):
    site = S3Cluster(tmp_path / "cluster", binaries)
    parts = ("master", "cs1", "cs2", "cs3")
    for part in parts:
        run("mkfs.ext4", "-q", tmp_path / part, "2G")
        site.data(part).mkdir(parents=True)
    (tmp_path / "boot").touch()
    run("mount", "--bind", tmp_path / "boot", "/proc/sys/kernel/random/boot_id")

    def boot():
        (tmp_path / "boot").write_text(f"{uuid.uuid4()}\n")
        for part in parts:
            run("mount", "-o", "loop", tmp_path / part, site.data(part))
        site.cairn("up", "--mount", tmp_path / "mount")

    boot()
    site.cairn("volume", "create", "v")
    with site.with_gateway():
        bucket = site.bucket()
        with writing(site.gateway, bucket) as results:
            site.gateway.process.kill()
            site.kill("mount", *parts)
        for part in parts:
            shut_down(site.data(part))
            run("umount", site.data(part))
        boot()
        site.wait_healthy()
        check(bucket.through(Gateway(site).client()), results)
    site.cairn("down")
    run("rm", *(tmp_path / part for part in parts))
