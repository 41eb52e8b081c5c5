"""The three parts of cairn-csi against a real cluster, without Kubernetes."""

import json
import os
import re
import shutil
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from harness import MIB, VolumeCluster, attempt, run, wait_until
from harness.csi import SHARED, Plugin, outcome


class Part(Plugin):
    def __init__(self, site, part, identity="node"):
        super().__init__(site.scratch / f"{part}-{identity}.sock")
        self.site, self.part = site, part
        self.flags = ["--socket", self.socket, "--state", site.scratch / "state", "--volume=v", "--identity",
                      site.scratch / f"identity-{identity}", "--node-name=n"]
        self.start()

    def start(self, binaries=None):
        program = (binaries or self.site.binaries) / "cairn-csi"
        as_in_chart = ["setpriv", "--bounding-set=-all", "--inh-caps=-all"] * (self.part == "controller")
        self.process = subprocess.Popen([*as_in_chart, program, self.part, *self.flags])
        assert wait_until(lambda: os.path.isdir(self.site.scratch / "state/mount/v") if self.part == "mount"
                          else outcome(self.call, "Probe") == "OK")

    def restart(self, binaries=None):
        self.process.kill()
        self.process.wait()
        self.start(binaries)


class Site(VolumeCluster):
    def publish(self, volume, name, capability=SHARED, **fields):
        target = self.scratch / "pods" / name
        for _ in range(2):
            self.node.call("NodePublishVolume", volume_id=volume, target_path=str(target),
                           volume_capability=capability, **fields)
        return target

    def unpublish(self, name):
        for _ in range(2):
            self.node.call("NodeUnpublishVolume", volume_id="any", target_path=f"{self.scratch}/pods/{name}")
        assert name not in os.listdir(self.scratch / "pods")

    def stats(self, target):
        return self.node.call("NodeGetVolumeStats", volume_id="any", volume_path=str(target))

    def snapshot(self, name, volume):
        return self.controller.call("CreateSnapshot", name=name, source_volume_id=volume).snapshot

    def leave_room(self, unit, amount):
        """Limits all claims together."""
        assert wait_until(lambda: not os.listdir(self.top / "csi/deleted"))
        self.cairn("quota", "set", "/v/csi", f"--{unit}={1 << 40}")
        used = self.json("quota", "get", "/v/csi")["quotas"][0][f"used_{unit}"]
        self.cairn("quota", "set", "/v/csi", f"--{unit}={used + amount}")

    def mount_pid(self):
        return int(run("pgrep", "-P", str(self.keeper.process.pid), "cairn-mount"))


@pytest.fixture(scope="module")
def running(namespaces, binaries, tmp_path_factory):
    with Site.started(tmp_path_factory.mktemp("csi"), binaries) as site:
        (site.scratch / "pods").mkdir()
        site.cairn("volume", "create", "other")
        site.join("node", "host", "--volume=v", "--provisioner")
        site.controller, site.node, site.keeper = (Part(site, p) for p in ("controller", "node", "mount"))
        yield site
        for part in (site.controller, site.node, site.keeper):
            part.process.terminate()
            assert part.process.wait(120) == 0


@pytest.fixture
def site(running):
    yield running
    for name in os.listdir(running.scratch / "pods"):
        running.unpublish(name)


@pytest.fixture
def limited(site):
    yield site
    site.cairn("quota", "remove", "/v/csi")


def test_a_claim_is_shared_limited_expanded_and_freed(site):
    volume = site.controller.create("shared", replicas="2", chunk_bytes="1MiB", inodes="100")
    assert "replicas=2" in site.cairn("policy", "get", "/v/csi/claims/shared")
    assert outcome(site.controller.create, "shared").startswith("ALREADY_EXISTS")
    writer = site.publish(volume, "writer", SHARED | {"mount": {"volume_mount_group": "500"}})
    reader = site.publish(volume, "reader", readonly=True)
    assert outcome(site.publish, volume, "reader").startswith("ALREADY_EXISTS")
    with pytest.raises(OSError, match="quota"):
        (writer / "f").write_bytes(os.urandom(9 * MIB))
    site.controller.call("ControllerExpandVolume", volume_id=volume,
                         capacity_range={"required_bytes": 16 * MIB})
    (writer / "f").write_bytes(os.urandom(9 * MIB))
    assert (reader / "f").stat().st_gid == 500
    assert os.statvfs(writer).f_flag & os.ST_NOSUID and os.statvfs(writer).f_flag & os.ST_NODEV
    with pytest.raises(OSError, match="Read-only"):
        (reader / "f").unlink()
    assert wait_until(lambda: [(each.total, each.used) for each in site.stats(reader).usage]
                      == [(16 * MIB, 9 * MIB), (100, 3)])
    site.controller.call("DeleteVolume", volume_id=volume)
    again = site.controller.create("shared")
    site.controller.call("DeleteVolume", volume_id=volume)
    assert outcome(site.publish, volume, "old").startswith("NOT_FOUND")
    assert os.listdir(site.publish(again, "new")) == []
    assert wait_until(lambda: not os.listdir(site.top / "csi/deleted"))


