"""What the administrator is told to try, and in which order, when files cannot be read."""

import re

from harness import wait_until
from harness.cluster import Cluster

ORDER = ("(?s)start cs1, bring back the failed or missing disks of cs2"
         ".*cs1, cs2 is gone for good.*server remove.*loss accept")


def test_accepting_a_loss_is_advised_last(namespaces, binaries, tmp_path):
    cluster = Cluster(tmp_path / "cluster", binaries)
    with cluster.running("--no-mount", force=True):
        cluster.cairn("policy", "set", "/", "replicas=1,write_quorum=1")
        (tmp_path / "files").mkdir()
        for number in range(30):
            (tmp_path / "files" / str(number)).write_text("data")
        cluster.cairn("cp", "-r", tmp_path / "files", "cairn:/files")
        cluster.kill("cs1")
        cluster.data("cs2").rename(tmp_path / "pulled")

        def advice(*command):
            return cluster.attempt(*command).stdout

        assert wait_until(lambda: re.search(ORDER, advice("loss", "list"))), advice("loss", "list")
        assert wait_until(lambda: re.search(ORDER, advice("status"))), advice("status")
        for server in ("cs1", "cs2"):
            cluster.cairn("server", "remove", server, "--force", "--reason", "gone")
        assert wait_until(lambda: "No server or disk is missing" in advice("loss", "list"))
        assert "server remove" not in advice("loss", "list") + advice("status")
