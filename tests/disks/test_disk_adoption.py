"""A dead server's disks go into other machines, and what they hold counts again without being copied."""

import contextlib
import os
import re
import signal

import pytest
from harness import MIB, attempt, run


def store(site, *names):
    site.store(*names, size=12 * MIB)
    site.check()
    for name in names:
        site.wait_sealed(name)


def copied(site):
    return int(site.json("status")["repaired_bytes"])


def remove(site, server):
    site.cairn("server", "remove", server, "--force", "--reason=dead")


def log_says(site, server, text):
    site.expect(lambda: text in (site.directory / "log" / server).read_text())


@pytest.mark.parametrize("first", ["stays", "is adopted", "is removed"])
def test_only_copies_survive_a_split(build, first):
    site = build(1, "replicas=1", hdd1=100, hdd2=100)
    store(site, "a")
    site.take("before")
    site.kill("cs2")
    if first == "is removed":
        remove(site, "cs2")
    site.servers.update(cs3=["cs2-hdd1"], cs4=["cs2-hdd2"])
    site.start("cs3", *([] if first == "stays" else ["--adopt=cs2"]))
    if first == "stays":
        site.launch("cs4")
        site.says("restart that chunkserver with --adopt cs2")
        site.kill("cs4")
    site.start("cs4", "--adopt=cs2")
    if first == "is adopted":
        remove(site, "cs2")
    site.wait_healthy()
    site.kill("cs4")
    site.start("cs4")
    site.wait_healthy()
    site.check()
    site.check(site.top / ".snapshots/before")
    assert copied(site) == 0
    site.change("a", 0, bytes(range(256)) * 40000)
    site.check()


def test_a_server_with_disks_adopts_a_full_one_and_a_restore_follows(build):
    site = build(2, "replicas=1", hdd=100)
    store(site, "a", "b")
    site.back_up()
    site.kill("cs2", "cs3")
    site.leave_free("cs2-hdd", 0, "index/filler")
    site.servers["cs3"].insert(0, "cs2-hdd")
    with pytest.raises(AssertionError, match="--adopt"):
        site.launch("cs3")
    site.start("cs3", "--adopt=cs2")
    site.expect(lambda: site.holders("/v/a") | site.holders("/v/b") == {"cs3"})
    assert copied(site) == 0
    site.kill("cs3")
    site.restore_metadata("master")
    site.start("cs3", "--adopt=cs2")
    remove(site, "cs2")
    site.expect(lambda: site.holders("/v/a") | site.holders("/v/b") == {"cs3"})
    assert all(site.read(name) == data for name, data in site.files.items())


def test_after_a_restore_the_former_server_can_forget_its_disk(build):
    site = build(2, "replicas=1", hdd1=100, hdd2=100)
    site.back_up()
    site.kill("cs2", "cs3")
    site.servers["cs2"].append(site.servers["cs3"].pop())
    site.start("cs2", "--adopt=cs3")
    site.expect(lambda: "cs3-hdd2" in site.disks())
    uuid = site.disks()["cs3-hdd2"]["disk_uuid"]
    store(site, "a")
    site.kill("cs2")
    site.restore_metadata("master")
    for server in site.servers:
        site.launch(server)
    site.says("is missing")
    site.cairn("disk", "forget", uuid)
    site.expect(lambda: "is missing" not in site.cairn("status"))


@pytest.mark.parametrize("rotten", ["cs2-hdd", "cs3-hdd"])
def test_two_replicas_in_one_server_count_once_and_the_intact_one_stays(build, rotten):
    site = build(2, "replicas=2,write_quorum=2", hdd=100)
    store(site, "a")
    site.kill("cs2", "cs3")
    site.rot(rotten, "a", 5000)
    site.servers["cs3"].append("cs2-hdd")
    site.start("cs3", "--adopt=cs2")
    site.expect(lambda: site.chunks_on("hdd") <= 13)
    site.kill("cs3")
    site.start("cs3")
    site.expect(lambda: site.chunks_on("hdd") == 12 == int(site.json("status")["chunks_below_policy"]))
    site.check()


def test_stale_and_deleted_replicas_do_not_count(build):
    site = build(3, "replicas=3", hdd=200)
    store(site, "a", "gone")
    site.kill("cs2")
    site.change("a", 0, b"newer")
    os.truncate(site.top / "gone", 0)
    site.files["gone"] = b""
    site.check()
    site.servers["cs5"] = ["cs2-hdd"]
    site.start("cs5", "--adopt=cs2")
    remove(site, "cs2")
    site.wait_healthy()
    assert 0 < copied(site) <= MIB
    site.kill("cs3", "cs4")
    assert all(site.read(name) == data for name, data in site.files.items())


def test_fragments_count_again_even_if_too_few_were_left(build):
    site = build(3, "replicas=2", hdd=200)
    store(site, "a")
    site.cool("2+1")
    site.takes_at_most(1.7)
    site.kill("cs2", "cs3", "cs4")
    for dead, heir in ("cs2", "cs5"), ("cs3", "cs6"), ("cs4", "cs7"):
        site.servers[heir] = [f"{dead}-hdd"]
        site.start(heir, f"--adopt={dead}")
        remove(site, dead)
    site.wait_healthy()
    site.check()
    assert copied(site) == 0


