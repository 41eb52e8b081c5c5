"""A cluster whose chunkservers have small disks of their own, listed in configuration files."""

import contextlib
import json
import os
import signal
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Self

from .checks import wait_until
from .commands import run
from .volume import VolumeCluster


class DiskCluster(VolumeCluster):
    """A disk is named SERVER-TAG, perhaps with a number after it."""

    servers: dict[str, list[str]]  # the disks of each

    @classmethod
    @contextlib.contextmanager
    def built(cls, folder: Path, binaries: Path, servers: int, policy: str, *options: str,
              **sizes_mib: int) -> Iterator[Self]:
        # `cairn up` needs a server, which then leaves.
        with cls.started(folder, binaries, "--chunkservers=1", "--master-flag=--repair-grace-ms=2s",
                         *options) as made:
            made.cairn("down", "--only", "cs1")
            made.cairn("server", "remove", "cs1", "--force", "--reason=not needed")
            made.servers = {f"cs{number + 2}": [] for number in range(servers)}
            try:
                for server in made.servers:
                    for name, size in sizes_mib.items():
                        made.plug(f"{server}-{name}", size)
                    made.start(server)
                made.cairn("policy", "set", "/", "chunk_bytes=1MiB," + policy)
                yield made
            finally:
                for server in made.servers:
                    with contextlib.suppress(OSError):
                        os.kill(made.pid(server), signal.SIGKILL)

    def plug(self, disk: str, size_mib: int) -> None:
        self.make_disk(disk, size_mib)
        self.servers[disk.split("-")[0]].append(disk)

    def configure(self, server: str) -> Path:
        tags = {str(self.data(disk)): disk.split("-")[1][:3] for disk in self.servers[server]}
        path = self.scratch / f"{server}.toml"
        path.write_text(f"data = {json.dumps(list(tags))}\n"
                        f"disk-tags = {json.dumps([f'{disk}={tag}' for disk, tag in tags.items()])}\n")
        return path

    def launch(self, server: str, *flags: str) -> None:
        run(self.binaries / "cairn-chunkserver", "--config", self.configure(server), "--background",
            "--master", self.masters(), f"--listen=127.0.0.1:{9500 + int(server[2:])}", *flags,
            "--pid-file", self.directory / f"run/{server}.pid", "--log-file", self.directory / "log" / server)

    def start(self, server: str, *flags: str) -> None:
        self.launch(server, *flags)
        assert wait_until(lambda: self.servers[server][0] in self.disks())

    def reload(self, server: str) -> None:
        self.configure(server)
        os.kill(self.pid(server), signal.SIGHUP)

    def disks(self) -> dict[str, Any]:
        return {os.path.basename(disk["path"]): disk for server in self.json("status")["servers"]
                for disk in server["disks"] if server["state"] == "up"}

    def chunks_on(self, part_of_name: str) -> int:
        return sum(int(disk["chunks"]) for name, disk in self.disks().items() if part_of_name in name)

    def says(self, text: str) -> None:
        self.expect(lambda: text in self.cairn("status"))
