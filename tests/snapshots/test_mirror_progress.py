"""A mirror always finds its way forward, at a cost that follows the change."""

import json
import os
import statistics
import subprocess

import pytest
from harness import MIB, VolumeCluster, attempt, run, wait_until


@pytest.fixture
def cluster(namespaces, binaries, tmp_path):
    with VolumeCluster.started(tmp_path, binaries) as made:
        made.cairn("volume", "create", "copy")
        made.copy = made.top.parent / "copy"
        yield made


def update(cluster, *options):
    result = cluster.mirror(*options)
    assert result.returncode == 0, result.stderr
    run("diff", "-r", cluster.top, cluster.copy)


def network_bytes():
    return int(run("grep", "lo:", "/proc/net/dev").split()[1])


def test_an_unsendable_file_stops_it_only_while_it_exists(cluster):
    update(cluster)
    run("mkdir", *(cluster.top / str(number) for number in range(300)), cluster.top / "tagged")
    for number in range(200):
        os.setxattr(cluster.top / "tagged", f"user.{number}", os.urandom(65000))
    assert cluster.mirror().returncode != 0
    (cluster.top / "tagged").rmdir()
    update(cluster)


def test_lost_data_stops_it_only_while_the_volume_has_it(cluster):
    cluster.cairn("volume", "set", "v", "--replicas=1", "--servers=cs1")
    cluster.write("rewritten", 0, b"the base's version")
    update(cluster)
    cluster.write("lost", 0, b"a file that was never sent")
    cluster.take("sealed")
    for segment in (cluster.data("cs1") / "segments").iterdir():
        with open(segment, "r+b") as file:
            stored = file.read()
            for text in (b"the base's", b"a file that"):
                os.pwrite(file.fileno(), b"X", stored.index(text))
    assert "lost" in cluster.mirror().stderr
    (cluster.top / "lost").unlink()
    (cluster.top / "rewritten").write_text("new")
    update(cluster)


@pytest.mark.parametrize("loser, way", [("v", "mirror"), ("copy", "mirror"), ("v", "stream")])
def test_an_accepted_loss_costs_only_the_lost_chunks(cluster, loser, way):
    def transfer(name, *base):
        if way == "stream":
            cluster.take(name)
            cluster.cairn("snapshot", "send", "/v", name, *base, "-o", cluster.directory / name)
            return cluster.json("snapshot", "receive", "/copy", cluster.directory / name)["data_bytes"]
        result = cluster.mirror("--json", *["--force"] * (name == "three"))
        assert result.returncode == 0, result.stderr
        return json.loads(result.stdout)["data_bytes"]

    cluster.write("big", 0, os.urandom(4 * MIB))
    (cluster.top / "scratch").mkdir()
    transfer("one")
    cluster.cairn("policy", "set", f"/{loser}/scratch", "replicas=1,write_quorum=1")
    names = [f"scratch/{number}" for number in range(7)]
    for name in names:
        cluster.write(name, 0, b"lost")
    transfer("two", "--from=one")
    assert wait_until(lambda: all(len(cluster.holders(f"/{loser}/{name}")) == 1 for name in names))
    holder = {name: cluster.holders(f"/{loser}/{name}").pop() for name in names}
    server = statistics.mode(holder.values())
    kept, removed, extended, *_ = lost = [name for name in names if holder[name] == server]
    cluster.lose(server)
    listing = cluster.command("loss", "list")
    assert wait_until(lambda: all(name in attempt(*listing).stdout for name in lost))
    cluster.cairn("loss", "accept", "--all", "--yes", "--reason=burnt")
    (cluster.top / removed).unlink()
    cluster.write(extended, 10_000, b"more")
    if (loser, way) == ("v", "mirror"):  # the target has the only good copy
        assert "--force" in cluster.mirror().stderr and (cluster.copy / kept).read_bytes() == b"lost"
    assert transfer("three", "--from=two") < MIB
    run("diff", "-r", cluster.top, cluster.copy)
    assert transfer("four", "--from=three") == 0


def test_a_base_that_only_has_the_right_name_is_explained(cluster):
    cairn = f"{cluster.binaries}/cairn --dir {cluster.directory} snapshot"
    cluster.take("one")
    run("sh", "-c", f"{cairn} send /v one | {cairn} receive /copy && {cairn} create /copy two")
    for name in ("two", "three"):
        cluster.take(name)
    refused = attempt("sh", "-c", f"{cairn} send /v three --from two | {cairn} receive /copy")
    assert "send from an earlier snapshot" in refused.stderr


def test_a_policy_on_the_target_does_not_stop_the_next_stream(cluster):
    cairn = f"{cluster.binaries}/cairn --dir {cluster.directory} snapshot"
    cluster.take("one")
    run("sh", "-c", f"{cairn} send /v one | {cairn} receive /copy")
    cluster.cairn("policy", "set", "/copy", "replicas=2")
    cluster.write("f", 0, b"new")
    cluster.take("two")
    run("sh", "-c", f"{cairn} send /v two --from one | {cairn} receive /copy")
    assert (cluster.copy / "f").read_bytes() == b"new"


def test_traffic_is_compressed_and_follows_the_change(cluster):
    def traffic():
        before = network_bytes()
        assert cluster.mirror().returncode == 0
        return network_bytes() - before

    cluster.write("text", 0, b"a line of text\n" * MIB)
    assert traffic() < 5 * MIB
    cluster.write("image", 0, os.urandom(80 * MIB))
    update(cluster)
    for at in (5, 30 * MIB + 4000, 70 * MIB, 81 * MIB):
        cluster.write("image", at, os.urandom(200))
    run("fallocate", "--punch-hole", "--offset=1000000", "--length=50000", cluster.top / "image")
    assert traffic() < 8 * MIB
    update(cluster)
    assert wait_until(lambda: abs(cluster.used()["cs1"] - 2 * (15 + 80) * MIB) < MIB), cluster.used()


def test_a_stalled_transfer_does_not_hold_up_the_targets_snapshots(cluster):
    cluster.write("f", 0, os.urandom(6 * MIB))
    cairn = cluster.command()
    with subprocess.Popen([*cairn, "mirror", "run", "/v", "--once", "--rate=1MB/s",
                           "--to", f"{cluster.masters()}/copy"]) as mirror:
        assert wait_until(lambda: int(cluster.json("status")["chunks"]) == 2, pause_s=0.05)
        cluster.freeze(mirror.pid)
        taken = attempt(*cairn, "snapshot", "create", "/copy", "meanwhile")
        run("kill", "-CONT", str(mirror.pid))
    assert taken.returncode == mirror.returncode == 0
    assert "meanwhile of /copy waits" not in run("grep", "-rh", "meanwhile", cluster.directory / "log")
    update(cluster)
    assert os.listdir(cluster.copy / ".snapshots/meanwhile") == []
    (cluster.top / "f").unlink()
    update(cluster, "--keep=1")
    assert wait_until(lambda: int(cluster.json("status")["chunks"]) == 0)
    cluster.require_sound()
