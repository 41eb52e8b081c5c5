"""The tutorial's commands work as they are printed."""

import os
import pathlib
import re
import subprocess

TUTORIAL = pathlib.Path(__file__).resolve().parents[2] / "docs/tutorial.md"


def test_every_command_succeeds(namespaces, binaries, tmp_path):
    script = "".join(re.findall(r"^```sh\n(.*?)^```", TUTORIAL.read_text(), re.M | re.S))
    environment = os.environ | {"PATH": f"{binaries}:{os.environ['PATH']}"}
    subprocess.run(["bash", "-exc", script], cwd=tmp_path, env=environment, check=True, timeout=240)
    assert (tmp_path / "data").exists() and not (tmp_path / "cluster").exists()
