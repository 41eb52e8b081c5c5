"""Snapshots cost what changed, also after repair and moves, and a metadata restore keeps their files."""

import os
import random
import shutil

import pytest
from harness import MIB, wait_until


@pytest.fixture
def cluster(start):
    return start(3, "--policy", "chunk_bytes=4MiB", small_disks=6)


class Image:
    """A file, and what it and each of its snapshots must contain."""

    def __init__(self, cluster, size):
        self.cluster, self.kept = cluster, {}
        self.rng = random.Random(int(os.environ.get("CAIRN_MODEL_SEED", "1")))
        self.bytes = bytearray(self.rng.randbytes(size))
        cluster.write("image", 0, self.bytes)

    def turn(self, name):
        """Takes a snapshot, and changes one block of each MiB."""
        self.cluster.take(name)
        self.kept[name] = bytes(self.bytes)
        for start in range(0, len(self.bytes), MIB):
            at = start + self.rng.randrange(256) * 4096
            self.bytes[at:at + 4096] = self.rng.randbytes(4096)
            self.cluster.write("image", at, self.bytes[at:at + 4096])

    def remove(self, *names):
        self.cluster.cairn("snapshot", "remove", "/v", *names)
        self.kept = {name: kept for name, kept in self.kept.items() if name not in names}

    def check(self):
        wanted = {"image": self.bytes} | {f".snapshots/{name}/image": old for name, old in self.kept.items()}
        for path, expected in wanted.items():
            self.cluster.cairn("cp", f"cairn:/v/{path}", self.cluster.scratch / "read")
            same = (self.cluster.scratch / "read").read_bytes() == expected
            assert same, path


def test_versions_stay_shared_through_rebalancing_a_drain_and_a_loss(cluster):
    image = Image(cluster, 24 * MIB)
    for number in range(6):
        image.turn(f"s{number}")
    image.check()
    changed = 6 * 24 * 4096
    listed = cluster.json("snapshot", "list", "/v")
    assert changed <= listed["volumes"][0]["snapshot_bytes"] < changed + 20_000
    assert listed["snapshots"][0]["unique_bytes"] == 24 * 4096

    def settled():
        cluster.wait_healthy()
        # Servers report at different moments, so the count alone can be right in the middle of a move.
        assert wait_until(lambda: sum(cluster.used("chunks").values()) == 3 * 6 * 7
                          and sum(cluster.used().values()) < 3 * 27 * MIB), cluster.cairn("status")

    settled()
    cluster.cairn("up", "--chunkservers", "6")
    cluster.cairn("rebalance", "apply", "--watch")
    assert wait_until(lambda: cluster.used()["cs6"])
    settled()
    cluster.cairn("server", "drain", "cs1")
    assert wait_until(lambda: cluster.used()["cs1"] == 0)
    settled()
    cluster.lose("cs2")
    settled()
    image.check()
    image.remove(*image.kept)
    assert wait_until(lambda: sum(cluster.used().values()) == 3 * 24 * MIB), cluster.used()
    image.check()


def test_a_fork_goes_elsewhere_when_its_servers_are_full(cluster):
    image = Image(cluster, 2 * MIB)
    cluster.cairn("up", "--chunkservers", "6")
    cluster.fill("cs1", "cs2", "cs3")
    image.turn("full")
    image.check()
    assert cluster.holders("/v/image") == {"cs4", "cs5", "cs6"}


def test_a_server_that_was_full_catches_up_without_whole_copies(cluster):
    image = Image(cluster, 12 * MIB)
    cluster.fill("cs3")
    image.turn("full")
    (cluster.data("cs3") / "filler").unlink()
    assert wait_until(lambda: cluster.used()["cs3"] >= 12 * MIB + 12 * 4096), cluster.used()
    cluster.wait_healthy()
    assert cluster.used()["cs3"] < 14 * MIB
    image.check()


def test_adopted_forks_count_only_their_changes(cluster):
    image = Image(cluster, 4 * MIB)
    cluster.take("one")
    cluster.back_up()
    image.turn("two")
    cluster.restore_metadata()
    assert (cluster.top / "image").read_bytes() == image.bytes
    listing = ("snapshot", "list", "/v")
    assert wait_until(lambda: 0 < cluster.json(*listing)["volumes"][0]["snapshot_bytes"] < MIB)


def test_a_second_restore_finds_open_chunks_that_the_first_set_aside(cluster):
    cluster.back_up()
    with open(cluster.top / "open", "wb", buffering=0) as file:
        file.write(b"synced")
        os.fsync(file.fileno())
        cluster.cairn("master", "backup", cluster.scratch / "newer")
    cluster.restore_metadata()
    assert wait_until(lambda: cluster.cairn("quarantine", "list").count("quarantined") >= 3)
    shutil.rmtree(cluster.scratch / "backup")
    (cluster.scratch / "newer").rename(cluster.scratch / "backup")
    cluster.restore_metadata()
    assert (cluster.top / "open").stat().st_size == 6
    cluster.cairn("quarantine", "restore")
    assert (cluster.top / "open").read_bytes() == b"synced"


