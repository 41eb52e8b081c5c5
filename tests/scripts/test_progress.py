"""The estimate that scripts/quickstart and scripts/test show."""

import runpy
import subprocess
from pathlib import Path

import pytest

SCRIPT = Path(__file__).resolve().parents[2] / "scripts/progress"


@pytest.mark.parametrize("slowness", [0.5, 1, 3])
def test_the_estimate_follows_the_weight_of_steps_and_the_pace_of_the_machine(slowness):
    progress = runpy.run_path(str(SCRIPT))
    phase = progress["Phase"](r"made (\w+)", {"short": 12000, "long": 36000, "built": 99999}, at_once=2)
    phase.plan("made short\nmade long\n")
    lines = [(6000 * slowness, "made short"), (24000 * slowness, "made long")]
    first, last = progress["annotate"](lines, [phase])
    assert first.startswith("[ 25%, about ")
    assert int(first.split()[3]) == pytest.approx(300 * slowness, rel=0.02)
    assert last == "[100%, under a minute left] made long"


def test_other_output_passes_unchanged(tmp_path):
    (tmp_path / "plan").write_text("  Test  #1: new_test\n")
    done = b"1/1 Test  #1: new_test ...   Passed\n"
    shown = subprocess.check_output([SCRIPT, "2", tmp_path / "plan"], input=b"\xff\r\0\n" + done + b"end")
    assert shown == b"\xff\r\0\n[100%, under a minute left] " + done + b"end"
