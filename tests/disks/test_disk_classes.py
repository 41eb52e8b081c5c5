"""A storage class means the disk, also in servers that have several kinds."""

from harness import MIB


def test_writes_policies_repair_and_cooling_follow_the_disks(build):
    site = build(4, "replicas=2,storage_class=ssd", ssd=200, hdd=800)
    site.store("a")
    site.expect(lambda: (site.chunks_on("ssd"), site.chunks_on("hdd")) == (16, 0))
    site.wait_sealed("a")
    assert "8 of 8 chunks would change: 16" in site.policy("storage_class=hdd", "--preview")
    site.policy("storage_class=hdd", "--wait")
    site.expect(lambda: (site.chunks_on("ssd"), site.chunks_on("hdd")) == (0, 16))
    site.policy("storage_class=ssd")
    site.kill("master")
    site.cairn("up", "--only", "master")
    site.expect(lambda: (site.chunks_on("ssd"), site.chunks_on("hdd")) == (16, 0))
    assert site.json("status")["moved_bytes"] == "0"
    site.lose(site.servers_of("a")[0])
    site.expect(lambda: (site.chunks_on("ssd"), site.chunks_on("hdd")) == (16, 0))
    site.cool("2+1,cold_class=hdd")
    site.expect(lambda: (site.chunks_on("ssd"), site.chunks_on("hdd")) == (0, 24))
    site.change("a", 0, b"warm")
    site.expect(lambda: (site.chunks_on("ssd"), site.chunks_on("hdd")) == (2, 21))
    site.check()


def test_writes_spill_over_and_return_when_any_server_has_room(build):
    site = build(2, "replicas=1,storage_class=ssd", ssd=60, hdd=800)
    site.store("a", size=150 * MIB)
    site.says("no room on the right ones")
    assert site.json("status")["health"] == "degraded"
    site.store("b")
    site.plug("cs2-ssd2", 400)
    site.reload("cs2")
    site.expect(lambda: (site.chunks_on("ssd"), site.chunks_on("hdd")) == (158, 0))
    site.wait_healthy()
    site.check()


def test_nothing_spills_onto_a_large_disk_that_is_at_its_reserve(build):
    site = build(1, "replicas=1,storage_class=ssd", ssd=100, hdd=600)
    site.leave_free("cs2-ssd", 22 * MIB)
    site.leave_free("cs2-hdd", 40 * MIB)
    site.says("is full")
    site.store("a", size=MIB)
    site.expect(lambda: site.chunks_on("ssd") == 1)


def test_the_last_disk_of_a_class_drains_to_other_servers(build):
    site = build(2, "replicas=1,storage_class=ssd", ssd=200, hdd=800)
    site.store("a", size=30 * MIB)
    drain = "disk", "drain", f"cs2:{site.data('cs2-ssd')}"
    site.require_refusal("no other working disk", *drain)
    site.cairn(*drain, "--force", "--reason=worn", "--wait")
    site.expect(lambda: (site.chunks_on("cs2"), site.chunks_on("cs3-ssd")) == (0, 30))
    site.check()
