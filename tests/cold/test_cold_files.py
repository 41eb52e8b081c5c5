"""Cold files behave like others, and policies do what they say."""

import json
import os

import pytest
from harness import MIB, run


def test_a_policy_is_previewed_checked_applied_and_removed(start):
    site = start(6, "--metrics")
    site.store("a", "b")
    site.expect(lambda: all(chunk["state"] == "sealed" for chunk in site.chunks("a") + site.chunks("b")))
    for policy, reason in (("cold_code=6+2", "needs 8"), ("cold_code=4+0", "DATA+PARITY"),
                           ("cold_code=15+2", "at most 16"), ("cold_compress=gzip", "zstd or off"),
                           ("cold_code=4+1,write_quorum=3", "parit"), ("cold_class=tape", "tape")):
        site.require_refusal(reason, "policy", "set", "/v", "cold_after=1s," + policy)
    unmet = site.attempt("policy", "set", "/v", "cold_after=1h,cold_code=6+2", "--preview", "--json")
    assert json.loads(unmet.stdout)["cold"]["saved_bytes_later"] == "0"
    preview = site.json("policy", "set", "/v", "cold_after=1h,cold_code=4+2", "--preview")["cold"]
    assert 23 * MIB < int(preview["saved_bytes_later"]) <= 24 * MIB and "2" in preview["survives"][0]
    assert "to be rebuilt" in preview["warnings"][0] and "cold" not in site.json("status")
    site.cool()
    site.takes_at_most(1.55)
    site.expect(lambda: site.json("status")["cold"]["saved_bytes"] == preview["saved_bytes_later"])
    assert "saved" in site.cairn("status") and "fragment 5" in site.cairn("chunk", "explain", "/v/a")
    assert 'cairn_master_cold_chunks{state="coded"} 4' in site.metrics()
    site.check()
    site.require_sound()
    site.policy("cold_after=1s,cold_code=3+2", "--wait")
    assert len(site.servers_of("b")) == 5
    narrowed = site.attempt("volume", "set", "v", "--servers", "cs1,cs2,cs3")
    assert "at 3+2 needs 5" in narrowed.stdout + narrowed.stderr
    site.policy("cold_after=inherit", "--wait")
    assert len(site.servers_of("a")) == 3 and not any(site.coded("a", "b"))
    site.takes_at_most(3.05)
    site.check()


def test_only_a_change_warms_and_only_its_chunk(start):
    site = start(4)
    site.store("written", "cut", "dropped", "appended", "punched", "kept", size=6 * MIB + 5)
    site.change("sparse", 2 * MIB, b"some text " * 150_001)
    site.cool("2+2,cold_compress=zstd")
    with open(site.top / "sparse", "r+b") as file:
        assert os.lseek(file.fileno(), 0, os.SEEK_DATA) == 2 * MIB
        os.fsync(file.fileno())
    site.change("written", 17, b"new")
    site.change("appended", 6 * MIB + 5, b"more")
    for name, size in (("cut", 5 * MIB + 1), ("dropped", 4 * MIB)):
        os.truncate(site.top / name, size)
        os.truncate(site.top / name, 7 * MIB)
        site.files[name] = site.files[name][:size].ljust(7 * MIB, b"\0")
    run("fallocate", "--punch-hole", "--length=8192", site.top / "punched")
    site.files["punched"] = bytes(8192) + site.files["punched"][8192:]
    run("cp", site.top / "kept", site.top / "copy")
    site.files["copy"] = site.files["kept"]
    site.check()
    assert site.read("kept", "--quorum=all") == site.files["kept"]
    assert site.coded("written", "appended", "cut") == [False, True, True, False, True, False]
    assert all(site.coded("dropped", "kept", "sparse"))
    site.change("copy", 0, b"apart")
    site.check()
    site.require_sound()
    run("find", site.top, "-type", "f", "-delete")
    site.files.clear()
    site.takes_at_most(0)


