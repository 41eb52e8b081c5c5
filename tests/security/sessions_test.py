#!/usr/bin/python3
"""What mounts and sessions of hosts and users can do, and what happens when their rights change."""

import fcntl
import os
import socket
from contextlib import suppress

from harness import Cluster, error_of, main, require, require_error, run, wait_until
from harness.wire import Ended, Session, code, pb

identities, mounts = {}, {}


def make(name, mode, owner=1500, group=1500):
    """A file of volume a. Returns its inode."""
    path = mounts["owner"] / "a" / name
    path.write_text("contents")
    os.chown(path, owner, group)
    path.chmod(mode)
    return path.stat().st_ino


def start(cluster):
    cluster.cairn("up", "--no-mount", "--chunkservers", "1", "--master-flag=--session-lease-ms=4000")
    for volume in "ab":
        cluster.cairn("volume", "create", volume)
    identities.update(
        host=cluster.join("host", "host", "--volume", "a"),
        reader=cluster.join("reader", "host", "--volume", "a:ro"),
        user=cluster.join("user", "user", "--volume", "a", "--uid=1600", "--gid=1600", "--groups=77"))
    mounts["owner"] = cluster.mount("owner")
    (mounts["owner"] / "a").chmod(0o777)
    for name, identity in identities.items():
        subdirectory = "" if name == "host" else ",subdir=/a"
        mounts[name] = cluster.mount(name, "-o", f"identity={identity}{subdirectory}")


def a_host_sees_only_its_volume(_):
    host = mounts["host"]
    (mounts["owner"] / "top").write_text("of the root volume")
    require(os.listdir(host) == ["a"], f"{os.listdir(host)}")
    for name in ("b", "top"):
        require_error("ENOENT", os.stat, host / name)
    require_error("EACCES", os.mkdir, host / "c")
    (host / "a/shared").write_text("from the host")
    run("ls", "-laR", host)
    run("df", host)


def read_only_fails_at_open(_):
    path = mounts["reader"] / "shared"
    require(path.read_text() == "from the host", "wrong contents")
    require_error("EROFS", os.open, path, os.O_WRONLY)
    require_error("EROFS", os.truncate, path, 0)
    require_error("EROFS", os.unlink, path)
    with path.open() as file:
        fcntl.flock(file, fcntl.LOCK_SH)
        require_error("EROFS", fcntl.flock, file, fcntl.LOCK_EX)


def a_users_mount_acts_as_that_user(_):
    user = mounts["user"]
    make("secret", 0o600)
    make("team", 0o660, group=77)
    make("drop", 0o622)
    make("set-uid", 0o4777)
    require_error("EACCES", os.open, user / "secret", os.O_RDONLY)
    require_error("EPERM", os.chmod, user / "team", 0o666)
    for name in ("team", "drop"):
        with (user / name).open("a") as file:
            file.write("!")
        require((mounts["owner"] / "a" / name).read_text() == "contents!", f"{name} was not written")
    require_error("EACCES", os.open, user / "drop", os.O_RDONLY)
    (user / "set-uid").write_text("replaced")
    require((user / "set-uid").stat().st_mode & 0o7777 == 0o777, "the set-uid bit survived a write")
    with open(os.open(user / "own", os.O_CREAT | os.O_RDWR, 0), "r+b", buffering=0) as file:
        require((mounts["owner"] / "a/own").stat().st_uid == 1600, "wrong owner")
        (user / "own").unlink()
        file.write(b"despite mode 0")
        os.fsync(file.fileno())


