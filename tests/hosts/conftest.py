"""A local cluster without a mount, for each test."""

import contextlib
import shutil

import pytest
from cluster import Cluster, attempt


@pytest.fixture
def start(namespaces, binaries, tmp_path):
    """Takes options of `cairn up`. A second call starts the same cluster again."""
    cluster = Cluster(tmp_path, binaries)

    def started(*options):
        if "--masters=3" in options and not shutil.which("etcd"):
            pytest.skip("several masters need etcd")
        cluster.cairn("up", "--no-mount", "--master-flag=--session-lease-ms=4000", *options)
        return cluster

    yield started
    print(cluster.log_tails())
    for point in attempt("findmnt", "-rno", "TARGET", "-t", "fuse.cairn").stdout.split():
        if point.startswith(f"{tmp_path}/"):
            attempt("umount", "-lci", point)
    with contextlib.suppress(AssertionError):
        cluster.cairn("down")
