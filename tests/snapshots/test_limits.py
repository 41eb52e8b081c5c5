"""What a tenant keeps is bounded, and what an administrator protects stays protected."""

import errno
import os

import pytest
from harness import MIB, VolumeCluster, run, wait_until


@pytest.fixture
def cluster(namespaces, binaries, tmp_path):
    with VolumeCluster.started(tmp_path, binaries) as made:
        identity = made.join("tenant", "host", "--volume", "v")
        made.tenant = lambda *arguments: made.as_identity(identity, *arguments)
        yield made


def test_moves_and_deletes_do_not_weaken_a_snapshot(cluster):
    for name in ("results/deep", "scratch/strong"):
        (cluster.top / name).mkdir(parents=True)
    cluster.cairn("policy", "set", "/v/scratch", "replicas=1,write_quorum=1")
    cluster.cairn("policy", "set", "/v/scratch/strong", "replicas=3,write_quorum=2")
    kept = ("results/moved", "results/rewritten", "results/deep/f", "scratch/strong/deleted")
    for name in kept:
        cluster.write(name, 0, b"old")
    cluster.take("monday")
    cluster.write("results/witness", 0, b"new")
    run("mv", *(cluster.top / "results").iterdir(), cluster.top / "scratch")
    run("rm", "-r", cluster.top / "scratch/strong")
    cluster.take("tuesday")
    cluster.write("scratch/rewritten", 0, b"new")
    cluster.cairn("policy", "set", "/v/scratch", "trash=1h")  # starts a scan
    assert wait_until(lambda: len(cluster.holders("/v/scratch/witness")) == 1)
    cluster.wait_healthy()
    assert [len(cluster.holders(f"/v/.snapshots/monday/{name}")) for name in kept] == [3] * 4


def test_the_owner_cannot_lift_a_hold(cluster):
    (cluster.top / "d").mkdir()
    cluster.take("kept")
    cluster.cairn("snapshot", "hold", "/v", "kept")
    cluster.cairn("snapshot", "schedule", "/v", "--every=1d", "--keep=2", "--name=daily")
    cluster.cairn("snapshot", "hold", "/v", "--schedule", "daily")
    assert wait_until(lambda: len(os.listdir(cluster.top / ".snapshots")) == 2)
    cluster.kill("master")
    cluster.cairn("up")
    for line in (*(f"snapshot remove /v {name}" for name in os.listdir(cluster.top / ".snapshots")),
                 "snapshot release /v kept", "snapshot release /v --schedule daily",
                 "snapshot schedule /v --remove=daily",
                 "snapshot schedule /v --every=1s --keep=1 --name=daily",
                 "snapshot create /v daily-20990101T000000Z", "policy set /v/d replicas=1,write_quorum=1"):
        refused = cluster.tenant(*line.split())
        assert refused.returncode != 0 and "hold" in refused.stderr, line
    cluster.cairn("snapshot", "release", "/v", "kept")
    assert cluster.tenant("snapshot", "remove", "/v", "kept").returncode == 0


def test_a_schedule_rotates_around_a_hold(cluster):
    cluster.cairn("snapshot", "schedule", "/v", "--every=1d", "--keep=1", "--name=s")
    assert wait_until((cluster.top / ".snapshots").exists)
    first, = os.listdir(cluster.top / ".snapshots")
    cluster.cairn("snapshot", "hold", "/v", first)
    cluster.cairn("snapshot", "schedule", "/v", "--every=1s", "--keep=1", "--name=s")
    cluster.cairn("snapshot", "hold", "/v", "--schedule", "s")

    def rotated():
        listed = cluster.json("snapshot", "list", "/v")["snapshots"]
        assert listed[0]["name"] == first
        return len(listed) == 2 and listed[1]["id"] > listed[0]["id"] + 2
    assert wait_until(rotated)


def test_snapshots_have_a_quota(cluster):
    cluster.cairn("volume", "set", "v", "--quota=3MiB")
    outcomes = []
    for number in range(4):
        cluster.write("f", 0, os.urandom(2 * MIB))
        outcomes.append(cluster.tenant("snapshot", "create", "/v", f"s{number}"))
    assert ["--snapshot-quota" in each.stderr for each in outcomes] == [False, False, False, True]
    volume = cluster.json("volume", "list")["volumes"][0]
    assert int(volume["snapshot_bytes"]) // MIB == int(volume["snapshot_quota_bytes"]) // MIB == 6
    cluster.take("by-the-administrator")
    cluster.cairn("volume", "set", "v", "--snapshot-quota=5MiB")
    cluster.require_refusal("--snapshot-quota", "snapshot", "create", "/v", "more")
    cluster.cairn("snapshot", "remove", "/v", "s0")
    assert cluster.tenant("snapshot", "create", "/v", "more").returncode == 0


def test_the_trash_holds_twice_the_quota(cluster):
    cluster.cairn("volume", "set", "v", "--quota=5MiB")
    cluster.cairn("policy", "set", "/v", "trash=1d")
    (cluster.scratch / "data").write_bytes(os.urandom(4 * MIB))
    for number in range(5):
        cluster.cairn("cp", cluster.scratch / "data", f"cairn:/v/file{number}")
        cluster.cairn("rm", f"/v/file{number}")
    assert wait_until(lambda: "file2" not in cluster.cairn("trash", "list"))
    assert [f"file{n}" in cluster.cairn("trash", "list") for n in range(5)] == [False] * 3 + [True] * 2


def test_names_and_attributes_are_bounded(cluster):
    cluster.cairn("volume", "set", "v", "--quota=1MiB")
    files = [cluster.top / str(number) for number in range(120)]
    run("touch", *files)
    with pytest.raises(OSError) as attributes:
        for number in range(1200):
            os.setxattr(files[number // 10], f"user.{number}", bytes(65000))
    with pytest.raises(OSError) as names:
        for number in range(300):
            os.link(files[-1], cluster.top / f"link{number}")
    assert attributes.value.errno == names.value.errno == errno.EDQUOT
    cluster.write("1", 0, b"data still fits")
    files[0].unlink()
    (cluster.top / "again").mkdir()
    cluster.cairn("fsck", "--metadata-only")


def test_holes_are_not_charged_after_a_crash(cluster):
    fd = os.open(cluster.top / "thin", os.O_WRONLY | os.O_CREAT)
    for number in range(4):
        os.pwrite(fd, b"x" * 4096, (64 * number + 60) * MIB)
    os.fsync(fd)
    cluster.kill("mount")
    run("umount", "--lazy", cluster.top.parent)
    cluster.take("recovered")
    assert int(cluster.json("volume", "list")["volumes"][0]["used_bytes"]) == 4 * 4096


def test_inode_numbers_fit_a_double(cluster):
    run("touch", *(cluster.top / str(number) for number in range(20)))
    cluster.take("a")
    cluster.take("b")
    numbers = [(cluster.top / ".snapshots").stat().st_ino]
    for folder in ("", ".snapshots", ".snapshots/a", ".snapshots/b"):
        for entry in os.scandir(cluster.top / folder):
            assert entry.inode() == entry.stat().st_ino < 2 ** 53
            numbers.append(entry.inode())
    assert len(set(numbers)) == 63
