"""The cluster that the request matrix runs against: two volumes, and an identity of each kind."""

import os
from types import SimpleNamespace

from harness import Cluster
from harness.wire import Session


class World:
    """The volumes /a and /b hold the same names, whose numbers are in `a` and `b`."""

    def __init__(self, cluster):
        self.cluster = cluster
        cluster.cairn("up", "--no-mount", "--master-flag=--session-lease-ms=120000")
        self.master = cluster.address("master")
        for volume in "ab":
            cluster.cairn("volume", "create", volume)
        self.owner = cluster.join("owner", "admin")
        self.viewer = cluster.join("viewer", "admin", "--level", "view")
        self.right = cluster.join("right", "host", "--volume", "a")
        self.read_only = cluster.join("read-only", "host", "--volume", "a:ro")
        self.other_tenant = cluster.join("other-tenant", "host", "--volume", "b")
        self.user = cluster.join("user", "user", "--volume", "a", "--uid", "1600", "--gid", "1600")
        self.chunkserver = cluster.join("server", "chunkserver")
        revoked = cluster.join("revoked", "host", "--volume", "a")
        cluster.cairn("identity", "revoke", "revoked")
        elsewhere = Cluster(cluster.scratch / "elsewhere", cluster.binaries)
        elsewhere.cairn("up", "--no-mount", "--chunkservers", "1")
        self.outsiders = {"plaintext": "plaintext", "no certificate": "no certificate", "revoked": revoked,
                          "another cluster's": elsewhere.join("foreign", "admin")}
        elsewhere.cairn("down")
        cluster.cairn("policy", "set", "/", "trash=1d")
        mount = cluster.mount("setup")
        self.a, self.b = (self.fill(mount / volume) for volume in "ab")
        cluster.cairn("umount", mount)

    def session(self, identity, **hello):
        return Session(self.master, identity, **hello)

    def fill(self, volume):
        """Only the mode of `private` keeps the user from what lies below it."""
        home = volume / "private/home"
        (home / "empty").mkdir(parents=True)
        home.chmod(0o777)
        home.parent.chmod(0o700)
        for name in ("file", "doomed", "moved", "restored", "purged"):
            (home / name).write_text("contents")
            (home / name).chmod(0o666)
        os.setxattr(home / "file", "user.tag", b"1")
        (home / "link").symlink_to("file")
        numbers = {path.name: path.lstat().st_ino for path in (home, *home.iterdir())}
        (home / "restored").unlink()
        (home / "purged").unlink()
        with self.session(self.owner) as session:
            chunk = session.resolve(f"/{volume.name}/private/home/file").layout[0].chunk
        return SimpleNamespace(**numbers, volume=volume.stat().st_ino, chunk=chunk)
