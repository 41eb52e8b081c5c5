"""A disk is given up only as far as it has failed."""

import os
import resource
import signal
import uuid
from pathlib import Path

import pytest
from harness import MIB, run


def plug_ext4(site, disk, copy_of=None):
    image = site.scratch / f"{disk}.img"
    if not Path("/dev/loop-control").exists():
        pytest.skip("needs loop devices")
    run("truncate", "-s", "200M", image)
    run("mkfs.ext4", "-q", "-m0", "-U", copy_of or "random", image)
    site.data(disk).mkdir()
    run("mount", "-o", "loop,errors=remount-ro", image, site.data(disk))
    site.servers.setdefault(disk.split("-")[0], []).append(disk)


def add_servers(site, *servers):
    for server in servers:
        plug_ext4(site, f"{server}-hdd")
        site.start(server)


def break_ext4(site, *disks):
    for disk in disks:
        device = os.stat(site.data(disk)).st_dev
        name = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}").resolve().name
        Path(f"/sys/fs/ext4/{name}/trigger_fs_error").write_text("test")
    site.expect(lambda: all(site.disks()[disk]["state"] not in ("ok", "full") for disk in disks))
    assert {site.disks()[disk]["state"] for disk in disks} == {"read-only"}


def stop(site, server, how=signal.SIGKILL):
    pid = site.pid(server)
    os.kill(pid, how)
    site.expect(lambda: not Path(f"/proc/{pid}/fd/0").exists())
    site.expect(lambda: site.servers[server][0] not in site.disks())


def states(site):
    return {member["state"] for name in site.files for chunk in site.chunks(name)
            for member in chunk["members"]}


def losses(site):
    return site.attempt("loss", "list")


def check_nothing_is_lost(site):
    site.says("fewer current copies")
    site.expect(lambda: "try again" not in losses(site).stderr)
    assert "/v/" not in losses(site).stdout
    site.check()


def wait_repaired(site):
    site.expect(lambda: states(site) == {"current"} and "chunks have fewer" not in site.cairn("status"))


def test_last_copies_outlive_restarts_and_leave_when_there_is_room(build):
    site = build(0, "replicas=1")
    add_servers(site, "cs2")
    site.store("a", "b", size=2 * MIB)
    site.take("before")
    frozen = site.files["a"]
    site.change("a", 5000, b"after the snapshot")
    for name in site.files:
        site.wait_sealed(name)
    site.leave_free("cs2-hdd", MIB, "lost+found/filler")
    break_ext4(site, "cs2-hdd")
    assert "read-only" in site.cairn("disk", "list")
    check_nothing_is_lost(site)
    stop(site, "cs2")
    site.start("cs2")
    site.kill("master")
    site.cairn("up", "--only", "master")
    check_nothing_is_lost(site)
    add_servers(site, "cs3")
    site.cairn("server", "drain", "cs2", "--wait")
    stop(site, "cs2")
    site.check()
    assert site.read(".snapshots/before/a") == frozen


def test_a_writer_goes_on_when_all_its_disks_turn_read_only(build):
    site = build(0, "replicas=2")
    add_servers(site, "cs2", "cs3")
    site.store("a", size=MIB + 5000)
    with open(site.top / "a", "r+b"):
        add_servers(site, "cs4", "cs5")
        site.change("a", 0, b"synced")
        break_ext4(site, "cs2-hdd", "cs3-hdd")
        site.change("a", 100, b"afterwards")
    site.take("meanwhile")
    wait_repaired(site)
    stop(site, "cs2")
    stop(site, "cs3")
    site.check()


def test_a_disk_mounted_read_only_empties_into_its_neighbour(build):
    site = build(1, "replicas=1", hdd1=100, hdd2=100)
    site.store("a", size=6 * MIB)
    site.wait_sealed("a")
    stop(site, "cs2", signal.SIGTERM)
    run("mount", "-o", "remount,ro", site.data("cs2-hdd1"))
    site.start("cs2")
    assert site.disks()["cs2-hdd1"]["state"] == "read-only"
    site.check()
    wait_repaired(site)
    site.change("a", 0, bytes(6 * MIB))
    for mode in "ro", "rw":  # the older copies must not come back
        stop(site, "cs2")
        run("mount", "-o", f"remount,{mode}", site.data("cs2-hdd1"))
        site.start("cs2")
        site.check()


def test_fragments_are_decoded_and_rebuilt_from_read_only_disks(build):
    site = build(0, "replicas=2")
    add_servers(site, "cs2", "cs3", "cs4")
    site.store("a", size=2 * MIB)
    site.cool("2+1")
    break_ext4(site, "cs2-hdd", "cs3-hdd", "cs4-hdd")
    check_nothing_is_lost(site)
    add_servers(site, "cs5", "cs6", "cs7")
    wait_repaired(site)
    site.check()


def test_only_a_bad_copy_on_a_read_only_disk_is_listed_as_lost(build):
    site = build(1, "replicas=1", hdd=100)
    site.store("good", "bad", size=MIB)
    for name in site.files:
        site.wait_sealed(name)
    stop(site, "cs2", signal.SIGTERM)
    site.rot("cs2-hdd", "bad", 8192)
    run("mount", "-o", "remount,ro", site.data("cs2-hdd"))
    site.start("cs2")
    with pytest.raises(OSError):  # no tombstone can be recorded
        (site.top / "good").unlink()
    add_servers(site, "cs3")
    site.expect(lambda: "/v/bad" in losses(site).stdout and site.holders("/v/good") == {"cs3"})
    assert "read-only disk" in losses(site).stdout and "/v/good" not in losses(site).stdout


def test_a_lack_of_descriptors_fails_no_disk(build):
    site = build(1, "replicas=1", hdd=100)
    site.store("a", size=MIB)
    pid = site.pid("cs2")
    used = set(map(int, os.listdir(f"/proc/{pid}/fd")))
    limits = resource.prlimit(pid, resource.RLIMIT_NOFILE)
    resource.prlimit(pid, resource.RLIMIT_NOFILE, (min(set(range(len(used) + 1)) - used) + 1, limits[1]))
    with pytest.raises(OSError):
        site.write("refused", 0, os.urandom(8 * MIB))
    resource.prlimit(pid, resource.RLIMIT_NOFILE, limits)
    assert site.disks()["cs2-hdd"]["state"] == "ok"
    site.store("b")
    site.check()


def test_clones_count_their_own_space_and_are_named(build):
    site = build(0, "replicas=1")
    for server in "cs2", "cs3":
        plug_ext4(site, f"{server}-hdd", copy_of=str(uuid.UUID(int=1)))
        site.start(server)
    assert "share one file system" not in site.cairn("status")
    assert "machine id" not in site.cairn("status")
    stop(site, "cs3")
    (site.scratch / "boot").write_text(f"{uuid.uuid4()}\n")
    run("mount", "--bind", site.scratch / "boot", "/proc/sys/kernel/random/boot_id")
    try:
        site.start("cs3")
    finally:
        run("umount", "/proc/sys/kernel/random/boot_id")
    assert "one machine id" in site.cairn("status")
