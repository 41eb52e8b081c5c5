"""A cluster with TLS, and its client behind a link that can be shaped, in namespaces of their own."""

import contextlib
import os
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path += [str(ROOT / "tests/compat"), str(ROOT / "bench/peers")]
from cluster import SKIPPED, attempt, enter_namespaces, require, run, wait_until  # noqa: E402
from link import Link  # noqa: E402
from remote_cairn import MASTER, PORTS, RemoteCairn  # noqa: E402
from systems import set_up_network  # noqa: E402

__all__ = ["MASTER", "METRICS", "MIB", "ROOT", "distant_cluster", "require", "run", "wait_until"]

MIB = 1 << 20
METRICS = {part: f"127.0.0.1:{9500 + n}" for n, part in enumerate(PORTS)}


class DistantCluster(RemoteCairn):
    def __init__(self, work, programs):
        super().__init__(work, programs=programs)
        self.link = Link()
        self.link.shape(0)
        self.on_client = self.link.enter

    def spawn(self, *command, log):
        address = METRICS.get(Path(log).stem)
        super().spawn(*command, *(("--metrics-address", address) if address else ()), log=log)

    def client(self, *arguments):
        """Runs `cairn` behind the link, and returns its output as bytes."""
        command = [*self.on_client, self.binary, "--master", MASTER, *self.identity, *arguments]
        return subprocess.run(command, check=True, stdout=subprocess.PIPE, timeout=180).stdout


@contextlib.contextmanager
def distant_cluster(programs, mount_options="rw"):
    if not os.access("/dev/net/tun", os.W_OK):
        print("skipped: this needs /dev/net/tun")
        sys.exit(SKIPPED)
    enter_namespaces()
    set_up_network()
    work = Path(tempfile.mkdtemp(prefix="cairn-compression-"))
    run("mount", "-t", "tmpfs", "-o", "size=16g", "tmpfs", work)
    os.environ["HOME"] = str(work)
    try:
        cluster = DistantCluster(work, Path(programs).resolve())
        cluster.mount_options = mount_options
        cluster.start()
        yield cluster
    except Exception:
        print(attempt("tail", "-n", "25", *work.glob("*/*.log")).stdout, flush=True)
        raise
    finally:
        run("umount", "--lazy", work)
        work.rmdir()
