"""A cluster with the mounted volume /v, and a record of what its files must hold."""

import contextlib
import os
import random
import re
import shutil
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, Self

from .checks import wait_for, wait_until
from .cluster import Cluster
from .commands import Result, attempt, run
from .files import MIB, write_at
from .isolation import tmpfs


class VolumeCluster(Cluster):
    """Names of files are relative to the volume, which is mounted at `top`."""

    def __init__(self, directory: Path, binaries: Path) -> None:
        super().__init__(directory, binaries)
        self.top = self.scratch / "mount/v"
        self.files: dict[str, bytes] = {}

    @classmethod
    @contextlib.contextmanager
    def started(cls, folder: Path, binaries: Path, *options: str, small_disks: int = 0) -> Iterator[Self]:
        made = cls(folder / "cluster", binaries)
        with tmpfs(folder, "size=16g"):
            for number in range(1, small_disks + 1):
                made.make_disk(f"cs{number}", 300)
            with made.running("--mount", made.top.parent, *options, force=True):
                made.cairn("volume", "create", "v")
                yield made

    def expect(self, condition: Callable[[], object]) -> None:
        patience_s = 450 if "CAIRN_SANITIZED_TESTS" in os.environ else 150
        assert wait_until(condition, patience_s), self.cairn("status") + "".join(
            self.cairn("chunk", "explain", f"/v/{name}") for name in self.files)

    # Files

    def write(self, name: str, offset: int, data: bytes) -> None:
        """Unlike `change`, this keeps no record."""
        write_at(self.top / name, offset, data)

    def change(self, name: str, offset: int, data: bytes) -> None:
        self.write(name, offset, data)
        before = self.files.get(name, b"").ljust(offset, b"\0")
        self.files[name] = before[:offset] + data + before[offset + len(data):]

    def store(self, *names: str, size: int = 8 * MIB) -> None:
        for name in names:
            self.change(name, 0, random.Random(name).randbytes(size))

    def read(self, name: str, *options: str) -> bytes:
        return subprocess.check_output(self.command("cat", *options, f"/v/{name}"))

    def check(self, top: Path | None = None) -> None:
        """A new session reads too, since a mount has caches."""
        for name, data in self.files.items():
            with open((top or self.top) / name, "rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                same = file.read() == data == self.read(name)
            assert same, name

    def policy(self, text: str, *options: str) -> str:
        return self.cairn("policy", "set", "/v", text, *options)

    def take(self, name: str) -> None:
        self.cairn("snapshot", "create", "/v", name)

    def mirror(self, *options: str) -> Result:
        return self.attempt("mirror", "run", "/v", "--once", "--to", f"{self.masters()}/copy", *options)

    # Chunks

    def chunks(self, name: str) -> Any:
        return self.json("chunk", "explain", "--all", f"/v/{name}")

    def wait_sealed(self, name: str) -> None:
        """While a file has a writer, the master lists chunks announced ahead, and knows no lengths."""
        self.expect(lambda: all(chunk["state"] == "sealed" for chunk in self.chunks(name)))

    def servers_of(self, name: str) -> list[str]:
        """Of its first chunk, in the order of the fragments."""
        members = sorted(self.chunks(name)[0]["members"], key=lambda each: int(each.get("fragment", 0)))
        return [f"cs{each['server']}" for each in members]

    def holders(self, path: str) -> set[str]:
        return set(re.findall(r"\bcs\d+", self.cairn("locate", path)))

    def coded(self, *names: str) -> list[bool]:
        return ["fragment" in chunk["members"][0] for name in names for chunk in self.chunks(name)]

    def cool(self, code: str = "4+2") -> None:
        """What is warmed afterwards stays so."""
        self.policy(f"cold_after=1s,cold_code={code}")
        while not all(self.coded(*self.files)):  # as long as it makes progress
            before = self.json("status").get("cold")
            self.expect(lambda: all(self.coded(*self.files)) or self.json("status").get("cold") != before)
        self.policy("cold_after=1h")

    # Space

    def make_disk(self, name: str, size_mib: int) -> None:
        self.data(name).mkdir(parents=True, exist_ok=True)
        run("mount", "-t", "tmpfs", "-o", f"size={size_mib}m", "tmpfs", self.data(name))

    def fill(self, *servers: str, name: str = "filler") -> None:
        for server in servers:
            self.leave_free(server, 8 * MIB, name)

    def leave_free(self, server: str, size: int, name: str = "filler") -> None:
        def filled() -> bool:  # fails if the server takes space between the two steps
            room = shutil.disk_usage(self.data(server)).free - size
            return attempt("fallocate", f"--length={room}", self.data(server) / name).returncode == 0

        wait_for(f"the disk of {server} to fill", filled)

    def used(self, key: str = "used_bytes") -> dict[str, int]:
        servers = self.json("status")["servers"]
        return {f"cs{each['server']}": sum(int(disk[key]) for disk in each["disks"]) for each in servers}

    def stored(self) -> int:
        return sum(self.used().values())

    def takes_at_most(self, factor: float) -> None:
        self.expect(lambda: self.stored() <= factor * sum(map(len, self.files.values())))

    # Accidents

    def rot(self, disk: str, name: str, offset: int) -> None:
        """Damages the file's bytes at `offset`, wherever the disk has them.

        A compaction that has read them already writes them again intact. Where a running server has
        dead space, as after cooling, repeat this until the damage shows.
        """
        for path in self.data(disk).rglob("*.seg"):
            with contextlib.suppress(FileNotFoundError), open(path, "r+b") as file:
                for found in re.finditer(re.escape(self.files[name][offset:offset + 32]), file.read()):
                    os.pwrite(file.fileno(), bytes(32), found.start())

    def lose(self, server: str) -> None:
        self.kill(server)
        assert wait_until(lambda: self.json("status")["health"] != "healthy")
        self.cairn("server", "remove", server, "--force", "--reason=lost")

    def back_up(self) -> None:
        shutil.rmtree(self.scratch / "backup", ignore_errors=True)
        self.cairn("master", "backup", self.scratch / "backup")

    def restore_metadata(self, *servers: str) -> None:
        """Only `servers` come back, if any are named."""
        self.cairn("down")
        shutil.rmtree(self.data("master") / "meta")
        run(self.binaries / "cairn-master", "--data", self.data("master"), f"--restore={self.scratch}/backup")
        for part in ("master", *servers, "mount") if servers else ():
            self.attempt("up", "--only", part)
        if not servers:
            self.cairn("up")
