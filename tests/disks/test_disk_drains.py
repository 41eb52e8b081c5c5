"""A disk's drain ends beside a writer, keeps its preview's word, and harms neither writes nor the trash."""

import os
import random
import time
from concurrent.futures import ThreadPoolExecutor

from harness import MIB


def with_trash(build, data_mib, disks=2):
    site = build(1, "replicas=1,trash=7d", **{f"hdd{number + 1}": 200 for number in range(disks)})
    site.cairn("rebalance", "auto", "off")
    site.store("thesis", size=4 * MIB)
    site.store("data", size=data_mib * MIB)
    site.cairn("rm", "/v/thesis")
    site.expect(lambda: site.chunks_on("cs2") == data_mib + 4)
    return site, ("disk", "drain", f"cs2:{site.data('cs2-hdd1')}")


def test_a_drain_that_is_barely_granted_ends_with_the_trash_intact(build):
    site, drain = with_trash(build, 100)
    preview = site.json(*drain, "--preview")
    more_mib = (int(preview["room_bytes"]) - int(preview["bytes"])) // MIB - 2
    site.store("more", size=more_mib * MIB)
    site.expect(lambda: site.chunks_on("cs2") == 104 + more_mib)
    site.cairn(*drain)
    site.expect(lambda: site.disks()["cs2-hdd1"]["state"] == "drained")
    time.sleep(2)  # the trash is looked at every second
    site.cairn("undelete", "/v/thesis")
    site.check()


def test_a_forced_drain_waits_for_room_while_writes_go_on(build):
    site, drain = with_trash(build, 170)
    site.require_refusal("MiB are missing on cs2", *drain)
    site.cairn(*drain, "--force", "--reason=worn")
    site.expect(lambda: "waiting for room" in site.disks()["cs2-hdd1"]["problem"])
    site.store("fills-the-other-disk", size=40 * MIB)
    site.says("is full")
    site.store("after-that", size=10 * MIB)
    site.plug("cs2-hdd3", 200)
    site.reload("cs2")
    site.expect(lambda: site.disks().get("cs2-hdd1", {}).get("state") == "drained")
    site.cairn("undelete", "/v/thesis")
    site.check()


def test_a_server_whose_drain_waits_for_room_takes_the_writes(build):
    site = build(2, "replicas=1,trash=7d", hdd=200)
    site.cairn("rebalance", "auto", "off")
    site.store("data", size=170 * MIB)
    site.cairn("server", "drain", "cs3", "--force", "--reason=worn")
    site.says("the drain of cs3 waits")
    site.store("more-than-the-margin", size=60 * MIB)
    site.servers["cs4"] = []
    site.plug("cs4-hdd", 200)
    site.start("cs4")
    site.expect(lambda: site.chunks_on("cs3") == 0)
    site.check()


def test_a_draining_server_completes_a_write_quorum(build):
    site = build(2, "replicas=2,write_quorum=2", hdd=100)
    site.store("before", size=MIB)
    site.cairn("server", "drain", "cs3", "--force", "--reason=worn")
    site.store("during", size=MIB)
    assert "cannot be written" not in site.cairn("status")
    site.check()


def test_two_drains_do_not_count_on_the_same_room(build):
    site, drain = with_trash(build, 170, disks=3)
    site.cairn(*drain)
    site.require_refusal("MiB are missing", "disk", "drain", f"cs2:{site.data('cs2-hdd2')}")


def test_a_drain_catches_up_with_a_writer_that_is_faster_than_it(build):
    site = build(1, "replicas=1", hdd1=600, hdd2=600)
    site.cairn("policy", "set", "/", "chunk_bytes=16MiB")
    site.cairn("config", "set", "disk-drain-rate", "8MiB/s")
    site.store("image", size=8 * MIB)
    site.take("before")
    site.change("image", 0, b"forked")
    site.expect(lambda: site.chunks_on("cs2") == 2)
    old = max(site.disks(), key=site.chunks_on)
    content = bytearray(site.files["image"])
    descriptor = os.open(site.top / "image", os.O_WRONLY | os.O_SYNC)
    with ThreadPoolExecutor() as pool:
        site.cairn("disk", "drain", f"cs2:{site.data(old)}")
        drained = pool.submit(site.expect, lambda: site.disks()[old]["state"] == "drained")
        while not drained.done():
            offset, data = random.randrange(len(content)), random.randbytes(20_000)
            os.pwrite(descriptor, data, offset)
            content[offset:offset + len(data)] = data
        os.close(descriptor)
        drained.result()
    site.files["image"] = bytes(content)
    site.check()


def test_a_policy_preview_counts_shared_blocks_once(build):
    site = build(2, "replicas=1", hdd=100)
    site.store("image", size=MIB)
    for number in range(4):
        site.take(f"s{number}")
        site.change("image", 0, b"forked")
    preview = ("policy", "set", "/", "replicas=2", "--preview")
    site.expect(lambda: MIB < int(site.json(*preview)["bytes_to_copy"]) < 3 * MIB)