def a_user_cannot_assert_rights(cluster):
    secret, public, set_uid = make("secret", 0o600), make("public", 0o666), make("set-uid", 0o4777)
    volume = mounts["owner"] / "a"
    for name, mode in (("unlisted", 0o711), ("unsearched", 0o744)):
        (volume / name).mkdir()
        (volume / name).chmod(mode)
    hidden, linked = make("unsearched/hidden", 0o644), make("unsearched/linked", 0o644)
    os.link(volume / "unsearched/linked", volume / "linked")
    unlisted, unsearched = ((volume / name).stat().st_ino for name in ("unlisted", "unsearched"))
    with Session(cluster.masters(), identities["user"], open_inodes=[hidden]) as session:
        powers = dict(uid=1500, groups=[1500], groups_known=True, capabilities=2**32 - 1)
        session.expect("access_denied", credentials=powers, access=dict(inode=secret, mask=4))
        require(not session.resolve("/a/secret").layout, "a lookup shows the layout")
        reply = session.ok(lease=dict(inode=secret, mode=pb.LEASE_READ))
        require(not reply.layout.chunks, "a lease shows the layout")
        session.ok(release={"items": [dict(inode=secret, number=reply.leases[0].number, still_open=True)]})
        session.expect("access_denied", layout={"inode": secret})
        session.expect("access_denied", lease=dict(inode=secret, mode=pb.LEASE_WRITE, open_for_write=True))
        session.expect("access_denied", set_attr=dict(inode=secret, size=0, open_for_write=True))
        session.expect("access_denied", set_attr=dict(inode=secret, kill_priv=True))
        for _ in range(2):  # the second answer is the stored one
            reply = session.ok(number=50, create=dict(parent=volume.stat().st_ino, name=b"secret"))
            require(not reply.entry.layout, "creating an existing name shows the layout")
        session.expect("access_denied", read_dir=dict(inode=unlisted, opened=True))
        session.ok(read_dir=dict(inode=unsearched, with_attrs=True, want_lease=True))
        session.expect("access_denied", layout={"inode": hidden})
        session.ok(layout={"inode": linked})
        session.expect("not_permitted", lease=dict(inode=set_uid, mode=pb.LEASE_WRITE))
        session.resolve("/a/public")  # makes the other mount tell the master of its chmod
        lease = session.ok(lease=dict(inode=public, mode=pb.LEASE_WRITE)).leases[0].number
        commit = dict(inode=public, lease=lease, add_mode=0o111)
        session.ok(write_back={"commits": [dict(commit, keep=pb.LEASE_WRITE)]})
        returned = dict(inode=public, number=lease, done=True, commit=commit)
        session.send(pb.ClientMessage(recall_reply=returned))
        require(session.resolve("/a/public").attr.mode == 0o666, "a writer changed the mode")


def open_files_survive_chmod_and_restart_but_forged_claims_do_not(cluster):
    make("kept", 0o666)
    foreign = (mounts["owner"] / "top").stat().st_ino
    with (mounts["user"] / "kept").open("r+b", buffering=0) as file:
        (mounts["owner"] / "a/kept").chmod(0o600)
        old = Session(cluster.masters(), identities["host"])
        cluster.kill("master")
        old.close()
        cluster.cairn("up", "--no-mount")
        try:
            Session(cluster.masters(), identities["user"], session=old.hello.session)
            require(False, "another identity resumed the session after a restart")
        except Ended as ended:
            require(code(ended) == "session_unknown" and b"another identity" in ended.status.message,
                    str(ended))
        with Session(cluster.masters(), identities["host"], session=old.hello.session,
                     claims=[dict(inode=foreign, mode=pb.LEASE_READ, number=1)], delegated_locks=[foreign],
                     locks=[dict(inode=foreign, type=pb.LOCK_EXCLUSIVE)]) as session:
            reply = session.hello
            require(reply.rejected_claims and reply.lost_locks and reply.lost_delegations, f"{reply}")
        require(file.read() == b"contents", "the open file cannot be read")
        file.write(b"!")
        os.fsync(file.fileno())
    require((mounts["owner"] / "a/kept").read_text() == "contents!", "the open file was not written")
    require_error("EACCES", os.open, mounts["user"] / "kept", os.O_RDONLY)


def grants_reach_a_running_mount(cluster):
    volume = mounts["host"] / "b"
    (mounts["owner"] / "b/file").write_text("of b")
    require(not volume.exists(), "visible before the grant")
    cluster.cairn("volume", "grant", "b", "host", "--read-only")
    require(wait_until(volume.exists), "the grant did not arrive")
    require_error("EROFS", os.open, volume / "file", os.O_WRONLY)
    cluster.cairn("volume", "grant", "b", "host")
    (volume / "file").write_text("by the host")
    cluster.cairn("volume", "grant", "b", "host", "--revoke")
    require(wait_until(lambda: error_of((volume / "file").read_text) == "ENOENT"), "still visible")
    require((mounts["host"] / "a/shared").read_text() == "from the host", "it lost its other volume too")


