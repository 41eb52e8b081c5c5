"""Disks come, fill evenly and go while their server runs, and versions keep sharing their blocks."""

import json
import random
import re
import shutil

from harness import MIB, VolumeCluster, metrics_page, run


def test_a_fourth_disk_takes_its_share_under_load(build):
    site = build(1, "replicas=1", hdd1=200, hdd2=200, hdd3=200)
    site.store("a", "b", "c", size=80 * MIB)
    site.plug("cs2-hdd4", 200)
    site.reload("cs2")
    site.expect(lambda: "cs2-hdd4" in site.disks() and site.chunks_on("cs2") == 240)
    plan = site.json("rebalance", "plan", "--threshold=2", "--only=cs2")["plan"]
    assert 50 * MIB < int(plan["bytes"]) < 62 * MIB
    site.cairn("rebalance", "apply", "--threshold=2")
    while site.json("rebalance", "status")["state"] != "idle":
        site.change("busy", 0, random.randbytes(5000))
        site.write("a", 0, site.files["a"][:5000])
    used = [int(disk["used_bytes"]) for disk in site.disks().values()]
    assert all(abs(each - sum(used) / 4) <= 0.02 * 200 * MIB for each in used), site.cairn("events")
    site.check()


def test_an_added_disk_fills_by_itself(build):
    site = build(1, "replicas=1", hdd1=100)
    site.store("a", size=40 * MIB)
    site.plug("cs2-hdd2", 100)
    site.reload("cs2")
    site.expect(lambda: site.chunks_on("hdd2") >= 15)


def test_disks_are_retired_and_replaced_without_a_restart(build):
    site = build(2, "replicas=2", hdd1=200, hdd2=200)
    site.store("a", size=20 * MIB)
    site.servers["cs2"].remove("cs2-hdd1")
    site.servers["cs2"].append("cs2-typo")
    site.reload("cs2")
    site.says("still holds")
    assert not site.data(site.servers["cs2"].pop()).exists()
    site.cairn("disk", "drain", f"cs2:{site.data('cs2-hdd1')}/", "--wait")  # as the shell completes it
    site.reload("cs2")
    site.expect(lambda: "disk.retired" in site.cairn("events"))
    run("umount", site.data("cs2-hdd1"))
    site.plug("cs2-hdd1", 300)
    site.reload("cs2")
    site.expect(lambda: "cs2-hdd1" in site.disks())
    shutil.rmtree(site.data("cs2-hdd2") / "segments")
    site.says("failed")
    site.servers["cs2"].remove("cs2-hdd2")
    site.reload("cs2")
    site.says("is missing")
    site.expect(lambda: site.chunks_on("cs2-hdd1") == 20)
    site.wait_healthy()
    assert "went down" not in site.cairn("status")
    site.kill("cs3")
    site.check()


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
        text = "".join(metrics_page(at) for each in groups for at in each["targets"])
        return sum(map(float, re.findall(r"(?m)^cairn_chunkserver_request_bytes_total.*read.* (.*)", text)))

    with VolumeCluster.started(tmp_path, binaries, "--metrics") as site:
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
    site = build(1, "replicas=1", hdd1=100)
    scatter_under_snapshots(site, 4)
    site.plug("cs2-hdd2", 100)
    site.reload("cs2")
    site.expect(lambda: "cs2-hdd2" in site.disks())
    site.cairn("rebalance", "apply", "--watch")
    assert site.chunks_on("hdd2") > 20
    site.takes_at_most(1.06)
    site.servers["cs3"] = []
    site.plug("cs3-hdd1", 200)
    site.start("cs3")
    site.cairn("rebalance", "apply", "--rate=2MiB")
    site.expect(lambda: site.json("status")["moved_chunks"] != "0")
    site.kill("master")
    site.cairn("up", "--only", "master")
    site.cairn("rebalance", "set-rate", "0")
    site.cairn("rebalance", "status", "--watch")
    site.takes_at_most(1.06)
    site.check()
