"""Snapshots, cold data and a quota on the volume in which the crash test's workloads run."""

import time

from crash_files import Files, Log
from crash_load import Syncs, Workload
from crash_rules import Cut
from harness import wait_until

COLD_BYTES = 1 << 20  # smaller chunks stay replicas


def enable_features(site, volume):
    site.cairn("quota", "set", volume, "--bytes", "1G", "--inodes", "100000")
    site.cairn("policy", "set", volume, "cold_after=1s,cold_code=2+1")
    assert wait_until(lambda: int(site.json("status").get("cold", {}).get("coded_chunks", 0)) > 0), \
        "nothing became cold"
    site.cairn("snapshot", "create", volume, "first")


def check_quota(site, top):
    """An error in the charge stays, so one check covers all cuts before it."""
    def charged():
        quota, = site.json("quota", "get", f"/{top.name}")["quotas"]
        return int(quota["used_bytes"]), int(quota["used_inodes"])

    def walked():
        stats = [(path.stat(), path.is_file()) for path in (top, *top.rglob("*"))]
        sizes = {stat.st_ino: stat.st_blocks * 512 * is_file for stat, is_file in stats}
        return sum(sizes.values()), len(sizes)

    def agrees():
        for session in site.json("session", "list"):
            if session["courtesy"]:  # a dead mount keeps deleted files open, and those count
                site.attempt("session", "evict", session["session"])
        return charged() == walked()

    assert wait_until(agrees, 30), f"{top} has {walked()} bytes and inodes, but is charged {charged()}"


class ColdLog(Log):
    """Large enough to be coded, and written so seldom that cuts meet chunks that warm and cool."""
    syncs = Syncs.IMPLIED
    names = Log.names[:4]
    pause_s = 0.6

    def first_text(self):
        return self.lines(COLD_BYTES + 5000)


class Snapshots(Workload):
    """A snapshot that was confirmed holds everything that had been closed when it was asked for."""
    syncs = Syncs.EXPLICIT
    pause_s = 0.4

    def __init__(self, top, local, site, workloads):
        super().__init__(top, local)
        self.site, self.volume, self.folder = site, f"/{top.name}", top / ".snapshots"
        self.files = [each for each in workloads if isinstance(each, Files)]
        self.count = 0

    def prepare(self, load):
        self.taken = []
        for path in sorted(self.folder.iterdir())[:-1]:
            self.site.cairn("snapshot", "remove", self.volume, path.name)

    def step(self, load):
        self.count += 1
        name, began = f"s{self.count:05}", time.monotonic()
        load.run(*self.site.command(), "snapshot", "create", self.volume, name)
        self.taken.append((name, began))

    def check(self, cut, findings):
        for name, began in self.taken[-1:]:
            for files in self.files:
                files.judge(self.folder / name / files.top.name, Cut(began, data_kept_until=began), findings)
