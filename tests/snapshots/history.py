"""A cluster with the volume /v, for the tests of where snapshots meet other features."""

import contextlib
import os
import re
import shutil

from cluster import attempt, run, wait_until
from secured import Secured

MIB = 1 << 20


class History(Secured):
    @classmethod
    @contextlib.contextmanager
    def started(cls, folder, binaries, *options, small_disks=0):
        run("mount", "-t", "tmpfs", "-o", "size=16g", "tmpfs", folder)
        made = cls(folder / "cluster", binaries)
        for number in range(1, small_disks + 1):
            made.disk(f"cs{number}").mkdir(parents=True)
            run("mount", "-t", "tmpfs", "-o", "size=300m", "tmpfs", made.disk(f"cs{number}"))
        made.top = folder / "mount/v"
        try:
            made.cairn("up", "--mount", made.top.parent, *options)
            made.cairn("volume", "create", "v")
            yield made
        finally:
            print(made.log_tails())  # shown only after a failure
            made.cairn("down", "--force")
            run("umount", "--lazy", folder)

    def disk(self, server):
        return self.directory / "data" / server

    def fill(self, *servers, name="filler"):
        for server in servers:
            self.leave_free(server, 8 * MIB, name)

    def leave_free(self, server, size, name="filler"):
        room = shutil.disk_usage(self.disk(server)).free - size
        run("fallocate", f"--length={room}", self.disk(server) / name)

    def take(self, name):
        self.cairn("snapshot", "create", "/v", name)

    def write(self, name, offset, data):
        fd = os.open(self.top / name, os.O_WRONLY | os.O_CREAT)
        try:
            assert os.pwrite(fd, data, offset) == len(data)
            os.fsync(fd)
        finally:
            os.close(fd)

    def holders(self, path):
        return set(re.findall(r"\bcs\d+", self.cairn("locate", path)))

    def used(self, key="used_bytes"):
        servers = self.json("status")["servers"]
        return {f"cs{each['server']}": sum(int(disk[key]) for disk in each["disks"]) for each in servers}

    def lose(self, server):
        self.kill(server)
        assert wait_until(lambda: self.json("status")["health"] != "healthy")
        self.cairn("server", "remove", server, "--force", "--reason=lost")

    def back_up(self):
        shutil.rmtree(self.scratch / "backup", ignore_errors=True)
        self.cairn("master", "backup", self.scratch / "backup")

    def restore_metadata(self, *servers):
        """Only `servers` come back, if any are named."""
        self.cairn("down")
        shutil.rmtree(self.disk("master") / "meta")
        run(self.binaries / "cairn-master", "--data", self.disk("master"), f"--restore={self.scratch}/backup")
        for part in ("master", *servers, "mount") if servers else ():
            attempt(self.binaries / "cairn", "--dir", self.directory, "up", "--only", part)
        if not servers:
            self.cairn("up")

    def mirror(self, *options):
        return attempt(self.binaries / "cairn", "--dir", self.directory, "mirror", "run", "/v", "--once",
                       "--to", f"{self.masters()}/copy", *options)