def test_a_schedule_spares_the_snapshots_of_a_backup_until_the_review(cluster):
    def names():
        return [each["name"] for each in cluster.json("snapshot", "list", "/v")["snapshots"]]

    schedule = ("snapshot", "schedule", "/v", "--name=turn", "--keep=1", "--every")
    cluster.cairn(*schedule, "365d")
    assert wait_until(names)
    seen = set(names())
    first = min(seen)
    cluster.back_up()
    cluster.restore_metadata()
    cluster.cairn(*schedule, "1s")
    assert wait_until(lambda: seen.update(names()) or len(seen) > 4)
    assert first in names() and wait_until(lambda: len(names()) == 2)
    cluster.cairn("master", "changes", "--dismiss")
    assert wait_until(lambda: first not in names())


def test_a_restore_adopts_forks_and_exports_the_rest(cluster):
    old = {"small": b"old\n", "large": os.urandom(MIB)}
    for name, content in old.items():
        cluster.write(name, 0, content)
    cluster.take("one")
    cluster.back_up()
    cluster.write("later", 0, old["large"])
    cluster.take("two")
    for name in (*old, "later"):
        cluster.write(name, (cluster.top / name).stat().st_size, b"new")
    cluster.cairn("snapshot", "remove", "/v", "one", "two")
    assert wait_until(lambda: int(cluster.json("status")["chunks"]) == cluster.used("chunks")["cs1"] == 3)
    cluster.restore_metadata()

    assert all((cluster.top / name).read_bytes() == content + b"new" for name, content in old.items())
    changes = {each["path"]: each["change"] for each in cluster.json("master", "changes")["files"]}
    assert changes["/v/small"] == changes["/v/large"] == "modified"
    cluster.cairn("snapshot", "remove", "/v", "one")
    cluster.wait_healthy()
    cluster.require_sound()
    assert wait_until(lambda: len(cluster.json("quarantine", "list")) == 3)
    export = ("quarantine", "export", str(cluster.json("quarantine", "list")[0]["chunk"]))
    cluster.cairn(*export, cluster.scratch / "saved")
    assert (cluster.scratch / "saved").read_bytes() == old["large"] + b"new"
    cluster.require_refusal("exists", *export, str(cluster.scratch / "saved"))


def test_a_late_fork_does_not_replace_what_was_written_since_the_restore(cluster):
    cluster.write("f", 0, b"backup")
    cluster.cairn("up", "--chunkservers", "6")
    cluster.take("one")
    cluster.back_up()
    cluster.fill("cs1", "cs2", "cs3")
    cluster.write("f", 0, b"forked")
    for server in ("cs1", "cs2", "cs3"):
        (cluster.data(server) / "filler").unlink()
    cluster.restore_metadata("cs1", "cs2", "cs3")
    cluster.cairn("snapshot", "remove", "/v", "one")
    cluster.write("f", 0, b"newest")
    cluster.cairn("up")
    assert wait_until(lambda: cluster.cairn("quarantine", "list").count("was chunk 0 of /v/f") == 3)
    assert cluster.cairn("cat", "/v/f") == "newest"


def test_the_model_holds_through_restores_policies_full_disks_and_lost_disks(cluster):
    cluster.cairn("up", "--chunkservers", "5")
    image = Image(cluster, 6 * MIB)

    def restore(name):
        known = set(image.kept)
        cluster.back_up()
        image.turn(name)
        image.turn(name + "b")
        gone = image.rng.choice(sorted(known))
        image.remove(name, name + "b", gone)
        cluster.restore_metadata()
        image.remove(gone)
        cluster.cairn("master", "changes", "--dismiss")

    def policy(name):
        cluster.cairn("volume", "set", "v", "--replicas", image.rng.choice("234"))
        image.turn(name)

    def full(name):
        servers = image.rng.sample(sorted(cluster.holders("/v/image")), 2)
        cluster.fill(*servers)
        image.turn(name)
        for server in servers:
            (cluster.data(server) / "filler").unlink()

    def lost(name):
        server = image.rng.choice(sorted(cluster.holders("/v/image")))
        cluster.kill(server)
        shutil.rmtree(cluster.data(server) / "index")
        for segment in (cluster.data(server) / "segments").iterdir():
            segment.unlink()
        cluster.cairn("up", "--only", server)
        cluster.wait_healthy()
        image.turn(name)

    for number in range(int(os.environ.get("CAIRN_MODEL_RUNS", "1"))):
        image.turn(f"plain{number}")
        for event in image.rng.sample([restore, policy, full, lost], 4):
            print(event.__name__)
            event(f"{event.__name__}{number}")
            image.check()
            cluster.wait_healthy()
    cluster.cairn("fsck", "--metadata-only")
