#!/usr/bin/python3
"""Quotas, as programs on mounts meet them. Usage: quotas_test.py FOLDER-OF-PROGRAMS"""

import errno
import itertools
import mmap
import os
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import MIB, equal, main, require, run, wait_until
from harness.wire import Session, pb

KIB = 1 << 10
QUOTA_CREDIT = 1 << 17
MOUNTS = []


def fits(call, *arguments):
    try:
        call(*arguments)
    except OSError as error:
        if error.errno != errno.EDQUOT:
            raise
        return False
    return True


def fill(file, block=64 * KIB):
    """Writes until EDQUOT, and returns the position."""
    while fits(file.write, b"x" * block):
        require(file.tell() < 200 * MIB, f"nothing limits {file.name}")
    return file.tell()


def fill_new(path, block=64 * KIB, mode="wb"):
    with open(path, mode, buffering=0) as file:
        return fill(file, block)


def limited(cluster, name, *limits):
    (MOUNTS[0] / name).mkdir()
    cluster.cairn("quota", "set", f"/{name}", *limits)
    return MOUNTS[0] / name


def used(cluster, name):
    return cluster.json("quota", "get", f"/{name}")["quotas"][0]["used_bytes"]


def start(cluster):
    cluster.cairn("up", "--no-mount", "--chunkservers", "3", "--master-flag=--session-lease-ms=4000")
    cluster.cairn("policy", "set", "/", "--chunk-size", "4M")
    MOUNTS.extend(cluster.mount(f"mnt{n}") for n in range(4))


def bad_input_changes_nothing(cluster):
    (MOUNTS[0] / "plain").write_bytes(b"x" * 3 * MIB)
    cluster.require_refusal("--bytes", "quota", "set", "/")
    for value in ("0", "-1", "lots", "", "99E"):
        cluster.require_refusal("--bytes", "quota", "set", "/", "--inodes=5", "--bytes", value)
    cluster.require_refusal("not a directory", "quota", "set", "/plain", "--bytes", "1M")
    cluster.require_refusal("absent", "quota", "set", "/absent", "--bytes", "1M")
    cluster.require_refusal("no quota", "quota", "remove", "/")
    require(cluster.as_user(1600, "quota", "set", "/", "--bytes", "1M").returncode, "a user set a quota")
    equal(cluster.json("quota", "list")["quotas"], [])


def a_full_quota_allows_all_but_growth(cluster):
    top = limited(cluster, "one", "--bytes", "6M")
    with open(top / "sparse", "wb", buffering=0) as sparse:
        os.pwrite(sparse.fileno(), b"s" * MIB, 1 << 30)
    with open(top / "f", "wb", buffering=0) as file, open(top / "sparse", "r+b", buffering=0) as sparse:
        equal(fill(file), 5 * MIB)
        os.pwrite(file.fileno(), b"y" * MIB, 12345)
        os.pwrite(sparse.fileno(), b"y" * 8 * KIB, (1 << 30) + 100)
        require(not fits(os.pwrite, sparse.fileno(), b"y", 0), "a hole was filled for free")
        os.posix_fallocate(file.fileno(), 0, 5 * MIB)
        require(not fits(os.posix_fallocate, file.fileno(), 0, 6 * MIB), "fallocate ignores the quota")
        equal(cluster.json("status")["quotas"]["full"], "1")
        file.truncate(file.seek(3 * MIB))
        equal(fill(file), 5 * MIB)
        run("fallocate", "--punch-hole", "--length", "1MiB", top / "f")
        equal(fill(file), 6 * MIB)
        require(not fits(os.pwrite, file.fileno(), b"y", 0), "a punched hole was filled for free")
        os.fsync(file.fileno())
    (top / "f").unlink()
    equal(fill_new(top / "g"), 5 * MIB)
    equal(fill_new(top / "g"), 5 * MIB)
    equal(cluster.cairn("events").count("no room in the quota of /one"), 1)
    cluster.cairn("quota", "remove", "/one")
    (top / "h").write_bytes(b"x" * MIB)


def refused_pages_of_a_mapping_leave_the_cache(cluster):
    path = limited(cluster, "mapped", "--bytes", "2M") / "f"
    with open(path, "w+b") as file:
        file.truncate(6 * MIB)
        with mmap.mmap(file.fileno(), 0) as pages:
            pages.write(b"x" * 6 * MIB)
            require(not fits(pages.flush), "msync reports nothing")
    stored = (MOUNTS[1] / "mapped/f").read_bytes()
    require(wait_until(lambda: path.read_bytes() == stored, 3), "the writer reads what was refused")
    require("no room in the quota of /mapped" in (cluster.directory / "log/mnt0").read_text(), "not logged")


