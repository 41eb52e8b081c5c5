"""A disk is given up only as far as it has failed."""

import os
import resource
import signal
import uuid
from pathlib import Path

import pytest
from cluster import attempt, run
from history import MIB


def plug_ext4(yard, disk, copy_of=None):
    image = yard.scratch / f"{disk}.img"
    if not Path("/dev/loop-control").exists():
        pytest.skip("needs loop devices")
    run("truncate", "-s", "200M", image)
    run("mkfs.ext4", "-q", "-m0", "-U", copy_of or "random", image)
    yard.disk(disk).mkdir()
    run("mount", "-o", "loop,errors=remount-ro", image, yard.disk(disk))
    yard.servers.setdefault(disk.split("-")[0], []).append(disk)


def add_servers(yard, *servers):
    for server in servers:
        plug_ext4(yard, f"{server}-hdd")
        yard.start(server)


def break_ext4(yard, *disks):
    for disk in disks:
        device = os.stat(yard.disk(disk)).st_dev
        name = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}").resolve().name
        Path(f"/sys/fs/ext4/{name}/trigger_fs_error").write_text("test")
    yard.expect(lambda: all(yard.disks()[disk]["state"] not in ("ok", "full") for disk in disks))
    assert {yard.disks()[disk]["state"] for disk in disks} == {"read-only"}


def stop(yard, server, how=signal.SIGKILL):
    pid = yard.pid(server)
    os.kill(pid, how)
    yard.expect(lambda: not Path(f"/proc/{pid}/fd/0").exists())
    yard.expect(lambda: yard.servers[server][0] not in yard.disks())


def states(yard):
    return {member["state"] for name in yard.files for chunk in yard.chunks(name)
            for member in chunk["members"]}


def losses(yard):
    return attempt(yard.binaries / "cairn", "--dir", yard.directory, "loss", "list")


def check_nothing_is_lost(yard):
    yard.says("fewer current copies")
    yard.expect(lambda: "try again" not in losses(yard).stderr)
    assert "/v/" not in losses(yard).stdout
    yard.check()


def wait_repaired(yard):
    yard.expect(lambda: states(yard) == {"current"} and "chunks have fewer" not in yard.cairn("status"))


def test_last_copies_outlive_restarts_and_leave_when_there_is_room(build):
    yard = build(0, "replicas=1")
    add_servers(yard, "cs2")
    yard.store("a", "b", size=2 * MIB)
    yard.take("before")
    frozen = yard.files["a"]
    yard.change("a", 5000, b"after the snapshot")
    for name in yard.files:
        yard.wait_sealed(name)
    yard.leave_free("cs2-hdd", MIB, "lost+found/filler")
    break_ext4(yard, "cs2-hdd")
    assert "read-only" in yard.cairn("disk", "list")
    check_nothing_is_lost(yard)
    stop(yard, "cs2")
    yard.start("cs2")
    yard.kill("master")
    yard.cairn("up", "--only", "master")
    check_nothing_is_lost(yard)
    add_servers(yard, "cs3")
    yard.cairn("server", "drain", "cs2", "--wait")
    stop(yard, "cs2")
    yard.check()
    assert yard.read(".snapshots/before/a") == frozen


def test_a_writer_goes_on_when_all_its_disks_turn_read_only(build):
    yard = build(0, "replicas=2")
    add_servers(yard, "cs2", "cs3")
    yard.store("a", size=MIB + 5000)
    with open(yard.top / "a", "r+b"):
        add_servers(yard, "cs4", "cs5")
        yard.change("a", 0, b"synced")
        break_ext4(yard, "cs2-hdd", "cs3-hdd")
        yard.change("a", 100, b"afterwards")
    yard.take("meanwhile")
    wait_repaired(yard)
    stop(yard, "cs2")
    stop(yard, "cs3")
    yard.check()


def test_a_disk_mounted_read_only_empties_into_its_neighbour(build):
    yard = build(1, "replicas=1", hdd1=100, hdd2=100)
    yard.store("a", size=6 * MIB)
    yard.wait_sealed("a")
    stop(yard, "cs2", signal.SIGTERM)
    run("mount", "-o", "remount,ro", yard.disk("cs2-hdd1"))
    yard.start("cs2")
    assert yard.disks()["cs2-hdd1"]["state"] == "read-only"
    yard.check()
    wait_repaired(yard)
    yard.change("a", 0, bytes(6 * MIB))
    for mode in "ro", "rw":  # the older copies must not come back
        stop(yard, "cs2")
        run("mount", "-o", f"remount,{mode}", yard.disk("cs2-hdd1"))
        yard.start("cs2")
        yard.check()


def test_fragments_are_decoded_and_rebuilt_from_read_only_disks(build):
    yard = build(0, "replicas=2")
    add_servers(yard, "cs2", "cs3", "cs4")
    yard.store("a", size=2 * MIB)
    yard.cool("2+1")
    break_ext4(yard, "cs2-hdd", "cs3-hdd", "cs4-hdd")
    check_nothing_is_lost(yard)
    add_servers(yard, "cs5", "cs6", "cs7")
    wait_repaired(yard)
    yard.check()


def test_only_a_bad_copy_on_a_read_only_disk_is_listed_as_lost(build):
    yard = build(1, "replicas=1", hdd=100)
    yard.store("good", "bad", size=MIB)
    for name in yard.files:
        yard.wait_sealed(name)
    stop(yard, "cs2", signal.SIGTERM)
    yard.rot("cs2-hdd", "bad", 8192)
    run("mount", "-o", "remount,ro", yard.disk("cs2-hdd"))
    yard.start("cs2")
    with pytest.raises(OSError):  # no tombstone can be recorded
        (yard.top / "good").unlink()
    add_servers(yard, "cs3")
    yard.expect(lambda: "/v/bad" in losses(yard).stdout and yard.holders("/v/good") == {"cs3"})
    assert "read-only disk" in losses(yard).stdout and "/v/good" not in losses(yard).stdout


def test_a_lack_of_descriptors_fails_no_disk(build):
    yard = build(1, "replicas=1", hdd=100)
    yard.store("a", size=MIB)
    pid = yard.pid("cs2")
    used = set(map(int, os.listdir(f"/proc/{pid}/fd")))
    limits = resource.prlimit(pid, resource.RLIMIT_NOFILE)
    resource.prlimit(pid, resource.RLIMIT_NOFILE, (min(set(range(len(used) + 1)) - used) + 1, limits[1]))
    with pytest.raises(OSError):
        yard.write("refused", 0, os.urandom(8 * MIB))
    resource.prlimit(pid, resource.RLIMIT_NOFILE, limits)
    assert yard.disks()["cs2-hdd"]["state"] == "ok"
    yard.store("b")
    yard.check()


def test_clones_count_their_own_space_and_are_named(build):
    yard = build(0, "replicas=1")
    for server in "cs2", "cs3":
        plug_ext4(yard, f"{server}-hdd", copy_of=str(uuid.UUID(int=1)))
        yard.start(server)
    assert "share one file system" not in yard.cairn("status")
    assert "machine id" not in yard.cairn("status")
    stop(yard, "cs3")
    (yard.scratch / "boot").write_text(f"{uuid.uuid4()}\n")
    run("mount", "--bind", yard.scratch / "boot", "/proc/sys/kernel/random/boot_id")
    try:
        yard.start("cs3")
    finally:
        run("umount", "/proc/sys/kernel/random/boot_id")
    assert "one machine id" in yard.cairn("status")