def test_a_wrong_parameter_or_identity_is_named_and_leaves_nothing(site):
    for key, value, shown in (("replica", "2", "'replica'"), ("write_quorum", "9", "quorum of 9"),
                              ("volume", "other", "'other'"), ("volume", "v/..", "'v/..'"),
                              ("storage_class", "sdd", "no room for storage_class=sdd")):
        assert shown in outcome(site.controller.create, "wrong", **{key: value})
    site.join("plain", "host", "--all-volumes")
    plain = Part(site, "controller", "plain")
    assert "--provisioner" in outcome(plain.create, "wrong")
    plain.process.kill()
    assert not (site.top / "csi/claims/wrong").exists()


def test_no_id_reaches_outside_its_volume(site):
    (site.top / "static/below").mkdir(parents=True)
    (site.top / "link").symlink_to(site.scratch)
    inode = f"{(site.top / 'static').stat().st_ino:x}"
    for volume in ("/", "/v/..", "/v/link", "/v/link/pods", "/other", "v/static", f"v:../../static:{inode}"):
        assert outcome(site.publish, volume, "wrong") != "OK"
        site.controller.call("DeleteVolume", volume_id=volume)
    site.controller.call("DeleteVolume", volume_id="/v/static")
    assert os.listdir(site.publish("/v/static", "static")) == ["below"]


def test_a_snapshot_keeps_its_instant_when_the_controller_is_killed(site):
    def snapshot():
        return site.controller.call("CreateSnapshot", name="kept", source_volume_id=volume).snapshot

    volume = site.controller.create("source", replicas="2")
    top = site.publish(volume, "source")
    for number in range(300):
        (top / str(number)).write_text("old" if number < 3 else "")
    with ThreadPoolExecutor() as pool:
        pool.submit(snapshot)
        assert wait_until(lambda: list(site.top.glob("csi/snapshots/kept/*")), pause_s=0.002)
        site.controller.restart()
    (top / "0").write_text("new")
    clone = site.controller.create("clone", source={"volume": {"volume_id": volume}})
    site.controller.call("DeleteVolume", volume_id=volume)
    assert wait_until(lambda: snapshot().ready_to_use)
    assert os.listdir(site.top / "csi/snapshots/kept") == ["data"]
    assert "replicas=2" in site.cairn("policy", "get", "/v/csi/snapshots/kept")
    source = {"snapshot": {"snapshot_id": snapshot().snapshot_id}}
    assert outcome(site.controller.create, "restored", MIB, source).startswith("OUT_OF_RANGE")
    restored = site.controller.create("restored", source=source)
    site.controller.call("DeleteSnapshot", **source["snapshot"])
    for made, text in ((restored, "old"), (clone, "new")):
        top = site.publish(made, text)
        assert (len(os.listdir(top)), (top / "0").read_text()) == (300, text)
        assert site.stats(top).usage[0].total == 8 * MIB
    assert wait_until(lambda: "csi-cut" not in site.cairn("snapshot", "list", "/v"))


def test_a_clone_keeps_owners_private_directories_and_devices(site):
    def listed(top):
        return sorted(run("find", top, "-printf", "%P %M %U %G\n").splitlines())

    volume = site.controller.create("database")
    top = site.publish(volume, "database")
    (top / "private").mkdir(0o700)
    (top / "private/table").write_text("rows")
    run("mknod", top / "null", "c", "1", "3")
    run("chown", "-R", "1000:2000", top)
    os.setxattr(top / "private", "trusted.mark", b"1")
    copy = site.publish(site.controller.create("copy", source={"volume": {"volume_id": volume}}), "copy")
    assert listed(copy) == listed(top) and os.getxattr(copy / "private", "trusted.mark") == b"1"


