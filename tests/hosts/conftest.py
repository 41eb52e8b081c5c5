"""A local cluster without a mount, for each test."""

import contextlib

import pytest
from harness import Cluster, need_etcd


@pytest.fixture
def start(namespaces, binaries, tmp_path):
    """Takes options of `cairn up`. A second call starts the same cluster again."""
    cluster = Cluster(tmp_path, binaries)

    def started(*options):
        if "--masters=3" in options:
            need_etcd(pytest.skip)
        cluster.cairn("up", "--no-mount", "--master-flag=--session-lease-ms=4000", *options)
        return cluster

    yield started
    cluster.detach_mounts()
    with contextlib.suppress(AssertionError):
        cluster.cairn("down")
