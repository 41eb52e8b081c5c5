"""A dead server's disks go into other machines, and what they hold counts again without being copied."""

import os

import pytest
from cluster import attempt, run
from history import MIB


def store(yard, *names):
    yard.store(*names, size=12 * MIB)
    yard.check()
    for name in names:
        yard.wait_sealed(name)


def copied(yard):
    return int(yard.json("status")["repaired_bytes"])


def remove(yard, server):
    yard.cairn("server", "remove", server, "--force", "--reason=dead")


def log_says(yard, server, text):
    yard.expect(lambda: text in (yard.directory / "log" / server).read_text())


@pytest.mark.parametrize("first", ["stays", "is adopted", "is removed"])
def test_only_copies_survive_a_split(build, first):
    yard = build(1, "replicas=1", hdd1=100, hdd2=100)
    store(yard, "a")
    yard.take("before")
    yard.kill("cs2")
    if first == "is removed":
        remove(yard, "cs2")
    yard.servers.update(cs3=["cs2-hdd1"], cs4=["cs2-hdd2"])
    yard.start("cs3", *([] if first == "stays" else ["--adopt=cs2"]))
    if first == "stays":
        yard.launch("cs4")
        yard.says("restart that chunkserver with --adopt cs2")
        yard.kill("cs4")
    yard.start("cs4", "--adopt=cs2")
    if first == "is adopted":
        remove(yard, "cs2")
    yard.wait_healthy()
    yard.kill("cs4")
    yard.start("cs4")
    yard.wait_healthy()
    yard.check()
    yard.check(yard.top / ".snapshots/before")
    assert copied(yard) == 0
    yard.change("a", 0, bytes(range(256)) * 40000)
    yard.check()


def test_a_server_with_disks_adopts_a_full_one_and_a_restore_follows(build):
    yard = build(2, "replicas=1", hdd=100)
    store(yard, "a", "b")
    yard.back_up()
    yard.kill("cs2", "cs3")
    yard.leave_free("cs2-hdd", 0, "index/filler")
    yard.servers["cs3"].insert(0, "cs2-hdd")
    with pytest.raises(AssertionError, match="--adopt"):
        yard.launch("cs3")
    yard.start("cs3", "--adopt=cs2")
    yard.expect(lambda: yard.holders("/v/a") | yard.holders("/v/b") == {"cs3"})
    assert copied(yard) == 0
    yard.kill("cs3")
    yard.restore_metadata("master")
    yard.start("cs3", "--adopt=cs2")
    remove(yard, "cs2")
    yard.expect(lambda: yard.holders("/v/a") | yard.holders("/v/b") == {"cs3"})
    assert all(yard.read(name) == data for name, data in yard.files.items())


def test_after_a_restore_the_former_server_can_forget_its_disk(build):
    yard = build(2, "replicas=1", hdd1=100, hdd2=100)
    yard.back_up()
    yard.kill("cs2", "cs3")
    yard.servers["cs2"].append(yard.servers["cs3"].pop())
    yard.start("cs2", "--adopt=cs3")
    yard.expect(lambda: "cs3-hdd2" in yard.disks())
    uuid = yard.disks()["cs3-hdd2"]["disk_uuid"]
    store(yard, "a")
    yard.kill("cs2")
    yard.restore_metadata("master")
    for server in yard.servers:
        yard.launch(server)
    yard.says("is missing")
    yard.cairn("disk", "forget", uuid)
    yard.expect(lambda: "is missing" not in yard.cairn("status"))


@pytest.mark.parametrize("rotten", ["cs2-hdd", "cs3-hdd"])
def test_two_replicas_in_one_server_count_once_and_the_intact_one_stays(build, rotten):
    yard = build(2, "replicas=2,write_quorum=2", hdd=100)
    store(yard, "a")
    yard.kill("cs2", "cs3")
    yard.rot(rotten, "a", 5000)
    yard.servers["cs3"].append("cs2-hdd")
    yard.start("cs3", "--adopt=cs2")
    yard.expect(lambda: yard.chunks_on("hdd") <= 13)
    yard.kill("cs3")
    yard.start("cs3")
    yard.expect(lambda: yard.chunks_on("hdd") == 12 == int(yard.json("status")["chunks_below_policy"]))
    yard.check()


def test_stale_and_deleted_replicas_do_not_count(build):
    yard = build(3, "replicas=3", hdd=200)
    store(yard, "a", "gone")
    yard.kill("cs2")
    yard.change("a", 0, b"newer")
    os.truncate(yard.top / "gone", 0)
    yard.files["gone"] = b""
    yard.check()
    yard.servers["cs5"] = ["cs2-hdd"]
    yard.start("cs5", "--adopt=cs2")
    remove(yard, "cs2")
    yard.wait_healthy()
    assert 0 < copied(yard) <= MIB
    yard.kill("cs3", "cs4")
    assert all(yard.read(name) == data for name, data in yard.files.items())


def test_fragments_count_again_even_if_too_few_were_left(build):
    yard = build(3, "replicas=2", hdd=200)
    store(yard, "a")
    yard.cool("2+1")
    yard.takes_at_most(1.7)
    yard.kill("cs2", "cs3", "cs4")
    for dead, heir in ("cs2", "cs5"), ("cs3", "cs6"), ("cs4", "cs7"):
        yard.servers[heir] = [f"{dead}-hdd"]
        yard.start(heir, f"--adopt={dead}")
        remove(yard, dead)
    yard.wait_healthy()
    yard.check()
    assert copied(yard) == 0


def test_the_last_copy_of_an_open_chunk_is_kept_for_the_operator(build):
    yard = build(1, "replicas=1", hdd=100)
    data = b"synced" * 1000
    fd = os.open(yard.top / "a", os.O_WRONLY | os.O_CREAT)
    os.write(fd, data)
    os.fsync(fd)
    yard.kill("cs2")
    os.close(fd)
    yard.kill("mount")
    yard.servers["cs3"] = ["cs2-hdd"]
    yard.start("cs3", "--adopt=cs2")
    remove(yard, "cs2")
    losses = (yard.binaries / "cairn", "--dir", yard.directory, "loss", "list")
    yard.expect(lambda: "a disk has left cs2" in attempt(*losses).stdout)
    yard.cairn("loss", "accept", "--all", "--yes", "--reason=moved")
    assert yard.read("a") == data


def test_a_clone_of_a_disk_in_use_is_not_adopted(build):
    yard = build(1, "replicas=1", hdd=100)
    store(yard, "a")
    run("cp", "-a", yard.disk("cs2-hdd"), yard.disk("cs3-hdd"))
    yard.servers["cs3"] = ["cs3-hdd"]
    yard.launch("cs3", "--adopt=cs2")
    log_says(yard, "cs3", "or with a copy of it")
    assert len({(yard.disk(disk) / "IDENTITY").read_text() for disk in ("cs2-hdd", "cs3-hdd")}) == 1


def test_a_secured_cluster_wants_the_former_identity_revoked(build):
    yard = build(1, "replicas=1", hdd=100)
    store(yard, "a")
    yard.kill("cs2")
    yard.start("cs2", "--identity", yard.join("old", "chunkserver"))
    yard.kill("cs2")
    yard.servers["cs3"] = ["cs2-hdd"]
    yard.launch("cs3", "--adopt=cs2", "--identity", yard.join("new", "chunkserver"))
    log_says(yard, "cs3", "cairn identity revoke old")
    yard.cairn("identity", "revoke", "old")
    yard.expect(lambda: yard.holders("/v/a") == {"cs3"})
    yard.check()
