"""cairn-sim refuses options that it would ignore, and tells how to replay a failure."""

import os
import subprocess
from pathlib import Path

import pytest

BINARIES = Path(os.environ.get("CAIRN_BIN_DIR") or Path(__file__).parents[2] / "build/release/bin")


def simulate(arguments):
    command = [BINARIES / "cairn-sim", *arguments.split()]
    return subprocess.run(command, capture_output=True, text=True, check=False, timeout=120)


@pytest.mark.parametrize(
    ("arguments", "reason"),
    [
        ("--seeds 1k", "--seeds needs a number"),
        ("--seeds -1", "--seeds needs a number"),
        ("--days nan", "--days needs a number"),
        ("--seed", "--seed needs a value"),
        ("--sed 1", "unknown option"),
        ("--seed 1 --seeds 2", "choose one"),
        ("--from 5", "--from begins a range"),
        ("--intact --seed 1", "--intact goes with"),
        ("--with quotas", "--with needs --service"),
        ("--service --with quota", "choose from"),
        ("--service --canary tail_kept --focus 1", "leave out --focus"),
    ],
)
def test_bad_usage_is_refused(arguments, reason):
    result = simulate(arguments)
    assert result.returncode == 2
    assert reason in result.stderr


def test_the_order_of_options_does_not_matter():
    assert "tail_kept" in simulate("--list --service").stdout


def test_a_failure_replays_with_the_printed_command():
    found = simulate("--service --canary close_waits_for_quorum --seeds 4 --keep-going")
    replayed = simulate(found.stdout.split("replay with: cairn-sim")[1])
    assert replayed.returncode == 1
    assert replayed.stdout.splitlines()[-1].split("virtual ms: ")[1] in found.stderr
    assert simulate(found.stdout.split("replay with: cairn-sim")[1] + " --intact").returncode == 0


def test_a_run_names_the_excuses_of_its_checkers():
    result = simulate("--service --focus 23 --with quotas --seeds 8")
    assert result.returncode == 0
    assert "usage stays within its quota" in result.stdout
    assert "excused: files have holes" in result.stdout
