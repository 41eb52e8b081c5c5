"""A local cluster, which is the default one of this process and its children."""

import os

import pytest
from harness import ROOT, Cluster


@pytest.fixture(scope="session")
def servers(binaries, tmp_path_factory):
    made = Cluster(tmp_path_factory.mktemp("python") / "cluster", binaries)
    os.environ.pop("CAIRN_MASTER", None)
    # With so long a term, a session that is left behind shows.
    made.cairn("up", "--no-mount", "--open", "--metrics", "--master-flag=--session-lease-ms=60000")
    os.environ.update(CAIRN_MASTER=made.masters(), CAIRN_LIBRARY=str(binaries.parent / "lib/libcairn.so.0"),
                      PYTHONPATH=str(ROOT / "python"))
    yield made
    made.cairn("down", "--force")
