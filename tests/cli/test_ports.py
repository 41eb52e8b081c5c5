"""The local cluster beside other programs that take ports."""

import shutil

from harness import run

# Runs the daemon. At its first start, its port is taken just before.
RIVAL = """#!/usr/bin/python3
import os, re, socket, sys
port = re.search(r"--listen[= ]127.0.0.1:(\\d+)", " ".join(sys.argv))
if port and not os.path.exists("{mark}"):
    os.makedirs("{mark}", exist_ok=True)
    taken = socket.create_server(("127.0.0.1", int(port[1])))
    taken.set_inheritable(True)
os.execv("{daemon}", sys.argv)
"""


def test_up_outlasts_a_port_that_is_taken_after_it_was_chosen(namespaces, binaries, tmp_path):
    cairn = [shutil.copy(binaries / "cairn", tmp_path), "--dir", tmp_path / "cluster"]
    (tmp_path / "cairn-master").symlink_to(binaries / "cairn-master")
    daemon = tmp_path / "cairn-chunkserver"
    daemon.write_text(RIVAL.format(mark=tmp_path / "taken", daemon=binaries / daemon.name))
    daemon.chmod(0o755)
    run(*cairn, "up", "--no-mount")
    assert (tmp_path / "taken").exists()
    run(*cairn, "down")