def copies_are_limited(cluster):
    top = limited(cluster, "copies", "--bytes", "2M")
    for source in ("cairn:/plain", str(MOUNTS[1] / "plain")):
        cluster.require_refusal("quota of /copies", "cp", source, "cairn:/copies/f")
    with open(MOUNTS[0] / "plain", "rb") as source, open(top / "f", "wb") as target:
        equal(os.copy_file_range(source.fileno(), target.fileno(), 3 * MIB), 2 * MIB)
        require(not fits(os.copy_file_range, source.fileno(), target.fileno(), MIB), "the copy went on")


def nested_quotas_all_hold_and_df_shows_the_tightest(cluster):
    outer = limited(cluster, "outer", "--bytes", "4M", "--inodes", "5")
    inner = limited(cluster, "outer/inner", "--bytes", "2M")
    equal(os.statvfs(inner).f_blocks * 4096, 2 * MIB)
    (outer / "f").write_bytes(b"x" * 3 * MIB)
    equal(used(cluster, "outer"), 3 * MIB)
    space = os.statvfs(inner)
    equal((space.f_blocks * 4096, space.f_bavail * 4096, space.f_files, space.f_ffree), (4 * MIB, MIB, 5, 2))
    equal(fill_new(inner / "f"), MIB)
    (inner / "last").mkdir()
    for make in (Path.touch, os.mkdir, os.mkfifo, lambda path: path.symlink_to("x")):
        require(not fits(make, inner / "more"), f"{make} ignores the limit on inodes")
    os.link(inner / "f", inner / "link")
    os.rename(inner / "f", outer / "moved")
    equal([(quota["path"], quota["used_bytes"]) for quota in cluster.json("quota", "get", inner)["quotas"]],
          [("/outer/inner", 0), ("/outer", 4 * MIB)])


def renames_respect_the_target(cluster):
    top = limited(cluster, "target", "--bytes", "2M")
    (MOUNTS[0] / "tree/deep").mkdir(parents=True)
    with open(MOUNTS[1] / "tree/deep/f", "wb", buffering=0) as file:
        file.write(b"x" * 3 * MIB)
        require(not fits(os.rename, MOUNTS[0] / "tree", top / "tree"), "unreported writes slipped in")
        file.truncate(file.seek(MIB))
        os.rename(MOUNTS[0] / "tree", top / "tree")
        equal(fill(file), 2 * MIB)
        os.rename(top / "tree", MOUNTS[0] / "tree")
        file.write(b"x" * MIB)
    equal(fill_new(top / "old"), 2 * MIB)
    (MOUNTS[0] / "new").write_bytes(b"x" * 2 * MIB)
    os.rename(MOUNTS[0] / "new", top / "old")


def deleted_files_count_only_while_open(cluster):
    for name in ("unlinked", "trashed"):
        top = limited(cluster, name, "--bytes", "1M")
        if name == "trashed":
            cluster.cairn("policy", "set", "/trashed", "--trash", "1d")
        with open(top / "f", "wb", buffering=0) as file:
            inode = (top / "f").stat().st_ino
            (top / "f").unlink()
            equal(fill(file), MIB)
            equal(fill_new(top / "g"), 0)
        require(wait_until(lambda: used(cluster, name) == 0), "a closed file still counts")
        equal(fill_new(top / "g"), MIB)
    cluster.require_refusal("quota", "undelete", "/trashed/f")
    cluster.require_refusal("quota", "trash", "restore", str(inode))
    (top / "g").unlink()
    cluster.cairn("undelete", "/trashed/f")
    equal(used(cluster, "trashed"), MIB)


def a_new_quota_binds_open_files_and_idle_credit_returns(cluster):
    (MOUNTS[0] / "late").mkdir()
    with open(MOUNTS[0] / "late/f", "wb", buffering=0) as busy, \
            open(MOUNTS[1] / "late/g", "wb", buffering=0) as idle:
        busy.write(b"x" * MIB)
        cluster.cairn("quota", "set", "/late", "--bytes", "8M")
        idle.write(b"x" * MIB)
        equal(fill(busy), 7 * MIB)


def fill_with_small_files(directory):
    directory.mkdir()
    for count in itertools.count():
        require(count < 1000, "nothing limits small files")
        if not fits((directory / str(count)).write_bytes, b"x" * 32 * KIB):
            return count * 32 * KIB


