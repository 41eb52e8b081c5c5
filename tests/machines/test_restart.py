"""`cairn machine restart`. CAIRN_RELEASED names the packages or programs of 82ca8c5b, to upgrade from."""

import json
import os
import subprocess
from pathlib import Path

import pytest
from harness import wait_until
from setting_up import (ask, await_settled, each_unit, eventually, require_files, require_refusal,
                        set_up_cluster, verifying_load)

RELEASED = os.environ.get("CAIRN_RELEASED")
RESTART = "cairn machine restart"


def outdated(fleet):
    """By the kernel's word: the processes whose program has been replaced."""
    find = "for p in $(pgrep '^cairn-(master|chunk|mount)'); do readlink /proc/$p/exe; done; true"
    return [(each.name, line) for each in fleet.running() for line in each.run(find).splitlines()
            if line.endswith("(deleted)")]


def restarted(machine, options=""):
    report = ask(machine, f"machine restart {options}")
    return [(each["machine"], each["part"]) for each in report["restarted"]]


def test_an_upgrade_is_killed_midway_and_goes_on(story):
    current, story.software = story.software, Path(RELEASED or story.software)
    m1, m2, m3, c1 = set_up_cluster(story)
    story.software = current
    require_refusal(c1, RESTART, "on a master|there is no command")
    with verifying_load(c1):
        for machine in story.machines:
            machine.upgrade(current)
        assert len(outdated(story)) == 8  # with the load's second mount, which fstab lacks
        command = m2.command(f"echo $$; exec {RESTART}")
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as run:
            pid = run.stdout.readline().strip()
            first = next(line for line in run.stdout if "chunkserver" in line)
            require_refusal(m2, RESTART, "running on this machine")
            require_refusal(m3, RESTART, "running on m2")
            m2.run(f"kill -9 {pid}")
        steps = restarted(m2)
        print(first, steps)
        assert (first[:2], "chunkserver") not in steps and "master" not in dict(steps).values()
        assert steps[-1] == ("c1", "mounts") and len(outdated(story)) == 1
    assert restarted(m2) == []
    await_settled(m1, m2, m3)


@pytest.mark.skipif(not RELEASED, reason="CAIRN_RELEASED is not set")
def test_the_manuals_steps_roll_back(story):
    m1, m2, m3, c1 = story.machines
    with verifying_load(c1):
        for machine in story.machines:
            machine.upgrade(Path(RELEASED), downgrade=True)
        leader = ask(m1, "master list")["leader"]
        for unit in "master", "chunkserver":
            for server in sorted((m1, m2, m3), key=lambda each: each.name == leader):
                server.run(f"systemctl restart cairn-{unit}")
                await_settled(m1, m2, m3)
        c1.run("cairn mount restart /mnt/cairn")
        assert len(outdated(story)) == 1
    require_files(c1)
    for machine in story.machines:
        machine.upgrade(story.software)
    assert len(restarted(m1)) >= 7


def test_only_what_changed_restarts_and_a_wrong_file_restarts_nothing(story):
    m1, m2, m3, _ = story.machines
    before = [each_unit(each, "MainPID", "cairn-master cairn-chunkserver") for each in (m1, m2, m3)]
    m1.run("echo 'log-level = \"debug\"' >> /etc/cairn/master.conf")
    m3.run("echo 'log-levle = \"debug\"' >> /etc/cairn/chunkserver.conf")
    require_refusal(m1, RESTART, "stopped at m3.*chunkserver.conf.*log-levle")
    require_refusal(m1, f"{RESTART} --skip m9", "no machine")
    m3.run("sed -i s/log-levle/log-level/ /etc/cairn/chunkserver.conf")
    expected = [("m1", "master"), ("m3", "chunkserver")]
    assert restarted(m1, "--dry-run") == expected
    assert before == [each_unit(each, "MainPID", "cairn-master cairn-chunkserver") for each in (m1, m2, m3)]
    assert restarted(m1) == expected
    assert before[1] == each_unit(m2, "MainPID", "cairn-master cairn-chunkserver")


def test_it_stops_when_a_restarted_server_stays_down(story):
    m1, *others, c1 = story.machines
    leader = ask(m1, "master list")["leader"]
    first, second = sorted(others, key=lambda each: each.name == leader)  # the leader's machine goes last
    drop_in = "/etc/systemd/system/cairn-chunkserver.service.d/broken.conf"
    first.write(drop_in, "[Service]\nExecStartPre=/bin/false\n")
    first.run("systemctl daemon-reload")
    for server in first, second:
        server.run("touch /etc/cairn/chunkserver.conf")
    before = each_unit(second, "MainPID", "cairn-chunkserver")
    result = m1.attempt(f"{RESTART} --json")
    assert result.returncode == 1 and f"stopped at {first.name}" in result.stderr, result
    assert not json.loads(result.stdout)["finished"]
    require_refusal(m1, f"{RESTART} --timeout 5s", "chunkserver cs. at .* is down")
    require_refusal(m1, f"{RESTART} --timeout 5s --skip {first.name}", "lack replicas")
    assert not wait_until(lambda: each_unit(second, "MainPID", "cairn-chunkserver") != before, 4, 1)
    first.run(f"rm {drop_in}; systemctl daemon-reload; systemctl restart cairn-chunkserver")
    assert restarted(m1) == [(second.name, "chunkserver")]
    eventually(lambda: require_files(c1))
