"""A disk's drain ends beside a writer, keeps its preview's word, and harms neither writes nor the trash."""

import os
import random
import time
from concurrent.futures import ThreadPoolExecutor

from history import MIB


def with_trash(build, data_mib, disks=2):
    yard = build(1, "replicas=1,trash=7d", **{f"hdd{number + 1}": 200 for number in range(disks)})
    yard.cairn("rebalance", "auto", "off")
    yard.store("thesis", size=4 * MIB)
    yard.store("data", size=data_mib * MIB)
    yard.cairn("rm", "/v/thesis")
    yard.expect(lambda: yard.chunks_on("cs2") == data_mib + 4)
    return yard, ("disk", "drain", f"cs2:{yard.disk('cs2-hdd1')}")


def test_a_drain_that_is_barely_granted_ends_with_the_trash_intact(build):
    yard, drain = with_trash(build, 100)
    preview = yard.json(*drain, "--preview")
    more_mib = (int(preview["room_bytes"]) - int(preview["bytes"])) // MIB - 2
    yard.store("more", size=more_mib * MIB)
    yard.expect(lambda: yard.chunks_on("cs2") == 104 + more_mib)
    yard.cairn(*drain)
    yard.expect(lambda: yard.disks()["cs2-hdd1"]["state"] == "drained")
    time.sleep(2)  # the trash is looked at every second
    yard.cairn("undelete", "/v/thesis")
    yard.check()


def test_a_forced_drain_waits_for_room_while_writes_go_on(build):
    yard, drain = with_trash(build, 170)
    yard.require_refusal("MiB are missing on cs2", *drain)
    yard.cairn(*drain, "--force", "--reason=worn")
    yard.expect(lambda: "waiting for room" in yard.disks()["cs2-hdd1"]["problem"])
    yard.store("fills-the-other-disk", size=40 * MIB)
    yard.says("is full")
    yard.store("after-that", size=10 * MIB)
    yard.plug("cs2-hdd3", 200)
    yard.reload("cs2")
    yard.expect(lambda: yard.disks().get("cs2-hdd1", {}).get("state") == "drained")
    yard.cairn("undelete", "/v/thesis")
    yard.check()


def test_a_server_whose_drain_waits_for_room_takes_the_writes(build):
    yard = build(2, "replicas=1,trash=7d", hdd=200)
    yard.cairn("rebalance", "auto", "off")
    yard.store("data", size=170 * MIB)
    yard.cairn("server", "drain", "cs3", "--force", "--reason=worn")
    yard.says("the drain of cs3 waits")
    yard.store("more-than-the-margin", size=60 * MIB)
    yard.servers["cs4"] = []
    yard.plug("cs4-hdd", 200)
    yard.start("cs4")
    yard.expect(lambda: yard.chunks_on("cs3") == 0)
    yard.check()


def test_a_draining_server_completes_a_write_quorum(build):
    yard = build(2, "replicas=2,write_quorum=2", hdd=100)
    yard.store("before", size=MIB)
    yard.cairn("server", "drain", "cs3", "--force", "--reason=worn")
    yard.store("during", size=MIB)
    assert "cannot be written" not in yard.cairn("status")
    yard.check()


def test_two_drains_do_not_count_on_the_same_room(build):
    yard, drain = with_trash(build, 170, disks=3)
    yard.cairn(*drain)
    yard.require_refusal("MiB are missing", "disk", "drain", f"cs2:{yard.disk('cs2-hdd2')}")


def test_a_drain_catches_up_with_a_writer_that_is_faster_than_it(build):
    yard = build(1, "replicas=1", hdd1=600, hdd2=600)
    yard.cairn("policy", "set", "/", "chunk_bytes=16MiB")
    yard.cairn("config", "set", "disk-drain-rate", "8MiB/s")
    yard.store("image", size=8 * MIB)
    yard.take("before")
    yard.change("image", 0, b"forked")
    yard.expect(lambda: yard.chunks_on("cs2") == 2)
    old = max(yard.disks(), key=yard.chunks_on)
    content = bytearray(yard.files["image"])
    descriptor = os.open(yard.top / "image", os.O_WRONLY | os.O_SYNC)
    with ThreadPoolExecutor() as pool:
        yard.cairn("disk", "drain", f"cs2:{yard.disk(old)}")
        drained = pool.submit(yard.expect, lambda: yard.disks()[old]["state"] == "drained")
        while not drained.done():
            offset, data = random.randrange(len(content)), random.randbytes(20_000)
            os.pwrite(descriptor, data, offset)
            content[offset:offset + len(data)] = data
        os.close(descriptor)
        drained.result()
    yard.files["image"] = bytes(content)
    yard.check()


def test_a_policy_preview_counts_shared_blocks_once(build):
    yard = build(2, "replicas=1", hdd=100)
    yard.store("image", size=MIB)
    for number in range(4):
        yard.take(f"s{number}")
        yard.change("image", 0, b"forked")
    preview = ("policy", "set", "/", "replicas=2", "--preview")
    yard.expect(lambda: MIB < int(yard.json(*preview)["bytes_to_copy"]) < 3 * MIB)
