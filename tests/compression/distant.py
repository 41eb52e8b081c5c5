"""A cluster with TLS, and its client behind a link that can be shaped, in namespaces of their own."""

import contextlib
import os
import subprocess
from pathlib import Path

from harness import enter_namespaces, log_tails, scratch_directory, skip, tmpfs
from link import Link
from remote_cairn import MASTER, PORTS, RemoteCairn
from systems import set_up_network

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
        skip("this needs /dev/net/tun")
    enter_namespaces()
    set_up_network()
    with scratch_directory() as work, tmpfs(work):
        os.environ["HOME"] = str(work)
        cluster = DistantCluster(work, programs)
        cluster.mount_options = mount_options
        try:
            cluster.start()
            yield cluster
        except Exception:
            print(log_tails(work.glob("*/*.log")), flush=True)
            raise
