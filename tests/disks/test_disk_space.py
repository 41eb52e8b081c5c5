"""Writes use all room that they may, drains keep their limits, and a returning server keeps its replicas."""

import os
import signal
import time
from pathlib import Path

import pytest
from harness import MIB, run

PATIENT = "--master-flag=--write-timeout-ms=60s"  # a write waits no longer for a purge of the trash


def add_server(site, server, **sizes_mib):
    site.servers[server] = []
    for name, size in sizes_mib.items():
        site.plug(f"{server}-{name}", size)
    site.start(server)


def stop(site, server):
    pid = site.pid(server)
    os.kill(pid, signal.SIGTERM)
    site.expect(lambda: not Path(f"/proc/{pid}/fd/0").exists())


def closed_window():
    hour = time.localtime().tm_hour
    return f"{(hour + 2) % 24:02}:00-{(hour + 3) % 24:02}:00"


def test_a_trash_of_small_files_gives_way_while_a_server_is_away(build):
    site = build(3, "replicas=3,write_quorum=2,trash=7d", PATIENT, hdd=100)
    source = site.scratch / "small"
    source.mkdir()
    for number in range(3500):
        (source / f"{number:04}").write_bytes(os.urandom(16384))
    site.cairn("cp", "-rq", source, "cairn:/v/old")
    site.cairn("rm", "-r", "/v/old")
    time.sleep(1.1)  # the trash is ordered by the second
    site.store("thesis", size=MIB)
    site.cairn("rm", "/v/thesis")
    stop(site, "cs4")
    site.store("image", size=40 * MIB)
    site.cairn("undelete", "/v/thesis")
    site.check()


def test_a_full_disk_without_writers_purges_only_what_it_lacks(build):
    site = build(1, "replicas=1,trash=7d", PATIENT, hdd=200)
    site.store(*map(str, range(60)), size=MIB)
    site.remount()
    site.leave_free("cs2-hdd", 9 * MIB)
    site.says("is full")
    time.sleep(6)  # what was written lately counts as well
    site.cairn("rm", *(f"/v/{name}" for name in site.files))
    site.files = {}
    site.store("next", size=MIB)  # waits for the room
    time.sleep(10)
    assert 30 < int(site.json("status")["trash_files"]) < 60


def test_a_full_class_spills_within_the_volume_and_moves_back(build):
    site = build(1, "replicas=1,storage_class=ssd", ssd=60)
    site.cairn("rebalance", "auto", "off")
    add_server(site, "cs3", hdd=100)
    add_server(site, "cs4", hdd=400)
    site.cairn("volume", "set", "v", "--servers", "cs2,cs3")
    site.store("table", size=80 * MIB)
    site.says("violate their policy's storage class")
    site.says("is full, so new data spills")
    assert "cannot be written" not in site.cairn("status")
    (site.scratch / "large").write_bytes(os.urandom(80 * MIB))
    site.require_refusal("full", "cp", "-q", site.scratch / "large", "cairn:/v/large")
    assert site.chunks_on("cs4") == 0
    site.plug("cs2-ssd2", 200)
    site.reload("cs2")
    site.expect(lambda: site.chunks_on("cs3") == 0)
    site.check()


def test_a_lost_replica_spills_too(build):
    site = build(2, "replicas=2,write_quorum=1,storage_class=ssd", ssd=100)
    site.cairn("rebalance", "auto", "off")
    site.store("table", size=8 * MIB)
    site.wait_sealed("table")
    add_server(site, "cs4", ssd=100)
    site.leave_free("cs4-ssd", MIB)
    site.says("is full")
    add_server(site, "cs5", hdd=100)
    stop(site, "cs2")
    site.expect(lambda: site.chunks_on("cs5") == 8)
    site.check()


@pytest.mark.parametrize("one_server", [False, True])
def test_chunks_without_a_class_leave_its_room_to_those_that_need_it(build, one_server):
    site = build(1, "replicas=1,storage_class=hdd", ssd=120, hdd=400)
    site.cairn("rebalance", "auto", "off")
    (site.top / "fast").mkdir()
    site.cairn("policy", "set", "/v/fast", "storage_class=ssd")
    site.store("bulk", size=200 * MIB)
    site.store("fast/table", size=70 * MIB)
    site.cairn("policy", "set", "/", "storage_class=inherit")
    if one_server:
        add_server(site, "cs3", ssd=130, hdd=270)
    else:
        add_server(site, "cs3", ssd=120)
        add_server(site, "cs4", hdd=400)
    site.expect(lambda: site.chunks_on("cs2") == 270)
    site.cairn("server", "drain", "cs2")
    site.expect(lambda: site.chunks_on("cs2") == 0)
    site.wait_healthy()
    site.check()