def test_a_refused_or_forgotten_clone_leaves_no_snapshot_of_the_volume(site):
    volume = site.controller.create("large")
    (site.publish(volume, "large") / "f").write_bytes(os.urandom(4 * MIB))
    site.cairn("quota", "set", "/v/csi", "--bytes=5MiB")
    refusal = outcome(site.controller.create, "refused", source={"volume": {"volume_id": volume}})
    site.cairn("quota", "remove", "/v/csi")
    assert refusal.startswith("FAILED_PRECONDITION") and not (site.top / "csi/claims/refused").exists()
    cuts = {}
    for name in ("wanted", "reported", "forgotten"):
        item = site.top / "csi/claims" / name
        item.mkdir()
        os.setxattr(item, "user.csi", json.dumps({"name": name, "reported": name == "reported"}).encode())
        cuts[name] = f"csi-cut-{item.stat().st_ino}"
        os.utime(item, None if name == "wanted" else (0, 0))
        site.cairn("snapshot", "create", "/v", cuts[name])
    assert wait_until(lambda: set(re.findall(r"csi-cut-\d+", site.cairn("snapshot", "list", "/v")))
                      == {cuts["wanted"], cuts["reported"]})
    assert not item.exists()
    for name in ("wanted", "reported"):
        item.with_name(name).rmdir()


@pytest.mark.parametrize("unit, needed, linked",
                         [("bytes", 2 * MIB, False), ("inodes", 6, False), ("bytes", 2 * MIB, True)])
