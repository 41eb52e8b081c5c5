#!/usr/bin/env python3
"""secure_fixture.py BIN_DIR: writes 0356644.tar.xz with the programs of that commit. Needs root and faketime.

The archive holds a secure cluster with three masters and etcd that was killed while a file was being written,
and expected.json: what those programs showed. Its keys protect nothing. Never remake it with a later build.
"""

import json
import os
import subprocess
from pathlib import Path
from typing import Any
from unittest import mock

import fixture
from fixture import HOME, MOUNT, content
from fixture_test import without_new_keys
from harness import Cluster, run
from make_fixture import remount, write

ARCHIVE = fixture.ARCHIVE.with_name("0356644.tar.xz")
RECORDS = ["first", "", "größe", "x" * 65_500, "last"]
# As in fixture.py.
STABLE_ANSWERS = ["policy get /team", "quota list", "record read /team/jobs", "snapshot diff /team one two",
                  "record read /team/.snapshots/one/jobs"]
CHANGING_ANSWERS = ["status", "master list", "identity list", "volume list", "snapshot list", "feed status"]


def answer(cluster: Cluster, command: str) -> Any:
    text = cluster.cairn(*command.split(), "--json")
    try:
        return json.loads(text)
    except json.JSONDecodeError:
        return [json.loads(line) for line in text.splitlines()]


def require_same_answers(cluster: Cluster, expected: Any, stable: list[str]) -> None:
    for command, before in expected["answers"].items():
        now = answer(cluster, command)
        missing = fixture.shape(before) - fixture.shape(now)
        assert not missing, f"{command} lacks {missing}"
        if command in stable:
            assert without_new_keys(now, before) == before, f"{command} gave {before}, and now {now}"


def pipe(cluster: Cluster, lines: list[str], *arguments: str) -> None:
    subprocess.run([cluster.binaries / "cairn", "--dir", HOME, *arguments], check=True, timeout=180,
                   input="".join(line + "\n" for line in lines).encode())


def as_identity(cluster: Cluster, name: str, *arguments: str) -> subprocess.CompletedProcess[str]:
    return cluster.as_identity(HOME / "identities" / name, *arguments)


def describe_snapshot(name: str) -> dict[str, Any]:
    top = MOUNT / "team/.snapshots" / name
    return {str(path.relative_to(top)): fixture.describe(path) for path in sorted(top.rglob("*"))}


def make_volume(cluster: Cluster) -> None:
    cluster.cairn("volume", "create", "team", "--quota", "1G")
    cluster.cairn("feed", "enable", "/team")
    (HOME / "identities").mkdir()
    for name in ("tenant", "revoked"):
        token = cluster.token("host", "--name", name, "--volume", "team")
        run(cluster.binaries / "cairn", "join", token, "--identity", HOME / "identities" / name)
    cluster.cairn("identity", "revoke", "revoked")
    for name in ("private", "team/shared", "team/forked", "team/deleted"):
        write(name, 200_000)
    pipe(cluster, RECORDS[:3], "record", "append", "--sync", "/team/jobs")
    cluster.cairn("snapshot", "create", "/team", "one")


def change_volume(cluster: Cluster) -> None:
    write("team/forked", 10_000, offset=60_001)
    os.unlink(MOUNT / "team/deleted")
    cluster.cairn("clone", "/team/shared", "/team/clone")
    pipe(cluster, RECORDS[3:], "record", "append", "--sync", "/team/jobs")
    pipe(cluster, ["0"], "swap", "/team/counter", "absent")
    cluster.cairn("snapshot", "create", "/team", "two")


def make(cluster: Cluster) -> None:
    # Founded years ago, so that the stored identities have to renew themselves whenever the test runs.
    # The authority lasts a century. Several masters do not start under faketime, so they come afterwards.
    past = {"LD_PRELOAD": str(next(Path("/usr/lib").glob("*/faketime/libfaketime.so.1"))),
            "FAKETIME": "-3y", "FAKETIME_DONT_FAKE_MONOTONIC": "1", "NO_FAKE_STAT": "1"}
    with mock.patch.dict(os.environ, past):
        cluster.cairn("up", "--mount", MOUNT, "--policy", "chunk_bytes=64KiB",
                      "--master-flag=--session-lease-ms=6000")
        make_volume(cluster)
    cluster.cairn("down")  # puts the above into RocksDB's tables
    cluster.cairn("up")
    cluster.cairn("up", "--masters", "3")
    change_volume(cluster)
    remount(cluster)
    expected = {
        "tree": fixture.describe_tree(),
        "snapshots": {name: describe_snapshot(name) for name in ("one", "two")},
        "answers": {command: answer(cluster, command) for command in STABLE_ANSWERS + CHANGING_ANSWERS},
    }
    (HOME / "expected.json").write_text(json.dumps(expected, indent=1))

    descriptor = os.open(MOUNT / "open", os.O_WRONLY | os.O_CREAT, 0o644)  # never closed
    os.write(descriptor, content("open", 20_000))
    os.fsync(descriptor)
    cluster.kill("mount", *(f"{kind}{number}" for kind in ("master", "etcd", "cs") for number in "123"))
    fixture.pack(ARCHIVE, "identities")


if __name__ == "__main__":
    fixture.generate(ARCHIVE, make)