def test_snapshots_mirrors_quotas_and_s3_notice_nothing(start):
    from harness.s3 import S3Cluster  # only this case needs boto3
    site = start(4, kind=S3Cluster)
    with site.with_gateway():
        bucket, data = site.bucket(), os.urandom(8 * MIB)
        etag, name = bucket.put("f", data), f"{bucket.name}/f"
        site.files[name] = data
        site.cairn("quota", "set", "/v", "--bytes", "20MiB")
        site.take("before")
        quotas = site.json("quota", "list")
        site.cool("2+2")
        assert site.json("quota", "list") == quotas
        site.take("after")
        changes = site.json("snapshot", "diff", "/v", "before", "after")["changes"]
        assert [each["path"] for each in changes] == ["."]  # the policy
        assert bucket.etag("f") == etag and bucket.get("f", Range="bytes=5-") == data[5:]
    site.cairn("volume", "create", "copy")
    assert site.mirror().returncode == 0
    site.check(site.top.parent / "copy")
    site.change(name, 5, b"new")
    site.files[f".snapshots/before/{name}"] = data
    site.check()
    site.require_sound()


def test_small_chunks_and_those_that_share_extents_stay_replicas(start):
    site = start(4)
    site.store("image", size=4 * MIB)
    site.store("small", size=100_000)
    for number in range(3):
        site.take(f"s{number}")
        site.change("image", number * 8192, b"new")
    site.policy("cold_after=1s,cold_code=2+2")
    site.expect(lambda: int(site.json("status")["cold"]["kept_chunks"]) == 5)
    site.takes_at_most(3.2)
    for number in range(3):
        site.cairn("snapshot", "remove", "/v", f"s{number}")
    site.expect(lambda: site.coded("image", "small") == [True, False])
    site.takes_at_most(2.1)
    site.check()


def test_cold_chunks_move_to_their_class_and_writes_stay_off_it(start):
    site = start(3, "--chunkserver-flag=--storage-class=ssd")
    site.cairn("up", "--chunkservers=6", "--chunkserver-flag=--storage-class=hdd")
    site.policy("storage_class=ssd")
    site.store("large")
    site.store("small", size=5)
    site.expect(lambda: "3 of 3 chunks" in site.policy("cold_after=1s,cold_class=hdd", "--preview"))
    assert "fewer losses" in site.policy("cold_after=1s,cold_code=2+1", "--preview")
    site.policy("cold_after=1s,cold_class=hdd,cold_code=2+1")
    site.expect(lambda: site.holders("/v/large") | site.holders("/v/small") == {"cs4", "cs5", "cs6"})
    site.policy("cold_after=1h")
    for name in ("large", "small"):
        site.change(name, 0, b"new")
        site.expect(lambda: set(site.servers_of(name)) == {"cs1", "cs2", "cs3"})
    site.check()


@pytest.mark.skipif("CAIRN_OLD_BIN" not in os.environ, reason="scripts/upgrade-test builds the releases")
def test_a_released_mount_reads_during_cooling_and_without_two_holders_and_then_writes(start, tmp_path):
    site, old = start(8, "--open"), os.environ["CAIRN_OLD_BIN"]
    site.store(*"abcdef")
    (tmp_path / "old").mkdir()
    run(f"{old}/cairn-mount", site.masters(), tmp_path / "old", "--log-file", site.directory / "log/old")
    site.top = tmp_path / "old/v"
    site.policy("cold_after=1s,cold_code=4+2")
    site.expect(lambda: site.check() or all(site.coded(*site.files)))
    run(f"{old}/cairn", "--master", site.masters(), "policy", "set", "/v", "trash=1h")
    assert "4+2" in site.cairn("policy", "get", "/v")
    site.takes_at_most(1.55)
    site.wipe(*site.servers_of("a")[:2])
    site.check()
    site.change("a", 5, b"new")
    os.truncate(site.top / "b", 5)
    site.files["b"] = site.files["b"][:5]
    site.check()
    run("umount", tmp_path / "old")