def test_a_copy_that_cannot_fit_takes_no_room_and_one_that_just_fits_is_made(limited, unit, needed, linked):
    site, name = limited, f"{unit}-{linked}"
    volume = site.controller.create(name)
    top = site.publish(volume, name)
    for number in range(4):
        (top / str(number)).write_bytes(os.urandom(MIB // 2))
    if linked:
        os.link(top / "0", top / "link")
    site.leave_room(unit, needed)
    assert wait_until(lambda: site.snapshot(name, volume).ready_to_use)
    restore = {"snapshot": {"snapshot_id": site.snapshot(name, volume).snapshot_id}}
    for call, *arguments in ((site.snapshot, volume), (site.controller.create, 8 * MIB, restore)):
        site.leave_room(unit, needed - 1)
        assert outcome(call, "unfit", *arguments).startswith("FAILED_PRECONDITION")
        assert not list(site.top.glob("csi/deleted/unfit.*/*"))
        assert "csi-cut" not in site.cairn("snapshot", "list", "/v")


def test_of_snapshots_that_do_not_fit_together_one_is_made(limited):
    site, volume = limited, limited.controller.create("nightly")
    top = site.publish(volume, "nightly")
    for number in range(400):
        os.mknod(top / str(number))
    site.leave_room("inodes", 500)
    with ThreadPoolExecutor() as pool:
        answers = list(pool.map(lambda name: outcome(site.snapshot, name, volume), ("n1", "n2", "n3")))
    assert "OK" in answers and wait_until(lambda: list(site.top.glob("csi/snapshots/n?/data")))
    assert wait_until(lambda: "csi-cut" not in site.cairn("snapshot", "list", "/v"))


@pytest.mark.parametrize("end", ["room", "repeated", "forgotten"])
def test_a_reported_snapshot_that_fails_keeps_its_instant_for_an_hour(limited, end):
    def amend(**fields):
        os.setxattr(item, "user.csi", json.dumps(json.loads(os.getxattr(item, "user.csi")) | fields).encode())

    site, volume, item = limited, limited.controller.create(end), limited.top / "csi/snapshots" / end
    file = site.publish(volume, end) / "f"
    file.write_bytes(os.urandom(MIB))
    item.mkdir(parents=True)
    os.setxattr(item, "user.csi", b"{}")
    amend(name=end, source=volume, source_shelf="claims", cut_unix_seconds=1, reported=True)
    cut = f"csi-cut-{item.stat().st_ino}"
    site.cairn("snapshot", "create", "/v", cut)
    file.write_text("newer")
    site.leave_room("bytes", 4096)
    assert wait_until(lambda: "quota" in outcome(site.snapshot, end, volume))
    if end == "room":
        site.leave_room("bytes", MIB)
        assert wait_until(lambda: site.snapshot(end, volume).ready_to_use)
        assert (item / "data/f").stat().st_size == MIB
        return
    amend(failed_unix_seconds=int(time.time()) - 3600)
    if end == "repeated":
        assert wait_until(lambda: "quota" in outcome(site.snapshot, end, volume))
    else:
        os.utime(item, (0, 0))
    assert wait_until(lambda: cut not in site.cairn("snapshot", "list", "/v"), 40)
    site.leave_room("bytes", MIB)
    assert re.match("FAILED_PRECONDITION.*given up", outcome(site.snapshot, end, volume))
    site.controller.call("DeleteSnapshot", snapshot_id=f"v:{end}:{item.stat().st_ino:x}")
    assert not item.exists()


def test_a_cut_does_not_wait_until_its_target_is_erased(site):
    item = site.top / "csi/deleted/never-erased"
    item.mkdir(parents=True)
    cut = f"csi-cut-{item.stat().st_ino}"
    site.cairn("snapshot", "create", "/v", cut)
    gone = wait_until(lambda: cut not in site.cairn("snapshot", "list", "/v"), 40)
    item.rmdir()
    assert gone


def test_a_claim_reports_its_own_usage_in_a_fuller_volume(limited):
    own, other = (limited.publish(limited.controller.create(name), name) for name in ("own", "neighbour"))
    for top in (own, other):
        (top / "f").write_bytes(os.urandom(MIB))
    os.link(own / "f", own / "link")
    os.setxattr(own, "user.mark", b"1")
    limited.leave_room("bytes", 2 * MIB)
    space, inodes = limited.stats(own).usage
    assert (space.total, space.used, space.available, inodes.used) == (8 * MIB, MIB, 2 * MIB, 3)
    assert inodes.total == inodes.used + inodes.available and os.listxattr(own) == ["user.mark"]


def test_publishing_again_with_other_flags_is_refused(site):
    volume = site.controller.create("flags")
    kinds = [SHARED | {"mount": {"mount_flags": each}} for each in ([], ["ro"], ["noexec"], ["ro", "noexec"])]
    for number, first in enumerate(kinds):
        site.publish(volume, str(number), first)
        for second in kinds:
            answer = outcome(site.publish, volume, str(number), second)
            assert answer.startswith("OK" if first == second else "ALREADY_EXISTS")


@pytest.mark.parametrize("below", [".", "lib/cairn"])
def test_the_mount_starts_from_a_noexec_file_system(site, tmp_path, below):
    run("mount", "-t", "tmpfs", "-o", "noexec", "tmpfs", tmp_path)
    line = [site.binaries / "cairn-csi", "mount", "--state", tmp_path / below,
            "--identity", site.scratch / "identity-node"]
    try:
        for _ in range(2):
            with subprocess.Popen(line) as keeper:
                wait_until(lambda: os.path.isdir(tmp_path / below / "mount/v") or keeper.poll() is not None)
                keeper.terminate()
            assert keeper.returncode == 0
        assert Path("/proc/self/mounts").read_text().count(str(tmp_path)) == (1 if below == "." else 2)
        assert below == "." or os.statvfs(tmp_path).f_flag & os.ST_NOEXEC
    finally:
        run("umount", "--lazy", tmp_path)


def test_a_probe_that_times_out_leaves_no_zombie(site):
    top = site.publish(site.controller.create("probed"), "probed")
    with site.paused(site.mount_pid()):
        with ThreadPoolExecutor() as pool:
            assert all(each.volume_condition.abnormal for each in pool.map(site.stats, [top] * 5))
    assert wait_until(lambda: not attempt("pgrep", "-P", str(site.node.process.pid)).stdout, 20)


def test_an_open_file_outlasts_an_upgrade_and_a_request_to_stop(site, binaries):
    newer, program = site.scratch / "newer/bin", Path(f"/proc/{site.mount_pid()}/exe")
    newer.mkdir(parents=True)
    for name in ("cairn-csi", "cairn-mount"):
        shutil.copy(binaries / name, newer)
    run("truncate", "--size=+1", newer / "cairn-mount")
    with open(site.publish(site.controller.create("log"), "log") / "f", "ab", 0) as log:
        log.write(b"before ")
        before = program.readlink()
        site.keeper.process.terminate()
        successor = Part(site, "mount").process
        site.node.restart(newer)
        assert wait_until(lambda: not before.exists()) and program.readlink().exists()
        log.write(b"after")
    successor.kill()
    assert successor.wait() == -signal.SIGKILL, "it did not wait for the mountpoint"
    site.unpublish("log")
    assert site.keeper.process.wait(120) == 0
    assert (site.top / "csi/claims/log/data/f").read_text() == "before after"
    site.node.restart()
    site.keeper.start()


def test_a_hung_or_lost_mount_is_reported_and_blocks_no_removal(site):
    volume = site.controller.create("lost")
    *_, kept = (site.publish(volume, name) for name in ("hung", "dead", "kept"))
    site.freeze(site.mount_pid())
    site.unpublish("hung")
    os.kill(site.mount_pid(), signal.SIGKILL)
    assert site.keeper.process.wait(120) == 1
    assert outcome(site.publish, volume, "new").startswith("UNAVAILABLE")
    site.unpublish("dead")
    site.keeper.start()
    assert site.stats(kept).volume_condition.abnormal and attempt("ls", kept).returncode != 0
    assert not site.stats(site.publish(volume, "kept")).volume_condition.abnormal