def test_a_disk_drain_keeps_to_its_window_and_its_rate(build):
    site = build(1, "replicas=1", hdd1=200)
    site.cairn("rebalance", "auto", "off")
    site.store("data", size=60 * MIB)
    site.wait_sealed("data")
    site.plug("cs2-hdd2", 200)
    site.reload("cs2")
    site.expect(lambda: "cs2-hdd2" in site.disks())
    drain = ("disk", "drain", f"cs2:{site.data('cs2-hdd1')}")
    site.require_refusal("is no window", *drain, "--window=night")
    site.cairn(*drain, "--window", closed_window(), "--rate=1MiB")
    stop(site, "cs2")
    site.start("cs2")
    site.expect(lambda: "window" in site.disks()["cs2-hdd1"]["problem"])
    assert site.chunks_on("hdd2") == 0
    began = time.monotonic()
    assert "at most 1" in site.cairn(*drain, "--window=always")
    site.expect(lambda: site.chunks_on("hdd2") >= 4)
    assert site.chunks_on("hdd2") <= time.monotonic() - began + 3
    site.cairn(*drain, "--rate=0", "--wait")
    site.check()


def test_repair_of_small_chunks_keeps_to_its_rate(build):
    site = build(2, "replicas=1,write_quorum=1", hdd=100)
    site.store(*map(str, range(100)), size=50_000)
    site.remount()
    site.cairn("config", "set", "repair-bytes-per-second", "100KB/s")
    site.cairn("config", "set", "max-repairs", "2")
    began = time.monotonic()
    site.cairn("policy", "set", "/", "replicas=2")
    site.expect(lambda: site.chunks_on("cs") >= 116)
    assert (site.chunks_on("cs") - 100) * 50_000 <= (time.monotonic() - began + 2) * 200_000


@pytest.mark.parametrize("cold", [False, True])
def test_a_returning_server_keeps_what_is_current_without_copying(build, cold):
    site = build(4, "replicas=3,write_quorum=2", hdd=200)
    site.cairn("rebalance", "auto", "off")
    site.store("kept", size=60 * MIB)
    site.store("changed", size=8 * MIB)
    site.remount()
    site.take("before")
    frozen = site.files["changed"]
    if cold:
        site.cool("2+1")
    site.expect(lambda: site.chunks_on("cs") == 3 * 68)
    had = site.chunks_on("cs5")
    stop(site, "cs5")
    site.expect(lambda: "cs5-hdd" not in site.disks() and site.chunks_on("cs") == 3 * 68)
    if not cold:
        site.change("changed", 0, os.urandom(8 * MIB))
        site.remount()
    site.expect(lambda: site.json("status")["repairs_running"] == "0")
    chunks, sent = (int(site.json("status")[name]) for name in ("chunks", "repaired_bytes"))
    site.start("cs5")
    site.wait_healthy()
    site.expect(lambda: site.chunks_on("cs") == 3 * chunks)
    assert site.chunks_on("cs5") >= 0.7 * had
    assert int(site.json("status")["repaired_bytes"]) == sent
    for server in "cs2", "cs3":  # so that the returned replicas are read
        stop(site, server)
        site.check()
        assert site.read(".snapshots/before/changed") == frozen
        site.start(server)
        site.wait_healthy()


def test_only_a_file_system_of_its_own_makes_a_disk_dedicated(build):
    site = build(1, "replicas=1", hdd=100)
    for disk in "cs2-hdd2", "cs2-hdd3":
        site.data(disk).mkdir()
        site.servers["cs2"].append(disk)
    (site.scratch / "part").mkdir()
    run("mount", "--bind", site.scratch / "part", site.data("cs2-hdd3"))
    site.reload("cs2")
    site.expect(lambda: len(site.disks()) == 3)
    assert [name for name, disk in site.disks().items() if disk["dedicated"]] == ["cs2-hdd"]
