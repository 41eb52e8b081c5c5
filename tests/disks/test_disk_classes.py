"""A storage class means the disk, also in servers that have several kinds."""

from history import MIB


def test_writes_policies_repair_and_cooling_follow_the_disks(build):
    yard = build(4, "replicas=2,storage_class=ssd", ssd=200, hdd=800)
    yard.store("a")
    yard.expect(lambda: (yard.chunks_on("ssd"), yard.chunks_on("hdd")) == (16, 0))
    yard.wait_sealed("a")
    assert "8 of 8 chunks would change: 16" in yard.policy("storage_class=hdd", "--preview")
    yard.policy("storage_class=hdd", "--wait")
    yard.expect(lambda: (yard.chunks_on("ssd"), yard.chunks_on("hdd")) == (0, 16))
    yard.policy("storage_class=ssd")
    yard.kill("master")
    yard.cairn("up", "--only", "master")
    yard.expect(lambda: (yard.chunks_on("ssd"), yard.chunks_on("hdd")) == (16, 0))
    assert yard.json("status")["moved_bytes"] == "0"
    yard.lose(yard.servers_of("a")[0])
    yard.expect(lambda: (yard.chunks_on("ssd"), yard.chunks_on("hdd")) == (16, 0))
    yard.cool("2+1,cold_class=hdd")
    yard.expect(lambda: (yard.chunks_on("ssd"), yard.chunks_on("hdd")) == (0, 24))
    yard.change("a", 0, b"warm")
    yard.expect(lambda: (yard.chunks_on("ssd"), yard.chunks_on("hdd")) == (2, 21))
    yard.check()


def test_writes_spill_over_and_return_when_any_server_has_room(build):
    yard = build(2, "replicas=1,storage_class=ssd", ssd=60, hdd=800)
    yard.store("a", size=150 * MIB)
    yard.says("no room on the right ones")
    assert yard.json("status")["health"] == "degraded"
    yard.store("b")
    yard.plug("cs2-ssd2", 400)
    yard.reload("cs2")
    yard.expect(lambda: (yard.chunks_on("ssd"), yard.chunks_on("hdd")) == (158, 0))
    yard.wait_healthy()
    yard.check()


def test_nothing_spills_onto_a_large_disk_that_is_at_its_reserve(build):
    yard = build(1, "replicas=1,storage_class=ssd", ssd=100, hdd=600)
    yard.leave_free("cs2-ssd", 22 * MIB)
    yard.leave_free("cs2-hdd", 40 * MIB)
    yard.says("is full")
    yard.store("a", size=MIB)
    yard.expect(lambda: yard.chunks_on("ssd") == 1)


def test_the_last_disk_of_a_class_drains_to_other_servers(build):
    yard = build(2, "replicas=1,storage_class=ssd", ssd=200, hdd=800)
    yard.store("a", size=30 * MIB)
    drain = "disk", "drain", f"cs2:{yard.disk('cs2-ssd')}"
    yard.require_refusal("no other working disk", *drain)
    yard.cairn(*drain, "--force", "--reason=worn", "--wait")
    yard.expect(lambda: (yard.chunks_on("cs2"), yard.chunks_on("cs3-ssd")) == (0, 30))
    yard.check()