def a_revoked_mount_fails_and_says_why(cluster):
    cluster.cairn("identity", "revoke", "reader")
    require_error("EACCES", os.mkdir, mounts["reader"] / "new")
    require(wait_until(lambda: error_of((mounts["reader"] / "shared").read_text) == "EACCES"), "still reads")
    require("revoked" in (cluster.directory / "log/reader").read_text(), "the mount's log gives no reason")
    result = cluster.as_identity(identities["reader"], "ls", "/a")
    require(result.returncode != 0 and "revoked" in result.stderr, f"{result}")


def an_identity_without_volumes_gets_no_totals(first):
    cluster = Cluster(first.scratch / "plain", first.binaries)
    cluster.cairn("up", "--no-mount", "--chunkservers", "1")
    identity = cluster.join("bare", "host")
    for change, shown in (("--read-only", True), ("--revoke", False)):
        cluster.cairn("volume", "grant", "/", "bare", change)
        with Session(cluster.masters(), identity) as session:
            require(session.ok(usage={"inode": 1}).usage.exact == shown, f"wrong totals after {change}")


def a_tenants_policies_stay_within_its_volumes(cluster):
    cluster.cairn("volume", "create", "c", "--quota", "none")
    cluster.cairn("policy", "set", "/c", "trash=1h")
    cluster.cairn("mkdir", "/c/below")
    tenant = cluster.join("thrifty", "host", "--volume", "c")
    for setting, allowed in (("trash=2h", False), ("failure_domain=zone", False), ("chunk_bytes=64K", False),
                             ("trash=0", True), ("trash=1h", True)):
        result = cluster.as_identity(tenant, "policy", "set", "/c/below", setting)
        require(result.returncode == 0 if allowed else "may not" in result.stderr, f"{result}")
    require("the root volume" in cluster.as_identity(tenant, "mkdir", "/x").stderr, "no volume is named")


def root_squash_spares_administrators(first):
    for name, *options in (("open", "--open"), ("secure",)):
        cluster = Cluster(first.scratch / name, first.binaries)
        cluster.cairn("up", "--no-mount", "--chunkservers", "1", "--master-flag=--root-squash", *options,
                      "--policy", "replicas=1,write_quorum=1")
        cluster.cairn("policy", "set", "/", "trash=7d")
        cluster.require_refusal("denied", "mkdir", "/by-root")
        require(cluster.as_user(1600, "policy", "set", "/", "trash=1d").returncode != 0, "set by a user")
    for level, allowed in (("view", False), ("operate", True)):
        identity = cluster.join(level, "admin", "--level", level)
        result = cluster.as_identity(identity, "policy", "set", "/", "trash=2d")
        require((result.returncode == 0) == allowed, f"{result}")


def an_open_cluster_is_not_sent_the_token_needlessly(first):
    cluster = Cluster(first.scratch / "captured", first.binaries)
    cluster.cairn("up", "--open", "--no-mount", "--only", "master")
    token = (cluster.directory / "data/master/admin-token").read_bytes().strip()
    for *command, sends in (("policy", "get", "/", False), ("policy", "set", "/", "trash=1d", False),
                            ("trash", "ls", False), ("volume", "create", "v", True)):
        with socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_TCP) as capture:  # own namespace
            cluster.cairn(*command)
            seen = b""
            with suppress(BlockingIOError):
                while True:
                    seen += capture.recv(1 << 16, socket.MSG_DONTWAIT)
        require((token in seen) == sends, f"{command}: the token was {'not ' * sends}sent")


if __name__ == "__main__":
    main(start, a_host_sees_only_its_volume, read_only_fails_at_open, a_users_mount_acts_as_that_user,
         a_user_cannot_assert_rights, open_files_survive_chmod_and_restart_but_forged_claims_do_not,
         grants_reach_a_running_mount, a_revoked_mount_fails_and_says_why,
         an_identity_without_volumes_gets_no_totals, a_tenants_policies_stay_within_its_volumes,
         root_squash_spares_administrators, an_open_cluster_is_not_sent_the_token_needlessly)
