"""What holds for replicas holds for fragments: racks, damage, volumes' limits, and others' room."""

import shutil
import subprocess

import pytest
from harness import MIB, attempt


def explains(site, name, text):
    site.expect(lambda: text in site.chunks(name)[0]["cold"])


def test_fragments_spread_over_racks_or_say_what_is_lost(start):
    site = start(8)
    for number, rack in enumerate("AAAABBBB", 1):
        site.cairn("server", "set", f"cs{number}", "--rack", rack)
    site.store("a")
    explains(site, "a", "no cold_after")
    assert "loss of a whole rack" in site.policy("cold_after=1s,cold_code=4+2", "--preview")
    site.cool()
    site.expect(lambda: "2 coded chunks would be unreadable without one rack" in site.cairn("status"))
    for server in ("cs7", "cs8"):
        site.cairn("server", "set", server, "--rack=C")
    assert "rack" not in site.policy("cold_after=1s", "--preview")
    site.expect(lambda: site.json("status")["cold"]["exposed_chunks"] == "0")
    site.store("b")
    site.cool()
    site.kill("cs1", "cs2", "cs3", "cs4")
    site.check()


def test_known_damage_counts_for_maintenance_and_losses(start):
    site = start(3, small_disks=3)
    site.store("a", size=4 * MIB)
    site.cool("2+1")
    site.takes_at_most(1.6)
    bad, other, _ = site.servers_of("a")
    site.leave_free(bad, MIB)

    def damage_is_known():
        site.rot(bad, "a", 0)
        site.check()
        return "corrupt" in site.cairn("chunk", "explain", "/v/a")

    site.expect(damage_is_known)
    site.require_refusal("could not be read", "server", "maintenance", other, "--for=1h")
    site.kill(other)
    cairn = site.command()
    site.expect(lambda: "/v/a" in attempt(*cairn, "loss", "list").stdout)


def test_a_block_that_is_bad_in_too_many_fragments_stays_a_loss(start):
    site = start(6)
    site.store("a", size=4 * MIB)
    site.cool()
    cairn = site.command()

    def reading_fails():
        for position, server in enumerate(site.servers_of("a")[:3]):
            site.rot(server, "a", position << 16)
        read = subprocess.run([*cairn, "cat", "/v/a"], capture_output=True, timeout=150)
        intact = read.stdout == site.files["a"]
        assert read.returncode != 0 or intact
        return read.returncode != 0

    site.expect(reading_fails)
    site.expect(lambda: site.json("status")["chunks_damaged"] == "1")
    assert all("/v/a" in attempt(*cairn, "loss", "list").stdout for _ in range(10))


def test_a_code_keeps_to_its_volume_and_its_holds(start):
    site = start(4)
    (site.top / "d").mkdir()
    site.store("d/a")
    assert "more space" in site.cairn("policy", "set", "/v/d", "cold_after=1s,cold_code=1+3", "--preview")
    site.cairn("policy", "set", "/v/d", "cold_after=1s,cold_code=1+3")
    explains(site, "d/a", "more space")
    site.take("s")
    site.cairn("snapshot", "hold", "/v", "s")
    site.cairn("policy", "set", "/v/d", "cold_code=3+1")
    explains(site, "d/a", "on hold")
    site.cairn("policy", "set", "/v/d", "cold_code=2+2")
    explains(site, "d/a", "coded as 2+2")


@pytest.mark.parametrize("keeper", ["older snapshot", "snapshot", "trash"])
def test_a_deleted_archive_stays_coded(start, keeper):
    site = start(3)
    (site.top / "d").mkdir()
    site.store("d/a")
    if keeper == "older snapshot":
        site.take("old")
    site.cairn("policy", "set", "/v/d", "cold_after=1s,cold_code=2+1")
    site.expect(lambda: all(site.coded("d/a")))
    chunk = site.chunks("d/a")[0]["chunk"]
    site.policy("trash=1d") if keeper == "trash" else site.take("s")
    shutil.rmtree(site.top / "d")
    text = site.json("chunk", "explain", chunk)["cold"]
    assert "coded as 2+1" in text and "converted" not in text


