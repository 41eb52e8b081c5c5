"""etcd, masters and chunkservers that are started one by one with their own flags, as in production."""

import json
import os
import subprocess
import uuid
from collections.abc import Callable
from pathlib import Path
from typing import Any

from harness import Daemons, attempt, require, require_failure, run, wait_until

MASTERS = ("m1", "m2", "m3")
CHUNKSERVERS = ("cs1", "cs2", "cs3")


class Deployment(Daemons):
    """Lives in `directory`, on the loopback ports from `port` to `port` + 9."""

    def __init__(self, directory: Path, binaries: Path, port: int) -> None:
        super().__init__(directory)
        self.binaries = binaries
        self.address = {name: f"127.0.0.1:{port + i}" for i, name in enumerate((*MASTERS, "etcd", "peer"))}
        self.masters = ",".join(self.address[name] for name in MASTERS)
        self.files: dict[str, str] = {}
        directory.mkdir()
        for name in MASTERS:
            self.configure(name, replicated=True)

    def wait_for(self, what: str, condition: Callable[[], bool]) -> None:
        if not wait_until(condition, 60):
            raise AssertionError(f"timed out waiting for {what}: {self.attempt('master', 'list')}")

    def etcd_member_flags(self) -> list[str]:
        peer = "http://" + self.address["peer"]
        return ["--name=only", f"--data-dir={self.directory / 'etcd'}", f"--initial-cluster=only={peer}",
                f"--initial-advertise-peer-urls={peer}"]

    def start_etcd(self) -> None:
        url = "http://" + self.address["etcd"]
        self.spawn("etcd", "etcd", *self.etcd_member_flags(), f"--listen-client-urls={url}",
                   f"--advertise-client-urls={url}", f"--listen-peer-urls=http://{self.address['peer']}",
                   "--heartbeat-interval=20", "--election-timeout=100")
        self.wait_for("etcd", lambda: attempt("etcdctl", "--endpoints", url, "--command-timeout=300ms",
                                              "get", "/").returncode == 0)

    def etcdctl(self, *arguments: str | Path) -> str:
        return run("etcdctl", "--endpoints", self.address["etcd"], *arguments)

    def configure(self, name: str, *lines: str, replicated: bool) -> None:
        settings = [f"data = {self.directory / name}", f"listen = {self.address[name]}", *lines]
        if replicated:
            settings += [f"etcd = {self.address['etcd']}", f"name = {name}",
                         f"advertise = {self.address[name]}"]
        (self.directory / f"{name}.conf").write_text("\n".join(settings) + "\n")

    def master_command(self, name: str) -> list[str | Path]:
        return [self.binaries / "cairn-master", "--config", self.directory / f"{name}.conf"]

    def start(self, *names: str) -> None:
        for name in names:
            if name in MASTERS:
                self.spawn(name, *self.master_command(name))
            else:
                self.spawn(name, self.binaries / "cairn-chunkserver", "--master", self.masters,
                           "--data", self.directory / name, "--listen", "127.0.0.1:0")

    def start_after_reboot(self, name: str) -> None:
        boot_id = self.directory / "boot_id"
        boot_id.write_text(f"{uuid.uuid4()}\n")
        self.spawn(name, "unshare", "--mount", "sh", "-c",
                   'mount --bind "$0" /proc/sys/kernel/random/boot_id && exec "$@"', boot_id,
                   *self.master_command(name))

    def start_all(self) -> None:
        """Leaves m1 as the leader."""
        self.start_etcd()
        self.start("m1")
        self.wait_for_masters("m1")
        self.start("m2", "m3", *CHUNKSERVERS)
        self.wait_for_masters(*MASTERS)
        self.wait_for_chunkservers()

    def offline(self, name: str, *flags: str | Path) -> str:
        return run(*self.master_command(name), *flags)

    def require_refusal(self, reason: str, name: str, *flags: str) -> None:
        require_failure(attempt(*self.master_command(name), *flags), reason)

    def store(self, name: str) -> Path:
        return self.directory / name / "meta"

    def move_store_aside(self, name: str) -> None:
        self.store(name).rename(self.store(name).with_suffix(".old"))

    def sequence(self, name: str) -> int:
        report = run(self.binaries / "cairn-master", "--data", self.directory / name, "--show-position")
        return int(dict(line.split(maxsplit=1) for line in report.splitlines())["sequence"])

    def cairn_command(self) -> list[str | Path]:
        return [self.binaries / "cairn", "--master", self.masters,
                "--admin-token-file", self.directory / "m1/admin-token"]

    def attempt(self, *arguments: str | Path) -> subprocess.CompletedProcess[str]:
        return attempt(*self.cairn_command(), *arguments)

    def cairn(self, *arguments: str | Path) -> str:
        return run(*self.cairn_command(), *arguments)

    def json(self, *arguments: str) -> Any:
        """Empty while nobody answers."""
        return json.loads(self.attempt(*arguments, "--json").stdout or "{}")

    def members(self) -> dict[str, Any]:
        return {master["name"]: master for master in self.json("master", "list").get("masters", [])}

    def wait_for_masters(self, *names: str) -> None:
        expected = ["leader"] + ["standby"] * (len(names) - 1)
        self.wait_for(f"{names} to lead and follow", lambda: expected == sorted(
            master["role"] for name, master in self.members().items() if name in names))

    def wait_for_detail(self, name: str, detail: str) -> None:
        self.wait_for(f"{name} to report '{detail}'",
                      lambda: detail in self.members().get(name, {}).get("detail", ""))

    def wait_for_chunkservers(self) -> None:
        self.wait_for("the chunkservers", lambda: len(CHUNKSERVERS) == sum(
            server["state"] == "up" for server in self.json("status").get("servers", [])))

    def leave_behind(self, name: str) -> None:
        """Stops a master and waits until etcd has trimmed a batch that it lacks."""
        self.stop(name)
        self.cairn("master", "remove", name)
        self.write(f"without-{name}")
        key = f"/cairn/log/{self.sequence(name) + 1:016x}"
        self.wait_for("trimming", lambda: not self.etcdctl("get", "--prefix", "--keys-only", key).strip())

    def mount(self) -> Path:
        mountpoint = self.directory / "mnt"
        mountpoint.mkdir()
        self.spawn("mount", self.binaries / "cairn-mount", self.masters, mountpoint, "-f")
        self.wait_for("the mount", mountpoint.is_mount)
        return mountpoint

    def write(self, name: str) -> None:
        self.files[name] = os.urandom(5000).hex()
        (self.directory / "upload").write_text(self.files[name])
        self.cairn("cp", self.directory / "upload", f"cairn:/{name}")

    def inode(self, path: str) -> int:
        return int(self.json("stat", path)[0]["inode"])

    def check_files(self, *others: str) -> None:
        self.wait_for_chunkservers()
        names = sorted(self.cairn("ls", "/").split())
        require(names == sorted([*self.files, *others]), f"found {names}, wrote {list(self.files)}")
        for name, content in self.files.items():
            require(self.cairn("cat", f"/{name}") == content, f"{name} has other content")
