"""Shared by the tests in this folder: a local cluster with several masters, and their main function."""

import json
import os
import shutil
import signal
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "compat"))
from cluster import SKIPPED, Cluster, attempt, enter_namespaces, require, run, wait_until  # noqa: E402

__all__ = ["Group", "attempt", "main", "require", "run", "wait_until"]


class Group(Cluster):
    """A cluster that is, or will be, started with `cairn up --masters N`."""

    def up(self, *options: str | Path, masters: int = 3) -> str:
        return self.cairn("up", "--masters", str(masters), *options)

    def roles(self) -> dict[str, str]:
        """By name; empty if no master answers."""
        listed = attempt(self.binaries / "cairn", "--dir", self.directory, "master", "list", "--json")
        return {m["name"]: m["role"] for m in json.loads(listed.stdout or "{}").get("masters", [])}

    def wait_role(self, role: str, count: int = 1, other_than: str = "") -> list[str]:
        """Waits until at least `count` masters have the role, and returns them."""
        names: list[str] = []

        def enough() -> bool:
            names[:] = [name for name, has in self.roles().items() if has == role and name != other_than]
            return len(names) >= count

        if not wait_until(enough, 60):
            raise AssertionError(f"fewer than {count} masters became {role}: {self.roles()}")
        return names

    def leader(self, other_than: str = "") -> str:
        return self.wait_role("leader", other_than=other_than)[0]

    def standbys(self, count: int = 2) -> list[str]:
        return self.wait_role("standby", count)

    def thaw(self, part: str) -> None:
        os.kill(self.pid(part), signal.SIGCONT)

    def data(self, part: str) -> Path:
        return self.directory / "data" / part

    def wipe(self, *parts: str) -> None:
        """Kills running parts and deletes their data."""
        self.kill(*parts)
        for part in parts:
            shutil.rmtree(self.data(part))

    def log(self, part: str) -> str:
        return (self.directory / "log" / f"{part}.log").read_text(errors="replace")

    def etcd_endpoints(self) -> str:
        return ",".join(self.addresses("etcd").values())

    def etcdctl(self, *arguments: str | Path) -> str:
        tls = self.directory / "etcd-tls"
        return run("etcdctl", "--endpoints", self.etcd_endpoints(), "--cacert", tls / "ca.pem",
                   "--cert", tls / "cert.pem", "--key", tls / "key.pem", *arguments)


def main(*steps: Callable[[Group], None]) -> None:
    """Runs the steps in order on one Group, which the first must start. argv[1]: the binaries' directory."""
    if not shutil.which("etcd") or not shutil.which("etcdctl"):
        print("skipped: this needs etcd and etcdctl (scripts/install-packages)")
        sys.exit(SKIPPED)
    enter_namespaces()
    for name in [name for name in os.environ if name.startswith("ETCD")]:
        del os.environ[name]
    # In memory, so that other tests' disk traffic cannot stall etcd. It vanishes with the mount namespace.
    folder = tempfile.mkdtemp(prefix="cairn-masters-")
    run("mount", "-t", "tmpfs", "-o", "size=16g", "tmpfs", folder)
    group = Group(Path(folder) / "cluster", Path(os.environ.get("CAIRN_BIN_DIR") or sys.argv[1]).resolve())
    try:
        for step in steps:
            start = time.monotonic()
            step(group)
            print(f"ok: {step.__name__} ({time.monotonic() - start:.1f} s)", flush=True)
    except Exception:
        print(group.log_tails(), flush=True)
        raise
    finally:
        run("umount", "--lazy", folder)
        os.rmdir(folder)
