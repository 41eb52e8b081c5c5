"""This build serves the cluster that release 7a85b669 wrote: tails ahead of etcd, settings, a claim."""

import json
import os
import re
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import fixture
import pytest
from fixture import HOME, MOUNT
from fixture_test import without_new_keys
from harness import run, wait_until
from harness.s3 import S3Cluster, outcome
from secure_fixture import require_same_answers
from storage_fixture import open_bucket
from tails_fixture import (ARCHIVE, LATE_NAMES, LATE_VALUE, STABLE_ANSWERS, await_tails, claim, controller,
                           describe_bucket, snapshot)

pytestmark = pytest.mark.skipif(not shutil.which("etcd"), reason="this needs etcd (scripts/install-packages)")


@pytest.fixture(scope="module")
def cluster(namespaces: None, binaries: Path) -> Iterator[S3Cluster]:
    made = S3Cluster(HOME, binaries)
    with fixture.unpacked(ARCHIVE, fixture.LATER_BOOT):
        made.require_refusal("`cairn up --accept-copied-tails`", "up")
        with made.running("--accept-copied-tails", force=True):
            made.wait_healthy()
            yield made


@pytest.fixture
def expected(cluster: S3Cluster) -> Any:
    return json.loads((HOME / "expected.json").read_text())


def test_the_changes_that_etcd_lacked_are_there(cluster: S3Cluster) -> None:
    logs = "".join(map(cluster.log, cluster.addresses("master")))
    assert max(map(int, re.findall(r"(\d+) bytes of changes from the tail", logs))) > len(LATE_VALUE)
    assert sorted(os.listdir(MOUNT / "late")) == LATE_NAMES
    assert os.getxattr(MOUNT / "late", "user.late") == LATE_VALUE


def test_files_are_unchanged(expected: Any) -> None:
    tree = fixture.describe_tree()
    assert {name: tree[name] for name in tree if not name.startswith("late")} == expected["tree"]


def test_commands_answer_as_before_and_settings_hold(cluster: S3Cluster, expected: Any) -> None:
    await_tails(cluster)
    require_same_answers(cluster, expected, STABLE_ANSWERS)
    shown = cluster.cairn("config", "show")
    assert re.search(r"sync-rate +50.*cluster", shown) and re.search(r"max-sessions +777.*cluster", shown)


def test_the_bucket_keeps_its_settings(cluster: S3Cluster, expected: Any) -> None:
    bucket = open_bucket(cluster, expected["key"])
    with cluster.gateways[0].process as gateway:
        try:
            assert without_new_keys(describe_bucket(bucket), expected["bucket"]) == expected["bucket"]
            assert outcome(bucket.put, "closed/new") == "AccessDenied"
        finally:
            gateway.terminate()


def test_the_ids_that_kubernetes_holds_stay_valid(cluster: S3Cluster, expected: Any) -> None:
    with controller(cluster) as plugin:
        assert claim(plugin) == expected["claim"]
        assert snapshot(plugin, expected["claim"]) == expected["snapshot"]
        plugin.create("restored", source={"snapshot": {"snapshot_id": expected["snapshot"]}})
        claims = MOUNT / "pods/csi/claims"
        run("cmp", claims / "claim/data/file", claims / "restored/data/file")
        plugin.call("DeleteVolume", volume_id=expected["claim"])
        assert os.listdir(claims) == ["restored"]


def test_tails_keep_their_layout_until_the_level_is_raised(cluster: S3Cluster) -> None:
    def sector_fields() -> set[bytes]:
        tails = [path.read_bytes() for path in HOME.glob("data/master?/tail")]
        return {tail[at:at + 4] for tail in tails for at in range(0, len(tail), 4096)}

    def fail_over(name: str) -> None:
        await_tails(cluster)
        leader = cluster.leader()
        (MOUNT / name / "last").mkdir(parents=True)
        cluster.kill(leader)
        cluster.cairn("up")
        cluster.cairn("stat", f"/{name}/last")

    fail_over("before")
    assert cluster.feature_level() == 10 and sector_fields() == {bytes(4)}
    cluster.require_refusal("feature level 11", "loss", "list", "--rolled-back")
    cluster.cairn("feature-level", "raise")
    assert wait_until(lambda: sector_fields() == {b"\0\0\0\1"})
    fail_over("after")
    cluster.wait_healthy()
    cluster.cairn("master", "verify")
    cluster.require_sound()