def four_mounts_race(cluster):
    # Only a large append may go beyond the limit, so that it need not be cut in two.
    races = (("large", 32 * MIB, 0, fill_new), ("small", 8 * MIB, 0, fill_with_small_files),
             ("appends", 16 * MIB, 2 * MIB, lambda path: fill_new(path, 1536 * KIB, "ab")))
    for name, limit, beyond, work in races:
        limited(cluster, name, "--bytes", str(limit))
        with ThreadPoolExecutor(4) as pool:
            written = sum(pool.map(work, [mount / name / mount.name for mount in MOUNTS]))
        require(abs(written - limit) <= beyond, f"{name}: {written} bytes went into a quota of {limit}")
        equal(used(cluster, name), written)


def four_mounts_append_to_one_file(cluster):
    top = limited(cluster, "shared", "--bytes", "512K")
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda mount: fill_new(mount / "shared/log", 5000, "ab"), MOUNTS * 2))
    require((top / "log").stat().st_size in (520_000, 525_000), f"{(top / 'log').stat()}")


def credit_is_not_given_twice_across_a_restart(cluster):
    top = limited(cluster, "restart", "--bytes", "8M")
    with open(top / "f", "wb", buffering=0) as file:
        file.write(b"x" * 3 * MIB)
        cluster.kill("master")
        cluster.cairn("up", "--only", "master")
        equal((fill_new(MOUNTS[1] / "restart/g"), fill(file)), (5 * MIB, 3 * MIB))
    cluster.cairn("fsck", "--metadata-only")


def clients_that_ignore_credit_are_stopped(cluster):
    identity = cluster.join("careless", "host")
    for name, features in (("older", 0), ("careless", QUOTA_CREDIT)):
        (limited(cluster, name, "--bytes", "1M") / "other").touch()
        with Session(cluster.address("master"), identity, features=features) as session:
            top, other = (session.resolve(path).attr.inode for path in (name, f"{name}/other"))
            made = [session.ok(create=dict(parent=top, name=b"%d" % n, want_write=True)) for n in range(5)]
            leases = [dict(inode=file.entry.attr.inode, lease=file.leases[0].number) for file in made]
            for file, lease in zip(made[1:], leases[1:]):
                chunk = file.entry.layout[0]
                seal = dict(chunk=chunk.chunk, stamp=dict(epoch=chunk.epoch, seq=1), length=MIB,
                            carriers=chunk.members)
                session.ok(write_back=dict(commits=[dict(lease, seals=[seal])]))
            session.expect("quota_exceeded", announce=dict(leases[0], first=1, count=1))
            session.expect("quota_exceeded", create=dict(parent=top, name=b"g"))
            session.expect("quota_exceeded", lease=dict(inode=other, mode=pb.LEASE_WRITE, count=1))
            for lease in leases[1:]:
                session.ok(lease=dict(inode=lease["inode"], mode=pb.LEASE_WRITE, truncate_to_zero=True))
            session.ok(create=dict(parent=top, name=b"g"))


def those_who_lose_a_volume_are_told(cluster):
    cluster.cairn("volume", "create", "gone")
    identity = cluster.join("tenant", "host", "--volume", "gone")
    mount = cluster.mount("tenant", "-o", f"identity={identity},subdir=/gone")
    token = cluster.token("host", "--volume", "gone")
    warning = cluster.json("volume", "remove", "gone")["warning"]
    require("granted to identity tenant, token " in warning, warning)
    cluster.require_refusal("was removed", "join", token, "--identity", str(cluster.scratch / "late"))
    require(not os.path.exists(mount), "the mount outlived its volume")
    require("volume was removed" in (cluster.directory / "log/tenant").read_text(), "the mount says nothing")


def a_dead_mount_does_not_keep_its_credit(cluster):
    top = limited(cluster, "dead", "--bytes", "8M")
    file = os.open(MOUNTS[3] / "dead/f", os.O_CREAT | os.O_WRONLY | os.O_SYNC)
    os.write(file, b"x" * MIB)
    run("kill", "-KILL", str(cluster.json("mount", "status", MOUNTS[3])[0]["pid"]))
    equal(fill_new(top / "g"), 7 * MIB)


if __name__ == "__main__":
    main(start, bad_input_changes_nothing, a_full_quota_allows_all_but_growth, copies_are_limited,
         refused_pages_of_a_mapping_leave_the_cache,
         nested_quotas_all_hold_and_df_shows_the_tightest, renames_respect_the_target,
         deleted_files_count_only_while_open, a_new_quota_binds_open_files_and_idle_credit_returns,
         four_mounts_race, four_mounts_append_to_one_file, credit_is_not_given_twice_across_a_restart,
         clients_that_ignore_credit_are_stopped, those_who_lose_a_volume_are_told,
         a_dead_mount_does_not_keep_its_credit)
