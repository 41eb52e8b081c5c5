"""This build runs the machines that release 82ca8c5b set up, at feature level 11."""

import os
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import fixture
import pytest
from fixture_test import without_new_keys
from fleet import Fleet
from machines_fixture import (CLIENT, LATE_NAMES, LATE_VALUE, SERVERS, STABLE_ANSWERS, answer, await_tails,
                              describe_files, registry, settings, unpack)
from setting_up import INIT, ask, await_settled, eventually, invite, require_undone

ACCEPT_TAILS = ("runuser -u cairn -- cairn-master --config /etc/cairn/master.conf "
                "--data /var/lib/cairn/master --accept-copied-tails")


@pytest.fixture(scope="module")
def fleet(namespaces: None, binaries: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Fleet]:
    opened = Fleet(tmp_path_factory.mktemp("fleet"), binaries)
    yield opened
    for machine in opened.running():
        print(machine.log_tails())
    opened.close()


@pytest.fixture(scope="module", autouse=True)
def expected(fleet: Fleet) -> Any:
    stored = unpack(fleet)
    servers = fleet.named(SERVERS)
    for server in servers:
        server.wait("grep accept-copied-tails /var/log/cairn-master.service")
    servers[0].wait(ACCEPT_TAILS)
    await_settled(*servers)
    fleet.named(CLIENT)[0].wait("ls /mnt/cairn/files")
    return stored


def test_the_changes_that_etcd_lacked_are_there(fleet: Fleet) -> None:
    logs = "".join(server.log("cairn-master") for server in fleet.named(SERVERS))
    assert max(map(int, re.findall(r"(\d+) bytes of changes from the tail", logs))) > len(LATE_VALUE)
    late = fleet.named(CLIENT)[0].path("/mnt/cairn/late")
    assert sorted(os.listdir(late)) == LATE_NAMES
    assert os.getxattr(late, "user.late") == LATE_VALUE


def test_files_are_unchanged(fleet: Fleet, expected: Any) -> None:
    for machine in fleet.named(f"{CLIENT} m2"):
        machine.wait("ls /mnt/cairn/files")
        assert describe_files(machine) == expected["files"]


def test_commands_answer_as_before(fleet: Fleet, expected: Any) -> None:
    [m1] = fleet.named("m1")
    await_tails(m1)

    def same() -> None:  # the search for rolled-back files has to end first
        assert registry(m1) == expected["registry"]
        for command, before in expected["answers"].items():
            now = answer(m1, command)
            assert not fixture.shape(before) - fixture.shape(now), command
            assert command not in STABLE_ANSWERS or without_new_keys(now, before) == before, command

    eventually(same)


def test_the_set_up_is_recognised_and_left_as_it_is(fleet: Fleet, expected: Any) -> None:
    for machine in fleet.machines:
        machine.run("cairn machine sync")
        line = INIT.removeprefix("cairn ") if machine.name == "m1" else "machine join"
        assert not ask(machine, line)["changed"]
        assert settings(machine) == expected["settings"][machine.name]


def test_machines_join_and_leave_and_the_level_stays(fleet: Fleet) -> None:
    m1, c1 = fleet.named(f"m1 {CLIENT}")
    c2 = fleet.client("c2")
    c2.run(invite(m1, "--role client"))
    c2.run("seq 1000 | dd of=/mnt/cairn/new conv=fsync")
    c1.run("seq 1000 | cmp - /mnt/cairn/new; cairn machine leave")
    eventually(lambda: require_undone(c1))
    m1.run("cairn master verify; cairn fsck --metadata-only")
    assert int(ask(m1, "feature-level")["feature_level"]) == 11
