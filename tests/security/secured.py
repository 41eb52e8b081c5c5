"""Shared by the tests of security and tenants: a local cluster, identities in it, and a main function."""

import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "compat"))
from cluster import Cluster, attempt, enter_namespaces, require, run, wait_until  # noqa: E402

# Python 3.11.2 stops all threads during vfork. The child closes files of a mount, which may wait for
# a thread that forwards that mount's connections.
subprocess._USE_VFORK = False

__all__ = ["Secured", "attempt", "main", "require", "run", "wait_until"]


class Secured(Cluster):
    @property
    def scratch(self) -> Path:
        """A directory that every user can enter."""
        return self.directory.parent

    def masters(self) -> str:
        return ",".join(self.addresses("master").values())

    def join(self, name: str, role: str, *options: str) -> Path:
        """Makes an identity, and returns its directory."""
        token = self.cairn("token", "create", "--role", role, "--name", name, *options).strip()
        identity = self.scratch / f"identity-{name}"
        run(self.binaries / "cairn", "join", token, "--identity", identity)
        return identity

    def as_identity(self, identity: Path, *arguments: str | Path) -> subprocess.CompletedProcess[str]:
        return attempt(self.binaries / "cairn", "--master", self.masters(), "--identity", identity,
                       *arguments)

    def as_user(self, uid: int, *arguments: str | Path) -> subprocess.CompletedProcess[str]:
        return attempt("setpriv", f"--reuid={uid}", f"--regid={uid}", "--clear-groups", "env", "-i",
                       self.binaries / "cairn", "--master", self.masters(), *arguments)


def main(*steps: Callable[[Secured], None]) -> None:
    """Runs the steps in order on one cluster, which the first must start. argv[1]: the programs' folder."""
    enter_namespaces()
    folder = Path(tempfile.mkdtemp(prefix="cairn-secured-"))
    run("mount", "-t", "tmpfs", "-o", "size=16g,mode=755", "tmpfs", folder)
    for name in ("bin", "home"):
        (folder / name).mkdir()
    run("mount", "--bind", os.environ.get("CAIRN_BIN_DIR") or sys.argv[1], folder / "bin")
    os.environ["HOME"] = str(folder / "home")
    cluster = Secured(folder / "cluster", folder / "bin")
    try:
        for step in steps:
            start = time.monotonic()
            step(cluster)
            print(f"ok: {step.__name__} ({time.monotonic() - start:.1f} s)", flush=True)
    except Exception:
        print(cluster.log_tails(), flush=True)
        raise
    finally:
        run("umount", "--lazy", folder)
        folder.rmdir()
