"""The schedule fits the tests and the guarantees. ctest itself ignores a name that it does not know."""

import json
import re
import subprocess
from pathlib import Path

import pytest

HERE = Path(__file__).resolve().parent
GUARANTEES = dict(re.findall(r'guarantee\("(.*)"\s+([^)]+)\)', (HERE / "guarantees.cmake").read_text()))


@pytest.fixture(scope="module")
def labels(binaries, tmp_path_factory):
    folder = tmp_path_factory.mktemp("ctest")  # in the build folder, it would overwrite the running one's log
    (folder / "CTestTestfile.cmake").write_text(f'subdirs("{binaries.parent}")\n')
    tests = json.loads(subprocess.check_output(["ctest", "--show-only=json-v1"], cwd=folder))["tests"]
    return {test["name"]: {label for each in test["properties"] if each["name"] == "LABELS"
                           for label in each["value"]} for test in tests}


def test_every_guarantee_has_tests():
    page = (HERE.parents[1] / "docs/guarantees.md").read_text()
    assert set(GUARANTEES) == set(re.findall(r"(?m)^(?:## |(?:\d+\.|-) \*\*)([^.*\n]+)", page))


def test_exactly_their_clusters_run_by_default(labels):
    later = {"extra", "full", "long"}
    default = {name for name, has in labels.items() if "cluster" in has and not has & later}
    assert default == set(" ".join(GUARANTEES.values()).split())


def test_every_scheduled_test_exists(labels):
    code = re.sub(r"#.*", "", (HERE / "schedule.cmake").read_text())
    assert not set(re.findall(r"\w+_test\b", code)) - set(labels)
