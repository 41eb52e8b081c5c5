"""A cluster with two mounts of one volume: `fast` has write_behind, and `top` is a default one."""

import contextlib
import os
import signal
from pathlib import Path

from harness import VolumeCluster, run, wait_for


class QueueSite(VolumeCluster):
    def mount_fast(self, name="fast", options="write_behind"):
        self.fast = self.mount(name, "--pid-file", self.directory / f"run/{name}.pid", "-o", options) / "v"
        return self.fast

    def end_fast_mounts(self):
        for name in "fast", "second":
            with contextlib.suppress(OSError):
                os.kill(self.pid(name), signal.SIGKILL)

    def queue(self, top=None):
        return self.json("mount", "status", (top or self.fast).parent)[0]["queue"]

    def leased_folder(self, name):
        """Returns a synced directory in which the next changes are queued."""
        (folder := self.fast / name).mkdir()
        sync(self.fast)
        sent = self.queue()["sent"]

        def queues():
            for _ in range(5):
                (folder / "probe").touch()
                (folder / "probe").unlink()
            sync(folder)
            return self.queue()["sent"] > sent

        wait_for("a lease", queues)
        return folder


def sync(path):
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def listing(top: Path):
    """All that a copy keeps, apart from the times of symbolic links."""
    return sorted(run("find", top, "-mindepth", "1",
                      "(", "-type", "f", "-printf", r"%P %m %U:%G %n %s %T@\n", ")",
                      "-o", "(", "-type", "d", "-printf", r"%P/ %m %U:%G %n %T@\n", ")",
                      "-o", "-printf", r"%P %y %l\n").splitlines())