def test_the_last_copy_of_an_open_chunk_is_kept_for_the_operator(build):
    site = build(1, "replicas=1", hdd=100)
    data = b"synced" * 1000
    fd = os.open(site.top / "a", os.O_WRONLY | os.O_CREAT)
    os.write(fd, data)
    os.fsync(fd)
    site.kill("cs2")
    os.close(fd)
    site.kill("mount")
    site.servers["cs3"] = ["cs2-hdd"]
    site.start("cs3", "--adopt=cs2")
    remove(site, "cs2")
    losses = site.command("loss", "list")
    site.expect(lambda: "a disk has left cs2" in attempt(*losses).stdout)
    site.cairn("loss", "accept", "--all", "--yes", "--reason=moved")
    assert site.read("a") == data


def test_a_clone_of_a_disk_in_use_is_not_adopted(build):
    site = build(1, "replicas=1", hdd=100)
    store(site, "a")
    run("cp", "-a", site.data("cs2-hdd"), site.data("cs3-hdd"))
    site.servers["cs3"] = ["cs3-hdd"]
    site.launch("cs3", "--adopt=cs2")
    log_says(site, "cs3", "or with a copy of it")
    assert len({(site.data(disk) / "IDENTITY").read_text() for disk in ("cs2-hdd", "cs3-hdd")}) == 1


def test_a_secured_cluster_wants_the_former_identity_revoked(build):
    site = build(1, "replicas=1", hdd=100)
    store(site, "a")
    site.kill("cs2")
    site.start("cs2", "--identity", site.join("old", "chunkserver"))
    site.kill("cs2")
    site.servers["cs3"] = ["cs2-hdd"]
    site.launch("cs3", "--adopt=cs2", "--identity", site.join("new", "chunkserver"))
    log_says(site, "cs3", "cairn identity revoke old")
    site.cairn("identity", "revoke", "old")
    site.expect(lambda: site.holders("/v/a") == {"cs3"})
    site.check()


def abandon_a_synced_file(site):
    fd = os.open(site.top / "a", os.O_WRONLY | os.O_CREAT)

    def reported():
        chunks = site.chunks_on("hdd")
        os.pwrite(fd, b"whole", 0)  # again each time, since the mount seals an idle chunk
        os.fsync(fd)
        return chunks == 3

    site.expect(reported)
    site.kill("mount")
    with contextlib.suppress(OSError):
        os.close(fd)


def stop(site, *servers):
    for server in servers:
        pid = site.pid(server)
        os.kill(pid, signal.SIGTERM)
        site.expect(lambda: not os.path.exists(f"/proc/{pid}"))


def holding_disk(site, server):
    return next(disk for disk in site.servers[server] if site.chunks_on(disk) == 1)


@pytest.mark.parametrize("change", ["swapped", "away and back", "added"])
def test_disks_that_change_after_a_clean_stop_are_no_power_cut(build, change):
    site = build(3, "replicas=3,write_quorum=2", hdd1=100, hdd2=100)
    abandon_a_synced_file(site)
    disks = {server: holding_disk(site, server) for server in ("cs2", "cs3")}
    stop(site, *disks)
    if change == "added":
        for server in disks:
            site.plug(f"{server}-hdd3", 100)
            site.start(server)
    else:
        for server, disk in disks.items():
            site.servers[server].remove(disk)
            site.start(server)
        assert "lost power" not in site.cairn("status")
        stop(site, *disks)
        for server, giver in zip(disks, reversed(disks) if change == "swapped" else disks):
            site.servers[server].append(disks[giver])
            site.start(server, *[f"--adopt={giver}"] * (giver != server))
    assert "lost power" not in site.cairn("status")
    assert all("refuse epochs below" in (site.directory / "log" / server).read_text() for server in disks)
    assert site.read("a") == b"whole"
    assert site.json("status")["rolled_back_files"] == "0"
    site.cairn("sync", "/")


def test_an_open_file_is_listed_if_a_quorum_of_its_replicas_has_left(build):
    site = build(3, "replicas=3,write_quorum=2", hdd1=100, hdd2=100)
    abandon_a_synced_file(site)
    disks = {server: holding_disk(site, server) for server in ("cs2", "cs3")}
    stop(site, *disks)
    for server, disk in disks.items():
        site.servers[server].remove(disk)
        site.start(server)
    assert site.read("a") == b"whole"
    assert site.json("status")["rolled_back_files"] == "1"  # cs4 may have lagged


def test_a_restore_after_disks_were_added_is_no_power_cut(build):
    site = build(3, "replicas=3,write_quorum=2", hdd1=100)
    with open(site.top / "a", "wb"):  # so that the backup has an open chunk without replicas
        site.back_up()
    stop(site, *site.servers)
    for server in site.servers:
        site.plug(f"{server}-hdd2", 100)
        site.start(server)
    site.restore_metadata("master")
    assert site.read("a") == b""
    assert site.json("status")["rolled_back_files"] == "0"
    assert not re.search("lost power|power cut", site.cairn("status") + site.log("master"))
