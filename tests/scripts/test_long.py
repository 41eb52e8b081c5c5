"""scripts/test long and .ci/run, over stand-ins for the scripts that they call."""

import re
import shutil
from pathlib import Path

import pytest

from harness import attempt


@pytest.fixture
def script(tmp_path: Path) -> Path:
    scripts = shutil.copytree(Path(__file__).resolve().parents[2] / "scripts", tmp_path / "scripts")
    (scripts / "sanitize").write_text('#!/bin/sh\necho "ran $1"\n[ "$1" = thread ]\n')
    return scripts / "test"


def test_a_failed_stage_fails_the_run_but_does_not_end_it(script: Path) -> None:
    result = attempt(script, "long", "address", "thread")
    assert result.returncode == 1
    assert re.search(r"address +FAILED.*\nthread +passed.*\nstages: 1 passed, 1 failed\n$", result.stdout)


def test_a_stage_runs_singly(script: Path) -> None:
    assert attempt(script, "long", "thread").returncode == 0
    assert [log.read_text() for log in script.parents[1].glob("build/long/*")] == ["ran thread\n"]


@pytest.mark.parametrize("arguments", ["long thread adress", "qiuck", "full cluster"])
def test_a_misspelling_runs_nothing(script: Path, arguments: str) -> None:
    result = attempt(script, *arguments.split())
    assert (result.returncode, result.stdout) == (2, "")
    assert arguments.split()[-1] in result.stderr


@pytest.mark.parametrize("failing, exit_code", [("", 1), ("extra", 1), ("none", 0)])
def test_ci_runs_both_parts_whichever_fails(script: Path, failing: str, exit_code: int) -> None:
    script.write_text(f'#!/bin/sh\necho "ran $1"\n[ "$1" != "{failing}" ]\n')
    ci = shutil.copytree(Path(__file__).resolve().parents[2] / ".ci", script.parents[1] / ".ci")
    result = attempt(ci / "run")
    assert result.returncode == exit_code
    assert re.fullmatch(r"ran \nran extra\n.ci/run took .* CPU minutes\n", result.stdout)
