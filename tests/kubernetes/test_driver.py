"""The three parts of cairn-csi against a real cluster, without Kubernetes."""

import json
import os
import re
import shutil
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from cluster import attempt, run, wait_until
from csi import MIB, SHARED, Plugin, outcome
from history import History


class Part(Plugin):
    def __init__(self, site, part, identity="node"):
        super().__init__(site.scratch / f"{part}-{identity}.sock")
        self.site, self.part = site, part
        self.flags = ["--socket", self.socket, "--state", site.scratch / "state", "--volume=v",
                      "--identity", site.scratch / identity, "--node-name=n"]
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


class Site(History):
    def join(self, name, *options):
        token = self.cairn("token", "create", "--role=host", *options).strip()
        self.cairn("join", token, "--identity", self.scratch / name)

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

    def mount_pid(self):
        return int(run("pgrep", "-P", str(self.keeper.process.pid), "cairn-mount"))


@pytest.fixture(scope="module")
def running(namespaces, binaries, tmp_path_factory):
    with Site.started(tmp_path_factory.mktemp("csi"), binaries) as site:
        (site.scratch / "pods").mkdir()
        site.cairn("volume", "create", "other")
        site.join("node", "--volume=v", "--provisioner")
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
    site.join("plain", "--all-volumes")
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