def test_a_file_stays_coded_between_directories_with_its_code(start):
    site = start(4)
    places = {"later": "cold_after=1h,cold_code=2+2", "spelled": "cold_after=1s,cold_code=2,cold_class=off",
              "zstd": "cold_after=1s,cold_code=2+2,cold_compress=zstd",
              "weaker": "cold_after=1s,cold_code=2+1", "warm": "cold_after=off,cold_code=2+2",
              "wider": "cold_after=1s,cold_code=3+1"}
    for place, policy in (places | {"from": "cold_after=1s,cold_code=2+2"}).items():
        (site.top / place).mkdir()
        site.cairn("policy", "set", f"/v/{place}", policy)
    ways = "moved", "linked", "cloned"
    site.store(*(f"from/{place}-{way}" for place in places for way in ways), size=MIB)
    site.expect(lambda: all(site.coded(*site.files)))
    site.take("s")
    staying = set()
    for place in places:
        (site.top / f"from/{place}-moved").rename(site.top / place / "moved")
        (site.top / place / "linked").hardlink_to(site.top / f"from/{place}-linked")
        (site.top / f"from/{place}-linked").unlink()
        site.cairn("clone", f"/v/from/{place}-cloned", f"/v/{place}/cloned")
        site.files |= {f"{place}/{way}": site.files.pop(f"from/{place}-{way}") for way in ways}
        if place not in ("warm", "wider"):
            staying |= {f"{place}/{way}" for way in ways}
    site.expect(lambda: not any(site.coded(*site.files.keys() - staying)))
    forms = {name: site.chunks(name)[0]["cold"] for name in staying}
    assert not {name for name, text in forms.items() if "coded as 2+2:" not in text or "converted" in text}
    site.check()


def test_a_nearly_full_cluster_cools_to_the_end(start):
    site = start(3, "--chunkserver-flag=--reserve-mib=3", small_disks=3)
    site.policy("chunk_bytes=1MiB,trash=1d")
    site.store("a", size=30 * MIB)
    site.wait_healthy()
    site.expect(lambda: site.stored() >= 90 * MIB)
    for server in site.used():
        site.leave_free(server, 30 * MIB)
    site.policy("cold_after=1s,cold_code=2+1")
    free = []

    def cooled():
        free.append(sum(shutil.disk_usage(site.data(f"cs{number}")).free for number in (1, 2, 3)))
        return site.json("status")["cold"]["coded_chunks"] == "30"

    site.expect(cooled)
    print(f"at most {100 - min(free) / (9 * MIB):.1f} % full")
    assert min(free) >= 45 * MIB
    site.check()


def test_warming_leaves_the_trash_its_room(start):
    site = start(3, "--chunkserver-flag=--storage-class=hdd", small_disks=6)
    site.policy("chunk_bytes=1MiB,trash=1d")
    site.store("a")
    site.cool("2+1,cold_class=hdd")
    site.cairn("up", "--chunkservers=6", "--chunkserver-flag=--storage-class=ssd")
    site.policy("storage_class=ssd")
    site.write("deleted", 0, b"text")
    (site.top / "deleted").unlink()
    for server in ("cs4", "cs5", "cs6"):
        site.leave_free(server, 48 * MIB)  # the reserve is 30, and the trash goes below another 15
        site.expect(lambda: site.used("free_bytes")[server] < 50 * MIB)
    site.policy("cold_after=off")
    site.expect(lambda: "cannot be converted" in site.cairn("status"))
    assert site.json("status")["trash_files"] == "1"


def test_a_coded_chunk_is_exported_from_quarantine(start):
    site = start(4)
    site.back_up()
    site.store("a", size=3 * MIB + 17)
    site.cool("2+2,cold_compress=zstd")
    site.takes_at_most(2.1)
    first = site.servers_of("a")[0]
    data = site.files.pop("a")
    site.restore_metadata()
    site.expect(lambda: len(site.json("quarantine", "list")) == 4)
    fragment = site.json("quarantine", "list")[0]["chunk"]
    site.kill(first)
    site.cairn("quarantine", "export", fragment, site.scratch / "saved")
    assert (site.scratch / "saved").read_bytes() == data


def test_a_metadata_restore_mixes_no_file_across_a_snapshot_restore(start):
    site = start(3)
    site.store("same", "changed", "rewritten")
    site.take("good")
    good = {name: site.files[name] for name in ("same", "rewritten")}
    site.change("rewritten", 0, b"before the backup")
    site.change("changed", 4 * MIB, b"before the backup")
    site.wait_sealed("changed")
    site.back_up()
    site.change("same", 4 * MIB, b"taken back")
    site.take("bad")
    site.cairn("snapshot", "restore", "/v", "good", "--yes")
    site.files |= good
    site.change("rewritten", 0, b"later")
    site.change("same", 0, b"later")
    site.write("changed", 0, b"later")
    site.expect((site.data("cs1") / "index/RESTORES").exists)
    site.restore_metadata()
    site.check()
    assert "restore.snapshot" in site.cairn("events")


@pytest.mark.parametrize("entries", [0, 300])
def test_a_clone_needs_no_unrelated_server(start, entries):
    site = start(4)
    (site.top / "d").mkdir()
    site.store("d/a", size=MIB)
    for number in range(entries):
        (site.top / f"d/{number}").touch()
    unrelated, = set(site.used()) - set(site.servers_of("d/a"))
    site.freeze(unrelated)
    site.cairn("clone", "/v/d", "/v/copy")
    site.kill(unrelated)
    assert site.read("copy/a") == site.files["d/a"]
