"""A local cluster in which each server has a disk of its own, and can lose power.

    site = start(masters=3, periodic_sync=False)    # the fixture in conftest.py
    (site.top / "file").write_text("unsynced")
    site.power_cycle()                              # everything, the mounts too
    site.power_cycle(*site.chunkservers)            # masters and mounts survive
    site.rolled_back()

The boot id belongs to the mount namespace, so a process runs one site at a time.
"""

import ctypes
import json
import os
import signal
import uuid

from harness import Cluster, attempt, run, wait_until
from harness.loop_disk import LoopDisk

MNT_FORCE, MNT_DETACH = 1, 2
BOOT_ID = "/proc/sys/kernel/random/boot_id"
EXIT_USAGE, EXIT_FOUND = 2, 6


class PowerSite(Cluster):
    def __init__(self, directory, binaries, images, masters=1, chunkservers=3, forgetful=False,
                 periodic_sync=True, lease_ms=2000):
        """After a cut, changes wait `lease_ms` for the dead mounts."""
        super().__init__(directory, binaries)
        self.top = directory / "mount"
        self.chunkservers = [f"cs{n + 1}" for n in range(chunkservers)]
        self.master_parts = [f"master{n + 1}" for n in range(masters)] if masters > 1 else ["master"]
        self.etcd = ["etcd1", "etcd2", "etcd3"] if masters > 1 else []
        self.mounts = {"mount": ()}
        self.disks = {part: LoopDisk(images / part, directory / "data" / part, forgetful)
                      for part in self.chunkservers + self.master_parts + self.etcd}
        self.off = set()
        self.options = [f"--masters={masters}", f"--chunkservers={chunkservers}", f"--mount={self.top}",
                        "--mount-flag=-oallow_other", f"--master-flag=--session-lease-ms={lease_ms}"]
        # A release without the flag has no periodic sync.
        if not periodic_sync and "--sync-interval-ms" in run(binaries / "cairn-chunkserver", "--help"):
            self.options.append("--chunkserver-flag=--sync-interval-ms=0")

    def start(self, *options):
        self.cairn("up", *self.options, *options)

    def mount(self, name, *options):
        """A further mount. It is a part, which `cut` ends and `boot` brings back."""
        self.mounts[name] = options
        return super().mount(name, "--pid-file", self.directory / "run" / f"{name}.pid", *options)

    def rolled_back(self):
        def complete():
            result = self.attempt("loss", "list", "--rolled-back", "--json")
            if result.returncode == EXIT_USAGE:  # a release that keeps no such list
                return True
            assert result.returncode in (0, EXIT_FOUND), result
            answer.update(json.loads(result.stdout))
            return not answer["searching"]

        answer = {"rolled_back": []}
        assert wait_until(complete, 60), answer
        return answer["rolled_back"]

    def live_parts(self):
        files = self.directory.glob("run/*.pid")
        return [file.stem for file in files if os.path.exists(f"/proc/{self.pid(file.stem)}")]

    def cut(self, *parts):
        """Cuts the power of these parts, or of all, at one moment."""
        parts = set(parts or [*self.disks, *self.mounts, *self.live_parts()]) - self.off
        running = parts.intersection(self.live_parts())
        pids = [self.pid(part) for part in running]
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
        for part in running - self.mounts.keys():  # so that none sees its disk fail
            self.freeze(part)
        for part in parts & self.disks.keys():
            self.disks[part].cut()
        for pid in pids:
            os.kill(pid, signal.SIGKILL)
        # A thread that invalidates a dirty page waits for its own dead process, unless the mount is aborted.
        for part in parts & self.mounts.keys():
            ctypes.CDLL(None).umount2(bytes(self.directory / part), MNT_FORCE | MNT_DETACH)
        assert wait_until(lambda: running.isdisjoint(self.live_parts()), pause_s=0.01), self.live_parts()
        for part in parts:
            (self.directory / "run" / f"{part}.pid").unlink(missing_ok=True)
        self.off |= parts

    def boot(self, *parts, reboot=True):
        """Starts these parts in order, or all, on what their disks have kept. Without `reboot`, the disks are
        only mounted again."""
        booting = self.off.intersection(parts or self.off)
        self.off -= booting
        for part in booting & self.disks.keys():
            self.disks[part].detach()
            self.disks[part].attach()
        if reboot:
            boot_id = self.directory / "boot_id"
            boot_id.write_text(f"{uuid.uuid4()}\n")
            if not boot_id.samefile(BOOT_ID):
                run("mount", "--bind", boot_id, BOOT_ID)
        further = self.mounts.keys() - {"mount"}
        if not parts:
            self.cairn("up")
        for part in parts or booting & further:
            if part in further:
                (self.directory / part).rmdir()
                self.mount(part, *self.mounts[part])
            else:
                self.cairn("up", "--only", part)

    def power_cycle(self, *parts):
        self.cut(*parts)
        self.boot()

    def close(self):
        self.cut()
        for disk in self.disks.values():
            disk.detach()
        attempt("umount", BOOT_ID)
