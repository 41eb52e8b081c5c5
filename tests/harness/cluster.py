"""A local cluster, as `cairn up` starts it."""

import contextlib
import json
import os
import shutil
import signal
import weakref
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from .checks import require, require_failure, wait_for, wait_until
from .commands import Result, Word, as_uid, attempt, run
from .daemons import log_tails
from .metrics import metrics_page
MOUNT_FLAGS = [f"-o{each}" for each in os.environ.get("CAIRN_MOUNT_OPTIONS", "").split(",") if each]


class Cluster:
    """The cluster in `directory`, operated with the programs in `binaries`, which may be a release's.

    A part is one of its processes, such as master, master2, etcd1, cs3 or mount.
    """

    instances: "weakref.WeakSet[Cluster]" = weakref.WeakSet()  # pytest shows their logs after a failure

    def __init__(self, directory: Path, binaries: Path) -> None:
        self.directory, self.binaries = directory, binaries
        self.scratch = directory.parent
        self.instances.add(self)

    @contextlib.contextmanager
    def running(self, *options: Word, force: bool = False) -> Iterator[None]:
        """Takes options of `cairn up`. Without `force`, the cluster must stop cleanly."""
        try:
            mount_flags = [f"--mount-flag={flag}" for flag in MOUNT_FLAGS if "--mount" in options]
            self.cairn("up", *options, *mount_flags)
            yield
        except Exception:
            print(self.log_tails(), flush=True)
            raise
        finally:
            self.detach_mounts()
            self.cairn("down", *["--force"] * force)

    def command(self, *arguments: Word) -> list[Word]:
        return [self.binaries / "cairn", "--dir", self.directory, *arguments]

    def attempt(self, *arguments: Word) -> Result:
        return attempt(*self.command(*arguments))

    def cairn(self, *arguments: Word) -> str:
        return run(*self.command(*arguments))

    def json(self, *arguments: Word) -> Any:
        return json.loads(self.cairn(*arguments, "--json"))

    def require_refusal(self, reason: str, *arguments: Word) -> None:
        require_failure(self.attempt(*arguments), reason)

    def feature_level(self) -> int:
        return int(self.json("feature-level")["feature_level"])

    def wait_healthy(self) -> None:
        def healthy() -> bool:
            status = self.json("status")
            return (status["health"] == "healthy" and int(status["chunks_below_policy"]) == 0
                    and int(status["grace_left_ms"]) == 0 and not status["scanning"])

        if not wait_until(healthy):
            raise AssertionError("the cluster did not become healthy:\n" + self.cairn("status"))

    def require_sound(self) -> None:
        """`cairn fsck` finds nothing, at the latest when the copies that moves leave behind are erased."""
        def sound() -> bool:
            result = self.attempt("fsck", "--json")
            kinds = {problem["kind"] for problem in json.loads(result.stdout or "{}").get("problems", [])}
            require(result.returncode == 0 or kinds == {"surplus-replica"}, result.stdout + result.stderr)
            return result.returncode == 0

        wait_for("the surplus replicas to be erased", sound)

    # Parts

    def addresses(self, stem: str, kind: str = "address") -> dict[str, str]:
        """Of the parts whose names start with `stem`, by name. Other kinds are "metrics" and "console"."""
        parts = json.loads((self.directory / "cluster.json").read_bytes())["parts"]
        return {part["name"]: part[kind] for part in parts if part["name"].startswith(stem) and kind in part}

    def address(self, part: str, kind: str = "address") -> str:
        return self.addresses(part, kind)[part]

    def metrics(self, part: str = "master") -> str:
        return metrics_page(self.address(part, "metrics"))

    def data(self, part: str) -> Path:
        return self.directory / "data" / part

    def log(self, part: str) -> str:
        return (self.directory / "log" / f"{part}.log").read_text(errors="replace")

    def log_tails(self) -> str:
        return log_tails(self.directory.glob("log/*"))

    def pid(self, part: str | int) -> int:
        """Passes a process id through, so that the methods below also take other processes."""
        return part if isinstance(part, int) else int((self.directory / "run" / f"{part}.pid").read_text())

    def freeze(self, *parts: str | int) -> None:
        """Waits for each, because its threads go on serving until the main one has taken the signal."""
        for part in parts:
            os.kill(self.pid(part), signal.SIGSTOP)
            status = Path(f"/proc/{self.pid(part)}/status")
            wait_for(f"{part} to stop", lambda: "State:\tT" in status.read_text(), pause_s=0.002)

    def thaw(self, *parts: str | int) -> None:
        for part in parts:
            os.kill(self.pid(part), signal.SIGCONT)

    @contextlib.contextmanager
    def paused(self, *parts: str | int) -> Iterator[None]:
        self.freeze(*parts)
        try:
            yield
        finally:
            self.thaw(*parts)

    def kill(self, *parts: str) -> None:
        pids = [self.pid(part) for part in parts]
        for number in (signal.SIGSTOP, signal.SIGKILL):  # so that none reacts to the end of another
            for pid in pids:
                os.kill(pid, number)
        require(wait_until(lambda: not any(os.path.exists(f"/proc/{pid}") for pid in pids)),
                f"{parts} survived SIGKILL")

    def wipe(self, *parts: str) -> None:
        """Kills running parts and deletes their data."""
        self.kill(*parts)
        for part in parts:
            shutil.rmtree(self.data(part))

    # Mounts

    def mount(self, name: str, *options: Word, through: str = "master") -> Path:
        """Mounts with the addresses of all masters, or of the one that `through` names."""
        mountpoint = self.directory / name
        mountpoint.mkdir()
        run(self.binaries / "cairn-mount", ",".join(self.addresses(through).values()), mountpoint,
            "--log-file", self.directory / "log" / name, *MOUNT_FLAGS, *options)
        return mountpoint

    def detach_mounts(self) -> None:
        """Those below the cluster's directory, where `mount` puts them."""
        for point in attempt("findmnt", "-rno", "TARGET", "-t", "fuse.cairn").stdout.split():
            if point.startswith(f"{self.directory}/"):
                attempt("umount", "-lci", point)

    def remount(self) -> None:
        """Seals what the part `mount` has written, and empties its caches."""
        self.cairn("down", "--only", "mount")
        self.cairn("up", "--only", "mount")

    def can_restart_mounts(self) -> bool:
        return "\n  restart " in run(self.binaries / "cairn", "mount", "--help")

    def take_over(self, mountpoint: Path) -> Any:
        """Restarts a running mount into this release's program."""
        program = self.binaries / "cairn-mount"
        answer = self.json("mount", "restart", mountpoint, "--program", program)
        pid = self.json("mount", "status", mountpoint)[0]["pid"]
        require(program.samefile(f"/proc/{pid}/exe"), f"{mountpoint} does not run {program}")
        return answer

    # Identities

    def token(self, role: str, *options: str) -> str:
        return self.cairn("token", "create", "--role", role, *options).strip()

    def admin_token(self, master: str) -> str:
        return (self.data(master) / "admin-token").read_text().strip()

    def join(self, name: str, role: str, *options: str) -> Path:
        """Makes an identity, and returns its directory."""
        token = self.token(role, "--name", name, *options)
        identity = self.scratch / f"identity-{name}"
        run(self.binaries / "cairn", "join", token, "--identity", identity)
        return identity

    def as_identity(self, identity: Path, *arguments: Word) -> Result:
        return attempt(self.binaries / "cairn", "--master", self.masters(), "--identity", identity,
                       *arguments)

    def as_user(self, uid: int, *arguments: Word) -> Result:
        return attempt(*as_uid(uid), "env", "-i",
                       self.binaries / "cairn", "--master", self.masters(), *arguments)

    # Masters and etcd

    def masters(self) -> str:
        return ",".join(self.addresses("master").values())

    def roles(self) -> dict[str, str]:
        """By name; empty if no master answers."""
        listed = self.attempt("master", "list", "--json")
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

    def etcd_endpoints(self) -> str:
        return ",".join(self.addresses("etcd").values())

    def etcdctl(self, *arguments: Word) -> str:
        tls = self.directory / "etcd-tls"
        return run("etcdctl", "--endpoints", self.etcd_endpoints(), "--cacert", tls / "ca.pem",
                   "--cert", tls / "cert.pem", "--key", tls / "key.pem", *arguments)
