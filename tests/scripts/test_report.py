"""The closing count of scripts/test, from what the real ctest reports."""

import json
from pathlib import Path

import pytest

from harness import attempt, run

ROOT = Path(__file__).resolve().parents[2]
GTEST = """[ RUN      ] A.Good
[       OK ] A.Good (0 ms)
[ RUN      ] A.Absent
a_test.cc:3: Skipped
needs a disk
[  SKIPPED ] A.Absent (0 ms)
"""
PYTHON = """import unittest
class Sample(unittest.TestCase):
    def test_good(self): pass
    def test_bad(self): self.fail()
    def test_absent(self): self.skipTest("needs a disk")
"""


@pytest.mark.parametrize("command, counts, note", [
    pytest.param(["printf", GTEST], (1, 0, 1), "A.Absent: needs a disk", id="gtest"),
    pytest.param(["sh", "-c", f"echo '{GTEST}'; exit 1"], (1, 1, 1), "failed: sample", id="late-crash"),
    pytest.param([f"{ROOT}/tests/run-pytest", ".", "sample.py"], (1, 1, 1), "needs a disk", id="pytest"),
    pytest.param(["python3", "-m", "unittest", "-v", "sample"], (1, 1, 1), "needs a disk", id="unittest"),
    pytest.param(["printf", "ok: one (0.1 s)\nok two\n"], (2, 0, 0), "2 Python", id="steps"),
    pytest.param(["sh", "-c", "echo skipped: no etcd; exit 77"], (0, 0, 1), "sample: no etcd", id="skip"),
    pytest.param(["printf", r"\377\001"], (1, 0, 0), "1 other", id="binary-output"),
    pytest.param(["sh", "-c", "seq 99; python3 -c 1/0; seq 99; exit 1"], (0, 1, 0), "by zero", id="cause"),
    pytest.param(["./not-built"], (0, 1, 0), "failed: sample", id="missing"),
])
def test_cases_are_counted(tmp_path: Path, command: list[str], counts: tuple[int, ...], note: str) -> None:
    (tmp_path / "sample.py").write_text(PYTHON)
    (tmp_path / "CTestTestfile.cmake").write_text(
        f"add_test(sample {' '.join(map(json.dumps, command))})\n"
        "set_tests_properties(sample PROPERTIES SKIP_RETURN_CODE 77)\n")
    attempt("ctest", "--test-dir", tmp_path, "--output-junit", "test-reports/tests.xml")
    report = run(ROOT / "scripts/test-report", tmp_path)
    assert report.splitlines()[-1] == "{} passed, {} failed, {} skipped".format(*counts)
    assert note in report
