"""Disks come, fill evenly and go while their server runs, and versions keep sharing their blocks."""

import json
import random
import re
import shutil

from archive import Archive
from cluster import run
from history import MIB


def test_a_fourth_disk_takes_its_share_under_load(build):
    yard = build(1, "replicas=1", hdd1=200, hdd2=200, hdd3=200)
    yard.store("a", "b", "c", size=80 * MIB)
    yard.plug("cs2-hdd4", 200)
    yard.reload("cs2")
    yard.expect(lambda: "cs2-hdd4" in yard.disks() and yard.chunks_on("cs2") == 240)
    plan = yard.json("rebalance", "plan", "--threshold=2", "--only=cs2")["plan"]
    assert 50 * MIB < int(plan["bytes"]) < 62 * MIB
    yard.cairn("rebalance", "apply", "--threshold=2")
    while yard.json("rebalance", "status")["state"] != "idle":
        yard.change("busy", 0, random.randbytes(5000))
        yard.write("a", 0, yard.files["a"][:5000])
    used = [int(disk["used_bytes"]) for disk in yard.disks().values()]
    assert all(abs(each - sum(used) / 4) <= 0.02 * 200 * MIB for each in used), yard.cairn("events")
    yard.check()


def test_an_added_disk_fills_by_itself(build):
    yard = build(1, "replicas=1", hdd1=100)
    yard.store("a", size=40 * MIB)
    yard.plug("cs2-hdd2", 100)
    yard.reload("cs2")
    yard.expect(lambda: yard.chunks_on("hdd2") >= 15)


def test_disks_are_retired_and_replaced_without_a_restart(build):
    yard = build(2, "replicas=2", hdd1=200, hdd2=200)
    yard.store("a", size=20 * MIB)
    yard.servers["cs2"].remove("cs2-hdd1")
    yard.servers["cs2"].append("cs2-typo")
    yard.reload("cs2")
    yard.says("still holds")
    assert not yard.disk(yard.servers["cs2"].pop()).exists()
    yard.cairn("disk", "drain", f"cs2:{yard.disk('cs2-hdd1')}", "--wait")
    yard.reload("cs2")
    yard.expect(lambda: "disk.retired" in yard.cairn("events"))
    run("umount", yard.disk("cs2-hdd1"))
    yard.plug("cs2-hdd1", 300)
    yard.reload("cs2")
    yard.expect(lambda: "cs2-hdd1" in yard.disks())
    shutil.rmtree(yard.disk("cs2-hdd2") / "segments")
    yard.says("failed")
    yard.servers["cs2"].remove("cs2-hdd2")
    yard.reload("cs2")
    yard.says("is missing")
    yard.expect(lambda: yard.chunks_on("cs2-hdd1") == 20)
    yard.wait_healthy()
    assert "went down" not in yard.cairn("status")
    yard.kill("cs3")
    yard.check()


def scatter_under_snapshots(site, days):
    site.store("image", size=16 * MIB)
    blocks = random.Random(1)
    for day in range(days):
        site.take(f"day{day}")
        for block in blocks.sample(range(4096), 41):
            site.change("image", 4096 * block, blocks.randbytes(4096))
    site.wait_sealed("image")  # a copy that a writer waits for does not wait for its relatives


def test_a_drain_under_ten_snapshots_sends_what_is_stored(namespaces, binaries, tmp_path):
    def served():
        groups = json.loads((site.directory / "run/metrics-targets.json").read_text())
        text = "".join(run("curl", "-s", f"http://{at}/metrics") for each in groups for at in each["targets"])
        return sum(map(float, re.findall(r"(?m)^cairn_chunkserver_request_bytes_total.*read.* (.*)", text)))

    with Archive.started(tmp_path, binaries, "--metrics") as site:
        site.cairn("rebalance", "auto", "off")
        scatter_under_snapshots(site, 10)
        site.cairn("up", "--chunkservers=4")
        site.wait_healthy()
        stored, before = site.used()["cs1"], served()
        site.cairn("server", "drain", "cs1", "--wait")
        assert 16 * MIB <= served() - before <= 1.2 * stored
        site.kill("cs2", "cs3")
        site.check()


def test_versions_stay_together_between_disks_and_servers(build):
    yard = build(1, "replicas=1", hdd1=100)
    scatter_under_snapshots(yard, 4)
    yard.plug("cs2-hdd2", 100)
    yard.reload("cs2")
    yard.expect(lambda: "cs2-hdd2" in yard.disks())
    yard.cairn("rebalance", "apply", "--watch")
    assert yard.chunks_on("hdd2") > 20
    yard.takes_at_most(1.06)
    yard.servers["cs3"] = []
    yard.plug("cs3-hdd1", 200)
    yard.start("cs3")
    yard.cairn("rebalance", "apply", "--rate=2MiB")
    yard.expect(lambda: yard.json("status")["moved_chunks"] != "0")
    yard.kill("master")
    yard.cairn("up", "--only", "master")
    yard.cairn("rebalance", "set-rate", "0")
    yard.cairn("rebalance", "status", "--watch")
    yard.takes_at_most(1.06)
    yard.check()
