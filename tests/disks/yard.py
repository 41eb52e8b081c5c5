"""A cluster whose chunkservers have small disks of their own, listed in configuration files."""

import contextlib
import json
import os
import signal

from archive import Archive
from cluster import run, wait_until


class Yard(Archive):
    """A disk is named SERVER-TAG, perhaps with a number after it."""

    @classmethod
    @contextlib.contextmanager
    def built(cls, folder, binaries, servers, policy, **sizes_mib):
        # `cairn up` needs a server, which then leaves.
        with cls.started(folder, binaries, "--chunkservers=1", "--master-flag=--repair-grace-ms=2s") as yard:
            yard.cairn("down", "--only", "cs1")
            yard.cairn("server", "remove", "cs1", "--force", "--reason=not needed")
            yard.servers = {f"cs{number + 2}": [] for number in range(servers)}
            try:
                for server in yard.servers:
                    for name, size in sizes_mib.items():
                        yard.plug(f"{server}-{name}", size)
                    yard.start(server)
                yard.cairn("policy", "set", "/", "chunk_bytes=1MiB," + policy)
                yield yard
            finally:
                for server in yard.servers:
                    with contextlib.suppress(OSError):
                        os.kill(yard.pid(server), signal.SIGKILL)

    def plug(self, disk, size_mib):
        self.disk(disk).mkdir(exist_ok=True)
        run("mount", "-t", "tmpfs", "-o", f"size={size_mib}m", "tmpfs", self.disk(disk))
        self.servers[disk.split("-")[0]].append(disk)

    def configure(self, server):
        tags = {str(self.disk(disk)): disk.split("-")[1][:3] for disk in self.servers[server]}
        path = self.scratch / f"{server}.toml"
        path.write_text(f"data = {json.dumps(list(tags))}\n"
                        f"disk-tags = {json.dumps([f'{disk}={tag}' for disk, tag in tags.items()])}\n")
        return path

    def launch(self, server, *flags):
        run(self.binaries / "cairn-chunkserver", "--config", self.configure(server), "--background",
            "--master", self.masters(), f"--listen=127.0.0.1:{9500 + int(server[2:])}", *flags,
            "--pid-file", self.directory / f"run/{server}.pid", "--log-file", self.directory / "log" / server)

    def start(self, server, *flags):
        self.launch(server, *flags)
        assert wait_until(lambda: self.servers[server][0] in self.disks())

    def reload(self, server):
        self.configure(server)
        os.kill(self.pid(server), signal.SIGHUP)

    def disks(self):
        return {os.path.basename(disk["path"]): disk for server in self.json("status")["servers"]
                for disk in server["disks"] if server["state"] == "up"}

    def chunks_on(self, part_of_name):
        return sum(int(disk["chunks"]) for name, disk in self.disks().items() if part_of_name in name)

    def says(self, text):
        self.expect(lambda: text in self.cairn("status"))
