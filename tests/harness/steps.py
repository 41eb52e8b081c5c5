"""The main function of a test program whose steps build on each other."""

import os
import shutil
import sys
import time
from collections.abc import Callable
from typing import Any

from .cluster import Cluster
from .commands import find_binaries, run
from .isolation import avoid_vfork, enter_namespaces, scratch_directory, skip, tmpfs


def need_etcd(otherwise: Callable[[str], object] = skip) -> None:
    if not shutil.which("etcd") or not shutil.which("etcdctl"):
        otherwise("this needs etcd and etcdctl (scripts/install-packages)")


def run_steps(subject: object, *steps: Callable[[Any], None]) -> None:
    for step in steps:
        start = time.monotonic()
        step(subject)
        print(f"ok: {step.__name__} ({time.monotonic() - start:.1f} s)", flush=True)


def main(*steps: Callable[[Cluster], None], etcd: bool = False) -> None:
    """Runs the steps in order on one cluster, which the first must start. argv[1]: the programs' folder."""
    if etcd:
        need_etcd()
    enter_namespaces()
    avoid_vfork()
    with scratch_directory() as folder, tmpfs(folder):
        run("mount", "--mkdir", "--bind", find_binaries(*sys.argv[1:2]), folder / "bin")  # for other users
        (folder / "home").mkdir()
        os.environ["HOME"] = str(folder / "home")
        cluster = Cluster(folder / "cluster", folder / "bin")
        try:
            run_steps(cluster, *steps)
        except Exception:
            print(cluster.log_tails(), flush=True)
            raise
