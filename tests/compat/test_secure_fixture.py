"""This build serves the cluster that release 0356644 wrote: three masters, TLS, snapshots and records."""

import json
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import fixture
import pytest
from fixture import HOME, MOUNT, content
from harness import Cluster
from secure_fixture import (ARCHIVE, RECORDS, STABLE_ANSWERS, as_identity, describe_snapshot, pipe,
                            require_same_answers)

pytestmark = pytest.mark.skipif(not shutil.which("etcd"), reason="this needs etcd (scripts/install-packages)")


@pytest.fixture(scope="class")
def cluster(namespaces: None, binaries: Path, request: pytest.FixtureRequest) -> Iterator[Cluster]:
    made = Cluster(HOME, binaries)
    with fixture.unpacked(ARCHIVE, request.cls.boot_id), made.running(force=True):
        made.wait_healthy()
        yield made


@pytest.fixture
def expected(cluster: Cluster) -> Any:
    stored = json.loads((HOME / "expected.json").read_text())
    for snapshot in stored["snapshots"].values():
        for entry in snapshot.values():
            entry["ino"] = (3 << 51) + entry["ino"] % (1 << 51)  # that release showed numbers above 2^63
    return stored


class TestReadingAfterACrash:
    boot_id = fixture.FIRST_BOOT

    def test_files_and_snapshots_are_unchanged(self, expected: Any) -> None:
        assert (MOUNT / "open").read_bytes() == content("open", 20_000)
        tree = fixture.describe_tree()
        del tree["open"]
        assert tree == expected["tree"]
        assert {name: describe_snapshot(name) for name in ("one", "two")} == expected["snapshots"]

    def test_commands_answer_as_before(self, cluster: Cluster, expected: Any) -> None:
        cluster.standbys()
        require_same_answers(cluster, expected, STABLE_ANSWERS)

    def test_identities_keep_their_rights(self, cluster: Cluster) -> None:
        granted = as_identity(cluster, "tenant", "cat", "/team/counter")
        assert granted.stdout == "0\n", granted.stderr
        assert as_identity(cluster, "tenant", "cat", "/private").returncode > 0
        assert "was revoked" in as_identity(cluster, "revoked", "cat", "/team/counter").stderr


class TestWritingAfterAReboot:
    boot_id = fixture.LATER_BOOT

    def test_changes_spare_snapshots_and_survive_a_failover(self, cluster: Cluster, expected: Any) -> None:
        cursor = cluster.cairn("feed", "cursor", "/team").strip()
        with open(MOUNT / "team/shared", "r+b") as file:
            file.write(b"changed")
        pipe(cluster, ["new"], "record", "append", "/team/jobs")
        cluster.cairn("snapshot", "remove", "/team", "two")
        cluster.standbys()
        cluster.cairn("master", "verify")
        leader = cluster.leader()
        cluster.kill(leader)
        cluster.leader(other_than=leader)

        assert cluster.cairn("cat", "/team/shared").startswith("changed")
        assert cluster.cairn("record", "read", "/team/jobs").splitlines() == [*RECORDS, "new"]
        assert "/team/shared" in cluster.cairn("watch", "/team", "--since", cursor, "--no-follow")
        assert describe_snapshot("one") == expected["snapshots"]["one"]
        assert fixture.describe(MOUNT / "team/clone") == expected["tree"]["team/clone"]
        cluster.cairn("snapshot", "restore", "/team", "one", "--yes")
        assert cluster.cairn("record", "read", "/team/jobs").splitlines() == RECORDS[:3]
        assert cluster.feature_level() == 6
        cluster.cairn("fsck", "--metadata-only")
