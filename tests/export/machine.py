"""The cluster that these tests share, and their base class."""

import contextlib
import os
import subprocess
import tempfile
import unittest
from pathlib import Path

from harness import Cluster, attempt, run, scratch_directory, tmpfs

ALICE, STAFF = 4201, 4250


def shell(script, directory, **identity):
    """The output of a script that must succeed."""
    result = subprocess.run(["sh", "-euc", script], cwd=directory, capture_output=True, text=True,
                            stdin=subprocess.DEVNULL, timeout=120, **identity)
    if result.returncode != 0:
        raise AssertionError(f"in {directory}: {script}\n{result.stdout}{result.stderr}")
    return result.stdout


@contextlib.contextmanager
def private_machine(binaries):
    os.umask(0o022)
    with scratch_directory() as scratch, tmpfs(scratch, "mode=755,size=64g"):
        programs = scratch / "bin"  # stays visible when a test covers /srv
        run("mount", "--mkdir", "--bind", binaries, programs)
        os.environ["PATH"] = f"{programs}:{os.environ['PATH']}:/usr/sbin"
        MountTest.cluster = Cluster(scratch / "cluster", programs)
        MountTest.cluster.cairn("up", "--console", "off")  # the daemons end with the PID namespace
        MountTest.whole = MountTest.cluster.mount("whole")
        yield


class MountTest(unittest.TestCase):
    """Each test owns the cluster's directory `home`, which another client shows at `remote`."""

    cluster: Cluster
    whole: Path

    def setUp(self):
        self.home = self.id()
        self.remote = self.whole / self.home
        self.local = self.cluster.scratch / self.home
        self.remote.mkdir()
        self.local.mkdir()

    def new_cluster(self, name):
        cluster = Cluster(self.local / name, self.cluster.binaries)
        cluster.cairn("up", "--chunkservers", "1", "--policy", "replicas=1,write_quorum=1")
        self.addCleanup(cluster.kill, "master", "cs1")
        return cluster

    def mount(self, *options, cluster=None):
        path = Path(tempfile.mkdtemp(dir=self.local))
        run("cairn-mount", (cluster or self.cluster).masters(), path, "--log-file", f"{path}.log",
            "--pid-file", f"{path}.pid", "-o", ",".join(["allow_other", *options]))
        self.addCleanup(attempt, "umount", "--lazy", "--no-canonicalize", path)
        return path

    @contextlib.contextmanager
    def fails_with(self, number):
        with self.assertRaises(OSError) as caught:
            yield
        self.assertEqual(caught.exception.errno, number, caught.exception)
